/* Defers a command that this node answers by itself while its replica is too far behind. The command runs again when
 * the replica has caught up, or after a timeout. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_RERUN_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_RERUN_H

#include <stdbool.h>
#include <stdint.h>

struct call;
struct sessions;

struct rerun_condition {
    /* True if the replica has caught up. Called repeatedly. */
    bool (*is_ready)(struct sessions *sessions, uint64_t since_us);
    uint64_t since_us; /* passed to is_ready */
    uint32_t ms_max;   /* after this time the command runs in any case */
};

/* Returns true if the command will run again later, with call->is_last_try, and be answered then. Returns false if it
 * must be answered now: in a transaction, at the last try, or if memory is exhausted. */
bool rerun_later(struct call *call, const struct rerun_condition *again);

#endif
