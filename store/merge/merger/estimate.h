/* Inside store/merge/merger/: predicts by how many bytes a join would change store_memory. It joins the cells in
 * scratch memory, and changes no store. Memory that the cleanup after a join would free is not counted. */
#ifndef LOCKSTEP_STORE_MERGE_MERGER_ESTIMATE_H
#define LOCKSTEP_STORE_MERGE_MERGER_ESTIMATE_H

#include "store/merge/state.h"

/* The struct must be zeroed before the first use. */
struct estimate {
    /* public */
    uint64_t record_bytes; /* size of the source's cell in the last estimate_cell, with the values to be sent */
    /* private */
    struct merged key; /* the key in this group's store */
    struct vector seen;
    struct cell cells[3];
    struct buffer encoded;
};

/* The other side of a join. */
struct estimate_source {
    const struct vector *seen;
    const struct key *body; /* NULL if the source's cells hold their values */
};

void estimate_fini(struct estimate *estimate);
/* Selects the key for the following calls of estimate_cell. Valid until this group's store changes. */
void estimate_open(struct estimate *estimate, const struct merge *own, unsigned database, struct iovec name);
/* Returns the growth in bytes from joining `theirs` into the cell with this label. An empty label means the head. */
int64_t estimate_cell(struct estimate *estimate, struct iovec label, struct iovec theirs,
                      struct estimate_source source);
int64_t estimate_delta(struct estimate *estimate, const struct merge *own, struct iovec step);

#endif
