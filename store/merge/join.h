/* Inside store/merge/: joins another group's cells into a key, drops obsolete versions, and updates the body
 * (docs/internals/MERGE.md). Dropping versions is a write of the current delta. Does not depend on the prefix table. */
#ifndef LOCKSTEP_STORE_MERGE_JOIN_H
#define LOCKSTEP_STORE_MERGE_JOIN_H

#include "store/merge/record.h"
#include "store/merge/state.h"

/* Joins a validated record into its key. `sender` is the version vector of the group that wrote the record. */
void join_record(struct merge *merge, const struct record *record, const struct vector *sender);
/* Drops obsolete versions from all cells of the key, without joining anything. */
void join_tidy(struct merge *merge, unsigned database, struct iovec name);

#endif
