/* Inside the executor: reads that this node answers, but not at once. Such a read waits until
 *
 * - the replica has confirmed it (EXEC_READ: at the leader, all reads of a loop iteration in one round), or this node
 *   has applied the entry that it needs (EXEC_LOCAL: local_read.h);
 * - the earlier requests of its session are done;
 * - its client has room for the reply, and no other work is paused.
 *
 * It may then see newer data than at the time of its confirmation, which is still linearizable. But it must not see
 * later writes of its session. So a write turns the waiting reads before it into *riders* of its batch
 * (writes/batch.h). They need no confirmation: the commit of the entry proves that this node led after they arrived. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_H

#include "cmd/lockstepd/executor/queue.h"

struct reads {
    struct list sessions;       /* that have waiting reads */
    uint64_t rounds, confirmed; /* the newest round that was begun, and the newest that was confirmed */
    bool has_indexes;           /* as of the last turn */
    uint64_t unbuilt_bytes;     /* likewise: store_search_unbuilt_bytes */
    bool await_index;           /* some are parked: see indexes.h */
    bool needs_round;           /* a read waits for the next one */
};

/* The read waits for confirmation. */
void read_submit(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* The read has a record, and waits in this state for the round or the index `number`. */
void read_wait(struct executor *ex, struct exec_request *request, enum exec_state state, uint64_t number);
/* The write has gone into a batch: the waiting reads of its session become riders in front of it. */
void reads_to_riders(struct exec_request *write);
/* Answer the reads whose time has come. */
void reads_answer(struct executor *ex);
/* Is there such a read? */
bool reads_are_due(const struct executor *ex);
/* Have the reads of this loop iteration confirmed. */
void reads_confirm(struct executor *ex);
/* The reads that wait in this state are not executed. Confirmed ones of this node's clients stay, unless it stops. */
void reads_give_back(struct executor *ex, enum exec_state state, enum exec_outcome outcome);

/* Execute a read on the store as it is now. `is_look`: exec_request.is_look. False: the read was given up, and its
 * reply is incomplete. */
bool read_execute(struct executor *ex, struct exec_session *session, const struct store_request *in,
                  struct store_reply *reply, bool is_look);
/* Answer a read that has waited. */
void read_answer(struct executor *ex, struct exec_request *request);
/* The last part of it, which may pause. */
void read_answer_now(struct executor *ex, struct exec_request *request);

#endif
