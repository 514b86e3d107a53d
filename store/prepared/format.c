/* The bytes of lockstep.batch, and of the state in a snapshot (docs/internals/FORMATS.md, section Prepared batches). */
#include <assert.h>
#include <stdlib.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/entry/format.h"
#include "store/keyspace/state.h"
#include "store/plant.h"
#include "store/slots/table.h"
#include "store/snapshot/format.h"

/* Sums of reserved bytes must not overflow. */
#define GROWTH_MAX (UINT64_C(1) << 54)

static_assert(sizeof(struct batch_ids) == 8 + 24 * (1 + STORE_SHARDS_MAX), "no padding");
static_assert(sizeof(struct store_batch_mark) == 32, "no padding");

/* --- The command -------------------------------------------------------------------------------------------------- */

/* Builds `lockstep.batch VERB WORDS`, where WORDS is the bytes of `id` followed by `more`. */
static void op_init(struct store_batch_op *step, const char *verb, struct store_batch_id id, struct iovec more)
{
    assert(sizeof id + more.iov_len <= sizeof step->words);
    memcpy(step->words, &id, sizeof id);
    memcpy((uint8_t *)step->words + sizeof id, more.iov_base, more.iov_len);
    step->argv[0] = arg_of(STORE_BATCH_COMMAND);
    step->argv[1] = arg_of(verb);
    step->argv[2] = (struct iovec){step->words, sizeof id + more.iov_len};
    step->request = (struct store_request){
        .command = store_command_find(STORE_BATCH_COMMAND, strlen(STORE_BATCH_COMMAND)), .argv = step->argv, .argc = 3};
}

void store_batch_op_prepare(struct store_batch_op *step, const struct store_prepared *batch)
{
    uint64_t growth = STORE_PLANT(STORE_PLANT_PREPARE_UNRESERVED) ? 0 : batch->growth;

    op_init(step, "prepare", batch->id, (struct iovec){&growth, sizeof growth});
    step->argv[PREPARE_LOCKS] = (struct iovec){step->locks, slot_set_encode(&batch->locks, step->locks)};
    step->argv[PREPARE_EFFECTS] = batch->effects;
    step->request.argc = PREPARE_ARGC;
}

void store_batch_op_commit(struct store_batch_op *step, struct store_batch_id id, uint64_t participants)
{
    op_init(step, "commit", id, (struct iovec){&participants, sizeof participants});
}

void store_batch_op_finish(struct store_batch_op *step, struct store_batch_id horizon, struct store_batch_id committed)
{
    op_init(step, "finish", horizon, (struct iovec){&committed, sizeof committed});
}

void store_batch_op_doubt(struct store_batch_op *finish)
{
    assert(finish->request.argc == 3);
    finish->argv[finish->request.argc++] = arg_of("doubted");
}

static bool batch_is_valid(const struct store_prepared *batch)
{
    const struct iovec effects = batch->effects;

    return batch->growth <= GROWTH_MAX && effects.iov_len <= STORE_PREPARED_BYTES_MAX &&
           store_entry_check(effects.iov_base, effects.iov_len) == STORE_OK &&
           (entry_header_load(effects.iov_base).flags & ~ENTRY_IS_COMPRESSED) == 0;
}

bool prepared_read(struct store_prepared *batch, const struct iovec *argv, unsigned argc)
{
    if (argc != PREPARE_ARGC || !arg_is(argv[1], "prepare") ||
        argv[PREPARE_NUMBERS].iov_len != sizeof batch->id + sizeof batch->growth) {
        return false;
    }
    const uint8_t *words = argv[PREPARE_NUMBERS].iov_base;
    *batch =
        (struct store_prepared){.growth = entry_load64(words + sizeof batch->id), .effects = argv[PREPARE_EFFECTS]};
    memcpy(&batch->id, words, sizeof batch->id);
    return slot_set_decode(&batch->locks, argv[PREPARE_LOCKS]) && batch_is_valid(batch);
}

/* --- In snapshots ------------------------------------------------------------------------------------------------- */

/* The first record of the state, with the batch of source 0. The effects of a batch follow its head. */
struct head {
    struct batch_ids ids;
    uint64_t effects_len, growth;
    struct slot_set locks;
};
static_assert(sizeof(struct head) <= SNAPSHOT_WHOLE_MAX, "one record");

struct one_shot_head {
    struct store_batch_id id;
    uint64_t effects_len, growth;
    struct slot_set locks;
};
static_assert(SNAPSHOT_WHOLE_MAX % sizeof(struct store_batch_mark) == 0, "no mark spans two records");

static size_t records_bytes(size_t len)
{
    return len + (len + SNAPSHOT_WHOLE_MAX - 1) / SNAPSHOT_WHOLE_MAX * snapshot_record_bytes(false);
}

size_t prepared_snapshot_bytes(const struct prepared *prepared)
{
    size_t bytes = records_bytes(sizeof(struct head)) + records_bytes(prepared->n_marks * sizeof *prepared->marks);

    for (unsigned i = 0; i < prepared->n_held; i++) {
        bytes += records_bytes(sizeof(struct one_shot_head)) + records_bytes(prepared->held[i]->batch.effects.iov_len);
    }
    return prepared->digest != 0 ? bytes : 0;
}

