#include "cmd/lockstepd/node/admission/newcomer.h"

#include "cmd/lockstepd/node/admission/profile.h"
#include "cmd/lockstepd/node/links/known_nodes.h"
#include "consensus/members/founding.h"

static bool is_admitted;

void newcomer_admit(void)
{
    is_admitted = true;
}

bool newcomer_waits(struct group *first)
{
    const struct replica *replica = group_replica(first);

    return !is_admitted && group_is_joined(first) && !group_is_retired(first) && replica_is_empty(replica) &&
           replica_copy(replica) == 1 && known_nodes_is_empty(group_known_nodes(first));
}

bool newcomer_refuses(struct group *first, const struct hello *hello)
{
    return hello->peer_copy == 0 && hello->feature_level > PROFILE_LEVEL_WITHOUT && newcomer_waits(first);
}
