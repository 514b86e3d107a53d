#include "store/tier/batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/number.h"
#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/keys.h"
#include "store/tier/replace.h"
#include "store/tier/state.h"
#include "store/value/flat.h"

#define RETRY_TICKS 10u

struct tier_batch {
    struct store_tier_io io; /* must be the first member */
    struct tier *tier;
    struct buffer items; /* a struct item and a name for each value */
    uint64_t discards;   /* store->local.discards before the first value was added */
    bool is_done;
};

enum item_kind { ITEM_NARROW, ITEM_WIDE, ITEM_OF_LONG, ITEM_MOVE };

struct item {
    struct stub_extent from; /* the source of an ITEM_MOVE; other kinds use only its length */
    uint64_t version;        /* the key's revision for ITEM_WIDE, or tier_long.number for ITEM_OF_LONG */
    uint16_t name_len;
    uint8_t database, kind;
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

static size_t extent_bytes_max(const struct tier *tier)
{
    const size_t part = tier->config.device->segment_bytes / 4;

    return part < STUB_EXTENT_BYTES_MAX ? part : STUB_EXTENT_BYTES_MAX;
}

size_t tier_batch_value_bytes_max(const struct tier *tier)
{
    return STUB_EXTENTS_MAX * extent_bytes_max(tier);
}

static struct tier_batch *open_batch(struct tier *tier)
{
    struct tier_batches *b = &tier->batches;

    if (b->open == NULL && b->spare != NULL) {
        b->open = b->spare;
        b->spare = NULL;
    } else if (b->open == NULL) {
        const size_t segment_bytes = tier->config.device->segment_bytes,
                     most = TIER_BATCH_BYTES + STUB_EXTENT_BYTES_MAX;
        b->open = must_calloc(1, sizeof *b->open);
        b->open->tier = tier;
        b->open->io.buf = tier_io_buffer(most < segment_bytes ? most : segment_bytes);
    }
    return b->open;
}

/* Adds the item with its bytes, which begin at byte `at` of the key's value. */
static bool add_item(struct tier *tier, struct item item, const struct key *key, size_t at)
{
    struct tier_batches *b = &tier->batches;
    const struct iovec name = key_name(key);

    assert(item.from.len <= extent_bytes_max(tier));
    if (b->len == 0 && !tier_segments_open(&tier->segments, item.from.len)) {
        note_error(tier, ENOSPC);
        return false;
    }
    b->is_full = b->is_full || b->len + item.from.len > tier->segments.open_end - tier->segments.open_at;
    if (b->is_full) {
        return false;
    }
    struct tier_batch *batch = open_batch(tier);
    const struct iovec to = {(uint8_t *)batch->io.buf + b->len, item.from.len};
    batch->discards = b->len == 0 ? tier->store->local.discards : batch->discards;
    item.name_len = (uint16_t)name.iov_len;
    buffer_add(&batch->items, (struct iovec){&item, sizeof item});
    buffer_add(&batch->items, name);
    if (key_large(key) != NULL) {
        flat_write(key_large(key), at, to);
    } else {
        memcpy(to.iov_base, (const uint8_t *)key_value(key).iov_base + at, to.iov_len);
    }
    b->len += to.iov_len;
    b->is_full = b->len >= TIER_BATCH_BYTES || batch->items.len >= TIER_BATCH_BYTES;
    return true;
}

bool tier_batch_add_move(struct tier *tier, struct tier_fetch *fetch, unsigned database)
{
    const struct item item = {.from = fetch->extents[0], .database = (uint8_t)database, .kind = ITEM_MOVE};

    assert(fetch->stub.n_extents == 1);
    return add_item(tier, item, tier_fetch_raw(fetch), 0);
}

void tier_batch_abort_long(struct tier *tier)
{
    struct tier_long *l = &tier->batches.long_value;

    for (; l->n_written > 0; l->n_written--) {
        tier_segments_unpin(&tier->segments, l->extents[l->n_written - 1].offset);
    }
    l->revision = 0;
    l->number++;
}

/* Returns the key of the long value that is being spilled, or NULL if the key has changed. */
static struct key *find_long(const struct tier *tier)
{
    const struct tier_long *l = &tier->batches.long_value;
    const struct table *table = database_table(tier->store, l->database);
    const uint64_t hash = keyspace_hash(tier->store, (struct iovec){(void *)(uintptr_t)l->name, l->name_len});
    struct key *key = table->n_keys > 0 ? table_find(table, hash, l->name, l->name_len) : NULL;

