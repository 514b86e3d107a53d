/* Writes the snapshot stream. Settings, prefixes and scripts come first: they are few, so they are copied when the
 * snapshot begins. Then each step emits the old values that writes have saved (so that they can't pile up), then large
 * keys, and then continues the walk. A large key is written as a head and chunks, between which small keys may come, so
 * that a value of 500 MB does not hold up the saved ones. */
#include "store/snapshot.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "store/keyspace/digest/digest.h"
#include "store/plant.h"
#include "store/snapshot/format.h"
#include "store/snapshot/removals.h"
#include "store/snapshot/shared_string.h"
#include "store/snapshot/slots.h"
#include "store/snapshot/tokens.h"
#include "store/keyspace/state.h"
#include "store/tier/fetch.h"
#include "store/value/value.h"

/* Records of the walk are buffered up to this size before they are emitted. */
#define BUFFER_BYTES ((size_t)64 * 1024)
#define CHUNK_MIN ((size_t)4096)
/* The bytes charged to a step's budget for visiting a segment of the table, and for skipping a key. */
#define SEGMENT_COST 256
#define SKIP_COST 64

static_assert(sizeof(uint64_t) == sizeof(XXH64_hash_t), "digests are 64 bits");

struct store_snapshot {
    struct store *store;
    struct snapshot_view cut;
    struct snapshot_header header;
    enum store_snapshot_state state;
    bool begun; /* the header has been emitted */
    /* The records of settings, prefixes, scripts, tokens and databases, or NULL if there are none. */
    uint8_t *tables;
    size_t tables_at, tables_end; /* what is still to be emitted */
    uint64_t tables_digests;
    struct removals removals; /* a copy from the snapshot's start, until it is emitted */
    unsigned removals_next;   /* the next bucket */
    /* The large key that is being emitted, NULL if none is. */
    struct view_large *open;
    size_t open_at; /* bytes emitted of its name and value; for a collection, of the name or the current run */
    XXH3_state_t *open_hash;
    uint64_t open_sum; /* the sum of the chunks so far, if the key is a chunked string */
    /* If it is a large collection: how many elements were before the run that is being emitted, and their sum. */
    bool in_runs;
    uint64_t run_begin, run_sum;
    /* The state of the running store_snapshot_step. */
    int64_t budget;
    bool waits; /* the step has to wait for the scratch file */
    void (*emit)(void *ctx, const void *data, size_t len);
    void *emit_ctx;
    size_t gathered;
    uint8_t gather[BUFFER_BYTES + SNAPSHOT_RECORD_MAX];
};

static size_t slots_bytes_max(const struct store *store)
{
    return store->slots != NULL ? SNAPSHOT_SLOTS_BYTES_MAX + prepared_snapshot_bytes(&store->slots->prepared) : 0;
}

static size_t tables_bytes(const struct store *store)
{
    struct store_setting setting;
    struct store_prefix row;
    struct script_text script;
    size_t bytes = 0;
    for (unsigned i = 0; settings_at(&store->settings, i, &setting); i++) {
        bytes += SNAPSHOT_RECORD_HEADER_BYTES + setting.name.iov_len + setting.value.iov_len;
    }
    for (unsigned i = 0; prefixes_at(&store->prefixes, i, &row); i++) {
        bytes += snapshot_record_bytes(row.state == STORE_PREFIX_FROZEN) + row.prefix.iov_len + row.group.iov_len;
    }
    for (unsigned i = 0; script_texts_at(&store->scripts, i, &script); i++) {
        bytes += snapshot_script_bytes(&script);
    }
    for (unsigned i = 1; i < store->n_databases; i++) {
        bytes += database_table(store, i)->n_keys > 0 ? SNAPSHOT_RECORD_HEADER_BYTES : 0;
    }
    return bytes + snapshot_tokens_bytes(&store->tokens) + request_id_table_bytes(&store->stamps) +
           parts_bytes(&store->parts) + slots_bytes_max(store);
}

static uint8_t *databases_encode(uint8_t *to, const struct store *store)
{
    for (unsigned i = 1; i < store->n_databases; i++) {
        const uint64_t n_keys = database_table(store, i)->n_keys;
        if (n_keys > 0) {
            to = entry_store64(to, snapshot_database_header(i));
            to = entry_store64(to, n_keys);
        }
    }
    return to;
}

