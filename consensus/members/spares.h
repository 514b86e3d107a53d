/* Tracks the spares that offer themselves and, on the leader, the members that are down. Both decide when a replacement
 * begins (replacement_offer). None of this is persistent. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_SPARES_H
#define LOCKSTEP_CONSENSUS_MEMBERS_SPARES_H

#include "consensus/members/replacement.h"

struct member_health {
    uint64_t id;
    uint64_t down_us;      /* continuous downtime while this node has been the leader */
    bool votes;            /* the member is a voter in some group */
    const char *must_stay; /* why another group can't do without the member now, or NULL if all can */
};

struct replica_spares {
    /* private */
    struct waiting_spare {
        char address[REPLICA_ADDRESS_MAX + 1];
        uint64_t until_us;
        struct spare_fit fits[REPLICA_SERVERS_MAX];
    } list[REPLACEMENT_SPARES_MAX];
    struct member_health health[REPLICA_SERVERS_MAX];
    uint64_t term, tick_us; /* when `health` was last updated */
};

/* Leader: update the health of all members. */
void replica_spares_tick(struct replica *r, const struct replacement_groups *others);
/* Leader: a member's health as of the last replica_spares_tick. */
struct member_health replica_spares_health(const struct replica *r, uint64_t id);
/* Leader: true if the member's process runs. A member that loads a snapshot answers no heartbeat, but has a link. */
bool replica_spares_is_up(struct replica *r, uint64_t id);
/* Lists the addresses of the waiting spares, and returns their number. */
unsigned replica_spares_list(struct replica *r, const char *addresses[REPLACEMENT_SPARES_MAX]);
/* Returns the address of the spare in this region that best replaces member `id`, or NULL if there is none. Only the
 * newest offers count, since the other spares may have stopped. */
const char *replica_spares_find(struct replica *r, const char *region, uint64_t id);

#endif
