#include "cmd/lockstepd/node/groups/read_barrier.h"

#include "consensus/plant.h"

struct read_barrier read_barrier_begin(struct group *group)
{
    return (struct read_barrier){.since_us = group_now_us(group), .index = UINT64_MAX};
}

static uint64_t find_index(const struct read_barrier *barrier, struct replica *replica)
{
    const uint64_t fresh_us = replica_fresh_us(replica);
    struct replica_info info;
    uint64_t received;

    if (fresh_us != 0 && fresh_us >= barrier->since_us) {
        replica_info(replica, &info); /* followers may show entries that their leader has not applied yet */
        return info.exposed;
    }
    /* Until the copy has been fresh once, users and options may come from elsewhere. */
    return fresh_us != 0 && replica_read_local(replica, &received) ? received : UINT64_MAX;
}

bool read_barrier_is_passed(struct read_barrier *barrier, struct group *group)
{
    struct replica *replica = group_replica(group);

    if (group_is_retired(group) || replica_is_loading(replica) || replica_lacks_dataset(replica)) {
        return false;
    }
    const uint64_t index = find_index(barrier, replica);
    barrier->index = index < barrier->index ? index : barrier->index;
    return replica_applied(replica) >= barrier->index || PLANT(PLANT_ADMIN_UNCONFIRMED);
}