/* Copies settings, prefixes, scripts, tokens, the sizes of databases, and slots. Returns false if out of memory. */
static bool tables_copy(struct store_snapshot *snapshot, const struct store *store)
{
    struct store_setting setting;
    struct store_prefix row;
    struct script_text script;
    const size_t bytes = tables_bytes(store);
    if (bytes == 0) {
        return true;
    }
    snapshot->tables = malloc(bytes);
    if (snapshot->tables == NULL) {
        return false;
    }
    uint8_t *to = snapshot->tables;
    for (unsigned i = 0; settings_at(&store->settings, i, &setting); i++) {
        to = snapshot_setting_encode(to, &setting);
    }
    for (unsigned i = 0; prefixes_at(&store->prefixes, i, &row); i++) {
        to = snapshot_prefix_encode(to, &row);
    }
    for (unsigned i = 0; script_texts_at(&store->scripts, i, &script); i++) {
        to = snapshot_script_encode(to, &script);
    }
    to = snapshot_tokens_encode(to, &store->tokens);
    to = request_id_table_encode(to, &store->stamps);
    to = parts_encode(to, &store->parts);
    to = databases_encode(to, store);
    assert((size_t)(to - snapshot->tables) == bytes - slots_bytes_max(store));
    if (store->slots != NULL) {
        to = prepared_snapshot_encode(snapshot_slots_encode(to, store->slots), store);
    }
    snapshot->tables_end = (size_t)(to - snapshot->tables);
    snapshot->tables_digests = tables_digests(store);
    return true;
}

void store_snapshot_note_level(struct store *store, unsigned level)
{
    store->format_level = level > store->format_level ? level : store->format_level;
}

/* True if a script or an idempotency record is charged to a tenant (store/tenants.h). */
static bool has_records_of_tenants(const struct store *store)
{
    struct script_text script;
    bool has = false;
    for (unsigned scope = 0; scope < IDMP_SCOPE_ALL; scope++) {
        has = has || store->idmp_bytes[scope] > 0;
    }
    for (unsigned i = 0; !has && script_texts_at(&store->scripts, i, &script); i++) {
        has = script.owner != 0;
    }
    return has;
}

/* Only a walk through all ledgers could tell whether one has terms, so any ledger counts from LEVEL_TERMS on. */
static bool may_have_terms(const struct store *store)
{
    return store->format_level >= LEVEL_TERMS && store->local.ledger_marks != NULL;
}

bool store_fits_level(const struct store *store, unsigned level)
{
    return level >= LEVEL_TERMS || !(may_have_terms(store) || has_records_of_tenants(store));
}

/* Returns the oldest format that can hold the dataset, so that older nodes can load it during a rolling upgrade. The
 * version must not be lower: an older program that meets an unknown record or element calls the file damaged. */
static uint32_t version_of(const struct store *store)
{
    if (!store_fits_level(store, LEVEL_TERMS - 1)) {
        return 8;
    }
    if (store->slots != NULL && store->slots->prepared.digest != 0) {
        return prepared_has_one_shots(&store->slots->prepared) ? 8 : 7;
    }
    if (store->slots != NULL || store->merge != NULL) {
        return 6;
    }
    if (store->stamps.n > 0 || store->parts.len > 0) {
        return 5;
    }
    if (store->n_chunked > 0) {
        return 4;
    }
    const bool has_newer = store->prefixes.n > 0 || store->scripts.n > 0 || store->tokens.last > 0;
    if (has_newer || store->others.n_keys > 0 || store->n_collections > 0 || store->compressed.n_keys > 0) {
        return 3;
    }
    return store->settings.bytes > 0 || store->removals.buckets != NULL ? 2 : 1;
}

