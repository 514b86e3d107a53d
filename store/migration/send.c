/* The source of a move. A step does the first of these that has work:
 *
 * 1. It encodes loaded scripts, and the definitions of indexes whenever they have changed.
 * 2. It walks the tables in cursor order, and encodes small keys at once. Large ones go to the backlog.
 * 3. It encodes keys of the backlog as they are now: small ones whole, and large ones a chunk at a time.
 *
 * A change to an already walked key puts its name into the backlog, so many changes of a key are sent as one. If the
 * backlog is long, 2 and 3 alternate. */
#include "store/migration/send.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/migration/backlog.h"
#include "store/migration/batch.h"
#include "store/plant.h"
#include "store/search/catalog.h"
#include "store/slots/table.h"
#include "store/tier/lookup.h"
#include "store/tier/state.h"

/* The work budget of one step, in bytes copied. Other work is converted to bytes as well. */
#define STEP_WORK (256 * 1024)
#define KEY_WORK 128
#define CHUNK_WORK 8192
/* Bounds of a chunk of a large value, which is half a batch. Longer strings are large values. */
#define CHUNK_BYTES_MIN ((size_t)1024)
#define CHUNK_BYTES_MAX ((size_t)128 * 1024)
/* No progress is tracked for values below this size: a change sends them again in full. */
#define REMEMBERED_BYTES_MIN ((uint64_t)32 * 1024)
/* Above this backlog, the walk yields every other step to it. With UNWALKED_MAX large values unsent, the walk waits. */
#define BACKLOG_BYTES_SHORT ((uint64_t)1024 * 1024)
#define UNWALKED_MAX 64u
/* If fewer bytes of a large value changed during a pass, they go to the backlog instead of another pass. */
#define PASS_BYTES_MIN ((uint64_t)128 * 1024)
/* The target enlarges its table in advance only for at least this many keys. */
#define RESERVE_KEYS_MIN 1024u
#define POSITION_END (TABLE_CURSOR_END * SLOTS_DATABASES)

struct store_migration {
    struct store *store;
    struct slot_set slots;
    uint64_t epoch;                 /* the epoch of the move */
    struct migration_choice choice; /* replaces `slots` and `epoch` if its `wants` is set */
    bool is_broken, is_sealed;
    /* Scripts */
    bool has_scripts; /* all scripts have been encoded */
    unsigned next_script;
    char last_script[SCRIPT_SHA_BYTES];
    /* Indexes */
    uint64_t indexes_digest;
    unsigned indexes_left; /* index definitions that are still to be encoded */
    /* The walk */
    uint64_t position;   /* the database in the high part, its cursor in the low part; keys below have been walked */
    uint64_t n_unwalked; /* tracked keys with unwalked_bytes */
    struct backlog backlog;
    bool backlog_has_turn;
    uint64_t remembered_bytes;     /* the size of the trees that were remembered although they can be spilled */
    struct tier_fetch *unfinished; /* the cold value that is being sent, in many steps */
    struct read_ahead cold; /* keys that the walk has passed, and that are sent when their values have been read */
    /* The open batch, and the running step */
    uint8_t *batch;
    size_t len, capacity;
    size_t bytes_max, piece_bytes;
    int64_t work;
    uint64_t keys, bytes;
};

/* --- Records ------------------------------------------------------------------------------------------------------ */

/* Reserves space for the next record, and returns where its body is to be written. Returns NULL if memory is
 * exhausted. */
static uint8_t *reserve_body(struct store_migration *m, const struct batch_record *record)
{
    const size_t needed = m->len + BATCH_RECORD_BYTES_MAX + record->name.iov_len + record->body.iov_len;

    if (needed > m->capacity && !ARRAY_RESIZE(m->batch, m->capacity, needed + needed / 2)) {
        m->is_broken = true;
        return NULL;
    }
    return batch_record_encode(m->batch + m->len, record);
}

/* Adds a record whose body has been written to the space from reserve_body. */
static void add_written(struct store_migration *m, const struct batch_record *record)
{
    const size_t len = (size_t)(batch_record_encode(m->batch + m->len, record) - m->batch) + record->body.iov_len;

    m->work -= (int64_t)(len - m->len);
    m->bytes += len - m->len;
    m->len = len;
}

static void add(struct store_migration *m, const struct batch_record *record)
{
    uint8_t *body = reserve_body(m, record);

    if (body != NULL) {
        if (record->body.iov_len > 0) {
            memcpy(body, record->body.iov_base, record->body.iov_len);
        }
        add_written(m, record);
    }
}