    return key != NULL && key_revision_get(key) == l->revision && stub_is_possible(key) &&
                   stub_value_bytes(key) == l->len
               ? key
               : NULL;
}

bool tier_batch_continue_long(struct tier *tier)
{
    struct tier_batches *b = &tier->batches;
    struct tier_long *l = &b->long_value;
    const struct key *key = l->revision != 0 ? find_long(tier) : NULL;
    struct item item = {.version = l->number, .database = (uint8_t)l->database, .kind = ITEM_OF_LONG};

    while (key != NULL && l->added_len < l->len) {
        item.from.len = (uint32_t)min_u64(l->len - l->added_len, extent_bytes_max(tier));
        if (!add_item(tier, item, key, l->added_len)) {
            break;
        }
        l->added_len += item.from.len;
    }
    /* Give up if the key has changed, the device is full, or another batch has the rest of the value. */
    if (l->revision != 0 && (key == NULL || b->len == 0)) {
        tier_batch_abort_long(tier);
    }
    b->is_full = b->is_full || l->revision != 0;
    b->saving += l->revision != 0 && b->saving == 0; /* such a batch does more than collect garbage */
    return l->revision != 0;
}

bool tier_batch_add(struct tier *tier, const struct key *key, unsigned database)
{
    struct tier_long *l = &tier->batches.long_value;
    const struct iovec name = key_name(key);
    const struct item item = {.from.len = (uint32_t)stub_value_bytes(key),
                              .version = key_revision_get(key),
                              .database = (uint8_t)database,
                              .kind = stub_is_wide(key) ? ITEM_WIDE : ITEM_NARROW};

    if (item.from.len <= extent_bytes_max(tier)) {
        const bool is_added = add_item(tier, item, key, 0);
        tier->batches.saving += is_added ? stub_saving(key) : 0;
        return is_added;
    }
    if (l->revision != 0 || tier->batches.is_full || item.from.len > tier_batch_value_bytes_max(tier)) {
        return false;
    }
    *l = (struct tier_long){.revision = item.version,
                            .number = l->number,
                            .len = item.from.len,
                            .database = database,
                            .name_len = name.iov_len};
    memcpy(l->name, name.iov_base, name.iov_len);
    return tier_batch_continue_long(tier);
}

/* --- Committing --------------------------------------------------------------------------------------------------- */

static bool is_pinned(const struct store *store, const struct key *key)
{
    return store->local.cut != NULL && view_pins(store->local.cut, key);
}

static void commit_of_long(struct tier *tier, uint64_t hash, struct stub_extent extent)
{
    struct tier_long *l = &tier->batches.long_value;

    l->extents[l->n_written++] = extent;
    tier_segments_pin(&tier->segments, extent.offset);
    if (l->n_written * extent_bytes_max(tier) < l->len) {
        return;
    }
    struct key *key = find_long(tier);
    if (key != NULL && !is_pinned(tier->store, key)) {
        tier_replace_by_stub(tier->store, hash, key, l->extents, l->n_written);
    }
    tier_batch_abort_long(tier);
}

static void commit_move(struct tier *tier, struct key *key, struct stub_extent from, uint64_t offset)
{
    for (unsigned i = stub_of(key).n_extents; i-- > 0;) {
        const struct stub_extent old = stub_extent_at(key, i);
        if (old.offset == from.offset && old.hash == from.hash && old.len == from.len) {
            tier_fetch_abandon(tier, key);
            tier_segments_count(&tier->segments, offset, old.len, 1);
            tier_segments_count(&tier->segments, old.offset, old.len, UINT64_MAX);
            stub_move(key, i, offset);
        }
    }
}

/* True if the key still has the value that was added to the batch. A short value is compared byte by byte. For other
 * values the revision suffices, unless the dataset was replaced. */
static bool is_unchanged(const struct tier_batch *batch, const struct item *item, const struct key *key,
                         struct iovec value)
{
    if (!stub_is_possible(key) || stub_is_wide(key) != (item->kind == ITEM_WIDE)) {
        return false;
    }
    return item->kind == ITEM_NARROW
               ? arg_equal(key_value(key), value)
               : batch->discards == batch->tier->store->local.discards && key_revision_get(key) == item->version &&
                     stub_value_bytes(key) == value.iov_len;
}

/* Points the item's key to its written bytes, which begin at byte `at` of the batch, unless the key has changed. */
static void commit_item(const struct tier_batch *batch, const struct item *item, struct iovec name, size_t at)
{
    struct tier *tier = batch->tier;
    struct store *store = tier->store;
    const struct iovec value = {(uint8_t *)batch->io.buf + at, item->from.len};
    const bool has_hash = item->kind == ITEM_WIDE || item->kind == ITEM_OF_LONG;
    const struct stub_extent extent = {batch->io.offset + at, has_hash ? chunks_hash(value.iov_base, value.iov_len) : 0,
                                       item->from.len};

    database_select(store, item->database);
    const uint64_t hash = keyspace_hash(store, name);
    struct key *key = table_find(&store->table, hash, name.iov_base, name.iov_len);
    if (item->kind == ITEM_OF_LONG) {
        if (item->version == tier->batches.long_value.number) {
            commit_of_long(tier, hash, extent);
        }
    } else if (key != NULL && item->kind == ITEM_MOVE) {
        if (key_is_cold(key)) {
            commit_move(tier, key, item->from, extent.offset);
        }
    } else if (key != NULL && is_unchanged(batch, item, key, value) && !is_pinned(store, key)) {
        tier_replace_by_stub(store, hash, key, &extent, 1);
    }
}

static void commit(struct tier *tier, struct tier_batch *batch)
{
    const unsigned selected = tier->store->selected;
    size_t at = 0;
    struct item item;

    for (size_t i = 0; i < batch->items.len && batch->io.error == 0; i += sizeof item + item.name_len) {
        memcpy(&item, batch->items.data + i, sizeof item);
        commit_item(batch, &item, (struct iovec){batch->items.data + i + sizeof item, item.name_len}, at);
        *(item.kind == ITEM_MOVE ? &tier->stats.moved_bytes : &tier->stats.spilled_bytes) += item.from.len;
        at += item.from.len;
    }
    if (batch->io.error != 0) {
        tier_batch_abort_long(tier);
    }
    database_select(tier->store, selected);
    note_error(tier, batch->io.error);
    if (batch->io.error == ENOSPC && tier->batches.len == 0) {
        /* The disk is full. Close the open segment, so that the next batch can reuse a freed one, whose disk space is
         * already allocated. */
        tier_segments_close(&tier->segments);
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
