/* Inside store/merge/: which client's write the units of a bounded counter stem from (docs/internals/MERGE.md, section
 * Bounded counters). Knows nothing of demands and plans. Pure.
 *
 * A client's write turns all units of its region into a new *lot*, and adds an *anchor* for it: an empty transfer to
 * itself. Rebalancing gives units new dots, but keeps their lot, and writes no anchor. So a delete that has seen the
 * client's write removes the anchor, and with it the units, wherever they have moved meanwhile.
 *
 * Writes below LEVEL_LOTS make lot 0, for which any life with an `amount` of 0 is the anchor. On a head without other
 * lots, these functions must yield the same bytes as version 0.3.0.
 *
 * `dot` is always that of the running delta, and its origin is the group that acts. */
#ifndef LOCKSTEP_STORE_MERGE_BOUNDED_LOTS_H
#define LOCKSTEP_STORE_MERGE_BOUNDED_LOTS_H

#include "store/merge/cells/cell.h"

static inline bool lots_is_anchor(const struct version *v)
{
    return v->kind == VERSION_TRANSFER && v->about == v->dot.origin;
}

/* Returns the origin that may spend the units of a share or transfer; 0 for other versions. */
static inline uint32_t lots_owner(const struct version *v)
{
    return v->kind == VERSION_SHARE ? v->dot.origin : v->kind == VERSION_TRANSFER && !lots_is_anchor(v) ? v->about : 0;
}

/* Returns the lot whose anchor has this dot. */
uint64_t lots_name(struct dot dot);
/* Records a client's write at feature level `level`: `units` replace all units that the group owns. */
void lots_begin(struct cell *head, struct dot dot, int128 units, unsigned level);
/* Returns the `amount` for a VERSION_LIFE that is written now. Accepts any head. */
int128 lots_life_amount(const struct cell *head);

/* Removes version `i`, and adds `units` to the group's share of the same lot. Other versions may change places. */
void lots_take(struct cell *head, struct dot dot, unsigned i, int128 units);
/* Turns all that the group owns into one share per lot. */
void lots_fold(struct cell *head, struct dot dot);
/* Transfers units, which the group owns, to another origin. */
void lots_give(struct cell *head, struct dot dot, uint32_t to, int128 units);
/* Call after a join. Removes the units whose anchor was deleted. Returns true if it did, which counts as a write. */
bool lots_drop_deleted(struct cell *head);

#endif
