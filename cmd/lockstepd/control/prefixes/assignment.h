/* Assigns an empty prefix to another group, for an operator. The leader of the owning group freezes the prefix, and
 * hands it over once all secondary shards have frozen it, too. If there are keys, it reopens the prefix. If this node
 * fails half-way, the freeze expires (store/prefixes.h). The operation continues if the operator's connection closes.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_ASSIGNMENT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_ASSIGNMENT_H

#include "cmd/lockstepd/node/groups/group.h"
#include "store/prefixes.h"

#define ASSIGNMENT_ERROR_MAX 200u

struct assignment;
struct shards;

/* Starts an assignment, which the caller releases with assignment_release. Returns NULL if memory runs out or this node
 * is stopping. `from` is the owner, which this node leads. `shards` belongs to `from`, or is NULL if the cluster can't
 * be sharded. `to` is the name of another group, the rules of a merge prefix, or "" to check only whether there are
 * keys. Only two fields of `row` are used: the prefix, and the group that it was assigned to if the cluster has no such
 * group. In that case `from` takes the prefix back first, and may itself be `to`. If the handover takes longer than
 * freeze_ms, the prefix stays. */
struct assignment *assignment_start(struct group *from, struct shards *shards, const struct store_prefix *row,
                                    const char *to, uint32_t freeze_ms);
/* Like assignment_start, for a prefix whose keys a conversion copies to the merge group `row->group`. It pauses when
 * the prefix is frozen in all shards: assignment_resume then hands it over, and assignment_release reopens it. */
struct assignment *assignment_start_held(struct group *from, struct shards *shards, const struct store_prefix *row,
                                         const char *to, uint32_t freeze_ms);
bool assignment_is_held(const struct assignment *assignment);
void assignment_resume(struct assignment *assignment);
/* Returns true once the assignment has ended. `*error` is then "" on success, and borrowed until assignment_release. */
bool assignment_is_done(const struct assignment *assignment, const char **error);
void assignment_release(struct assignment *assignment);

#endif
