/* A replica *stalls* at an entry that has ended its process twice (apply_mark.h): it votes, stores the log and may
 * lead, but applies nothing. There are three ways out:
 *
 * - Another voter has applied the entry. A stalled leader hands over to it, and a stalled follower gets a snapshot from
 *   the leader, as in a rebuild (rebuild.c).
 * - The node is restarted. It then tries the entry once more.
 * - All members are stalled, and an operator has the leader log a drop (entries/drops.h).
 *
 * docs/internals/REPAIR.md says why a drop loses no acknowledged write. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_STALL_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_STALL_H

#include "consensus/entries/drops.h"
#include "consensus/integrity/apply_mark.h"
#include "consensus/messages/message.h"
#include "consensus/replica.h"

struct replica_peer;

/* What the state machine says of the entry (replica_fsm.describe). */
struct stall_cause {
    char request[160]; /* a description of the fatal request, for the operator */
    uint32_t kept_min; /* a drop must keep at least so many records, or none */
    bool is_repeated;  /* the cluster would log the request again after a drop */
};

struct peer_stall {
    /* private */
    struct message_stalled report;
    uint64_t until_us, connection; /* the report counts until then, and only on that connection */
};

struct replica_stall {
    /* public inside consensus/ */
    volatile struct apply_mark *mark;
    struct apply_mark own_mark; /* the mark that is used if the owner supplies none */
    uint64_t barred;            /* the entry that this process must not try to apply, or 0 */
    uint64_t index;             /* the index of the entry at which the replica has stalled, or 0 */
    uint64_t stuck_us;          /* since when this stalled leader has found no successor, or 0 */
    struct stall_cause cause;
};

struct stall_info {
    uint64_t index; /* the index at which this node, or else another member, is stalled */
    unsigned n;     /* the number of stalled members; only a leader knows of others */
    uint64_t ids[REPLICA_SERVERS_MAX];
    struct message_stalled reports[REPLICA_SERVERS_MAX];
    struct stall_cause cause;      /* zeros unless this node is stalled */
    bool is_stuck;                 /* the result of replica_is_stuck */
    char refusal[REPLICA_WHY_MAX]; /* why replica_drop would refuse, or "" if it would not */
};

/* Returns the point that the state machine updates while it applies an entry. Valid until replica_close. */
volatile struct apply_point *replica_apply_point(struct replica *r);
/* Returns drops_kept for the replica's log. */
uint32_t replica_records_kept(const struct replica *r, uint64_t index);
/* True if this leader can't apply an entry, and no other voter has applied it. Requests would wait in vain. */
bool replica_is_stuck(const struct replica *r);
void replica_stall_info(struct replica *r, struct stall_info *info);
/* Stalled leader: propose a drop of the fatal request in entry `index`, and of all later ones. Unless `accepts_loss`,
 * all members must confirm that they never applied these. Returns the drop's index, or 0 with the reason in `why`. */
uint64_t replica_drop(struct replica *r, uint64_t index, bool accepts_loss, char why[REPLICA_WHY_MAX]);

/* Inside consensus/: */
void replica_stall_init(struct replica *r);
void replica_stall_started(struct replica *r);
/* Stall at the next entry, which has these bytes. */
void replica_stall_begin(struct replica *r, const void *data, size_t len);
void replica_stall_applied(struct replica *r);
/* At each heartbeat: a stalled leader looks for a successor, and a stalled follower reports to its leader. */
void replica_stall_tick(struct replica *r);
void replica_stall_report(struct replica *r, uint64_t leader);
void replica_stall_receive(struct replica *r, struct replica_peer *peer, const struct message_stalled *report);

#endif