struct store_snapshot *store_snapshot_begin(struct store *store, size_t side_bytes_max)
{
    assert(store->local.cut == NULL);
    struct store_snapshot *snapshot = malloc(sizeof *snapshot);
    if (snapshot == NULL) {
        return NULL;
    }
    /* Don't clear the output buffer, which is not resident until it is used. */
    memset(snapshot, 0, offsetof(struct store_snapshot, gather));
    snapshot->open_hash = XXH3_createState();
    if (snapshot->open_hash == NULL || !tables_copy(snapshot, store) ||
        !removals_copy(&store->removals, &snapshot->removals)) {
        free(snapshot->tables);
        XXH3_freeState(snapshot->open_hash);
        free(snapshot);
        return NULL;
    }
    const struct database_sums sums = database_sums(store);
    snapshot->store = store;
    snapshot->header = (struct snapshot_header){.version = version_of(store),
                                                .digest_formula = STORE_DIGEST_FORMULA,
                                                .revision = store->revision,
                                                .time_ms = store->time_ms,
                                                .n_keys = sums.n_keys,
                                                .n_deadlines = sums.n_deadlines,
                                                .logical_bytes = store_memory(store),
                                                .digest = store_digest(store)};
    view_init(&snapshot->cut, store, side_bytes_max);
    store->local.cut = &snapshot->cut;
    return snapshot;
}

void store_snapshot_end(struct store_snapshot *snapshot)
{
    struct store *store = snapshot->store;
    assert(store->local.cut == &snapshot->cut);
    store->local.cut = NULL;
    view_fini(&snapshot->cut);
    XXH3_freeState(snapshot->open_hash);
    free(snapshot->tables);
    removals_fini(&snapshot->removals);
    free(snapshot);
}

/* --- Output ------------------------------------------------------------------------------------------------------- */

static void emit_now(struct store_snapshot *snapshot, const void *data, size_t len)
{
    snapshot->budget -= (int64_t)len;
    snapshot->emit(snapshot->emit_ctx, data, len);
}

static void buffer_flush(struct store_snapshot *snapshot)
{
    if (snapshot->gathered > 0) {
        snapshot->emit(snapshot->emit_ctx, snapshot->gather, snapshot->gathered);
        snapshot->gathered = 0;
    }
}

/* Reserve space for one record. The caller then passes the bytes it has written to buffer_commit. */
static uint8_t *buffer_reserve(struct store_snapshot *snapshot)
{
    if (snapshot->gathered >= BUFFER_BYTES) {
        buffer_flush(snapshot);
    }
    return snapshot->gather + snapshot->gathered;
}

static void buffer_commit(struct store_snapshot *snapshot, size_t bytes)
{
    snapshot->gathered += bytes;
    assert(snapshot->gathered <= sizeof snapshot->gather);
    snapshot->budget -= (int64_t)bytes;
}

static void header_emit(struct store_snapshot *snapshot)
{
    const struct snapshot_header *header = &snapshot->header;
    uint8_t *at = buffer_reserve(snapshot);
    uint8_t *to = at;
    const bool first_version = header->version == 1;
    memcpy(to, first_version ? SNAPSHOT_MAGIC_1 : SNAPSHOT_MAGIC, 8);
    to = entry_store32(entry_store32(to + 8, header->version), first_version ? 0 : header->digest_formula);
    to = entry_store64(entry_store64(to, header->revision), header->time_ms);
    to = entry_store64(entry_store64(to, header->n_keys), header->n_deadlines);
    to = entry_store64(entry_store64(to, header->logical_bytes), header->digest);
    to = entry_store64(to, XXH3_64bits(at, (size_t)(to - at)));
    assert((size_t)(to - at) == SNAPSHOT_HEADER_BYTES);
    buffer_commit(snapshot, SNAPSHOT_HEADER_BYTES);
    snapshot->begun = true;
}

/* --- Parts of a step ---------------------------------------------------------------------------------------------- */

/* Emit the next bucket of removals unless it is empty. The first is always emitted, so that a loader learns `since`. */
static void removals_emit(struct store_snapshot *snapshot)
{
    struct removals *removals = &snapshot->removals;
    const unsigned bucket = snapshot->removals_next++;
    if (bucket == 0 || removals->buckets[bucket].removals[0] != 0) {
        uint8_t *at = buffer_reserve(snapshot);
        buffer_commit(snapshot, (size_t)(snapshot_removals_encode(at, removals, bucket) - at));
    }
    if (snapshot->removals_next == REMOVALS_BUCKETS) {
        removals_fini(removals);
    }
}

