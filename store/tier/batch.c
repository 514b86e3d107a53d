#include "store/tier/batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/keys.h"
#include "store/tier/replace.h"
#include "store/tier/state.h"

#define RETRY_TICKS 10u

struct tier_batch {
    struct store_tier_io io; /* must be the first member */
    struct tier *tier;
    struct buffer items; /* a struct item and a name for each value */
    bool is_done;
};

struct item {
    uint64_t hash; /* of a moved value, as in its stub */
    uint32_t len;
    uint16_t name_len;
    uint8_t database;
    bool is_move;
};

static void batch_free(struct tier_batch *batch)
{
    if (batch != NULL) {
        buffer_fini(&batch->items);
        free(batch->io.buf);
        free(batch);
    }
}

void tier_batches_fini(struct tier_batches *b)
{
    batch_free(b->open);
    batch_free(b->writing);
    batch_free(b->spare);
}

static void note_error(struct tier *tier, int error)
{
    tier->batches.error = error;
    tier->batches.error_tick = tier->tick;
}

bool tier_batch_can_write(const struct tier *tier)
{
    return tier->batches.error == 0 || tier->tick - tier->batches.error_tick >= RETRY_TICKS;
}

void tier_batches_tick(struct tier *tier)
{
    if (tier_batch_can_write(tier) && tier_warm_bytes(tier) <= tier->config.limits.keep_bytes &&
        tier_sweep_excess(tier) <= 0) {
        tier->batches.error = 0;
    }
}

/* --- Filling ------------------------------------------------------------------------------------------------------ */

size_t tier_batch_value_bytes_max(const struct tier *tier)
{
    const size_t part = tier->config.device->segment_bytes / 4;

    return part < STUB_VALUE_BYTES_MAX ? part : STUB_VALUE_BYTES_MAX;
}

static struct tier_batch *open_batch(struct tier *tier)
{
    struct tier_batches *b = &tier->batches;

    if (b->open == NULL && b->spare != NULL) {
        b->open = b->spare;
        b->spare = NULL;
    } else if (b->open == NULL) {
        const size_t segment_bytes = tier->config.device->segment_bytes, most = TIER_BATCH_BYTES + STUB_VALUE_BYTES_MAX;
        b->open = must_calloc(1, sizeof *b->open);
        b->open->tier = tier;
        b->open->io.buf = tier_io_buffer(most < segment_bytes ? most : segment_bytes);
    }
    return b->open;
}

bool tier_batch_add(struct tier *tier, const struct key *key, unsigned database, bool is_move)
{
    struct tier_batches *b = &tier->batches;
    const struct iovec name = key_name(key), value = key_value(key);

    assert(value.iov_len <= tier_batch_value_bytes_max(tier));
    if (b->len == 0 && !tier_segments_open(&tier->segments, value.iov_len)) {
        note_error(tier, ENOSPC);
        return false;
    }
    b->is_full = b->is_full || b->len + value.iov_len > tier->segments.open_end - tier->segments.open_at;
    if (b->is_full) {
        return false;
    }
    struct tier_batch *batch = open_batch(tier);
    struct item item = {.hash = is_move ? chunks_hash(name.iov_base, name.iov_len + value.iov_len) : 0,
                        .len = (uint32_t)value.iov_len,
                        .name_len = (uint16_t)name.iov_len,
                        .database = (uint8_t)database,
                        .is_move = is_move};
    buffer_add(&batch->items, (struct iovec){&item, sizeof item});
    buffer_add(&batch->items, name);
    memcpy((uint8_t *)batch->io.buf + b->len, value.iov_base, value.iov_len);
    b->len += value.iov_len;
    b->saving += is_move ? 0 : stub_saving(key);
    b->is_full = b->len >= TIER_BATCH_BYTES || batch->items.len >= TIER_BATCH_BYTES;
    return true;
}

/* --- Committing --------------------------------------------------------------------------------------------------- */

