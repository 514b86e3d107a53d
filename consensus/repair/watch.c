#include "consensus/repair/watch.h"

#include <stdio.h>

#include "consensus/repair/probe.h"
#include "consensus/replica/internal.h"
#include "consensus/wal/damage/checkpoint.h"

#define INTERVAL_US 1000000u

void replica_watch_started(struct replica *r)
{
    r->env->ops->timer_set(r->env, &r->watch.timer, replica_now_us(r) + INTERVAL_US);
}

static void write_anew(struct replica *r)
{
    char what[64];

    replica_votes_renew(r);
    for (unsigned i = 0; i < CHECKPOINT_FILES && r->log.checkpoints != NULL; i++) {
        checkpoints_renew(r->log.checkpoints, i);
    }
    replica_log_checkpoint(r);
    (void)snprintf(what, sizeof what, "%s is gone", r->watch.span.name);
    replica_heal_segment(r, r->watch.span.generation, what);
}

static void opened_cb(void *ctx, enum env_status status, const uint8_t *bytes)
{
    struct replica *r = ctx;
    struct wal_span now;

    (void)bytes;
    probe_close(r->watch.probe);
    r->watch.probe = NULL;
    if (r->dead) {
        return;
    }
    replica_watch_started(r);
    /* A segment that is no longer written to may have been dropped meanwhile. */
    if (status == ENV_NOT_FOUND && wal_current_span(r->log.wal, &now) && now.generation == r->watch.span.generation) {
        write_anew(r);
    }
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct replica_watch *w = &r->watch;

    if (r->dead) {
        return;
    }
    w->probe = wal_current_span(r->log.wal, &w->span) ? probe_open(r->env, opened_cb, r) : NULL;
    if (w->probe != NULL) {
        probe_read(w->probe, w->span.name, 0, 0);
    } else {
        replica_watch_started(r);
    }
}

bool replica_watch_init(struct replica *r)
{
    r->watch.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->watch.timer) == ENV_OK;
}

void replica_watch_fini(struct replica *r)
{
    probe_close(r->watch.probe);
    r->env->ops->timer_fini(r->env, &r->watch.timer);
}