static uint8_t *records_encode(uint8_t *to, uint8_t type, const void *from, size_t len)
{
    for (size_t at = 0; at < len; at += SNAPSHOT_WHOLE_MAX) {
        const size_t piece = len - at < SNAPSHOT_WHOLE_MAX ? len - at : SNAPSHOT_WHOLE_MAX;
        const struct snapshot_record record = {.kind = SNAPSHOT_TOKENS, .type = type, .value_len = (uint32_t)piece};
        to = snapshot_record_encode(to, &record);
        memcpy(to, (const uint8_t *)from + at, piece);
        to += piece;
    }
    return to;
}

uint8_t *prepared_snapshot_encode(uint8_t *to, const struct store *store)
{
    static const struct store_prepared none;
    const struct prepared *prepared = &store->slots->prepared;
    const struct store_prepared *batch = store_prepared_of(store, 0) != NULL ? store_prepared_of(store, 0) : &none;
    const struct head head = {prepared->ids, batch->effects.iov_len, batch->growth, batch->locks};

    if (prepared->digest == 0) {
        return to;
    }
    to = records_encode(to, SNAPSHOT_PREPARED, &head, sizeof head);
    to = records_encode(to, SNAPSHOT_PREPARED, batch->effects.iov_base, batch->effects.iov_len);
    for (unsigned i = 0; (batch = store_prepared_at(store, i)) != NULL; i++) {
        if (store_batch_source(batch->id) != 0) {
            const struct one_shot_head own = {batch->id, batch->effects.iov_len, batch->growth, batch->locks};
            to = records_encode(to, SNAPSHOT_ONE_SHOT, &own, sizeof own);
            to = records_encode(to, SNAPSHOT_PREPARED, batch->effects.iov_base, batch->effects.iov_len);
        }
    }
    return records_encode(to, SNAPSHOT_MARKS, prepared->marks, prepared->n_marks * sizeof *prepared->marks);
}

static bool begin_batch(const struct store *store, const struct one_shot_head *head, struct prepared_loader *loader)
{
    if (head->effects_len == 0 || head->effects_len > STORE_PREPARED_BYTES_MAX ||
        store_prepared_of(store, store_batch_source(head->id)) != NULL ||
        slot_set_first_common(&head->locks, store_locks(store)) < KEY_SLOTS) {
        return false;
    }
    *loader =
        (struct prepared_loader){.batch = {.id = head->id,
                                           .locks = head->locks,
                                           .growth = head->growth,
                                           .effects = {must_swappable_malloc(head->effects_len), head->effects_len}}};
    return true;
}

static bool head_decode(struct store *store, struct iovec payload, struct prepared_loader *loader)
{
    struct head head;

    if (payload.iov_len != sizeof head || prepared_has_batch(&store->slots->prepared)) {
        return false;
    }
    memcpy(&head, payload.iov_base, sizeof head);
    store->slots->prepared.ids = head.ids;
    if (head.effects_len == 0) {
        return head.growth == 0 && slot_set_count(&head.locks) == 0;
    }
    return store_batch_source(head.ids.last) == 0 &&
           begin_batch(store, &(struct one_shot_head){head.ids.last, head.effects_len, head.growth, head.locks},
                       loader);
}

static bool one_shot_decode(const struct store *store, struct iovec payload, struct prepared_loader *loader)
{
    struct one_shot_head head;

    if (payload.iov_len != sizeof head) {
        return false;
    }
    memcpy(&head, payload.iov_base, sizeof head);
    return store_batch_source(head.id) != 0 && store_batch_coordinator(head.id) != store->slots->shard &&
           begin_batch(store, &head, loader);
}

static bool effects_decode(struct store *store, struct iovec payload, struct prepared_loader *loader)
{
    struct store_prepared *batch = &loader->batch;

    if (payload.iov_len == 0 || payload.iov_len > batch->effects.iov_len - loader->loaded) {
        return false;
    }
    memcpy((uint8_t *)batch->effects.iov_base + loader->loaded, payload.iov_base, payload.iov_len);
    loader->loaded += payload.iov_len;
    if (loader->loaded < batch->effects.iov_len) {
        return true;
    }
    if (!batch_is_valid(batch)) {
        return false;
    }
    prepared_add(store, batch);
    batch->effects = (struct iovec){0};
    return true;
}

static bool marks_decode(struct store *store, struct iovec payload)
{
    struct store_batch_mark mark;
    bool ok = payload.iov_len % sizeof mark == 0;

    for (size_t at = 0; ok && at < payload.iov_len; at += sizeof mark) {
        memcpy(&mark, (const uint8_t *)payload.iov_base + at, sizeof mark);
        ok = prepared_mark(store, &mark);
    }
    return ok;
}

bool prepared_snapshot_decode(struct store *store, const struct snapshot_record *record, const uint8_t *bytes,
                              struct prepared_loader *loader)
{
    const struct iovec payload = {(void *)(uintptr_t)bytes, record->value_len};

    if (store->slots == NULL || record->revision != 0 || record->name_len != 0 || record->has_deadline) {
        return false;
    }
    if (loader->batch.effects.iov_base != NULL) {
        return record->type == SNAPSHOT_PREPARED && effects_decode(store, payload, loader);
    }
    return record->type == SNAPSHOT_PREPARED ? head_decode(store, payload, loader)
           : record->type == SNAPSHOT_MARKS  ? marks_decode(store, payload)
                                             : one_shot_decode(store, payload, loader);
}

bool prepared_snapshot_end(struct store *store, const struct prepared_loader *loader)
{
    if (store->slots != NULL) {
        prepared_refresh(store);
    }
    return loader->batch.effects.iov_base == NULL;
}
