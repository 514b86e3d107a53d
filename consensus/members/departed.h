/* Notifies servers of their removal. They get no more entries, so they never see the change that removed them (Raft
 * thesis, section 4.2.3). Every member notifies them, since they believe only a majority (removed.h). */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_DEPARTED_H
#define LOCKSTEP_CONSENSUS_MEMBERS_DEPARTED_H

#include "consensus/replica.h"

struct replica_departed {
    /* private */
    struct {
        uint64_t id;
        uint64_t index; /* the index of the configuration that removed the server */
        uint64_t until_us;
    } list[REPLICA_SERVERS_MAX];
    unsigned n;
    uint64_t next_us; /* time of the next notification */
};

/* Call when `id` has left the newest configuration. */
void replica_departed_add(struct replica *r, uint64_t id);
/* Call when `id` is in the newest configuration, since its removal may have been rolled back. */
void replica_departed_returns(struct replica *r, uint64_t id);
/* Notify the servers whose removal is committed. Repeated at each heartbeat, since frames can be lost. */
void replica_departed_advance(struct replica *r);

#endif
