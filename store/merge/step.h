/* Inside store/merge/: CRDT *deltas*, the changes of one command or transaction (docs/internals/MERGE.md). Assigns the
 * current delta's timestamp, tracks the cells that it touches, and encodes it if a merger listens (see record.h). */
#ifndef LOCKSTEP_STORE_MERGE_STEP_H
#define LOCKSTEP_STORE_MERGE_STEP_H

#include "store/merge/state.h"

/* Receives the deltas of a store, as `store->merge_sink`. Neither callback may change the store. */
struct merge_sink {
    /* Returns true if the sink needs a delta that results in the version vector `after`. */
    bool (*wants)(void *ctx, const struct vector *after);
    void (*take)(void *ctx, struct iovec step); /* borrowed until return */
    void *ctx;
    size_t bytes_max;       /* a larger delta is delivered without its cells: see step_jump */
    size_t entry_bytes_max; /* after so many bytes of deltas, the rest of an entry is coalesced */
};

/* The dot of the running delta's writes. */
struct dot step_dot(const struct merge *merge);
/* Records that the current delta changed a cell of `merge->key`, and so uses its timestamp. Empty label: the head. */
void step_wrote(struct merge *merge, struct iovec label);
/* Adds to the current delta the cells of joined `records`, from a delta with the vector `after`. Skips them if the sink
 * doesn't need the delta, as when a region's own writes come back. step_end must follow. */
void step_relay(struct merge *merge, struct reader records, const struct vector *after);
/* Includes all cells of `merge->key` in the current delta. */
void step_touch_all(struct merge *merge);

/* Ends the delta. `merged`, unless NULL, is the vector after a delta that it has merged. */
void step_end(struct merge *merge, const struct vector *merged);
/* Emits a delta that only raises the vector. Receivers that have not seen as much detect a gap. */
void step_jump(struct merge *merge, const struct vector *vector);

/* The sink gets the running delta and the rest of the entry as one delta, with the final state of each cell. Nothing
 * that is replicated depends on this. */
void step_coalesce(struct merge *merge);
/* Delivers the coalesced delta to the sink. Call between deltas, and before any cell changes outside a delta. */
void step_flush(struct merge *merge);

/* What stands before the records of a delta. */
struct step_header {
    struct vector before; /* the assignments that it covers come without their bytes */
    struct vector needs, after;
};
void step_header_read(struct reader *r, struct step_header *header);
void step_header_skip(struct reader *r);
/* True if a group with this vector and these contexts has seen all that the delta depends on. */
bool step_is_mergeable(const struct step_header *header, struct reader records, const struct vector *vector,
                       const struct contexts *contexts);

#endif
