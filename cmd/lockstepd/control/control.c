#include "cmd/lockstepd/control/control.h"

#include <stdlib.h>

#include "cmd/lockstepd/control/balancer/balancer.h"
#include "cmd/lockstepd/control/balancer/reporter.h"
#include "cmd/lockstepd/control/copies/copies.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/control/prefixes/conversion.h"
#include "cmd/lockstepd/control/prefixes/prefix_copy.h"
#include "cmd/lockstepd/control/reconcile.h"
#include "cmd/lockstepd/control/regions/share_recipient.h"
#include "cmd/lockstepd/control/regions/renewal.h"
#include "cmd/lockstepd/control/tenants.h"

static void tick_cb(void *ctx)
{
    struct control *control = ctx;

    naming_tick(&control->naming, control->node);
    openings_tick(&control->openings);
    share_recipient_tick(control->node);
    tenants_tick(control->sessions);
}

void control_iteration_end(struct control *control)
{
    openings_iteration_end(&control->openings);
    permit_advance(&control->permit, control->sessions);
}

void control_follow_new_groups(struct sessions *sessions)
{
    const char *waits;

    if (!sessions->restarts && renewal_needs_nobody(sessions->node) &&
        renewal_begin(sessions->node, &waits) == RENEWAL_RESTART) {
        sessions_restart(sessions);
    }
}

static bool attach_to_group(struct control *control, struct shards *shards)
{
    struct mover *mover = conversion_attach(shards) && prefix_copy_attach(shards) ? mover_attach(shards) : NULL;

    control->movers[node_number_of(control->node, shards_group(shards))] = mover;
    return mover != NULL && reporter_attach(shards, mover) && reconcile_attach(shards);
}

struct control *control_attach(struct sessions *sessions)
{
    struct control *control = malloc(sizeof *control);

    if (control == NULL) {
        return NULL;
    }
    *control = (struct control){
        .sessions = sessions, .node = sessions->node, .module = {.ctx = control, .tick = tick_cb, .free = free}};
    openings_init(&control->openings, sessions->node);
    shards_attach(sessions->shards, &control->module);
    for (struct shards *at = sessions->shards; at != NULL; at = shards_next(at)) {
        if (!attach_to_group(control, at)) {
            return NULL;
        }
    }
    control->balancer = balancer_attach(sessions->node);
    control->jobs = job_runner_attach(sessions);
    return control->balancer != NULL && control->jobs != NULL && copies_attach(sessions) ? control : NULL;
}