static struct batch_record record_of(enum batch_kind kind, unsigned database, struct iovec name)
{
    return (struct batch_record){.kind = kind, .database = database, .deadline_ms = KEYSPACE_NO_DEADLINE, .name = name};
}

static void add_number(struct store_migration *m, struct batch_record record, uint64_t number)
{
    record.body = (struct iovec){.iov_base = &number, .iov_len = sizeof number};
    add(m, &record);
}

static void add_whole(struct store_migration *m, unsigned database, const struct key *key)
{
    add(m, &(struct batch_record){.kind = BATCH_KEY,
                                  .database = database,
                                  .type = key_type_exact(key),
                                  .deadline_ms = key_deadline_get(key),
                                  .name = key_name(key),
                                  .body = key_value(key)});
    m->keys++;
}

static bool goes_on(const struct store_migration *m)
{
    return m->work > 0 && (m->len < m->bytes_max || m->len == BATCH_HEADER_BYTES) && !m->is_broken;
}

/* --- The backlog -------------------------------------------------------------------------------------------------- */

static bool is_long_string(const struct store_migration *m, unsigned database, const struct key *key)
{
    return key != NULL && (key_type_exact(key) == KEYSPACE_STRING || key_is_encoded(key)) &&
           key_value(key).iov_len > m->piece_bytes && database != DATABASE_IDMP;
}

static struct tracked *track(struct store_migration *m, unsigned database, struct iovec name, uint64_t hash)
{
    struct tracked *tracked = backlog_track(&m->backlog, database, name, hash);

    m->is_broken = m->is_broken || tracked == NULL;
    return tracked;
}

/* An estimate of what the target lacks of `key`, which may be NULL. */
static uint64_t bytes_left(const struct tracked *tracked, const struct key *key)
{
    return key == NULL              ? 0
           : tracked->delta != NULL ? delta_left(tracked->delta, key)
           : tracked->pages.len > 0 ? pages_left(&tracked->pages, key_value(key).iov_len)
                                    : key_value_bytes(key);
}

/* Queues a key for sending, or its removal if `key` is NULL. Data that the scan has found hardly counts as backlog. */
static void enqueue(struct store_migration *m, struct tracked *tracked, const struct key *key)
{
    const uint64_t bytes = tracked->unwalked_bytes == 0 ? bytes_left(tracked, key) : 0;

    backlog_push(&m->backlog, tracked, BATCH_RECORD_BYTES + tracked->name.iov_len + bytes);
}

/* The two functions below add one chunk. They return true if the target's value is then up to date. */

static bool add_of_collection(struct store_migration *m, struct tracked *tracked, const struct key *key)
{
    struct batch_record record = record_of(BATCH_DELTA, tracked->database, tracked->name);

    record.body.iov_len = m->choice.wants != NULL ? m->choice.collection_chunk_bytes : m->piece_bytes;
    tracked->delta =
        tracked->delta != NULL ? tracked->delta : delta_sender_new(m->store, tracked->database, tracked->name);
    struct delta_chunk piece = {.bytes = reserve_body(m, &record), .capacity = record.body.iov_len};
    const enum delta_state state =
        tracked->delta != NULL && piece.bytes != NULL ? delta_step(tracked->delta, key, &piece) : DELTA_NO_MEMORY;
    if (piece.len > 0) {
        record.body.iov_len = piece.len;
        add_written(m, &record);
    }
    if (state == DELTA_GONE) {
        delta_sender_free(tracked->delta);
        tracked->delta = NULL;
    }
    m->work -= state == DELTA_MORE ? STEP_WORK : CHUNK_WORK;
    m->is_broken = m->is_broken || state == DELTA_NO_MEMORY;
    return state == DELTA_EQUAL;
}

static bool add_of_string(struct store_migration *m, struct tracked *tracked, const struct key *key)
{
    struct batch_record record = record_of(BATCH_RANGE, tracked->database, tracked->name);
    struct pages *pages = &tracked->pages;
    const struct iovec value = key_value(key);
    struct page_range range;

    if (pages->len == 0) {
        tracked->string_type = (uint8_t)(key_is_encoded(key) ? key_type_exact(key) : KEYSPACE_STRING);
        add_number(m, record_of(BATCH_ZEROS, tracked->database, tracked->name), value.iov_len);
        m->is_broken = m->is_broken || !pages_init(pages, value.iov_len);
    }
    if (m->is_broken || !pages_take(pages, value.iov_len, m->piece_bytes, &range)) {
        m->is_broken = true;
        return false;
    }
    record.body.iov_len = 8 + range.len;
    uint8_t *body = range.len > 0 ? reserve_body(m, &record) : NULL;
    if (body != NULL) {
        memcpy(entry_store64(body, range.at), (const uint8_t *)value.iov_base + range.at, range.len);
        add_written(m, &record);
    }
    return pages_left(pages, value.iov_len) == 0;
}

