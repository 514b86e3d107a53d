/* lockstep.arrive: the target applies a batch. Its bytes come from another node, and are never trusted. Records are
 * applied as they are read, so a malformed one ends the move: what has arrived becomes leftovers, on all replicas. */
#include "store/migration/arrive.h"

#include "base/levels.h"
#include "store/commands/call.h"
#include "store/commands/growth.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/edit.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/plain.h"
#include "store/keyspace/put.h"
#include "store/merge/merged.h"
#include "store/merge/slots/handover.h"
#include "store/plant.h"
#include "store/search/catalog.h"
#include "store/search_shared.h"
#include "store/slots/table.h"
#include "store/snapshot/collection.h"
#include "store/tier/hooks.h"
#include "store/value/delta.h"
#include "store/value/types.h"
#include "store/value/value.h"
#include "store/tenants.h"

/* The event does not matter: observers are not notified about hidden keys. */
#define EVENT STORE_EVENT_RESTORE
/* The most keys by which a table is enlarged at once. */
#define RESERVE_KEYS_MAX (UINT64_C(1) << 26)

/* Each function below that takes a record returns NULL, or a text that says what is wrong with it. `key` is the
 * existing key with the record's name, even if it has expired, or NULL. */

/* --- Whole keys --------------------------------------------------------------------------------------------------- */

static void remove_if_any(struct store *store, struct key *key)
{
    if (key != NULL) {
        keyspace_delete(store, key, EVENT);
    }
}

/* True if a small value, whose type allows deadlines on elements, has a next deadline for the expiry queue. */
static bool has_next_deadline(const struct batch_record *r)
{
    uint8_t block[offsetof(struct key, rest) + 8 + KEY_DEADLINE_BYTES + 1 + VALUE_SMALL_BYTES];
    struct key *key = (struct key *)block;

    key_header_write(key, r->type, 0, r->body.iov_len, true);
    memcpy(key_value(key).iov_base, r->body.iov_base, r->body.iov_len);
    return value_next_deadline(key) != KEYSPACE_NO_DEADLINE;
}

/* True for the type of an encoded string that the store's feature level has. */
static bool is_encoded(const struct store *store, unsigned type)
{
    return key_type_is_encoded(type) &&
           store->running.level >= (type == KEY_COMPRESSED ? LEVEL_COMPRESSION : LEVEL_ITEMS);
}

static const char *put_whole(struct store *store, const struct batch_record *r, struct key *key)
{
    struct put_value value = {
        .type = (enum keyspace_type)r->type, .deadline_ms = r->deadline_ms, .pieces = &r->body, .n = 1};

    if (r->type == KEYSPACE_STRING) {
        value.large = chunks_type(store, r->body.iov_len) != KEYSPACE_STRING; /* that bit also marks chunked strings */
    } else if (is_encoded(store, r->type)) {
        if (store->merge != NULL || !plain_is_valid_encoding(r->type, r->body)) {
            return r->type == KEY_COMPRESSED ? "a compressed string is not valid" : "a string with flags is not valid";
        }
    } else if (r->type == KEY_LOCK) {
        if (r->body.iov_len > DIGEST_CHUNKS_ABOVE) {
            return "a lock is too long";
        }
    } else if (!value_type_allowed(r->type, store->running.level) || !collection_small_ok(r->body, value.type)) {
        return "a value is not valid";
    } else {
        value.timed = (*(const uint8_t *)r->body.iov_base & VALUE_SMALL_TIMED) != 0;
    }
    if (value.timed && !has_next_deadline(r)) {
        return "an element lacks the deadline that its value tells of";
    }
    if (key != NULL && keyspace_is_dead(store, key)) {
        remove_if_any(store, key); /* explicitly, so that the key does not count as expired */
    }
    put_new(store, r->name, &value, EVENT);
    return NULL;
}

