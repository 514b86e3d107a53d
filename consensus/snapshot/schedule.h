/* Decides when this node begins a snapshot: when one is due and this node has the leader's permit (permit.h). */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_SCHEDULE_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_SCHEDULE_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"
#include "consensus/snapshot/permit.h"

struct replica_peer;

struct peer_schedule {
    /* private */
    struct snapshot_claim claim; /* without the id */
};

/* What a restart from some snapshot would have to do. */
struct restart_cost {
    uint64_t content_peak; /* the most bytes of content since its cut */
    uint64_t replay_from;  /* the state machine's replay_bytes at its cut */
};

struct replica_schedule {
    /* private */
    enum snapshot_permit permit;      /* as the leader said, or this node as leader */
    bool due;                         /* a snapshot is due, by the log's size or by age, and is not begun yet ... */
    uint64_t due_us;                  /* ... since this instant */
    bool was_put_off;                 /* ... and waits for another member's */
    bool begun;                       /* one was begun, and no echo has said so yet */
    uint64_t put_off, overdue;        /* how often, since the start */
    uint64_t content, replay;         /* the state machine's content_bytes and replay_bytes */
    bool is_shrinking;                /* the last entry has removed content, and the next ones will */
    struct restart_cost newest, next; /* from the newest snapshot, and from the one that was begun last */
    /* Leader. */
    uint64_t holder; /* of the permit, 0: nobody */
    uint64_t served, own_served;
    uint64_t lead_us; /* when it began to lead */
};

/* An entry was applied. */
void replica_schedule_applied(struct replica *r);
/* The snapshot that was begun last is the newest now. */
void replica_schedule_taken(struct replica *r);
/* The content is that of the newest snapshot. */
void replica_schedule_loaded(struct replica *r);
/* Once per loop turn: shall a snapshot be begun? */
bool replica_schedule_may_begin(struct replica *r, uint64_t now_us);
void replica_schedule_info(const struct replica *r, struct replica_info *info);

/* A member */

/* Put on an echo what the leader has to know. */
void replica_schedule_report(struct replica *r, struct message_echo *echo);
/* The leader says who has the permit. */
void replica_schedule_told(struct replica *r, enum snapshot_permit permit);

/* The leader */

/* What to tell a member. */
enum snapshot_permit replica_schedule_permit_of(const struct replica *r, uint64_t id);
void replica_schedule_heard(struct replica *r, struct replica_peer *peer, const struct message_echo *echo);
void replica_schedule_unlinked(struct replica_peer *peer);
void replica_schedule_lead_begins(struct replica *r);

#endif