/* Adds the key, its next chunk or its removal to the batch. Returns true if the target's key is then up to date. */
static bool add_of_key(struct store_migration *m, struct tracked *tracked, const struct key *key)
{
    struct batch_record record =
        record_of(key != NULL ? BATCH_DEADLINE : BATCH_REMOVE, tracked->database, tracked->name);
    bool is_equal = true;

    if (tracked->delta != NULL || delta_is_for(key)) {
        is_equal = add_of_collection(m, tracked, key);
    } else if (tracked->pages.len > 0 || is_long_string(m, tracked->database, key)) {
        is_equal = add_of_string(m, tracked, key);
        record.type = tracked->string_type;
    } else if (key != NULL) {
        add_whole(m, tracked->database, key);
        return true;
    }
    if (is_equal && tracked->database != DATABASE_IDMP) { /* an idempotency record expires by itself */
        record.deadline_ms = key != NULL ? key_deadline_get(key) : KEYSPACE_NO_DEADLINE;
        add(m, &record);
        m->keys += key != NULL;
    }
    return is_equal;
}

/* The walk has sent a large value once, and `left` bytes have changed meanwhile. In the backlog, they would be sent in
 * a burst. So the walk makes another pass, as long as each pass is at most half of the last. */
static void end_pass(struct store_migration *m, struct tracked *tracked, uint64_t left)
{
    const bool repeats = left >= PASS_BYTES_MIN && left <= tracked->pass_bytes / 2;

    tracked->pass_bytes = tracked->unwalked_bytes = repeats ? left : 0;
    m->n_unwalked -= !repeats;
}

static const struct key *find(const struct store_migration *m, unsigned database, struct iovec name)
{
    const struct table *table = database_table(m->store, database);

    return table->n_keys > 0 ? table_find(table, keyspace_hash(m->store, name), name.iov_base, name.iov_len) : NULL;
}

/* As tier_open. Having to wait for the value ends the step. */
static const struct key *open_key(struct store_migration *m, const struct key *key)
{
    const uint64_t work = m->store->local.work;
    const struct key *opened = tier_open(m->store, key);

    m->work -= (int64_t)(m->store->local.work - work);
    m->store->local.work = work;
    return opened;
}

/* Sets the cold value that is being sent, and releases the previous one. `stub` may be NULL. */
static void set_unfinished(struct store_migration *m, const struct key *stub)
{
    struct tier_fetch *old = m->unfinished;

    m->unfinished = stub != NULL ? tier_fetch_load(m->store->local.tier, stub) : NULL;
    if (old != NULL) {
        tier_fetch_put(m->store->local.tier, old);
    }
}

/* Decides whether to remember what the target has of a key that is up to date. A tree that is remembered stays in
 * memory when its key is spilled. So with tiering, only some of the trees that have changed since the walk are
 * remembered. */
static bool remember(struct store_migration *m, struct tracked *tracked, const struct key *key)
{
    if ((tracked->delta == NULL && tracked->pages.len == 0) || key_value_bytes(key) < REMEMBERED_BYTES_MIN) {
        return false;
    }
    const struct tier *tier = m->store->local.tier;
    if (tier == NULL || tracked->delta == NULL || tracked->is_remembered || stub_saving(key) == 0) {
        return true;
    }
    tracked->is_remembered = tracked->pass_bytes == 0 && m->remembered_bytes < tier->config.limits.buffer_bytes;
    m->remembered_bytes += tracked->is_remembered ? key_value_bytes(key) : 0;
    return tracked->is_remembered;
}

