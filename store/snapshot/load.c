/* Reads a snapshot stream into an empty store. A key is linked into the table a few records after it was read. By then
 * the memory that linking touches is in the cache. A stream of a store with the same hash seed is nearly in the order
 * of this table anyway. */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "store/entry/allocate.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/digest/digest.h"
#include "store/keyspace/ledger_marks.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/plain.h"
#include "store/merge/hooks.h"
#include "store/plant.h"
#include "store/snapshot.h"
#include "store/snapshot/collection.h"
#include "store/snapshot/format.h"
#include "store/snapshot/removals.h"
#include "store/snapshot/slots.h"
#include "store/snapshot/tokens.h"
#include "store/keyspace/state.h"
#include "store/search/hooks.h"
#include "store/tier/hooks.h"

/* This many keys may have been read but not yet linked into the table. */
#define AHEAD 16u
/* With tiering, a key with a larger value is linked at once. */
#define AHEAD_VALUE_BYTES_MAX ((uint64_t)64 * 1024)
/* The most keys for which the table is presized if the stream's length is unknown. */
#define KEYS_UNPROVEN UINT64_C(1000000)
/* The largest unit of the stream (header, record or trailer) that is parsed as a whole. */
#define UNIT_MAX SNAPSHOT_RECORD_MAX
static_assert(UNIT_MAX >= SNAPSHOT_HEADER_BYTES, "a held unit fits its buffer");

enum loader_state { LOADER_HEADER, LOADER_RECORDS, LOADER_CHUNK, LOADER_ENDED, LOADER_FAILED };

struct ahead {
    struct key *key;
    uint64_t hash;
    uint64_t digest;
    unsigned database;
};

/* Bytes of the displaced dataset that are freed for each byte of the stream: more than loading allocates. */
#define GIVE_BACK_PER_BYTE 16u

struct store_loader {
    struct store *store;
    uint64_t stream_bytes;
    enum loader_state state;
    enum store_status status; /* the error, after a failure */
    struct snapshot_header header;
    uint64_t at; /* bytes of the stream consumed */
    uint64_t n_keys;
    struct ahead ahead[AHEAD];
    unsigned n_ahead;
    /* The large key that is being read, NULL if none is. */
    struct key *open;
    struct snapshot_record open_record;
    uint8_t *open_at;
    size_t open_left;
    size_t piece_left;
    XXH3_state_t *open_hash;
    uint64_t open_sum;  /* the sum of the chunks so far, if the key is a chunked string */
    bool open_has_tree; /* a large collection, whose name ends after open_left bytes: the rest goes to `collection` */
    struct collection_reader collection;
    uint64_t announced; /* keys of databases other than 0, for which tables were presized */
    bool reserved;      /* the table of database 0 was presized, too */
    bool has_cells;     /* cells were announced: this is a merge group, whose values stay in memory */
    /* A script of which only some chunks have come. */
    uint8_t *script;
    size_t script_len;
    struct slots_reader slots;
    struct prepared_loader prepared;
    /* A partly received header, record or trailer. */
    size_t held;
    uint8_t hold[UNIT_MAX];
    char error[200];
};

struct store_loader *store_loader_new(struct store *store, uint64_t stream_bytes)
{
    assert(store->table.n_keys == 0);
    assert(store->revision == 0);
    assert(store->local.cut == NULL);
    struct store_loader *loader = calloc(1, sizeof *loader);
    if (loader == NULL) {
        return NULL;
    }
    loader->open_hash = XXH3_createState();
    if (loader->open_hash == NULL) {
        free(loader);
        return NULL;
    }
    loader->store = store;
    loader->stream_bytes = stream_bytes;
    return loader;
}

void store_loader_free(struct store_loader *loader)
{
    if (loader != NULL) {
        XXH3_freeState(loader->open_hash);
        free(loader->script);
        free(loader->slots.bytes);
        free(loader->prepared.batch.effects.iov_base);
        collection_reader_fini(&loader->collection);
        free(loader);
    }
}

static bool refuse_as(struct store_loader *loader, enum store_status status, const char *format, va_list args)
{
    int len = snprintf(loader->error, sizeof loader->error, "snapshot, byte %" PRIu64 ": ", loader->at);
    assert(len > 0);
    vsnprintf(loader->error + len, sizeof loader->error - (size_t)len, format, args);
    loader->status = status;
    loader->state = LOADER_FAILED;
    return false;
}

__attribute__((format(printf, 2, 3))) static bool refuse(struct store_loader *loader, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    refuse_as(loader, STORE_MALFORMED, format, args);
    va_end(args);
    return false;
}

