/* Inside store/merge/: which incarnation of a key a deadline belongs to (docs/internals/MERGE.md, section Expiry). A
 * region that writes to a hidden key begins a new incarnation. If another region has extended the old one meanwhile,
 * that region keeps the old values. Pure. */
#ifndef LOCKSTEP_STORE_MERGE_CELLS_INCARNATION_H
#define LOCKSTEP_STORE_MERGE_CELLS_INCARNATION_H

#include "store/merge/cells/cell.h"

struct incarnation {
    uint64_t birth;   /* the timestamp of the key's creation; 0: the current delta creates it */
    uint64_t expired; /* the birth of the hidden key that it replaced; 0: none */
};

/* Returns the incarnation that a new deadline of `origin` inherits from the head: the oldest of concurrent ones. */
struct incarnation incarnation_of(const struct cell *head, uint32_t origin);
void incarnation_record(struct version *deadline, struct incarnation incarnation);
/* Detects that a join replaced an incarnation whose deadline `own` had extended in time. Returns the birth of the new
 * incarnation, or 0. `joined` has the head after the join, and what the group had seen before. */
uint64_t incarnation_find_premature(struct cell_side joined, uint32_t own);

#endif