/* A cold value is finished before the next key's turn, so that it is read once. */
static void backlog_step(struct store_migration *m)
{
    struct tracked *tracked = backlog_pop(&m->backlog);
    const struct key *found = find(m, tracked->database, tracked->name), *key = open_key(m, found);
    const uint64_t before = m->bytes;
    const bool is_equal = add_of_key(m, tracked, key);

    m->work -= 2 * KEY_WORK;
    if (!is_equal && tracked->unwalked_bytes > m->bytes - before) {
        tracked->unwalked_bytes -= m->bytes - before;
    } else if (tracked->unwalked_bytes > 0) {
        end_pass(m, tracked, is_equal ? 0 : bytes_left(tracked, key));
    }
    set_unfinished(m, !is_equal && key != found ? found : NULL);
    if (!is_equal) {
        if (key != found) {
            backlog_put_first(&m->backlog, tracked);
        }
        enqueue(m, tracked, key);
    } else if (!remember(m, tracked, key)) {
        backlog_forget(&m->backlog, tracked);
    }
    tier_close(m->store, found, key);
}

/* An idempotency record moves with the slot of its first key. If it lacks that key's full name, it is always sent. */
static bool moves(const struct store_migration *m, unsigned database, const struct key *key)
{
    if (m->choice.wants != NULL) {
        return m->choice.wants(m->choice.ctx, database, key);
    }
    if (database != DATABASE_IDMP) {
        const unsigned slot = slots_slot_in(m->store->slots, database, key_name(key));
        return slot != STORE_NO_SLOT && slot_set_has(&m->slots, slot);
    }
    const struct iovec name = idmp_record_subject(key);
    return !STORE_PLANT(STORE_PLANT_MOVE_LEAVES_IDMP) &&
           (name.iov_len == 0 || name.iov_len == IDMP_RECORD_SUBJECT_MAX ||
            slot_set_has(&m->slots, store_key_slot(m->store, name)));
}

void migration_changed(struct store_migration *m, const struct key *key, enum store_event event, bool is_removed)
{
    const struct store *store = m->store;

    if (m->is_broken || !moves(m, store->selected, key) || STORE_PLANT(STORE_PLANT_MOVE_LOSES_CHANGES)) {
        return;
    }
    const uint64_t hash = keyspace_hash(store, key_name(key));
    if (store->selected * TABLE_CURSOR_END + table_cursor(hash) >= m->position) {
        return;
    }
    struct tracked *tracked = track(m, store->selected, key_name(key), hash);
    if (tracked == NULL || (m->is_sealed && !backlog_has(tracked))) {
        return;
    }
    if (!is_removed && store->running.written_len > 0 && tracked->string_type == KEYSPACE_STRING) {
        pages_mark(&tracked->pages, store->running.written_at, store->running.written_len);
    } else if (is_removed || (event != STORE_EVENT_EXPIRE && event != STORE_EVENT_PERSIST)) {
        pages_fini(&tracked->pages);
    }
    enqueue(m, tracked, is_removed ? NULL : key);
}

/* --- The walk ----------------------------------------------------------------------------------------------------- */

static void add_walked(struct store_migration *m, unsigned database, const struct key *key)
{
    if (!delta_is_for(key) && !is_long_string(m, database, key)) {
        add_whole(m, database, key);
        return;
    }
    struct tracked *tracked = track(m, database, key_name(key), keyspace_hash(m->store, key_name(key)));
    if (tracked != NULL) {
        m->n_unwalked += tracked->unwalked_bytes == 0;
        tracked->pass_bytes = tracked->unwalked_bytes = key_value_bytes(key);
        enqueue(m, tracked, key);
    }
}

static bool walk_cb(void *ctx, struct key *key)
{
    struct store_migration *m = ctx;
    const unsigned database = (unsigned)(m->position / TABLE_CURSOR_END);

    m->work -= KEY_WORK;
    if (!moves(m, database, key)) {
        return goes_on(m);
    }
    if (key_is_cold(key)) {
        read_ahead_push(&m->cold, m->store, key, database);
    } else {
        add_walked(m, database, key);
    }
    return goes_on(m) && m->n_unwalked < UNWALKED_MAX;
}

/* Sends the first cold key, unless it has changed, and so has gone to the backlog. Returns false if it is still being
 * read. */
static bool cold_step(struct store_migration *m)
{
    unsigned database;

    if (!read_ahead_start(&m->cold, m->store)) {
        return false;
    }
    struct tier_fetch *fetch = read_ahead_peek(&m->cold, &database);
    const struct key *copy = tier_fetch_raw(fetch), *key = find(m, database, key_name(copy));
    if (key != NULL && key_revision_get(key) == key_revision_get(copy) &&
        key_deadline_get(key) == key_deadline_get(copy)) {
        const uint64_t work = m->store->local.work;
        add_walked(m, database, tier_fetch_copy(m->store->local.tier, fetch));
        m->work -= (int64_t)(m->store->local.work - work);
        m->store->local.work = work;
    }
    read_ahead_pop(&m->cold, m->store);
    m->work -= KEY_WORK;
    return true;
}