/* Anything may have happened to the key since it was added. So its value is compared, and not its revision. */
static void commit_item(struct tier *tier, const struct item *item, struct iovec name, struct iovec value,
                        uint64_t offset)
{
    struct store *store = tier->store;

    database_select(store, item->database);
    const uint64_t hash = keyspace_hash(store, name);
    struct key *key = table_find(&store->table, hash, name.iov_base, name.iov_len);
    if (key == NULL || key_is_cold(key) != item->is_move) {
        return;
    }
    if (!item->is_move && stub_is_possible(key) && arg_equal(key_value(key), value) &&
        (store->cut == NULL || !view_pins(store->cut, key))) {
        tier_replace_by_stub(store, hash, key, offset);
    } else if (item->is_move && stub_of(key).hash == item->hash && stub_of(key).len == item->len) {
        tier_count_stub(tier, key, UINT64_MAX);
        stub_move(key, offset);
        tier_count_stub(tier, key, 1);
    }
}

static void commit(struct tier *tier, struct tier_batch *batch)
{
    const unsigned selected = tier->store->selected;
    size_t at = 0;
    struct item item;

    for (size_t i = 0; i < batch->items.len && batch->io.error == 0; i += sizeof item + item.name_len) {
        memcpy(&item, batch->items.data + i, sizeof item);
        commit_item(tier, &item, (struct iovec){batch->items.data + i + sizeof item, item.name_len},
                    (struct iovec){(uint8_t *)batch->io.buf + at, item.len}, batch->io.offset + at);
        *(item.is_move ? &tier->stats.moved_bytes : &tier->stats.spilled_bytes) += item.len;
        at += item.len;
    }
    database_select(tier->store, selected);
    note_error(tier, batch->io.error);
    if (batch->io.error == ENOSPC && tier->batches.len == 0) {
        tier_segments_close(&tier->segments); /* a segment that is freed has its disk space already */
    }
    tier_segments_unpin(&tier->segments, batch->io.offset);
    buffer_clear(&batch->items);
    batch_free(tier->batches.spare);
    tier->batches.spare = batch;
    tier->events++;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void write_done_cb(struct store_tier_io *io)
{
    struct tier_batch *batch = (struct tier_batch *)io;

    batch->is_done = true;
    tier_io_end(batch->tier);
}

static enum store_tier_io_kind write_kind(const struct tier *tier)
{
    const struct store_tier_limits *limits = &tier->config.limits;

    if (limits->is_space_short || tier_sweep_excess(tier) > 0 ||
        tier_warm_bytes(tier) > limits->keep_bytes / 2 + limits->wait_bytes / 2) {
        return STORE_TIER_WRITE_URGENT;
    }
    return tier->batches.saving > 0 ? STORE_TIER_WRITE : STORE_TIER_WRITE_IDLE;
}

void tier_batch_write(struct tier *tier, bool blocks)
{
    struct tier_batches *b = &tier->batches;
    struct tier_batch *batch = b->open;

    if (b->len == 0) {
        return;
    }
    batch->io = (struct store_tier_io){.kind = write_kind(tier),
                                       .offset = tier->segments.open_at,
                                       .buf = batch->io.buf,
                                       .len = (b->len + STORE_TIER_BLOCK - 1) / STORE_TIER_BLOCK * STORE_TIER_BLOCK,
                                       .done = write_done_cb};
    memset((uint8_t *)batch->io.buf + b->len, 0, batch->io.len - b->len);
    tier_segments_pin(&tier->segments, batch->io.offset);
    tier_segments_advance(&tier->segments, batch->io.len);
    batch->is_done = b->is_full = false;
    b->open = NULL;
    b->len = b->saving = 0;
    tier_io_begin(tier, &batch->io, blocks);
    if (blocks) {
        commit(tier, batch);
    } else {
        assert(b->writing == NULL);
        b->writing = batch;
    }
}

void tier_batch_poll(struct tier *tier)
{
    struct tier_batch *batch = tier->batches.writing;

    if (batch != NULL && batch->is_done) {
        tier->batches.writing = NULL;
        commit(tier, batch);
    }
}