/* A record may be split where the budget ends: the next step continues here, before anything else. */
static void tables_emit(struct store_snapshot *snapshot)
{
    const size_t left = snapshot->tables_end - snapshot->tables_at;
    const size_t bytes = left > (uint64_t)snapshot->budget ? (size_t)snapshot->budget : left;
    buffer_flush(snapshot);
    const uint8_t *data = snapshot->tables + snapshot->tables_at;
    snapshot->tables_at += bytes;
    emit_now(snapshot, data, bytes);
}

/* Emit saved old values. As in tables_emit, a record may be split where the budget ends. */
static void chunk_emit(struct store_snapshot *snapshot)
{
    struct view_chunk *chunk = snapshot->cut.chunks;
    size_t left = chunk->end - chunk->begin;
    size_t bytes = left > (uint64_t)snapshot->budget ? (size_t)snapshot->budget : left;
    buffer_flush(snapshot);
    const uint8_t *data = chunk->data + chunk->begin;
    chunk->begin += bytes;
    emit_now(snapshot, data, bytes);
    if (chunk->begin == chunk->end) {
        view_drop_chunk(&snapshot->cut);
    }
}

static void large_begin(struct store_snapshot *snapshot, struct view_large *large)
{
    struct key_view view;
    key_view(large->key, &view);
    struct snapshot_record record;
    snapshot_record_of(&record, SNAPSHOT_LARGE, large->key, &view);
    record.database = large->database;
    if (large->n_flat > 0) {
        record.type |= SNAPSHOT_COLLECTION;
        record.value_len = 0;
    }
    uint8_t *at = buffer_reserve(snapshot);
    buffer_commit(snapshot, (size_t)(snapshot_record_encode(at, &record) - at));
    snapshot->open = large;
    snapshot->open_at = 0;
    snapshot->open_sum = 0;
    XXH_errorcode rc = XXH3_64bits_reset(snapshot->open_hash);
    assert(rc == XXH_OK);
    (void)rc;
}

static void large_end(struct store_snapshot *snapshot, uint64_t digest)
{
    view_count(&snapshot->cut, snapshot->open->database, digest);
    view_drop(&snapshot->cut, snapshot->open);
    snapshot->open = NULL;
    snapshot->in_runs = false;
}

/* Emits as many of the open key's `left` bytes as the budget allows, as one chunk. Returns how many. */
static size_t emit_next_chunk(struct store_snapshot *snapshot, const uint8_t *data, size_t left)
{
    size_t bytes = snapshot->budget > (int64_t)CHUNK_MIN ? (size_t)snapshot->budget : CHUNK_MIN;
    bytes = bytes < left ? bytes : left;
    bytes = bytes < UINT32_MAX ? bytes : UINT32_MAX;
    uint8_t *to = buffer_reserve(snapshot);
    to = entry_store64(entry_store64(to, SNAPSHOT_CHUNK), bytes);
    buffer_commit(snapshot, SNAPSHOT_RECORD_HEADER_BYTES);
    if (bytes <= SNAPSHOT_WHOLE_MAX) {
        memcpy(to, data, bytes);
        buffer_commit(snapshot, bytes);
    } else {
        buffer_flush(snapshot);
        emit_now(snapshot, data, bytes);
    }
    snapshot->open_at += bytes;
    return bytes;
}

static void open_hash(struct store_snapshot *snapshot, const uint8_t *data, size_t bytes)
{
    XXH_errorcode rc = XXH3_64bits_update(snapshot->open_hash, data, bytes);
    assert(rc == XXH_OK);
    (void)rc;
}

/* Adds `bytes` of the open key's name and value, from offset `at` on, to its digest. */
static void open_read(struct store_snapshot *snapshot, const struct key_view *view, size_t at, size_t bytes)
{
    if (key_is_chunked(snapshot->open->key)) {
        snapshot->open_sum += chunks_sum_between(view, at, at + bytes);
        return;
    }
    open_hash(snapshot, view->name + at, bytes);
}

static uint64_t open_digest(const struct store_snapshot *snapshot)
{
    const struct key *key = snapshot->open->key;
    if (key_type(key) != KEYSPACE_STRING) {
        return digest_key(key);
    }
    return key_is_chunked(key) ? digest_key_summed(key, snapshot->open_sum)
                               : digest_key_hashed(key, XXH3_64bits_digest(snapshot->open_hash));
}

