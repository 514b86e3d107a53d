/* A node's promise that no job restarts it soon. `lockstep status --may-stop` collects one from each other node before
 * it says yes. The node itself orders promises and restarts, so it does not matter who runs the job.
 *
 * A job that has to wait gets the next turn: the node gives no further promise until the job could have restarted it.
 * Pure, and kept only in memory. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_HOLD_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_HOLD_H

#include <stdbool.h>
#include <stdint.h>

/* A promise lasts this long. The operator has 20 s to act on it; the rest lets the node stop, and jobs notice that. */
#define HOLD_MS 30000u
/* A job that waits repeats its request within this time. */
#define HOLD_RETRY_MS 10000u

/* The struct starts zeroed. */
struct hold {
    uint64_t until_ms;
    uint64_t job_waits_until_ms;
};

/* Gives a promise and returns true, unless a job is waiting to restart the node. */
static inline bool hold_promise(struct hold *hold, uint64_t now_ms)
{
    if (now_ms < hold->job_waits_until_ms) {
        return false;
    }
    hold->until_ms = now_ms + HOLD_MS;
    return true;
}

/* Call it when a job asks for a restart. Returns true if the restart must wait. */
static inline bool hold_defers_restart(struct hold *hold, uint64_t now_ms)
{
    if (now_ms >= hold->until_ms) {
        return false;
    }
    hold->job_waits_until_ms = now_ms + HOLD_RETRY_MS;
    return true;
}

#endif
