#include "store/tier/read_ahead.h"

#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/tier/state.h"

struct read_ahead_item {
    struct read_ahead_item *next;
    struct tier_fetch *fetch; /* NULL until the read has begun */
    uint16_t bytes;           /* the size of this item */
    uint8_t database;
    uint8_t stub[];
};

static const struct key *stub_in(const struct read_ahead_item *item)
{
    return (const struct key *)item->stub;
}

/* The memory of the item while its value is in the queue. */
static uint64_t loaded_bytes(const struct read_ahead_item *item)
{
    return 2 * (uint64_t)item->bytes + sizeof(struct tier_fetch) + stub_of(stub_in(item)).len;
}

void read_ahead_push(struct read_ahead *queue, struct store *store, const struct key *stub, unsigned database)
{
    struct key_view view;

    key_view(stub, &view);
    struct read_ahead_item *item = must_calloc(1, sizeof *item + view.bytes);
    item->bytes = (uint16_t)(sizeof *item + view.bytes);
    item->database = (uint8_t)database;
    memcpy(item->stub, stub, view.bytes);
    for (unsigned i = stub_of(stub).n_extents; i-- > 0;) {
        tier_segments_pin(&store->local.tier->segments, stub_extent_at(stub, i).offset);
    }
    *(queue->first != NULL ? &queue->last->next : &queue->first) = item;
    queue->last = item;
    queue->memory_bytes += item->bytes;
    queue->value_bytes += loaded_bytes(item);
}

bool read_ahead_is_full(const struct read_ahead *queue, const struct store *store)
{
    return queue->first != NULL && queue->value_bytes >= store->local.tier->config.limits.buffer_bytes;
}

size_t read_ahead_excess(const struct read_ahead *queue, const struct store *store)
{
    return read_ahead_is_full(queue, store)
               ? (size_t)(queue->value_bytes - store->local.tier->config.limits.buffer_bytes)
               : 0;
}

bool read_ahead_has_begun(const struct read_ahead *queue)
{
    return queue->first != NULL && queue->first->fetch != NULL;
}

bool read_ahead_start(struct read_ahead *queue, struct store *store)
{
    struct read_ahead_item *item = queue->first;

    if (item != NULL && item->fetch == NULL) {
        for (uint64_t bytes = 0; item != NULL && bytes <= store->local.tier->config.limits.buffer_bytes;
             item = item->next) {
            item->fetch = tier_fetch_begin(store->local.tier, stub_in(item));
            bytes += loaded_bytes(item);
        }
        tier_fetches_start(store->local.tier, STORE_TIER_READ_AHEAD);
    }
    return queue->first != NULL && queue->first->fetch->is_loaded;
}

struct tier_fetch *read_ahead_peek(const struct read_ahead *queue, unsigned *database)
{
    const struct read_ahead_item *item = queue->first;

    if (item == NULL || item->fetch == NULL || !item->fetch->is_loaded) {
        return NULL;
    }
    *database = item->database;
    return item->fetch;
}

void read_ahead_pop(struct read_ahead *queue, struct store *store)
{
    struct read_ahead_item *item = queue->first;

    queue->first = item->next;
    queue->memory_bytes -= item->bytes;
    queue->value_bytes -= loaded_bytes(item);
    if (item->fetch != NULL) {
        tier_fetch_put(store->local.tier, item->fetch);
    }
    for (unsigned i = stub_of(stub_in(item)).n_extents; i-- > 0;) {
        tier_segments_unpin(&store->local.tier->segments, stub_extent_at(stub_in(item), i).offset);
    }
    free(item);
}

void read_ahead_clear(struct read_ahead *queue, struct store *store)
{
    while (queue->first != NULL) {
        read_ahead_pop(queue, store);
    }
}