/* Idempotency records are not counted by slot, and are taken to be spread evenly. */
static uint64_t keys_to_send(const struct store_migration *m, unsigned database)
{
    const struct slots *slots = m->store->slots;
    uint64_t n = 0;

    if (database == DATABASE_IDMP) {
        return database_table(m->store, database)->n_keys * slot_set_count(&m->slots) / KEY_SLOTS;
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        n += slot_set_has(&m->slots, slot) ? slots->tallies[database][slot].keys : 0;
    }
    return n;
}

static void table_step(struct store_migration *m)
{
    const unsigned database = (unsigned)(m->position / TABLE_CURSOR_END);
    const struct table *table = database_table(m->store, database);
    const uint64_t cursor = m->position % TABLE_CURSOR_END;
    const uint64_t n_keys =
        m->choice.wants == NULL && cursor == 0 && table->n_keys >= RESERVE_KEYS_MIN ? keys_to_send(m, database) : 0;

    if (n_keys >= RESERVE_KEYS_MIN) {
        add_number(m, record_of(BATCH_RESERVE, database, (struct iovec){0}), n_keys);
    }
    const uint64_t next = table->n_keys > 0 ? table_walk(table, cursor, walk_cb, m) : TABLE_CURSOR_END;
    m->position = database * TABLE_CURSOR_END + next;
    m->work -= KEY_WORK;
}

/* Advances the walk by one step. Returns false if it has ended, or waits for cold values. */
static bool walk_step(struct store_migration *m)
{
    if (m->position < POSITION_END && !read_ahead_is_full(&m->cold, m->store) && !read_ahead_has_begun(&m->cold)) {
        table_step(m);
        return true;
    }
    return cold_step(m);
}

/* --- Scripts ------------------------------------------------------------------------------------------------------ */

static bool script_is_unsent(const struct store_migration *m, unsigned i)
{
    struct script_text script;

    return !script_texts_at(&m->store->scripts, i, &script) || !script_origin_is_script(script.origin) ||
           memcmp(script.name.iov_base, m->last_script, SCRIPT_SHA_BYTES) > 0;
}

/* Encodes the next loaded scripts, in the order of their names. Removals since the last step may have shifted them. */
static void scripts_step(struct store_migration *m)
{
    struct batch_record record = record_of(BATCH_SCRIPT, 0, (struct iovec){0});
    struct script_text script;
    uint8_t owner[SCRIPT_OWNER_BYTES];

    while (m->next_script > 0 && script_is_unsent(m, m->next_script - 1)) {
        m->next_script--;
    }
    while (goes_on(m) && !m->has_scripts) {
        m->has_scripts = !script_texts_at(&m->store->scripts, m->next_script++, &script);
        if (m->has_scripts || !script_origin_is_script(script.origin)) {
            continue;
        }
        memcpy(m->last_script, script.name.iov_base, SCRIPT_SHA_BYTES);
        if (script.origin == SCRIPT_LOADED) {
            (void)entry_store64(owner, script.owner);
            record.name = (struct iovec){owner, script.owner != 0 ? sizeof owner : 0};
            record.body = script.text;
            add(m, &record);
        }
    }
}

/* --- Indexes ----------------------------------------------------------------------------------------------------- */

/* Sends the definitions early, so that the target indexes keys as they arrive, and their postings count against its
 * memory while the move can still fail. The first shard takes no definitions: it has the catalog. */
