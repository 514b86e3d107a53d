/* Inside store/merge/: steps (docs/internals/MERGE.md). Gives the running step its stamp, notes the cells that it
 * touches, and writes it down at its end if a merger listens. record.h has the bytes of each key. */
#ifndef LOCKSTEP_STORE_MERGE_STEP_H
#define LOCKSTEP_STORE_MERGE_STEP_H

#include "store/merge/state.h"

/* `store->merge_sink`: hears of the steps of a store. Neither function may change the store. */
struct merge_sink {
    /* Is a step of use that leaves this vector? */
    bool (*wants)(void *ctx, const struct vector *after);
    void (*take)(void *ctx, struct iovec step); /* borrowed until return */
    void *ctx;
    size_t bytes_max;       /* a larger step comes as a jump */
    size_t entry_bytes_max; /* after so many bytes of steps, the rest of an entry is coalesced */
};

/* The dot of the running step's writes. */
struct dot step_dot(const struct merge *merge);
/* The step has changed a cell of `merge->key`, and so takes its stamp. The head has an empty label. */
void step_wrote(struct merge *merge, struct iovec label);
/* The step has joined these records of a step with the vector `after`, and carries their cells too. They are not even
 * noted if the sink has no use for the step, as when a region's own writes come back. step_end must follow. */
void step_relay(struct merge *merge, struct reader records, const struct vector *after);
/* The step carries all cells of `merge->key`. */
void step_touch_all(struct merge *merge);

/* Ends the step. `merged`, unless NULL, is the vector after a step that it has merged. */
void step_end(struct merge *merge, const struct vector *merged);
/* A step without cells that raises the vector: a gap for all who have not seen as much. */
void step_jump(struct merge *merge, const struct vector *vector);

/* The sink gets the running step and the rest of the entry as one step, with the final state of each cell. Nothing that
 * is replicated depends on this. */
void step_coalesce(struct merge *merge);
/* Gives that step to the sink. Between steps, and before any cell changes without a step. */
void step_flush(struct merge *merge);

/* What stands before the records of a step. */
struct step_header {
    struct vector before; /* the assignments that it covers come without their bytes */
    struct vector needs, after;
};
void step_header_read(struct reader *r, struct step_header *header);
void step_header_skip(struct reader *r);
/* Has a group with this vector and these contexts seen all that the step builds on? `records` follow the header. */
bool step_is_mergeable(const struct step_header *header, struct reader records, const struct vector *vector,
                       const struct contexts *contexts);

#endif
