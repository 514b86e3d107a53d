/* Merges the partial results of FT.AGGREGATE and FT.TAGVALS on another thread, since that can take longer than an
 * election timeout. One merge runs at a time, so that the pool has threads left for files. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_MERGER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_MERGER_H

#include "store/reply_record.h"

struct merger;
struct wait;

/* Starts a merge of copies of `parts` and the arguments. Calls the wait's `run` when done. NULL: out of memory. */
struct merger *merger_start(struct wait *wait, const struct reply_reader *parts, unsigned n, bool is_aggregation);
const struct reply_record *merger_reply(const struct merger *merger);
/* Frees or cancels a merge at any time; accepts NULL. The wait is not used afterwards. */
void merger_close(struct merger *merger);

#endif
