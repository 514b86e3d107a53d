#include "cmd/lockstepd/control/permit.h"

#include "cmd/lockstepd/control/jobs/program.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/session/sessions.h"
#include "consensus/health/stop.h"

/* How long a restart asks for its permit. It gives up before the flag of a node that has just stopped expires. */
#define RESTART_ASK_MS (STOP_FLAG_MS * 2 / 3)
#define YIELD_MS 200u
/* The pause after a node has overused its permit. It lets a job get a permit even if other nodes overuse theirs. */
#define REST_MS 120000u

static void set_flag(struct node *node, bool is_up)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        replica_stop_flag(group_replica(node_group(node, i)), is_up);
    }
}

static void enter(struct permit *p, struct sessions *sessions, enum permit_state state)
{
    const uint64_t ask_ms = p->restarts ? RESTART_ASK_MS : PERMIT_ASK_MS;

    p->held_ms = p->state != PERMIT_HELD ? uv_now(sessions->loop) : p->held_ms;
    p->state = state;
    p->until_ms = uv_now(sessions->loop) + (state == PERMIT_HELD ? STOP_FLAG_MS : ask_ms);
    p->rest_ms =
        state == PERMIT_HELD && p->until_ms > p->held_ms + STOP_FLAG_MS * 3 / 2 ? p->until_ms + REST_MS : p->rest_ms;
    p->again_ms = 0;
    p->restarts = p->restarts && state != PERMIT_NONE;
    set_flag(sessions->node, state != PERMIT_NONE);
}

void permit_ask(struct permit *p, struct sessions *sessions)
{
    enter(p, sessions, p->state == PERMIT_HELD ? PERMIT_HELD : PERMIT_ASKING);
    permit_advance(p, sessions);
}

void permit_restart(struct permit *p, struct sessions *sessions, bool uses_installed)
{
    p->restarts = true;
    p->uses_installed = uses_installed;
    permit_ask(p, sessions);
}

bool permit_is_overused(const struct permit *p, const struct sessions *sessions)
{
    return uv_now(sessions->loop) < p->rest_ms;
}

void permit_return(struct permit *p, struct sessions *sessions)
{
    if (!p->restarts) {
        enter(p, sessions, PERMIT_NONE);
    }
}

static enum stop_result result_of(struct node *node)
{
    enum stop_result worst = STOP_CLEAR;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        const enum stop_result result =
            group_is_retired(group) ? STOP_CLEAR : replica_stop_result(group_replica(group));
        worst = result > worst ? result : worst;
    }
    return worst;
}

void permit_advance(struct permit *p, struct sessions *sessions)
{
    if (p->state == PERMIT_NONE || sessions->is_stopping || uv_now(sessions->loop) < p->again_ms) {
        return;
    }
    p->again_ms = 0;
    set_flag(sessions->node, true);
    const enum stop_result result = p->state == PERMIT_ASKING ? result_of(sessions->node) : STOP_PENDING;
    if (result == STOP_CLEAR) {
        enter(p, sessions, PERMIT_HELD);
    } else if ((result == STOP_YIELD && !p->restarts) || uv_now(sessions->loop) >= p->until_ms) {
        enter(p, sessions, PERMIT_NONE);
    } else if (result == STOP_YIELD) {
        set_flag(sessions->node, false);
        p->again_ms = uv_now(sessions->loop) + YIELD_MS;
    }
    if (p->state == PERMIT_HELD && p->restarts && !sessions_restarts(sessions)) {
        if (p->uses_installed) {
            program_use_installed();
        }
        sessions_restart(sessions);
    }
}