/* Emits the next chunk of a copy-on-write string, from byte `at` of its value on. */
static void pages_emit(struct store_snapshot *snapshot, size_t at)
{
    assert(snapshot->open->string != NULL);
    if (snapshot->open->string->is_moving) {
        snapshot->budget = 0;
        return;
    }
    const size_t page = at / DIGEST_CHUNK_BYTES, done = at % DIGEST_CHUNK_BYTES;
    const struct iovec run =
        shared_string_read(snapshot->open->string, snapshot->cut.memory, page, (size_t)snapshot->budget);
    const uint8_t *data = run.iov_base;
    const size_t bytes = emit_next_chunk(snapshot, data + done, run.iov_len - done);
    assert(bytes == run.iov_len - done);
    if (key_is_chunked(snapshot->open->key)) {
        snapshot->open_sum += chunks_sum_from(page, data, run.iov_len);
    } else {
        open_hash(snapshot, data + done, bytes);
    }
}

static void large_chunk_emit(struct store_snapshot *snapshot)
{
    struct key_view view;
    key_view(snapshot->open->key, &view);
    const size_t at = snapshot->open_at, all = view.name_len + view.value_len;
    const size_t in_key = snapshot->open->string != NULL ? view.name_len : all;
    if (at < in_key) {
        open_read(snapshot, &view, at, emit_next_chunk(snapshot, view.name + at, in_key - at));
    } else {
        pages_emit(snapshot, at - in_key);
    }
    if (snapshot->open_at == all) {
        large_end(snapshot, open_digest(snapshot));
    }
}

/* Emits the name and the count of the open large collection. */
static void tree_begin_emit(struct store_snapshot *snapshot)
{
    struct key_view view;
    uint8_t count[8];
    key_view(snapshot->open->key, &view);
    if (snapshot->open_at < view.name_len) {
        (void)emit_next_chunk(snapshot, view.name + snapshot->open_at, view.name_len - snapshot->open_at);
        return;
    }
    entry_store64(count, view_open_tree(&snapshot->cut, snapshot->open));
    (void)emit_next_chunk(snapshot, count, sizeof count);
    snapshot->in_runs = true;
    snapshot->open_at = 0;
    snapshot->run_begin = 0;
    snapshot->run_sum = 0;
}

/* Emit elements of the open large collection's current run. */
static void run_emit(struct store_snapshot *snapshot)
{
    const struct key *key = snapshot->open->key;
    struct nodes *nodes = view_nodes(&snapshot->cut);
    const struct node *leaf = drain_leaf(&snapshot->cut.drain, nodes);
    struct cursor run;
    if (leaf == NULL) {
        large_end(snapshot, digest_key_summed(key, snapshot->run_sum));
        return;
    }
    (void)emit_next_chunk(snapshot, node_elements(leaf) + snapshot->open_at, leaf->bytes - snapshot->open_at);
    if (snapshot->open_at < leaf->bytes) {
        return;
    }
    (void)run_at(&run, node_elements(leaf), leaf->bytes, leaf->n, 0);
    snapshot->run_sum = value_sum_add(value_type_of(key_type(key)), snapshot->run_sum, snapshot->run_begin, &run);
    snapshot->run_begin += leaf->n;
    snapshot->open_at = 0;
    drain_pop(&snapshot->cut.drain, nodes);
}

/* As run_emit, for a cold collection, whose tree need not be built. */
static void flat_emit(struct store_snapshot *snapshot)
{
    const struct view_large *open = snapshot->open;
    struct key_view view;
    key_view(open->key, &view);
    if (snapshot->open_at < view.name_len) {
        (void)emit_next_chunk(snapshot, view.name + snapshot->open_at, view.name_len - snapshot->open_at);
    } else if (snapshot->open_at == view.name_len) {
        uint8_t count[8];
        entry_store64(count, open->n_flat);
        (void)emit_next_chunk(snapshot, count, sizeof count);
        snapshot->open_at = view.name_len + 1;
    } else {
        (void)emit_next_chunk(snapshot, view.name + snapshot->open_at,
                              view.name_len + view.value_len - snapshot->open_at);
    }
    if (snapshot->open_at == view.name_len + view.value_len) {
        large_end(snapshot, digest_key_summed(open->key, open->flat_sum));
    }
}