__attribute__((format(printf, 2, 3))) static bool refuse_newer(struct store_loader *loader, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    refuse_as(loader, STORE_VERSION, format, args);
    va_end(args);
    return false;
}

/* --- Header and trailer ------------------------------------------------------------------------------------------- */

static bool header_check(struct store_loader *loader)
{
    const struct snapshot_header *header = &loader->header;
    if (header->revision > KEY_REVISION_MAX || header->time_ms > INT64_MAX) {
        return refuse(loader, "revision %" PRIu64 " or time %" PRIu64 " is out of range", header->revision,
                      header->time_ms);
    }
    if (header->n_keys > header->revision || header->n_deadlines > header->n_keys || header->n_deadlines > UINT32_MAX) {
        return refuse(loader, "%" PRIu64 " keys, %" PRIu64 " with a deadline, can't be at revision %" PRIu64,
                      header->n_keys, header->n_deadlines, header->revision);
    }
    if (loader->stream_bytes > 0 && header->n_keys > loader->stream_bytes / SNAPSHOT_RECORD_HEADER_BYTES) {
        return refuse(loader, "%" PRIu64 " keys don't fit %" PRIu64 " bytes", header->n_keys, loader->stream_bytes);
    }
    return true;
}

static bool header_read(struct store_loader *loader, const uint8_t *from)
{
    struct snapshot_header *header = &loader->header;
    const bool first_version = memcmp(from, SNAPSHOT_MAGIC_1, 8) == 0;
    if (!first_version && memcmp(from, SNAPSHOT_MAGIC, 8) != 0) {
        return refuse(loader, "this is not a snapshot");
    }
    header->version = entry_load32(from + 8);
    header->digest_formula = first_version ? 1 : entry_load32(from + 12);
    if (first_version ? header->version != 1 : header->version < 2 || header->version > SNAPSHOT_VERSION) {
        return refuse_newer(loader, "version %" PRIu32 ", this program knows %u", header->version, SNAPSHOT_VERSION);
    }
    uint64_t want = entry_load64(from + SNAPSHOT_HEADER_BYTES - 8);
    if (XXH3_64bits(from, SNAPSHOT_HEADER_BYTES - 8) != want) {
        return refuse(loader, "the header's checksum is wrong");
    }
    if (header->digest_formula != STORE_DIGEST_FORMULA) {
        return refuse_newer(loader, "its digest is of formula %" PRIu32 ", this program knows %u",
                            header->digest_formula, STORE_DIGEST_FORMULA);
    }
    header->revision = entry_load64(from + 16);
    header->time_ms = entry_load64(from + 24);
    header->n_keys = entry_load64(from + 32);
    header->n_deadlines = entry_load64(from + 40);
    header->logical_bytes = entry_load64(from + 48);
    header->digest = entry_load64(from + 56);
    if (!header_check(loader)) {
        return false;
    }
    loader->state = LOADER_RECORDS;
    return true;
}

/* Presize the table of the selected database, which has no keys yet. */
static void reserve(struct store_loader *loader, uint64_t n_keys)
{
    const bool proven = loader->stream_bytes > 0 || n_keys < KEYS_UNPROVEN;
    table_reserve(&loader->store->table, proven ? n_keys : KEYS_UNPROVEN);
}

/* Read the record that gives the number of keys of a database other than 0. */
static bool database_read(struct store_loader *loader, const uint8_t *from)
{
    const unsigned written = from[1] >> SNAPSHOT_DATABASE_SHIFT;
    const unsigned number = written != 0 ? written : from[2] == 0 ? DATABASE_IDMP : DATABASE_CELLS;
    const uint64_t n_keys = entry_load64(from + 8);
    if (entry_load64(from) != snapshot_database_header(number) || loader->reserved ||
        n_keys > loader->header.n_keys - loader->announced) {
        return refuse(loader, "database %u with %" PRIu64 " keys can't be here", number, n_keys);
    }
    database_select(loader->store, number);
    if (loader->store->table.n_segments > 1) {
        return refuse(loader, "database %u comes twice", number);
    }
    reserve(loader, n_keys);
    loader->announced += n_keys;
    loader->has_cells = loader->has_cells || number == DATABASE_CELLS;
    return true;
}

static bool trailer_read(struct store_loader *loader, const uint8_t *from)
{
    uint64_t n_keys = entry_load64(from + 8);
    if (entry_load64(from) != SNAPSHOT_TRAILER) {
        return refuse(loader, "a reserved field of the trailer is set");
    }
    if (loader->open != NULL) {
        return refuse(loader, "the last large key is not complete");
    }
    if (loader->script != NULL) {
        return refuse(loader, "the last script is not complete");
    }
    if (n_keys != loader->n_keys) {
        return refuse(loader, "%" PRIu64 " keys came, the trailer has %" PRIu64, loader->n_keys, n_keys);
    }
    if (entry_load64(from + 16) != loader->header.digest) {
        return refuse(loader, "header and trailer differ in the digest");
    }
    loader->state = LOADER_ENDED;
    return true;
}

