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

/* Repairs the log after a segment's file has gone. It rewrites the term and vote and the checkpoints. The segment is
 * dropped once a new snapshot covers it. */
static void write_anew(struct replica *r, const char *name, uint32_t generation)
{
    char what[64];

    replica_votes_renew(r);
    for (unsigned i = 0; i < CHECKPOINT_FILES && r->log.checkpoints != NULL; i++) {
        checkpoints_renew(r->log.checkpoints, i);
    }
    replica_log_checkpoint(r);
    (void)snprintf(what, sizeof what, "%s is gone", name);
    replica_heal_segment(r, generation, what);
}

static struct log_position newest_snapshot(const struct replica *r)
{
    const struct snapshot_info *newest = r->snapshots.dir != NULL ? snapshot_dir_at(r->snapshots.dir, 0) : NULL;

    return newest != NULL && newest->status != SNAPSHOT_DAMAGED ? (struct log_position){newest->term, newest->index}
                                                                : (struct log_position){0, 0};
}

/* Handles a file that was not found. The node itself may have dropped a segment or a snapshot while it was being
 * opened. */
static void file_is_missing(struct replica *r)
{
    const struct replica_watch *w = &r->watch;
    struct wal_span held;

    if (w->stage == WATCH_SNAPSHOT) {
        if (newest_snapshot(r).index == w->snapshot.index) {
            replica_heal_snapshot(r, w->snapshot, "the newest snapshot is gone");
        }
    } else if (wal_find_file(r->log.wal, w->span.generation, &held)) {
        if (w->stage == WATCH_SEGMENT
                ? held.generation == w->span.generation && !wal_forget_spare(r->log.wal, held.generation)
                : !replica_is_healing(r)) {
            write_anew(r, w->stage == WATCH_SEGMENT ? held.name : SLOTS_NAME, held.generation);
        }
    }
}

/* Opens the next file to check. Returns false if the round is over. */
static bool open_next(struct replica *r)
{
    struct replica_watch *w = &r->watch;
    char name[SNAPSHOT_NAME_BYTES];

    if (w->stage == WATCH_SNAPSHOT) {
        return false;
    }
    if (wal_find_file(r->log.wal, w->stage == WATCH_STATE ? 0 : w->span.generation + 1, &w->span)) {
        w->stage = WATCH_SEGMENT;
        probe_read(w->probe, w->span.name, 0, 0);
        return true;
    }
    w->stage = WATCH_SNAPSHOT;
    w->snapshot = newest_snapshot(r);
    if (w->snapshot.index != 0) {
        snapshot_name_format(name, w->snapshot.index, w->snapshot.term, "");
        probe_read(w->probe, name, 0, 0);
    }
    return w->snapshot.index != 0;
}

static void opened_cb(void *ctx, enum env_status status, const uint8_t *bytes)
{
    struct replica *r = ctx;

    (void)bytes;
    if (!r->dead && status == ENV_NOT_FOUND) {
        file_is_missing(r);
    }
    if (!r->dead && !open_next(r)) {
        probe_close(r->watch.probe);
        r->watch.probe = NULL;
        replica_watch_started(r);
    }
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct replica_watch *w = &r->watch;

    if (r->dead) {
        return;
    }
    replica_loss_save(r);
    w->stage = WATCH_STATE;
    w->span.generation = 0;
    w->probe = probe_open(r->env, opened_cb, r);
    if (w->probe != NULL) {
        probe_read(w->probe, SLOTS_NAME, 0, 0);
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
