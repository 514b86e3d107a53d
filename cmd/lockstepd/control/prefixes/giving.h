/* Gives a prefix to another group, for an operator. The leader of the group that owns the prefix freezes it, and then
 * gives it away, once all further shards have frozen it, too; if there are keys, it opens the prefix again. If this
 * node fails half-way, the freeze ends by itself (store/prefixes.h). Goes on also if the operator's connection closes.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_GIVING_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_GIVING_H

#include "cmd/lockstepd/node/groups/group.h"
#include "store/prefixes.h"

#define GIVING_ERROR_MAX 200u

struct giving;
struct shards;

/* `from` is the owner, which this node leads; `to` is the name of another group, the word for the rules of a merge
 * prefix, or "" to ask only whether there are keys. Of `row` two things count: the prefix, and the group that it was
 * given to, if that is one that the cluster does not have. Then `from` takes it back first, and may itself be `to`. If
 * the prefix can't be given away within freeze_ms, it stays. NULL: out of memory, or this node is stopping. End it with
 * giving_release. `shards` is that of `from`, or NULL if the cluster can't have any. */
struct giving *giving_start(struct group *from, struct shards *shards, const struct store_prefix *row, const char *to,
                            uint32_t freeze_ms);
/* The same for a prefix whose keys a conversion copies to the merge group `row->group`. It stops when the prefix is
 * frozen in all shards: giving_resume then gives it away, and giving_release reopens it. */
struct giving *giving_start_held(struct group *from, struct shards *shards, const struct store_prefix *row,
                                 const char *to, uint32_t freeze_ms);
bool giving_is_held(const struct giving *giving);
void giving_resume(struct giving *giving);
/* False: not done yet. `*error` is "" if the prefix was given away, and borrowed until giving_release. */
bool giving_is_done(const struct giving *giving, const char **error);
void giving_release(struct giving *giving);

#endif