static bool removals_read(struct store_loader *loader, const uint8_t *from)
{
    const char *error = snapshot_removals_decode(from, &loader->store->removals, loader->header.revision);
    return error == NULL || refuse(loader, "%s", error);
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

static bool record_check(struct store_loader *loader, const struct snapshot_record *record)
{
    const bool in_pieces = record->kind == SNAPSHOT_LARGE && record->type == SNAPSHOT_CHUNKED;
    const bool has_tree = record->kind == SNAPSHOT_LARGE && (record->type & SNAPSHOT_COLLECTION) != 0 && !in_pieces;
    const unsigned type = has_tree                                        ? record->type - SNAPSHOT_COLLECTION
                          : key_type_is_string(record->type) || in_pieces ? (unsigned)KEYSPACE_STRING
                                                                          : record->type;
    if (!value_type_known(type) && (type != KEYSPACE_STRING || has_tree)) {
        return refuse_newer(loader, "a key of type %u in database %u", record->type, record->database);
    }
    if (in_pieces && record->value_len <= DIGEST_CHUNKS_ABOVE) {
        return refuse(loader, "a string of %" PRIu32 " bytes is too short for pieces", record->value_len);
    }
    if (record->name_len > STORE_KEY_BYTES_MAX || record->value_len > STORE_VALUE_BYTES_MAX) {
        return refuse(loader, "a name of %" PRIu32 " bytes with a value of %" PRIu32 " is too long", record->name_len,
                      record->value_len);
    }
    if (record->kind == SNAPSHOT_KEY && (size_t)record->name_len + record->value_len > SNAPSHOT_WHOLE_MAX) {
        return refuse(loader, "a key of %" PRIu32 " + %" PRIu32 " bytes is not cut into pieces", record->name_len,
                      record->value_len);
    }
    if (record->revision == 0 ||
        (record->revision > loader->header.revision && !STORE_PLANT(STORE_PLANT_INCONSISTENT_VIEW))) {
        return refuse(loader, "revision %" PRIu64 " of a key, the snapshot's is %" PRIu64, record->revision,
                      loader->header.revision);
    }
    const bool only_elements = type != KEYSPACE_STRING &&
                               value_type_of((enum keyspace_type)type)->next_deadline != NULL &&
                               record->deadline_ms == KEYSPACE_NO_DEADLINE;
    if (record->has_deadline && record->deadline_ms > INT64_MAX && !only_elements) {
        return refuse(loader, "deadline %" PRIu64 " is out of range", record->deadline_ms);
    }
    if (loader->n_keys >= loader->header.n_keys && !STORE_PLANT(STORE_PLANT_INCONSISTENT_VIEW)) {
        return refuse(loader, "more than the %" PRIu64 " keys that the header has", loader->header.n_keys);
    }
    return true;
}

/* Prepares to load a key. Returns false if the key is refused. */
static bool record_begin(struct store_loader *loader, const struct snapshot_record *record)
{
    if (!record_check(loader, record)) {
        return false;
    }
    if (!loader->reserved) { /* the first key */
        database_select(loader->store, 0);
        reserve(loader, loader->header.n_keys - loader->announced);
        loader->reserved = true;
    }
    return true;
}

/* Allocates a key's block. Name, value and deadline are set later. `type` is as for key_header_write. */
static struct key *block_new(struct store *store, const struct snapshot_record *record, unsigned type)
{
    size_t header = key_header_bytes(type, record->name_len, record->value_len, record->has_deadline);
    struct key *key = memory_alloc(store->memory, MEMORY_KEY, header + (size_t)record->name_len + record->value_len);
    key_header_write(key, type, record->name_len, record->value_len, record->has_deadline);
    key_revision_set(key, record->revision);
    if (record->has_deadline) {
        key_deadline_set(key, record->deadline_ms);
    }
    return key;
}

static bool key_link(struct store_loader *loader, const struct ahead *ahead)
{
    struct store *store = loader->store;
    struct key *key = ahead->key;
    struct iovec name = key_name(key);
    database_select(store, ahead->database);
    if (table_find(&store->table, ahead->hash, name.iov_base, name.iov_len) != NULL) {
        return refuse(loader, "a key comes twice: \"%.*s\"", name.iov_len < 64 ? (int)name.iov_len : 64,
                      (const char *)name.iov_base);
    }
    table_insert(&store->table, ahead->hash, key);
    if (key_has_deadline(key)) {
        deadlines_add(&store->deadlines, key, mutation_due_ms(key));
    }
    store->key_digests += ahead->digest;
    mutation_count(store, key, 1);
    ledger_marks_note(store, key);
    if (store->slots != NULL && ahead->database != DATABASE_IDMP) {
        slots_count(store, key, digest_checksum(NULL, key, ahead->digest), 1);
    }
    if (store->local.tier != NULL && !loader->has_cells) {
        tier_key_loaded(store, key, loader->header.logical_bytes);
    }
    return true;
}

static bool ahead_drain(struct store_loader *loader)
{
    while (loader->n_ahead > 0) {
        struct ahead *slot = &loader->ahead[(loader->n_keys - loader->n_ahead) % AHEAD];
        loader->n_ahead--;
        if (!key_link(loader, slot)) {
            return false;
        }
    }
    return true;
}

/* Queue a complete block for insertion into the table. `digest` is its digest_key. */
static bool key_add(struct store_loader *loader, struct key *key, const struct snapshot_record *record, uint64_t digest)
{
    struct store *store = loader->store;
    if (key_has_deadline(key) && mutation_due_ms(key) == KEYSPACE_NO_DEADLINE) {
        return refuse(loader, "a hash has a field without the deadline that its key tells of");
    }
    if (!key_has_deadline(key) && value_next_deadline(key) != KEYSPACE_NO_DEADLINE) {
        return refuse(loader, "a hash has a field with a deadline, and its key tells of none");
    }
    if (record->database == DATABASE_IDMP && (key_type(key) != KEYSPACE_STRING || !record->has_deadline ||
                                              !idmp_record_is_valid(key_name(key), key_value(key)))) {
        return refuse(loader, "an idempotency record is not valid");
    }
    if (record->database == DATABASE_CELLS && !merge_key_is_valid(store, key)) {
        return refuse(loader, "the cells of a merged key are not valid");
    }
    struct iovec name = key_name(key);
    struct ahead *slot = &loader->ahead[loader->n_keys % AHEAD];
    struct ahead before = *slot;
    database_select(store, record->database);
    slot->key = key;
    slot->hash = table_hash(&store->table, name.iov_base, name.iov_len);
    slot->digest = digest;
    slot->database = record->database;
    table_prefetch_slots(&store->table, &slot->hash, 1);
    loader->n_keys++;
    if (loader->n_ahead < AHEAD) {
        loader->n_ahead++;
    } else if (!key_link(loader, &before)) {
        return false;
    }
    /* A value can be spilled only once it is in the table, and a queue of large ones might not fit into memory. */
    return store->local.tier == NULL || key_value_bytes(key) <= AHEAD_VALUE_BYTES_MAX || ahead_drain(loader);
}

static bool small_check(struct store_loader *loader, const struct key *key)
{
    if (key_is_encoded(key)) {
        return plain_is_valid_encoding(key_type_exact(key), key_value(key)) ||
               refuse(loader, "a %s string is not valid", key_is_flagged(key) ? "flagged" : "compressed");
    }
    return key_type(key) == KEYSPACE_STRING || collection_small_ok(key_value(key), key_type(key)) ||
           refuse(loader, "a small %s is not valid", keyspace_type_name(key_type(key)));
}

static bool whole_read(struct store_loader *loader, const struct snapshot_record *record, const uint8_t *payload)
{
    if (!record_begin(loader, record)) {
        return false;
    }
    struct key *key = block_new(loader->store, record, record->type);
    struct key_view view;
    key_view(key, &view);
    memcpy(view.name, payload, view.name_len + view.value_len);
    return small_check(loader, key) && key_add(loader, key, record, digest_key(key));
}

/* --- Settings ----------------------------------------------------------------------------------------------------- */

static bool setting_read(struct store_loader *loader, const struct snapshot_record *record, const uint8_t *payload)
{
    struct settings *settings = &loader->store->settings;
    const struct store_setting setting = {
        .name = {.iov_base = (void *)(uintptr_t)payload, .iov_len = record->name_len},
        .value = {.iov_base = (void *)(uintptr_t)(payload + record->name_len), .iov_len = record->value_len},
        .type = (enum store_setting_type)record->type,
        .revision = record->revision};
    struct store_setting known;
    if (record->type > STORE_SETTING_TEXT || record->database != 0 || record->has_deadline) {
        return refuse_newer(loader, "a setting of type %u", record->type);
    }
    if (!setting_is_valid(&setting) || record->revision == 0 || record->revision > loader->header.revision) {
        return refuse(loader, "a setting is not valid");
    }
    if (settings_find(settings, setting.name, &known)) {
        return refuse(loader, "a setting comes twice: \"%.*s\"", (int)record->name_len, (const char *)payload);
    }
    if (settings->bytes + setting_bytes(&setting) > STORE_SETTINGS_BYTES_MAX) {
        return refuse(loader, "more settings than %u bytes", STORE_SETTINGS_BYTES_MAX);
    }
    settings_put(settings, &setting);
    return true;
}

/* --- Prefixes ----------------------------------------------------------------------------------------------------- */

static bool prefix_read(struct store_loader *loader, const struct snapshot_record *record, const uint8_t *payload)
{
    struct prefixes *prefixes = &loader->store->prefixes;
    const struct store_prefix row = {
        .prefix = {.iov_base = (void *)(uintptr_t)payload, .iov_len = record->name_len},
        .state = (enum store_prefix_state)record->type,
        .group = {.iov_base = (void *)(uintptr_t)(payload + record->name_len), .iov_len = record->value_len},
        .until_ms = record->has_deadline ? record->deadline_ms : 0,
        .revision = record->revision};
    struct store_prefix known;
    if (record->type > STORE_PREFIX_AWAY || record->database != 0) {
        return refuse_newer(loader, "a prefix in state %u", record->type);
    }
    if (!prefix_is_valid(&row) || record->revision == 0 || record->revision > loader->header.revision) {
        return refuse(loader, "a prefix is not valid");
    }
    if (prefixes_find(prefixes, row.prefix, &known)) {
        return refuse(loader, "a prefix comes twice: \"%.*s\"", (int)record->name_len, (const char *)payload);
    }
    if (prefixes->n == STORE_PREFIXES_MAX) {
        return refuse(loader, "more than %u prefixes", STORE_PREFIXES_MAX);
    }
    prefixes_put(prefixes, &row);
    return true;
}

/* --- Scripts ------------------------------------------------------------------------------------------------------ */

/* Append a chunk to the text that is being read. */
static bool script_append(struct store_loader *loader, const uint8_t *piece, size_t len)
{
    if (loader->script_len + len > SCRIPT_TEXTS_BYTES_MAX) {
        return refuse(loader, "a script of more than %zu bytes", SCRIPT_TEXTS_BYTES_MAX);
    }
    loader->script = must_realloc(loader->script, loader->script_len + len + 1);
    memcpy(loader->script + loader->script_len, piece, len);
    loader->script_len += len;
    return true;
}

static bool script_read(struct store_loader *loader, const struct snapshot_record *record, const uint8_t *payload)
{
    struct script_texts *scripts = &loader->store->scripts;
    struct script_text known;
    const unsigned origin = record->type & ~SNAPSHOT_MORE;
    const bool has_owner = origin == SCRIPT_LOADED && record->name_len == SCRIPT_SHA_BYTES + SCRIPT_OWNER_BYTES;
    const uint64_t owner = has_owner ? entry_load64(payload + SCRIPT_SHA_BYTES) : 0;
    const struct iovec name = {(void *)(uintptr_t)payload, owner != 0 ? SCRIPT_SHA_BYTES : record->name_len};
    if (origin > SCRIPT_INDEX || record->database != 0 || record->has_deadline) {
        return refuse_newer(loader, "a script of type %u", record->type);
    }
    const struct script_text named = {.name = name, .origin = (enum script_origin)origin};
    if (!script_text_is_valid(&named) || record->revision == 0 || record->revision > loader->header.revision) {
        return refuse(loader, "a script is not valid");
    }
    if (!script_append(loader, payload + record->name_len, record->value_len)) {
        return false;
    }
    if ((record->type & SNAPSHOT_MORE) != 0) {
        return true;
    }
    const struct script_text script = {.name = name,
                                       .text = {.iov_base = loader->script, .iov_len = loader->script_len},
                                       .origin = (enum script_origin)origin,
                                       .revision = record->revision,
                                       .owner = owner};
    const bool too_many = script.origin == SCRIPT_EVALUATED && scripts->n_evaluated == SCRIPT_EVALUATED_MAX;
    if (script_texts_find(scripts, name, &known) || too_many ||
        scripts->bytes + script_text_bytes(&script) > SCRIPT_TEXTS_BYTES_LIMIT) {
        return refuse(loader, "a script comes twice, or there are too many");
    }
    if (script.origin == SCRIPT_INDEX && !search_adopt(loader->store, &script)) {
        return refuse(loader, "the definition of an index is not valid");
    }
    script_texts_put(scripts, &script);
    free(loader->script);
    loader->script = NULL;
    loader->script_len = 0;
    return true;
}

/* --- Tokens ------------------------------------------------------------------------------------------------------- */

static bool tokens_read(struct store_loader *loader, const struct snapshot_record *record, const uint8_t *payload)
{
    if (record->type == SNAPSHOT_REQUEST_IDS && record->database == 0) {
        return request_id_table_decode(record, payload, &loader->store->stamps) ||
               refuse(loader, "stamps are not valid");
    }
    if (record->type == SNAPSHOT_PARTS && record->database == 0) {
        return parts_decode(record, payload, &loader->store->parts) ||
               refuse(loader, "parts of an entry are not valid");
    }
    if (record->type == SNAPSHOT_SLOTS && record->database == 0) {
        return (!loader->reserved && snapshot_slots_decode(&loader->slots, record, payload, loader->store)) ||
               refuse(loader, "the table of slots is not valid");
    }
    if (record->type >= SNAPSHOT_PREPARED && record->type <= SNAPSHOT_MARKS && record->database == 0) {
        return prepared_snapshot_decode(loader->store, record, payload, &loader->prepared) ||
               refuse(loader, "the prepared batch is not valid");
    }
    if (record->type > SNAPSHOT_FILL || record->database != 0) {
        return refuse_newer(loader, "tokens of type %u", record->type);
    }
    return snapshot_tokens_decode(record, payload, &loader->store->tokens) || refuse(loader, "tokens are not valid");
}

/* --- Large keys --------------------------------------------------------------------------------------------------- */

static bool large_end(struct store_loader *loader)
{
    struct key *key = loader->open;
    uint64_t digest;
    loader->open = NULL;
    if (!loader->open_has_tree && !small_check(loader, key)) {
        return false;
    }
    if (key_is_chunked(key)) {
        digest = digest_key_summed(key, loader->open_sum);
    } else if (key_type(key) == KEYSPACE_STRING) {
        digest = digest_key_hashed(key, XXH3_64bits_digest(loader->open_hash));
    } else {
        digest = digest_key(key);
    }
    return key_add(loader, key, &loader->open_record, digest);
}

static void collection_begin(struct store_loader *loader, const struct snapshot_record *record)
{
    const enum keyspace_type type = (enum keyspace_type)(record->type - SNAPSHOT_COLLECTION);
    struct snapshot_record block = *record;
    block.value_len = sizeof(struct large *);
    loader->open = block_new(loader->store, &block, (unsigned)type | KEY_LARGE);
    collection_reader_fini(&loader->collection);
    collection_reader_init(&loader->collection, &loader->store->nodes, type);
    memcpy(key_value(loader->open).iov_base, &loader->collection.large, sizeof(struct large *));
}

static bool large_read(struct store_loader *loader, const struct snapshot_record *record)
{
    if (!record_begin(loader, record)) {
        return false;
    }
    if (loader->open != NULL) {
        return refuse(loader, "a large key begins within another");
    }
    size_t len = (size_t)record->name_len + record->value_len;
    const bool in_pieces = record->type == SNAPSHOT_CHUNKED;
    loader->open_has_tree = (record->type & SNAPSHOT_COLLECTION) != 0 && !in_pieces;
    if ((len == 0 && !loader->open_has_tree) || (loader->stream_bytes > 0 && len > loader->stream_bytes) ||
        (loader->open_has_tree && record->value_len != 0)) {
        return refuse(loader, "a large key of %zu bytes", len);
    }
    if (loader->open_has_tree) {
        collection_begin(loader, record);
    } else {
        loader->open = block_new(loader->store, record, in_pieces ? KEYSPACE_STRING | KEY_CHUNKED : record->type);
    }
    loader->open_sum = 0;
    loader->open_record = *record;
    loader->open_left = len;
    loader->open_at = key_name(loader->open).iov_base;
    XXH_errorcode rc = XXH3_64bits_reset(loader->open_hash);
    assert(rc == XXH_OK);
    (void)rc;
    return true;
}

static bool chunk_read(struct store_loader *loader, const uint8_t *from)
{
    size_t len = entry_load32(from + 8);
    if (entry_load64(from) != SNAPSHOT_CHUNK || entry_load32(from + 12) != 0) {
        return refuse(loader, "a reserved field of a piece is set");
    }
    const bool has_tree = loader->open != NULL && loader->open_has_tree;
    if (loader->open == NULL || len == 0 || (len > loader->open_left && !has_tree)) {
        return refuse(loader, "a piece of %zu bytes where %zu are missing", len,
                      loader->open == NULL ? 0 : loader->open_left);
    }
    loader->piece_left = len;
    loader->state = LOADER_CHUNK;
    return true;
}

/* Consume input for the open key's name and value, which are contiguous. */
static size_t block_feed(struct store_loader *loader, const uint8_t *data, size_t len)
{
    const size_t n = len < loader->open_left ? len : loader->open_left;
    memcpy(loader->open_at, data, n);
    if (key_is_chunked(loader->open)) {
        struct key_view view;
        key_view(loader->open, &view);
        const size_t at = (size_t)(loader->open_at - view.name);
        loader->open_sum += chunks_sum_between(&view, at, at + n);
    } else {
        XXH_errorcode rc = XXH3_64bits_update(loader->open_hash, data, n);
        assert(rc == XXH_OK);
        (void)rc;
    }
    loader->open_at += n;
    loader->open_left -= n;
    return n;
}

static size_t chunk_feed(struct store_loader *loader, const uint8_t *data, size_t len)
{
    size_t n = len < loader->piece_left ? len : loader->piece_left;
    bool ended = false;
    if (loader->open_left > 0 || !loader->open_has_tree) {
        n = block_feed(loader, data, n);
        ended = loader->open_left == 0 && !loader->open_has_tree;
    } else {
        ended = collection_reader_feed(&loader->collection, data, n, &n);
    }
    loader->piece_left -= n;
    loader->at += n;
    if (loader->piece_left == 0) {
        loader->state = LOADER_RECORDS;
    }
    if (loader->open_has_tree && loader->collection.error != NULL) {
        refuse(loader, "%s", loader->collection.error);
    } else if (ended && loader->piece_left > 0) {
        refuse(loader, "a piece is longer than its key");
    } else if (ended) {
        large_end(loader);
    }
    return n;
}

/* --- Units -------------------------------------------------------------------------------------------------------- */

/* Returns the length of the header, record or trailer that begins with these `len` bytes, or 0 if they are damaged. If
 * the result is above `len`, more bytes are needed, and the length may still change. */
static size_t unit_bytes(struct store_loader *loader, const uint8_t *from, size_t len)
{
    if (loader->state == LOADER_HEADER) {
        return SNAPSHOT_HEADER_BYTES;
    }
    if (len < SNAPSHOT_RECORD_HEADER_BYTES) {
        return SNAPSHOT_RECORD_HEADER_BYTES;
    }
    const bool has_deadline = from[1] & SNAPSHOT_HAS_DEADLINE;
    switch (snapshot_kind(from)) {
    case SNAPSHOT_KEY:
    case SNAPSHOT_SETTING:
    case SNAPSHOT_SCRIPT:
    case SNAPSHOT_TOKENS:
    case SNAPSHOT_PREFIX: {
        size_t payload = (size_t)entry_load32(from + 8) + entry_load32(from + 12);
        if (payload <= SNAPSHOT_WHOLE_MAX) {
            return snapshot_record_bytes(has_deadline) + payload;
        }
        refuse(loader, "a record of %zu bytes is not cut into pieces", payload);
        return 0;
    }
    case SNAPSHOT_LARGE:
        return snapshot_record_bytes(has_deadline);
    case SNAPSHOT_DATABASE:
    case SNAPSHOT_CHUNK:
        return SNAPSHOT_RECORD_HEADER_BYTES;
    case SNAPSHOT_TRAILER:
        return SNAPSHOT_TRAILER_BYTES;
    case SNAPSHOT_REMOVALS: {
        size_t bytes = snapshot_removals_bytes(from);
        if (bytes == 0) {
            refuse(loader, "%u removals in a bucket", from[1]);
        }
        return bytes;
    }
    default:
        refuse(loader, "unknown kind of record %u", from[0]);
        return 0;
    }
}

static bool unit_read(struct store_loader *loader, const uint8_t *from)
{
    struct snapshot_record record;
    const uint8_t *payload;
    if (loader->state == LOADER_HEADER) {
        return header_read(loader, from);
    }
    switch (snapshot_kind(from)) {
    case SNAPSHOT_DATABASE:
        return database_read(loader, from);
    case SNAPSHOT_CHUNK:
        return chunk_read(loader, from);
    case SNAPSHOT_TRAILER:
        return trailer_read(loader, from);
    case SNAPSHOT_REMOVALS:
        return removals_read(loader, from);
    default:
        snapshot_record_decode(from, &record);
        payload = from + snapshot_record_bytes(record.has_deadline);
        return record.kind == SNAPSHOT_LARGE     ? large_read(loader, &record)
               : record.kind == SNAPSHOT_SETTING ? setting_read(loader, &record, payload)
               : record.kind == SNAPSHOT_PREFIX  ? prefix_read(loader, &record, payload)
               : record.kind == SNAPSHOT_SCRIPT  ? script_read(loader, &record, payload)
               : record.kind == SNAPSHOT_TOKENS  ? tokens_read(loader, &record, payload)
                                                 : whole_read(loader, &record, payload);
    }
}

/* Appends input to the partly buffered unit, up to its length as known so far. Returns the bytes consumed. */
static size_t held_feed(struct store_loader *loader, const uint8_t *data, size_t len)
{
    size_t unit = unit_bytes(loader, loader->hold, loader->held);
    if (unit == 0) {
        return 0;
    }
    assert(unit <= sizeof loader->hold);
    assert(unit > loader->held);
    size_t n = unit - loader->held < len ? unit - loader->held : len;
    memcpy(loader->hold + loader->held, data, n);
    loader->held += n;
    unit = unit_bytes(loader, loader->hold, loader->held);
    if (unit != 0 && loader->held == unit && unit_read(loader, loader->hold)) {
        loader->at += unit;
        loader->held = 0;
    }
    return n;
}

static size_t unit_feed(struct store_loader *loader, const uint8_t *data, size_t len)
{
    if (loader->held > 0) {
        return held_feed(loader, data, len);
    }
    size_t unit = unit_bytes(loader, data, len);
    if (unit == 0) {
        return 0;
    }
    if (unit > len) {
        memcpy(loader->hold, data, len);
        loader->held = len;
        return len;
    }
    if (unit_read(loader, data)) {
        loader->at += unit;
    }
    return unit;
}

enum store_status store_loader_feed(struct store_loader *loader, const void *data, size_t len)
{
    const uint8_t *at = data;
    (void)memory_give_back(loader->store->memory, GIVE_BACK_PER_BYTE * len);
    while (len > 0 && loader->state != LOADER_FAILED) {
        if (loader->state == LOADER_ENDED) {
            refuse(loader, "there is more after the trailer");
            break;
        }
        size_t n = loader->state == LOADER_CHUNK ? chunk_feed(loader, at, len) : unit_feed(loader, at, len);
        at += n;
        len -= n;
    }
    return loader->state == LOADER_FAILED ? loader->status : STORE_OK;
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

static bool dataset_check(struct store_loader *loader)
{
    const struct store *store = loader->store;
    const struct snapshot_header *header = &loader->header;
    if (!prepared_snapshot_end(loader->store, &loader->prepared)) {
        return refuse(loader, "the effects of the prepared batch are not valid");
    }
    if (STORE_PLANT(STORE_PLANT_INCONSISTENT_VIEW)) {
        return true;
    }
    const struct database_sums sums = database_sums(store);
    if (loader->n_keys != header->n_keys || sums.n_deadlines != header->n_deadlines) {
        return refuse(loader, "%" PRIu64 " keys, %" PRIu64 " with a deadline, came of %" PRIu64 " and %" PRIu64,
                      loader->n_keys, sums.n_deadlines, header->n_keys, header->n_deadlines);
    }
    const uint64_t digest =
        digest_dataset(sums.digests + tables_digests(store), loader->n_keys, header->revision, header->time_ms);
    if (digest != header->digest) {
        return refuse(loader, "the content's digest is %016" PRIx64 ", should be %016" PRIx64, digest, header->digest);
    }
    if (sums.logical_bytes != header->logical_bytes) {
        return refuse(loader, "the content's size is %" PRIu64 ", should be %" PRIu64, sums.logical_bytes,
                      header->logical_bytes);
    }
    return true;
}

enum store_status store_loader_finish(struct store_loader *loader)
{
    if (loader->state != LOADER_ENDED && loader->state != LOADER_FAILED) {
        refuse(loader, "it ends before its trailer");
    }
    if (loader->state == LOADER_FAILED || !ahead_drain(loader) || !dataset_check(loader)) {
        return loader->status;
    }
    struct store *store = loader->store;
    database_select(store, 0);
    if (store->local.tier != NULL) {
        tier_load_ended(store);
    }
    if (!merge_load(store)) {
        refuse(loader, "the state of the merge group is not valid");
        return loader->status;
    }
    store->revision = loader->header.revision;
    store->time_ms = loader->header.time_ms;
    store_snapshot_note_level(store, loader->header.version >= 8 ? LEVEL_TERMS : 0);
    return STORE_OK;
}

const char *store_loader_error(const struct store_loader *loader)
{
    return loader->error;
}

uint64_t store_loader_keys(const struct store_loader *loader, uint64_t *keys_total)
{
    *keys_total = loader->header.n_keys;
    return loader->n_keys;
}
