/* Keeps two voters from stopping at the same time if the others would then be no majority. A node that wants to stop
 * raises a flag in its HEALTH messages, and then waits for reports that its peers have sent since. Of two nodes that do
 * so at once, at least one sees the other's flag, or hears of it from a third node. No leader and no disk is needed.
 * Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_HEALTH_STOP_H
#define LOCKSTEP_CONSENSUS_HEALTH_STOP_H

#include <stdbool.h>

/* The flag of a stopped node counts for this long. By then all other nodes have noticed that it is gone. */
#define STOP_FLAG_MS 30000u

struct replica;

/* The results are ordered from good to bad. */
enum stop_result {
    STOP_CLEAR,   /* no other voter stops, or the rest is a majority anyway */
    STOP_PENDING, /* reports are missing, or a voter with a higher id has raised its flag */
    STOP_YIELD    /* a voter with a lower id has raised its flag, or one has stopped with it */
};

void replica_stop_flag(struct replica *replica, bool is_up);
/* Decides whether this node may stop. Call it while the flag is up. It does not say whether the other voters are up. */
enum stop_result replica_stop_result(struct replica *replica);

#endif
