/* Inside the executor: for how long the leader's script has run, for executor_long_script. A leader whose script has
 * paused tells the other members of the group, again at intervals, and when the script has ended. They forget it
 * if they are not told for an election timeout. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_LONG_SCRIPT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_LONG_SCRIPT_H

#include "cmd/lockstepd/executor/remote/wire.h"

struct long_script {
    /* At the leader. */
    uint64_t told_since_us; /* when the script began that the others were told of; 0: they know of none */
    uint64_t told_us;
    /* At the others. */
    enum exec_script kind;
    uint64_t leader, heard_us, ran_ms;
};

/* Tell the other nodes what is due. Before replies are sent: a client that has got one must not find the script busy.
 */
void long_script_tell(struct executor *ex);
/* False: malformed. */
bool long_script_receive(struct executor *ex, uint64_t from, const struct wire_reader *reader);

#endif