static void small_emit(struct store_snapshot *snapshot, const struct key *key, unsigned database)
{
    uint8_t *at = buffer_reserve(snapshot);
    buffer_commit(snapshot, (size_t)(snapshot_key_encode(at, key) - at));
    snapshot_record_set_database(at, database);
    view_count(&snapshot->cut, database, digest_key(key));
}

/* Emits the next cold value, or waits for it. */
static void cold_emit(struct store_snapshot *snapshot)
{
    struct snapshot_view *cut = &snapshot->cut;
    struct key_view view;
    unsigned database;
    if (!read_ahead_start(&cut->cold, snapshot->store)) {
        snapshot->waits = true;
        return;
    }
    struct tier_fetch *fetch = read_ahead_peek(&cut->cold, &database);
    const struct key *key = tier_fetch_raw(fetch);
    key_view(key, &view);
    if (view.bytes > MEMORY_SMALL_MAX || fetch->stub.n_elements > 0) {
        view_remember_copy(cut, fetch, database);
    } else {
        small_emit(snapshot, key, database);
    }
    read_ahead_pop(&cut->cold, snapshot->store);
}

/* True if a cold value is to be emitted next. Until then the walk queues cold values, so that reads can be long. */
static bool cold_is_next(const struct snapshot_view *cut)
{
    return cut->cold.first != NULL && (read_ahead_is_full(&cut->cold, cut->store) || read_ahead_has_begun(&cut->cold) ||
                                       cut->front == VIEW_POSITION_END);
}

static bool walk_key(void *ctx, struct key *key)
{
    struct store_snapshot *snapshot = ctx;
    const uint32_t table_id = (uint32_t)(snapshot->cut.front / TABLE_CURSOR_END);
    const unsigned database = snapshot->cut.databases[table_id];
    if (!view_has(&snapshot->cut, table_id, key) && !STORE_PLANT(STORE_PLANT_INCONSISTENT_VIEW)) {
        snapshot->budget -= SKIP_COST;
        return snapshot->budget > 0;
    }
    if (key_is_cold(key)) {
        read_ahead_push(&snapshot->cut.cold, snapshot->store, key, database);
        snapshot->budget -= SKIP_COST;
        return snapshot->budget > 0;
    }
    struct key_view view;
    key_view(key, &view);
    if (view.bytes > MEMORY_SMALL_MAX || key_large(key) != NULL) {
        view_remember(&snapshot->cut, key, view.bytes, database);
        return false;
    }
    small_emit(snapshot, key, database);
    return snapshot->budget > 0;
}

/* Walks the next segment at `front`, and advances `front`, at a table's end to the next table. */
static void walk(struct store_snapshot *snapshot)
{
    struct snapshot_view *cut = &snapshot->cut;
    const uint64_t id = cut->front / TABLE_CURSOR_END;
    const struct table *table = view_table(cut, (uint32_t)id);
    uint64_t next = TABLE_CURSOR_END;
    if (table->n_segments > 0) {
        next = table_walk(table, cut->front % TABLE_CURSOR_END, walk_key, snapshot);
        snapshot->budget -= SEGMENT_COST;
    }
    cut->front = id * TABLE_CURSOR_END + next;
}

static bool is_complete(const struct store_snapshot *snapshot)
{
    const struct snapshot_header *header = &snapshot->header;
    uint64_t n = store_snapshot_keys(snapshot);
    uint64_t digests = snapshot->tables_digests;
    for (unsigned i = 0; i < DATABASES_ALL; i++) {
        digests += database_digests(i, snapshot->cut.digests[i], snapshot->cut.n_keys[i]);
    }
    return (n == header->n_keys && digest_dataset(digests, n, header->revision, header->time_ms) == header->digest) ||
           STORE_PLANT(STORE_PLANT_INCONSISTENT_VIEW);
}

