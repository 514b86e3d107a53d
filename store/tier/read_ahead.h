/* Inside store/: read-ahead for walks over all keys. A walk pushes the stubs that it meets until the queue is full.
 * Then their values are read together, and the walk takes them in the same order. The sweep writes values in the order
 * of a walk, so a few long reads get them all.
 *
 * The queue has copies of the stubs, and pins their values. So the keys may change meanwhile. */
#ifndef LOCKSTEP_STORE_TIER_READ_AHEAD_H
#define LOCKSTEP_STORE_TIER_READ_AHEAD_H

#include "store/keyspace/keyspace.h"

/* Starts as zeros. All functions but read_ahead_push allow a store without tiering. */
struct read_ahead {
    /* public, read only */
    struct read_ahead_item *first; /* the first item, or NULL if the queue is empty */
    size_t memory_bytes;           /* the memory of the queued stubs */
    /* private */
    struct read_ahead_item *last;
    uint64_t value_bytes;
};

void read_ahead_push(struct read_ahead *queue, struct store *store, const struct key *stub, unsigned database);
bool read_ahead_is_full(const struct read_ahead *queue, const struct store *store);
/* Returns the bytes by which the queued values exceed the queue's limit. */
size_t read_ahead_excess(const struct read_ahead *queue, const struct store *store);
/* True if the first value is being read, or has arrived. */
bool read_ahead_has_begun(const struct read_ahead *queue);
/* Starts reading a queue's worth of values, unless that has begun. Returns true if the first one has arrived. */
bool read_ahead_start(struct read_ahead *queue, struct store *store);
/* Returns the first key's fetch and its database, or NULL if it is not finished. Borrowed until read_ahead_pop. */
struct tier_fetch *read_ahead_peek(const struct read_ahead *queue, unsigned *database);
void read_ahead_pop(struct read_ahead *queue, struct store *store);
void read_ahead_clear(struct read_ahead *queue, struct store *store);

#endif
