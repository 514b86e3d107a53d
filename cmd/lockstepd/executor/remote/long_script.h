/* Inside the executor: for how long the leader's script has run, for executor_long_script. A leader whose script has
 * paused notifies the other members of the group, repeats that at intervals, and reports the script's end. They forget
 * the script after an election timeout without a notification. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_LONG_SCRIPT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_LONG_SCRIPT_H

#include "cmd/lockstepd/executor/remote/wire.h"

struct long_script {
    /* The leader uses these. */
    uint64_t notified_since_us; /* start of the script that the others were notified of; 0: none */
    uint64_t notified_us;
    /* The followers use these. */
    enum exec_script kind;
    uint64_t leader, received_us, ran_ms;
};

/* Send the notifications that are due. Call it before sending replies: a client with its reply must not get -BUSY. */
void long_script_notify(struct executor *ex);
/* Handles the leader's notification. Returns false if it is malformed. */
bool long_script_receive(struct executor *ex, uint64_t from, const struct wire_reader *reader);

#endif
