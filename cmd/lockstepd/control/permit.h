/* This node's permit to stop. SHUTDOWN SAFE, `lockstep status --may-stop --permit` and the restarts of jobs all take
 * it, so no two of them stop a majority together (consensus/health/stop.h). Whether the other voters are up is for them
 * to check. Kept only in memory. Loop thread only.
 *
 *          permit_ask            all groups are clear
 *    NONE ------------> ASKING ----------------------> HELD
 *      ^                   | another node goes first,    | permit_return, or STOP_FLAG_MS
 *      +-------------------+ or the time is up           | after the last permit_ask
 *      +-------------------------------------------------+
 *
 * A restart does not give up when another node goes first. It lowers its flag for a moment, and asks again. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PERMIT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PERMIT_H

#include <stdbool.h>
#include <stdint.h>

/* A node asks for this long, which is enough for a hung peer to count as silent. */
#define PERMIT_ASK_MS 4000u

struct sessions;

enum permit_state { PERMIT_NONE, PERMIT_ASKING, PERMIT_HELD };

/* The struct starts zeroed. */
struct permit {
    /* public, read only */
    enum permit_state state;
    /* private */
    uint64_t until_ms;
    uint64_t held_ms;    /* when the permit was granted */
    uint64_t rest_ms;    /* permit_is_overused returns true until then */
    uint64_t again_ms;   /* the flag is down until then; 0: it is up */
    bool restarts;       /* the node restarts once the permit is held */
    bool uses_installed; /* it restarts into the installed program (jobs/program.h) */
};

/* Begins to ask, or extends a permit that is held. Watch `state` for the outcome. */
void permit_ask(struct permit *permit, struct sessions *sessions);
/* Like permit_ask, and the node restarts when it has the permit. If it gets none, the job has to ask again. */
void permit_restart(struct permit *permit, struct sessions *sessions, bool uses_installed);
/* True if the permit was extended again and again without a stop. Then `--permit` must give jobs a turn. */
bool permit_is_overused(const struct permit *permit, const struct sessions *sessions);
void permit_return(struct permit *permit, struct sessions *sessions);
/* Call it at the end of each loop iteration. */
void permit_advance(struct permit *permit, struct sessions *sessions);

/* True if the node is about to stop, or may do so at any moment. */
static inline bool permit_is_leaving(const struct permit *permit)
{
    return permit->state == PERMIT_HELD || permit->restarts;
}

static inline bool permit_restarts(const struct permit *permit)
{
    return permit->restarts;
}

#endif
