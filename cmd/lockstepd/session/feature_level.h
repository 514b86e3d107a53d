/* The feature level of the whole cluster, which is the lowest one of its groups and shards. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_FEATURE_LEVEL_H
#define LOCKSTEP_LOCKSTEPD_SESSION_FEATURE_LEVEL_H

#include <stdbool.h>

struct sessions;

/* True unless a group or shard is known to be below this feature level. */
bool feature_level_may_be(const struct sessions *owner, unsigned level);
/* True if every shard has reported its feature level to this node. */
bool feature_level_is_known(const struct sessions *owner);

#endif
