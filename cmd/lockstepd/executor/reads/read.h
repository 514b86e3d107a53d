/* Inside the executor: reads that this node answers, but not at once. Such a read waits until
 *
 * - the replica has confirmed it (EXEC_READ: at the leader, all reads of a loop iteration in one round), or this node
 *   has applied the entry that it needs (EXEC_LOCAL: local_read.h);
 * - the earlier requests of its session are done;
 * - its client has buffer space for the reply, and no other work is paused;
 * - its cold values have been read (work/cold.h).
 *
 * It may then see newer data than at the time of its confirmation, which is still linearizable. But it must not see
 * later writes of its session. So a write turns the waiting reads before it into *piggybacked reads* of its batch
 * (writes/batch.h). They need no confirmation: the commit of the entry proves that this node led after they arrived.
 * If they are too costly for one entry, the write waits for them instead (fairness/scheduler.h). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_H

#include "cmd/lockstepd/executor/queue.h"

struct reads {
    struct list sessions;       /* sessions that have waiting reads */
    uint64_t rounds, confirmed; /* the newest round that was begun, and the newest that was confirmed */
    bool has_indexes;           /* the store had indexes in the last loop iteration */
    uint64_t unbuilt_bytes;     /* store_search_unbuilt_bytes in the last loop iteration */
    bool await_index;           /* some reads are parked for an index (indexes.h) */
    bool needs_round;           /* a read waits for the next round of confirmation */
};

/* Queue a read until the leader has confirmed its leadership. */
void read_submit(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Make a read wait. With `state` EXEC_READ it waits for confirmation round `ready_at`, with EXEC_LOCAL until log index
 * `ready_at` is applied. The read must have its copy of the command (exec_keep_record). */
void read_wait(struct executor *ex, struct exec_request *request, enum exec_state state, uint64_t ready_at);
/* Call after adding `write` to a batch: the waiting reads of its session are piggybacked in front of it. */
void reads_piggyback(struct exec_request *write);
/* Answer the waiting reads that are ready. */
void reads_answer(struct executor *ex);
/* True if reads_answer has work to do. */
bool reads_are_due(struct executor *ex);
/* Start one round of leadership confirmation for all reads of this loop iteration. */
void reads_confirm(struct executor *ex);
/* Report `outcome` for the reads in `state`. Confirmed reads of this node's clients stay, unless the node stops. */
void reads_give_back(struct executor *ex, enum exec_state state, enum exec_outcome outcome);

/* Executes a read on the store as it is now. `is_internal_read` is as in struct exec_request. Returns false if the read
 * was abandoned, so that its reply is incomplete. */
bool read_execute(struct executor *ex, struct exec_session *session, const struct store_request *in,
                  struct store_reply *reply, bool is_internal_read);
/* Answer a read that has waited. */
void read_answer(struct executor *ex, struct exec_request *request);
/* The last part of read_answer, which may pause. */
void read_answer_now(struct executor *ex, struct exec_request *request);

#endif
