/* Merges the partial results of a query in slices, since that can take seconds. A node's merges take turns, and get
 * about 1 ms of each loop iteration together. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_MERGER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_MERGER_H

#include "store/search_shared.h"

struct merger;
struct sessions;
struct wait;

/* A function that merges, such as store_search_merge_aggregate. */
typedef bool merger_function(struct store_search_merger *merge, struct store_reply *to);

void mergers_init(struct sessions *sessions);

/* Starts a merge for the wait's command, and calls the wait's `run` when done. Borrows `to` and the bytes of the parts
 * until merger_close. Returns NULL if out of memory. */
struct merger *merger_start(struct wait *wait, merger_function *function, const struct reply_reader *parts, unsigned n,
                            struct store_reply *to);
/* Runs the first slice at once, before the merges that wait, unless too many have begun. Returns true if that completes
 * the merge; `run` is not called then. */
bool merger_try(struct merger *merger);
/* Returns the error of a finished merge, or NULL if it succeeded. After an error, `to` has no whole reply. */
const char *merger_error(const struct merger *merger);
/* Frees or cancels a merge at any time; accepts NULL. */
void merger_close(struct merger *merger);

#endif
