/* Merges the partial results of a query in slices, since that can take seconds. A node's merges take turns, and get
 * about 1 ms of each loop iteration together. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_MERGER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_MERGER_H

#include "store/search_shared.h"

struct merger;
struct sessions;
struct wait;

/* store_search_merge_aggregate, or one of its kind. */
typedef bool merger_function(struct store_search_merger *merge, struct store_reply *to);

void mergers_init(struct sessions *sessions);

/* Starts a merge for the wait's command, and calls the wait's `run` when done. Borrows `to` and the bytes of the parts
 * until merger_close. NULL: out of memory. */
struct merger *merger_start(struct wait *wait, merger_function *function, const struct reply_reader *parts, unsigned n,
                            struct store_reply *to);
/* Runs the first slice at once, before the merges that wait, unless too many have begun. True: the merge is done, and
 * `run` is not called. */
bool merger_try(struct merger *merger);
/* When the merge is done: NULL, or its error, in which case `to` has got no whole reply. */
const char *merger_error(const struct merger *merger);
/* Frees or cancels a merge at any time; accepts NULL. */
void merger_close(struct merger *merger);

#endif