/* An idempotency record is valid in any shard, so it is not hidden, and stays if the move is aborted. */
static const char *put_idmp_record(struct store *store, const struct batch_record *r)
{
    if (r->kind != BATCH_KEY || r->type != KEYSPACE_STRING || r->deadline_ms == KEYSPACE_NO_DEADLINE ||
        !idmp_record_may_arrive(store, r->name, r->body)) {
        return "an idempotency record is not valid";
    }
    const struct key *known = keyspace_find(store, r->name);
    if (known == NULL || key_deadline_ms(known) < r->deadline_ms) {
        keyspace_set_string(store, r->name, r->body, r->deadline_ms, EVENT);
    }
    return NULL;
}

/* --- Keys in pieces ----------------------------------------------------------------------------------------------- */

/* Returns the number at the front of the body, or UINT64_MAX if there is none. */
static uint64_t number_of(const struct batch_record *r)
{
    return r->body.iov_len >= 8 ? entry_load64(r->body.iov_base) : UINT64_MAX;
}

static const char *put_zeros(struct store *store, const struct batch_record *r, struct key *key)
{
    if (number_of(r) > STORE_VALUE_BYTES_MAX) {
        return "a string is too long";
    }
    remove_if_any(store, key);
    keyspace_create_range(store, r->name, (size_t)number_of(r), (struct iovec){0}, EVENT);
    return NULL;
}

static const char *put_range(struct store *store, const struct batch_record *r, struct key *key)
{
    if (key == NULL || key_type_exact(key) != KEYSPACE_STRING || number_of(r) > key_value(key).iov_len ||
        number_of(r) + r->body.iov_len - 8 > STORE_VALUE_BYTES_MAX) {
        return "a range is not in a string";
    }
    const struct iovec piece = {.iov_base = (uint8_t *)r->body.iov_base + 8, .iov_len = r->body.iov_len - 8};
    keyspace_set_range(store, key, (size_t)number_of(r), piece, EVENT);
    return NULL;
}

static const char *put_deadline(struct store *store, const struct batch_record *r, struct key *key)
{
    if (key == NULL) {
        return "a deadline is of no key";
    }
    if (is_encoded(store, r->type) && key_type_exact(key) == KEYSPACE_STRING && !key_has_deadline(key)) {
        struct batch_record whole = *r;
        whole.body = key_value(key);
        return put_whole(store, &whole, key);
    }
    if (key_deadline_ms(key) != r->deadline_ms) {
        keyspace_set_deadline(store, key, r->deadline_ms);
    }
    return NULL;
}

/* --- Records without a key ---------------------------------------------------------------------------------------- */

/* If the script cache is full, the script is left out: its clients get -NOSCRIPT, and send it again. */
static const char *put_script(struct store *store, const struct batch_record *r)
{
    uint8_t nobody[SCRIPT_OWNER_BYTES] = {0};
    const struct iovec owner = r->name.iov_len == sizeof nobody ? r->name : (struct iovec){nobody, sizeof nobody};
    const struct iovec argv[] = {arg_of(SCRIPT_TEXT_COMMAND), arg_of("load"), r->body, owner};
    struct store_call call = {.store = store,
                              .command = store_command_find(argv[0].iov_base, argv[0].iov_len),
                              .argv = argv,
                              .argc = store->running.level >= LEVEL_TENANTS ? 4 : 3,
                              .level = store->running.level};

    call.command->exec(&call);
    return NULL;
}

/* If the definition does not fit, it is left out: the next query copies it again, or reports that. */
static const char *put_index(struct store *store, const struct batch_record *r)
{
    uint64_t versions[SEARCH_INDEXES_MAX];

    if (r->name.iov_len > sizeof versions || r->name.iov_len % sizeof *versions != 0) {
        return "the versions of indexes are not valid";
    }
    memcpy(versions, r->name.iov_base, r->name.iov_len);
    search_catalog_keep(store, versions, (unsigned)(r->name.iov_len / sizeof *versions));
    struct store_index *index = store_index_decode(r->body);
    if (index == NULL || !store_index_fits_level(index, store->running.level)) {
        store_index_free(index);
        return r->body.iov_len > 0 ? "the definition of an index is not valid" : NULL;
    }
    search_catalog_put(store, index, &(struct search_error){{0}});
    store_index_free(index);
    return NULL;
}

