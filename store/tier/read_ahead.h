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
    struct read_ahead_item *first; /* NULL: the queue is empty */
    size_t memory_bytes;           /* of the stubs */
    /* private */
    struct read_ahead_item *last;
    uint64_t value_bytes;
};

void read_ahead_push(struct read_ahead *queue, struct store *store, const struct key *stub, unsigned database);
bool read_ahead_is_full(const struct read_ahead *queue, const struct store *store);
/* The bytes of values by which the queue is more than full. */
size_t read_ahead_excess(const struct read_ahead *queue, const struct store *store);
/* True if the first value is being read, or has arrived. */
bool read_ahead_has_begun(const struct read_ahead *queue);
/* Reads the first values, as many as fill the queue, unless that has begun. True: the first one has arrived. */
bool read_ahead_start(struct read_ahead *queue, struct store *store);
/* The finished fetch of the first key, and its database. Borrowed until read_ahead_pop. NULL: it is not there yet. */
struct tier_fetch *read_ahead_peek(const struct read_ahead *queue, unsigned *database);
void read_ahead_pop(struct read_ahead *queue, struct store *store);
void read_ahead_clear(struct read_ahead *queue, struct store *store);

#endif
