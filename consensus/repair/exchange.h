/* Repairs logs while there is no leader, as when a majority is damaged and their floors prevent every election.
 *
 * A node with a floor tells the others which entries it has: its inventory. They answer in kind for as long as they
 * hear of a floor. Each of them, damaged or not, then fetches entries towards the most up-to-date log that can be put
 * together (plan.h), until one can be elected. That has the same effect as late messages from the leader of that log's
 * last term.
 */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_EXCHANGE_H
#define LOCKSTEP_CONSENSUS_REPAIR_EXCHANGE_H

#include "consensus/messages/message.h"
#include "consensus/repair/damage.h"

struct inventory;

struct replica_exchange {
    /* private */
    struct env_timer timer;
    struct inventory *peers[REPLICA_SERVERS_MAX]; /* the peers' inventories (exchange_peer.h); NULL in a free slot */
    uint64_t floor_contact_us; /* when another node last reported a vote floor, or 0 if none has recently */
    uint64_t announce_us;      /* when the next inventory is due */
    uint64_t asked_until_us;   /* entries were asked for, and may arrive until then */
    uint64_t progress_us;      /* the last time that there was a leader, or the repair could advance */
    unsigned turn;             /* round-robin counter over the nodes that have the same entry */
    bool has_logged;           /* the wait has been logged */
};

bool replica_exchange_init(struct replica *r); /* returns false if out of memory */
void replica_exchange_fini(struct replica *r);
/* Call when libraft has started. */
void replica_exchange_started(struct replica *r);
/* Handle an INVENTORY, ENTRIES_ASK or ENTRIES message. */
void replica_exchange_receive(struct replica *r, uint64_t from, const struct message *m,
                              const struct message_entry *entries);
/* True if there is no leader and some node has a vote floor. Then a snapshot may come from any peer. */
bool replica_exchange_is_on(const struct replica *r);
/* Report the repair state of a node that has a vote floor. */
void replica_exchange_info(const struct replica *r, struct replica_damage_info *info);

#endif
