/* Inside store/merge/: CRDT *deltas*, the changes of one command or transaction (docs/internals/MERGE.md). Assigns the
 * current delta's timestamp, tracks the cells that it touches, and encodes it if a merger listens (see record.h). */
#ifndef LOCKSTEP_STORE_MERGE_CRDT_DELTA_H
#define LOCKSTEP_STORE_MERGE_CRDT_DELTA_H

#include "store/merge/state.h"

/* Receives the deltas of a store, as `store->local.merge_sink`. Neither callback may change the store. */
struct merge_sink {
    /* Returns true if the sink needs a delta that results in the version vector `after`. */
    bool (*wants)(void *ctx, const struct vector *after);
    void (*take)(void *ctx, struct iovec step); /* borrowed until return */
    void *ctx;
    size_t bytes_max;       /* a larger delta is delivered without its cells: see crdt_delta_jump */
    size_t entry_bytes_max; /* after so many bytes of deltas, the rest of an entry is coalesced */
};

/* Returns the dot of the running delta's writes. */
struct dot crdt_delta_dot(const struct merge *merge);
/* Records that the delta changed a cell of `merge->key`, and so uses its timestamp. An empty label means the head. */
void crdt_delta_wrote(struct merge *merge, struct iovec label);
/* Adds to the current delta the cells of joined `records`, from a delta with the vector `after`. Skips them if the sink
 * doesn't need the delta, as when a region's own writes come back. crdt_delta_end must follow. */
void crdt_delta_relay(struct merge *merge, struct reader records, const struct vector *after);
/* Includes all cells of `merge->key` in the current delta. */
void crdt_delta_touch_all(struct merge *merge);

/* Ends the delta. `merged`, unless NULL, is the vector after a delta that it has merged. */
void crdt_delta_end(struct merge *merge, const struct vector *merged);
/* Emits a delta that only raises the vector. Receivers that have not seen as much detect a gap. */
void crdt_delta_jump(struct merge *merge, const struct vector *vector);

/* Makes the sink get the running delta and the rest of the entry as one delta, with the final state of each cell.
 * Nothing that is replicated depends on this. */
void crdt_delta_coalesce(struct merge *merge);
/* Delivers the coalesced delta to the sink. Call between deltas, and before any cell changes outside a delta. */
void crdt_delta_flush(struct merge *merge);

/* The header precedes the records of a delta. */
struct crdt_delta_header {
    struct vector before; /* the assignments that it covers come without their bytes */
    struct vector needs, after;
};
void crdt_delta_header_read(struct reader *r, struct crdt_delta_header *header);
void crdt_delta_header_skip(struct reader *r);
/* True if a group with this vector and these contexts has seen all that the delta depends on. */
bool crdt_delta_is_mergeable(const struct crdt_delta_header *header, struct reader records, const struct vector *vector,
                             const struct contexts *contexts);

#endif