/* Enlarges the table in advance. Keys arrive in the order of their hashes, so a table that grew with them would have
 * them all in a few segments. */
static const char *reserve(struct store *store, const struct batch_record *r)
{
    const uint64_t n_keys = store->table.n_keys + (number_of(r) < RESERVE_KEYS_MAX ? number_of(r) : RESERVE_KEYS_MAX);
    uint32_t moved;

    if (r->body.iov_len != 8) {
        return "a number of keys is not valid";
    }
    while (table_enlarge(&store->table, n_keys, &moved)) {
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY + (uint64_t)moved * KEYSPACE_WORK_ELEMENT);
    }
    return NULL;
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

static const char *apply_to_key(struct store *store, const struct batch_record *r)
{
    struct key *key = keyspace_find_any(store, r->name);
    key = r->kind == BATCH_KEY || r->kind == BATCH_REMOVE ? key : keyspace_with_value(store, key);
    switch (r->kind) {
    case BATCH_KEY:
        return put_whole(store, r, key);
    case BATCH_REMOVE:
        remove_if_any(store, key);
        return NULL;
    case BATCH_ZEROS:
        return put_zeros(store, r, key);
    case BATCH_RANGE:
        return put_range(store, r, key);
    case BATCH_DELTA:
        return delta_apply(store, r->name, key, r->body, EVENT);
    case BATCH_DEADLINE:
        return put_deadline(store, r, key);
    default:
        return "a record is of an unknown kind";
    }
}

static bool has_type_of_cells(const struct key *key)
{
    const enum hidden_kind kind = hidden_kind_of(key_name(key));
    const unsigned type = key_type_exact(key);

    return kind == HIDDEN_ELEMENTS
               ? type == KEYSPACE_HASH
               : type == KEYSPACE_STRING || (kind == HIDDEN_EXPIRED_BODY && type_is_collection(type));
}

/* A chunk of a large collection counts the reset markers of its own elements. */
static const char *apply_to_cells(struct store *store, const struct batch_record *r)
{
    const bool recounts = r->kind != BATCH_DELTA && r->kind != BATCH_DEADLINE;

    handover_count_key(store, recounts ? keyspace_find_any(store, r->name) : NULL, UINT64_MAX);
    const char *error = apply_to_key(store, r);
    const struct key *key = keyspace_find_any(store, r->name);
    handover_count_key(store, recounts ? key : NULL, 1);
    return error == NULL && key != NULL && !has_type_of_cells(key) ? "cells are of a wrong type" : error;
}

static const char *apply_record(struct store *store, const struct batch_record *r)
{
    if (r->database > (store->merge != NULL ? DATABASE_CELLS : DATABASE_IDMP)) {
        return "there is no such database";
    }
    database_select(store, r->database);
    if (r->kind == BATCH_INDEX && store->running.level >= LEVEL_DOCUMENTS) {
        return put_index(store, r);
    }
    if (r->kind == BATCH_SCRIPT || r->kind == BATCH_RESERVE) {
        return r->kind == BATCH_SCRIPT ? put_script(store, r) : reserve(store, r);
    }
    return r->database == DATABASE_IDMP    ? put_idmp_record(store, r)
           : r->database == DATABASE_CELLS ? apply_to_cells(store, r)
                                           : apply_to_key(store, r);
}

struct iovec arrive_records(struct iovec batch)
{
    return batch.iov_len < BATCH_HEADER_BYTES
               ? (struct iovec){0}
               : (struct iovec){(uint8_t *)batch.iov_base + BATCH_HEADER_BYTES, batch.iov_len - BATCH_HEADER_BYTES};
}