static void trailer_emit(struct store_snapshot *snapshot)
{
    uint8_t *at = buffer_reserve(snapshot);
    uint8_t *to = entry_store64(at, SNAPSHOT_TRAILER);
    to = entry_store64(entry_store64(to, store_snapshot_keys(snapshot)), snapshot->header.digest);
    buffer_commit(snapshot, (size_t)(to - at));
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static void emit_next(struct store_snapshot *snapshot)
{
    struct snapshot_view *cut = &snapshot->cut;
    struct view_large *large = view_next_large(cut);
    if (cut->failed) {
        snapshot->state = STORE_SNAPSHOT_OVERFLOW;
    } else if (!snapshot->begun) {
        header_emit(snapshot);
    } else if (snapshot->tables_at < snapshot->tables_end) {
        tables_emit(snapshot);
    } else if (cut->chunks != NULL) {
        chunk_emit(snapshot);
    } else if (snapshot->in_runs) {
        run_emit(snapshot);
    } else if (snapshot->open != NULL && snapshot->open->tree != NULL) {
        tree_begin_emit(snapshot);
    } else if (snapshot->open != NULL && snapshot->open->n_flat > 0) {
        flat_emit(snapshot);
    } else if (snapshot->open != NULL) {
        large_chunk_emit(snapshot);
    } else if (large != NULL) {
        large_begin(snapshot, large);
    } else if (cold_is_next(cut)) {
        cold_emit(snapshot);
    } else if (cut->front < VIEW_POSITION_END) {
        walk(snapshot);
    } else if (snapshot->removals.buckets != NULL) {
        removals_emit(snapshot);
    } else if (is_complete(snapshot)) {
        trailer_emit(snapshot);
        snapshot->state = STORE_SNAPSHOT_DONE;
    } else {
        snapshot->state = STORE_SNAPSHOT_BROKEN;
    }
}

enum store_snapshot_state store_snapshot_step(struct store_snapshot *snapshot, size_t bytes_max,
                                              void (*emit)(void *ctx, const void *data, size_t len), void *ctx)
{
    assert(bytes_max > 0);
    snapshot->emit = emit;
    snapshot->emit_ctx = ctx;
    snapshot->budget = bytes_max < INT64_MAX / 2 ? (int64_t)bytes_max : INT64_MAX / 2;
    snapshot->waits = false;
    while (snapshot->state == STORE_SNAPSHOT_MORE && snapshot->budget > 0 && !snapshot->waits) {
        emit_next(snapshot);
    }
    buffer_flush(snapshot);
    return snapshot->state;
}

/* --- What the owner may ask --------------------------------------------------------------------------------------- */

void store_snapshot_view(const struct store_snapshot *snapshot, struct store_view *cut)
{
    const struct snapshot_header *header = &snapshot->header;
    *cut = (struct store_view){.revision = header->revision,
                               .time_ms = header->time_ms,
                               .keys = header->n_keys,
                               .logical_bytes = header->logical_bytes,
                               .digest = header->digest};
}

bool store_snapshot_waits(const struct store_snapshot *snapshot)
{
    return snapshot->waits;
}

uint64_t store_snapshot_keys(const struct store_snapshot *snapshot)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < DATABASES_ALL; i++) {
        n += snapshot->cut.n_keys[i];
    }
    return n;
}

size_t store_snapshot_pending(const struct store_snapshot *snapshot)
{
    const struct snapshot_view *cut = &snapshot->cut;
    return cut->side_bytes - cut->excluded_bytes + read_ahead_excess(&cut->cold, snapshot->store);
}

size_t store_snapshot_bytes(const struct store_snapshot *snapshot)
{
    const struct snapshot_view *cut = &snapshot->cut;
    size_t bytes = sizeof *snapshot + snapshot->tables_end + cut->side_bytes + cut->cold.memory_bytes +
                   (cut->spare != NULL ? VIEW_CHUNK_BYTES : 0);
    bytes += snapshot->removals.buckets != NULL ? REMOVALS_BUCKETS * sizeof(struct removals_bucket) : 0;
    for (unsigned i = 0; i < DATABASES_ALL; i++) {
        bytes += cut->detached ? table_bytes(&cut->detached_tables[i]) : 0;
    }
    return bytes + (cut->detached ? memory_bytes(cut->memory) : 0);
}
