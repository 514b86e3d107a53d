#include "cmd/lockstepd/node/join/joining_node.h"

#include "base/levels.h"
#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/node/links/known_nodes.h"
#include "consensus/members/founding.h"

static bool is_admitted;

void joining_node_admit(void)
{
    is_admitted = true;
}

bool joining_node_waits(struct group *first)
{
    const struct replica *replica = group_replica(first);

    return !is_admitted && group_is_joined(first) && !group_is_retired(first) && replica_is_empty(replica) &&
           replica_copy(replica) == 1 && known_nodes_is_empty(group_known_nodes(first));
}

bool joining_node_refuses(struct group *first, const struct hello *hello)
{
    return hello->peer_copy == 0 && hello->feature_level > LEVEL_WITHOUT_PROFILE && joining_node_waits(first);
}
