/* Inside the executor: the node session, by which each write of this node's clients is executed exactly once, whatever
 * becomes of leaders and links (docs/internals/PROOFS.md, section Executed once).
 *
 * Writes get rising numbers, and the leader logs them as stamps (store/stamps.h). This node applies the same log. If it
 * meets one of its open writes there, it gives the reply of its own execution. If the leader's reply comes first, that
 * one counts.
 *
 * When replies may be lost, all open writes are *in doubt*, and the *floor* rises above their numbers. Every frame
 * names the floor, and from then on a leader logs no write below it. Then this node sends a *fence*: an empty write
 * above the floor. Once it has applied any write above the floor, it has met all those in doubt that will ever be
 * executed. It routes the others again, and they get new numbers. So no number is ever sent twice. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_RECOVERY_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_RECOVERY_H

#include "cmd/lockstepd/executor/remote/ring.h"

/* Set in the numbers of the node session, and in no other numbers of requests. */
#define RECOVERY_NUMBERED ((uint64_t)1 << 63)
/* So many election timeouts a write may stay in doubt. Then its client gets -UNKNOWN. */
#define RECOVERY_TIMEOUTS 30u

struct recovery {
    /* public, read only */
    uint64_t session; /* random, not 0 */
    uint64_t floor;
    struct ring open; /* remote writes */
    /* private */
    uint64_t next;        /* number */
    uint64_t newest_term; /* in which an open write may have been logged */
    uint64_t fenced_us;   /* when a fence was sent for this floor; 0: none was */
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

/* The write has a number and a record, and is remote from now on. False: out of memory. */
bool recovery_open(struct executor *ex, struct exec_request *write);
/* Replies may be lost: all open writes are in doubt. */
void recovery_doubt(struct executor *ex);

/* An entry of another leader is about to be applied. Move the open writes that it holds to `claimed`, in its order.
 * Each follows the unanswered reads before it in its session, as riders. The `number` of each request is its record's.
 */
void recovery_claim(struct executor *ex, const void *data, size_t len, struct list *claimed);
/* Any entry has been applied. */
void recovery_applied(struct executor *ex, const void *data, size_t len);
/* A snapshot has taken the place of entries. */
void recovery_installed(struct executor *ex);
/* Send the fence that is due. */
void recovery_turn_end(struct executor *ex);

#endif
