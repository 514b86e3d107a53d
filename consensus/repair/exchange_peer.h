/* Shared by exchange.c, which fetches entries, and exchange_peer.c, which supplies them to peers. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_EXCHANGE_PEER_H
#define LOCKSTEP_CONSENSUS_REPAIR_EXCHANGE_PEER_H

#include "consensus/repair/plan.h"

struct replica;

/* What a peer has, and what it has asked for. */
struct inventory {
    struct replica *replica;
    uint64_t id;
    uint64_t contact_us;
    struct log_position last; /* the end of the peer's log */
    struct log_range ranges[REPAIR_RANGES_MAX];
    size_t n;
    struct log_range asked;
    struct wal_read read;
    bool is_reading;
};

/* Send this node's inventory to all nodes that understand it. */
void inventory_announce(struct replica *r);
/* Send the first of these entries, if they are here. */
void inventory_supply(struct inventory *peer, const struct log_range *asked);
/* Offer the newest snapshot, if the peer's log ends before it. */
void inventory_offer_snapshot(const struct inventory *peer);
void inventory_free(struct inventory *peer); /* `peer` may be NULL */

#endif
