/* Assigns an empty prefix to another group, for an operator. The leader of the owning group freezes the prefix, and
 * hands it over once all secondary shards have frozen it, too. If there are keys, it reopens the prefix. If this node
 * fails half-way, the freeze expires (store/prefixes.h). The operation continues if the operator's connection closes.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_GIVING_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_GIVING_H

#include "cmd/lockstepd/node/groups/group.h"
#include "store/prefixes.h"

#define GIVING_ERROR_MAX 200u

struct giving;
struct shards;

/* `from` is the owner, which this node leads. `to` is the name of another group, the rules of a merge prefix, or "" to
 * check only whether there are keys. Only two fields of `row` are used: the prefix, and the group that it was assigned
 * to if the cluster has no such group. In that case `from` takes the prefix back first, and may itself be `to`. If the
 * handover takes longer than freeze_ms, the prefix stays. `shards` is that of `from`, or NULL if the cluster can't be
 * sharded. Release the result with giving_release. NULL: out of memory, or this node is stopping. */
struct giving *giving_start(struct group *from, struct shards *shards, const struct store_prefix *row, const char *to,
                            uint32_t freeze_ms);
/* Like giving_start, for a prefix whose keys a conversion copies to the merge group `row->group`. It pauses when the
 * prefix is frozen in all shards: giving_resume then hands it over, and giving_release reopens it. */
struct giving *giving_start_held(struct group *from, struct shards *shards, const struct store_prefix *row,
                                 const char *to, uint32_t freeze_ms);
bool giving_is_held(const struct giving *giving);
void giving_resume(struct giving *giving);
/* False: not done yet. `*error` is "" if the prefix was given away, and borrowed until giving_release. */
bool giving_is_done(const struct giving *giving, const char **error);
void giving_release(struct giving *giving);

#endif