static void indexes_step(struct store_migration *m)
{
    uint64_t versions[SEARCH_INDEXES_MAX];
    struct store_index index;
    unsigned n = 0;

    for (; store_index_at(m->store, n, &index); n++) {
        versions[n] = index.version;
    }
    if (m->indexes_digest != search_catalog_digest(m->store)) {
        m->indexes_digest = search_catalog_digest(m->store);
        m->indexes_left = n > 0 ? n : 1;
    }
    while (goes_on(m) && m->indexes_left > 0 && store_move(m->store)->target != 0) {
        struct batch_record record = record_of(BATCH_INDEX, 0, (struct iovec){versions, n * sizeof *versions});
        struct buffer stored = {0};
        if (store_index_at(m->store, --m->indexes_left, &index)) {
            (void)search_definition_encode(&stored, &index);
            record.body = buffer_bytes(&stored);
        }
        add(m, &record);
        buffer_fini(&stored);
    }
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static bool is_broken(const struct store_migration *m)
{
    const struct slots *slots = m->store->slots;

    return m->is_broken || m->store->local.migration != m ||
           (m->choice.wants == NULL &&
            (slots == NULL || slots->move.epoch != m->epoch || slots->move.stage == STORE_MOVE_ABORTED));
}

void store_migration_step(struct store_migration *m, size_t bytes_max)
{
    assert(!m->store->running.applying);
    const size_t half = bytes_max / 2;

    m->is_broken = is_broken(m);
    m->bytes_max = bytes_max;
    m->piece_bytes = half < CHUNK_BYTES_MIN ? CHUNK_BYTES_MIN : half < CHUNK_BYTES_MAX ? half : CHUNK_BYTES_MAX;
    m->work = STEP_WORK;
    m->backlog_has_turn = !m->backlog_has_turn && m->backlog.bytes > BACKLOG_BYTES_SHORT;
    if (!m->has_scripts) {
        scripts_step(m);
    }
    if (m->choice.wants == NULL) {
        indexes_step(m);
    }
    for (bool has_work = true; has_work && goes_on(m);) {
        const bool waits = m->n_unwalked >= UNWALKED_MAX || (m->backlog_has_turn && m->backlog.bytes > 0);
        if (waits || !walk_step(m)) {
            has_work = m->backlog.bytes > 0;
            if (has_work) {
                backlog_step(m);
            }
        }
    }
    if (m->len > BATCH_HEADER_BYTES) {
        (void)entry_store64(entry_store64(m->batch, m->store->revision), m->store->tokens.last);
    }
}

struct iovec store_migration_batch(const struct store_migration *m)
{
    return (struct iovec){.iov_base = m->batch, .iov_len = m->len > BATCH_HEADER_BYTES ? m->len : 0};
}

void store_migration_clear(struct store_migration *m)
{
    m->len = BATCH_HEADER_BYTES;
}

void store_migration_progress(const struct store_migration *m, struct store_migration_progress *progress)
{
    *progress = (struct store_migration_progress){
        .is_broken = is_broken(m),
        .has_walked = m->position == POSITION_END && m->n_unwalked == 0 && m->cold.first == NULL,
        .waits = read_ahead_has_begun(&m->cold) && read_ahead_peek(&m->cold, &(unsigned){0}) == NULL &&
                 m->backlog.bytes == 0,
        .backlog_bytes = m->backlog.bytes,
        .memory_bytes = m->backlog.memory_bytes,
        .keys = m->keys,
        .bytes = m->bytes};
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct store_migration *store_migration_begin(struct store *store)
{
    const struct store_move *move = store_move(store);

    assert(store->local.migration == NULL || store->local.migration->choice.wants != NULL);
    store->local.migration = malloc(sizeof *store->local.migration);
    if (store->local.migration != NULL) {
        *store->local.migration =
            (struct store_migration){.store = store,
                                     .slots = move->slots,
                                     .epoch = move->epoch,
                                     .is_broken = move->stage != STORE_MOVE_SENDING && move->stage != STORE_MOVE_FROZEN,
                                     .len = BATCH_HEADER_BYTES};
    }
    return store->local.migration;
}

struct store_migration *migration_begin_for(struct store *store, const struct migration_choice *choice)
{
    struct store_migration *m = malloc(sizeof *m);

    if (m != NULL) {
        *m = (struct store_migration){.store = store,
                                      .choice = *choice,
                                      .has_scripts = true,
                                      .position = choice->first_database * TABLE_CURSOR_END,
                                      .len = BATCH_HEADER_BYTES};
        store->local.migration = store->local.migration != NULL ? store->local.migration : m;
    }
    return m;
}

void migration_seal(struct store_migration *m)
{
    m->is_sealed = true;
}

void migration_break(struct store_migration *m)
{
    m->is_broken = true;
}

void store_migration_end(struct store_migration *m)
{
    m->store->local.migration = m->store->local.migration != m ? m->store->local.migration : NULL;
    backlog_fini(&m->backlog);
    read_ahead_clear(&m->cold, m->store);
    set_unfinished(m, NULL);
    free(m->batch);
    free(m);
}
