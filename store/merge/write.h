/* Inside store/merge/: a client's write. The ordinary command changes the body, and the cells are updated by its rule
 * (rules.h). hooks.h declares merge_execute, which does that. */
#ifndef LOCKSTEP_STORE_MERGE_WRITE_H
#define LOCKSTEP_STORE_MERGE_WRITE_H

#include "store/merge/state.h"

/* Call when the store begins to merge: records its existing keys as written by the current delta. */
void write_adopt_all(struct merge *merge);

#endif
