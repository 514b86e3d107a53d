/* Decides when this node begins a snapshot: when one is due and this node has the leader's permit (permit.h). */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_SCHEDULE_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_SCHEDULE_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"
#include "consensus/snapshot/permit.h"

struct replica_peer;

struct peer_schedule {
    /* private */
    struct snapshot_claim claim; /* the peer's claim, whose `id` is not set */
};

/* The cost of a restart from one snapshot. */
struct restart_cost {
    uint64_t dataset;      /* the size of the dataset in the snapshot */
    uint64_t dataset_peak; /* peak size of the dataset since the snapshot began */
    uint64_t replay_from;  /* the state machine's replay_bytes when the snapshot began */
};

struct replica_schedule {
    /* private */
    enum snapshot_permit permit;      /* the permit that the leader has sent, or this leader has decided */
    bool due;                         /* a snapshot is due, by the log's size or by age, and has not begun */
    uint64_t due_us;                  /* when it became due */
    bool defers;                      /* replica_snapshots_defer */
    bool was_put_off;                 /* the due snapshot waits for another member's */
    bool begun;                       /* a snapshot has begun, and no heartbeat response has reported it yet */
    uint64_t put_off, overdue;        /* snapshots that waited for a permit, or began without one */
    uint64_t dataset, replay;         /* the state machine's dataset_bytes and replay_bytes */
    bool is_shrinking;                /* the last entry has removed data, and the next ones will */
    struct restart_cost newest, next; /* the costs from the newest snapshot, and from the one begun last */
    /* Leader. */
    uint64_t holder; /* the member that has the permit, or 0 */
    uint64_t served, own_served;
    uint64_t lead_us; /* when this node began to lead */
};

/* Call when an entry has been applied. */
void replica_schedule_applied(struct replica *r);
/* Call when the snapshot that was begun last has become the newest. */
void replica_schedule_taken(struct replica *r);
/* Call when the dataset has been loaded from the newest snapshot. */
void replica_schedule_loaded(struct replica *r);
/* True if a new snapshot would be clearly smaller than the newest. */
bool replica_schedule_would_shrink(const struct replica *r);
/* True if the log or the last snapshot's age has reached SNAPSHOT_OVERDUE_TIMES its threshold. */
bool replica_schedule_is_overdue(const struct replica *r, uint64_t now_us);
/* True if a snapshot should begin now. Call it once per loop iteration. */
bool replica_schedule_may_begin(struct replica *r, uint64_t now_us);
void replica_schedule_info(const struct replica *r, struct replica_info *info);

/* A member */

/* Add this node's snapshot state to an outgoing heartbeat response. */
void replica_schedule_report(struct replica *r, struct message_heartbeat_ack *heartbeat_ack);
/* Record who has the permit, according to the leader. */
void replica_schedule_receive_permit(struct replica *r, enum snapshot_permit permit);

/* The leader */

/* The state of the permit to send to member `id`. */
enum snapshot_permit replica_schedule_permit_of(const struct replica *r, uint64_t id);
void replica_schedule_receive_ack(struct replica *r, struct replica_peer *peer,
                                  const struct message_heartbeat_ack *heartbeat_ack);
struct snapshot_claim replica_schedule_claim_of(const struct replica_peer *peer); /* by its last response */
void replica_schedule_unlinked(struct replica_peer *peer);
void replica_schedule_lead_begins(struct replica *r);

#endif