const char *arrive_apply(struct store *store, struct iovec batch, arrive_check_cb *check, const void *ctx)
{
    const uint8_t *header = batch.iov_base;
    const unsigned selected = store->selected;
    struct batch_record record;
    const char *error = NULL;

    if (batch.iov_len < BATCH_HEADER_BYTES || entry_load64(header) > SLOTS_REVISION_MAX ||
        entry_load64(header + 8) > SLOTS_TOKEN_MAX) {
        return "its header is not valid";
    }
    slots_raise(store, entry_load64(header), entry_load64(header + 8));
    for (struct iovec rest = arrive_records(batch); rest.iov_len > 0 && error == NULL;) {
        error = batch_record_decode(&rest, &record) ? check(ctx, &record) : "a record is cut short";
        error = error != NULL ? error : apply_record(store, &record);
        if (store->local.tier != NULL) { /* a short record may have loaded a large cold value */
            tier_command_ended(store);
        }
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    database_select(store, selected);
    return error;
}

static const char *check_slot_cb(const void *slots, struct batch_record *r)
{
    const bool is_key = r->kind <= BATCH_DEADLINE && r->database != DATABASE_IDMP && r->database <= DATABASE_CELLS;

    return is_key && !slots_key_is(slots, r->database, r->name, STORE_SLOT_ARRIVING)
               ? "a key is not of the slots that move"
               : NULL;
}

static void apply_next(struct store_call *call)
{
    struct store *store = call->store;
    const char *error = arrive_apply(store, call->argv[4], check_slot_cb, store->slots);

    if (error != NULL) {
        slots_interrupt(store);
        reply_error(call, "ERR the batch is malformed, and the move has ended: %s", error);
        return;
    }
    store->slots->move.batches++;
    slots_refresh_batches(store);
    mutation_raise(store, store->revision + 1);
    reply_ok(call);
}

void cmd_arrive(struct store_call *call)
{
    const struct slots *slots = call->store->slots;
    uint64_t source, epoch, number;

    if (!arg_digits(call->argv[1], &source) || source >= STORE_SHARDS_MAX || !arg_digits(call->argv[2], &epoch) ||
        epoch == 0 || !arg_digits(call->argv[3], &number) || number == 0) {
        reply_syntax_error(call);
        return;
    }
    if (slots == NULL) {
        reply_error(call, SLOTS_NOT_SHARDED);
        return;
    }
    const struct store_move *move = &slots->move;
    const bool is_known = move->source == source && move->epoch == epoch && source != slots->shard;
    const bool is_next = number == move->batches + 1 || STORE_PLANT(STORE_PLANT_MOVE_ANY_BATCH);
    if (is_known && is_next && move->stage == STORE_MOVE_EXPECTED) {
        apply_next(call);
    } else if (is_known ? number <= move->batches : epoch == slots->opened[source]) {
        reply_ok(call);
    } else {
        reply_error(call, is_known ? "ERR this is not the next batch" : "ERR the shard expects no such move");
    }
}

uint64_t growth_arrive(struct store_growth *growth, const struct iovec *argv, unsigned argc)
{
    struct batch_record r;
    uint64_t bytes = 0;

    (void)growth;
    for (struct iovec rest = arrive_records(argv[argc - 1]); batch_record_decode(&rest, &r);) {
        if (r.kind != BATCH_REMOVE && r.kind != BATCH_SCRIPT && r.kind != BATCH_RESERVE && r.kind != BATCH_INDEX) {
            bytes += r.name.iov_len + r.body.iov_len + KEYSPACE_KEY_BYTES;
            const bool has_elements = r.type != KEYSPACE_STRING || r.kind == BATCH_DELTA;
            bytes += r.deadline_ms != KEYSPACE_NO_DEADLINE || has_elements ? KEYSPACE_DEADLINE_BYTES : 0;
            bytes += r.kind == BATCH_ZEROS && number_of(&r) <= STORE_VALUE_BYTES_MAX ? number_of(&r) : 0;
        }
    }
    return bytes;
}
