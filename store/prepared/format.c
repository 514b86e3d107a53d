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
#define GROWTH_MAX (UINT64_C(1) << 56)

static_assert(sizeof(struct batch_ids) == 8 + 24 * (1 + STORE_SHARDS_MAX), "no padding");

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

/* A list of slots if that is shorter than the bitmap. Returns the length. */
static size_t locks_encode(uint8_t to[sizeof(struct slot_set)], const struct slot_set *locks)
{
    size_t len = 0;

    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        for (uint64_t word = locks->words[i]; word != 0 && len < sizeof *locks; word &= word - 1) {
            const uint16_t slot = (uint16_t)(64 * i + (unsigned)__builtin_ctzll(word));
            memcpy(to + len, &slot, sizeof slot);
            len += sizeof slot;
        }
    }
    if (len == sizeof *locks) {
        memcpy(to, locks, len);
    }
    return len;
}

static bool locks_decode(struct slot_set *locks, const uint8_t *from, size_t len)
{
    if (len == sizeof *locks) {
        memcpy(locks, from, len);
        return true;
    }
    for (; len >= 2 && len < sizeof *locks && entry_load16(from) < KEY_SLOTS; from += 2, len -= 2) {
        slot_set_add(locks, entry_load16(from));
    }
    return len == 0;
}

void store_batch_op_prepare(struct store_batch_op *step, const struct store_prepared *batch)
{
    uint64_t growth = STORE_PLANT(STORE_PLANT_PREPARE_UNRESERVED) ? 0 : batch->growth;

    op_init(step, "prepare", batch->id, (struct iovec){&growth, sizeof growth});
    step->argv[PREPARE_LOCKS] = (struct iovec){step->locks, locks_encode(step->locks, &batch->locks)};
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
    return locks_decode(&batch->locks, argv[PREPARE_LOCKS].iov_base, argv[PREPARE_LOCKS].iov_len) &&
           batch_is_valid(batch);
}

/* --- In snapshots ------------------------------------------------------------------------------------------------- */

/* The first snapshot record of the state. The following records hold the effects. */
struct head {
    struct batch_ids ids;
    uint64_t effects_len, growth;
    struct slot_set locks;
};
static_assert(sizeof(struct head) <= SNAPSHOT_WHOLE_MAX, "one record");

size_t prepared_snapshot_bytes(const struct prepared *prepared)
{
    const size_t len = prepared->batch.effects.iov_len;
    const size_t n_records = 1 + (len + SNAPSHOT_WHOLE_MAX - 1) / SNAPSHOT_WHOLE_MAX;

    return prepared->digest != 0 ? sizeof(struct head) + len + n_records * snapshot_record_bytes(false) : 0;
}

static uint8_t *records_encode(uint8_t *to, const void *from, size_t len)
{
    for (size_t at = 0; at < len; at += SNAPSHOT_WHOLE_MAX) {
        const size_t piece = len - at < SNAPSHOT_WHOLE_MAX ? len - at : SNAPSHOT_WHOLE_MAX;
        const struct snapshot_record record = {
            .kind = SNAPSHOT_TOKENS, .type = SNAPSHOT_PREPARED, .value_len = (uint32_t)piece};
        to = snapshot_record_encode(to, &record);
        memcpy(to, (const uint8_t *)from + at, piece);
        to += piece;
    }
    return to;
}

uint8_t *prepared_snapshot_encode(uint8_t *to, const struct prepared *prepared)
{
    const struct store_prepared *batch = &prepared->batch;
    const struct head head = {prepared->ids, batch->effects.iov_len, batch->growth, batch->locks};

    if (prepared->digest == 0) {
        return to;
    }
    return records_encode(records_encode(to, &head, sizeof head), batch->effects.iov_base, batch->effects.iov_len);
}

static bool head_decode(struct prepared *prepared, const uint8_t *payload)
{
    struct head head;

    memcpy(&head, payload, sizeof head);
    prepared->ids = head.ids;
    if (head.effects_len == 0 || head.effects_len > STORE_PREPARED_BYTES_MAX) {
        return head.effects_len == 0 && head.growth == 0 && slot_set_count(&head.locks) == 0;
    }
    prepared->batch = (struct store_prepared){.id = head.ids.last,
                                              .locks = head.locks,
                                              .growth = head.growth,
                                              .effects = {must_malloc(head.effects_len), head.effects_len}};
    return true;
}

bool prepared_snapshot_decode(struct store *store, const struct snapshot_record *record, const uint8_t *payload,
                              size_t *loaded)
{
    const struct store_prepared *batch = store_prepared(store);

    if (store->slots == NULL || record->revision != 0 || record->name_len != 0 || record->has_deadline) {
        return false;
    }
    if (batch == NULL) {
        return record->value_len == sizeof(struct head) && head_decode(&store->slots->prepared, payload);
    }
    if (record->value_len == 0 || record->value_len > batch->effects.iov_len - *loaded) {
        return false;
    }
    memcpy((uint8_t *)batch->effects.iov_base + *loaded, payload, record->value_len);
    *loaded += record->value_len;
    return true;
}

bool prepared_snapshot_end(struct store *store, size_t loaded)
{
    const struct store_prepared *batch = store_prepared(store);

    if (batch != NULL && (loaded != batch->effects.iov_len || !batch_is_valid(batch))) {
        return false;
    }
    if (store->slots != NULL) {
        prepared_refresh(store);
    }
    return true;
}
