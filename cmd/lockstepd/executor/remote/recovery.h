/* Inside the executor: the node session, by which each write of this node's clients is executed exactly once, whatever
 * becomes of leaders and links (docs/internals/PROOFS.md, section Executed once).
 *
 * Writes get rising numbers, and the leader logs them as request ids (store/request_ids.h). This node applies the same
 * log. If it meets one of its open writes there, it gives the reply of its own execution. If the leader's reply comes
 * first, that one counts.
 *
 * When replies may be lost, all open writes are *in doubt*, and the *floor* rises above their numbers. Every frame
 * names the floor, and from then on a leader logs no write below it. Then this node sends a *barrier*: an empty write
 * above the floor. Once it has applied any write above the floor, it has met all those in doubt that will ever be
 * executed. It routes the others again, and they get new numbers. So no number is ever sent twice. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_RECOVERY_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_RECOVERY_H

#include "cmd/lockstepd/executor/remote/ring.h"

/* This bit is set in the numbers of the node session, and in no other numbers of requests. */
#define RECOVERY_NUMBERED ((uint64_t)1 << 63)
/* A write may stay in doubt for this many election timeouts. Then its client gets -UNKNOWN. */
#define RECOVERY_TIMEOUTS 30u

struct recovery {
    /* public, read only */
    uint64_t session; /* the session's id, which is random and not 0 */
    uint64_t floor;
    struct ring open; /* the writes that still wait for their outcome */
    /* private */
    uint64_t next;        /* the number of the next write */
    uint64_t newest_term; /* the newest term in which an open write may have been logged */
    uint64_t barrier_us;  /* when a barrier was sent for this floor; 0: none was */
    uint64_t applied_ms;  /* cluster time of the last entry that this node has seen */
};

void recovery_init(struct executor *ex);
void recovery_fini(struct executor *ex);

static inline uint64_t recovery_next_number(struct recovery *recovery)
{
    return recovery->next++;
}
static inline bool recovery_has_doubts(const struct recovery *recovery)
{
    return !ring_is_empty(&recovery->open) && recovery->open.first < recovery->floor;
}

/* Tracks a write, which needs a number and a record, as open and EXEC_REMOTE. Returns false if memory runs out. */
bool recovery_open(struct executor *ex, struct exec_request *write);
/* Call when replies may have been lost: puts all open writes in doubt. */
void recovery_doubt(struct executor *ex);

/* Call before applying another leader's entry. Moves the open writes that it holds to `claimed`, in order, each after
 * the unanswered reads before it in its session, which are piggybacked. Sets each `number` to the record's index. */
void recovery_claim(struct executor *ex, const void *data, size_t len, struct list *claimed);
/* Call after each applied entry. */
void recovery_applied(struct executor *ex, const void *data, size_t len);
/* Call after a snapshot was installed. */
void recovery_installed(struct executor *ex);
/* Send a barrier if one is due. */
void recovery_iteration_end(struct executor *ex);

#endif
