#include "consensus/repair/scrub.h"

#include <stdio.h>

#include "consensus/repair/probe.h"
#include "consensus/replica/internal.h"
#include "consensus/wal/damage/checkpoint.h"

/* The pause after a pass is this many times as long as the pass, and at least this many election timeouts. */
#define PAUSE_TIMES 10u
#define PAUSE_TIMEOUTS 30u
/* A read may fail once, or race with a write. So a file counts as damaged only after this many bad reads in a row. */
#define TRIES_MAX 3u
#define STEP_US_MIN 1000u

static void wait_for(struct replica *r, uint64_t us)
{
    r->env->ops->timer_set(r->env, &r->scrub.timer, replica_now_us(r) + us);
}

/* Schedule the next read for when the scrub rate allows it, after a read of `bytes`. */
static void throttle(struct replica *r, uint64_t bytes)
{
    const uint64_t rate = r->config.snapshots.scrub_rate, us = rate != 0 ? bytes * 1000000 / rate : 0;

    wait_for(r, us > STEP_US_MIN ? us : STEP_US_MIN);
}

static void end_pass(struct replica *r, bool is_complete)
{
    struct replica_scrub *s = &r->scrub;
    const uint64_t now_us = replica_now_us(r), least_us = PAUSE_TIMEOUTS * replica_timeout_us(r);
    const uint64_t pause_us = is_complete ? (now_us - s->began_us) * PAUSE_TIMES : 0;

    probe_close(s->probe);
    s->probe = NULL;
    snapshot_check_close(&s->snapshot);
    s->stage = SCRUB_PAUSE;
    s->passes += is_complete;
    s->ended_us = is_complete ? now_us : s->ended_us;
    wait_for(r, pause_us > least_us ? pause_us : least_us);
}

/* --- Term and vote, checkpoints, and the log ---------------------------------------------------------------------- */

static void read_again(struct replica *r)
{
    struct replica_scrub *s = &r->scrub;

    if (s->stage == SCRUB_STATE) {
        s->seq = replica_votes_seq(r);
        probe_read(s->probe, SLOTS_NAME, 0, SLOTS_BYTES);
    } else if (s->stage == SCRUB_CHECKPOINTS) {
        s->seq = checkpoints_stored(r->log.checkpoints, s->checkpoint);
        probe_read(s->probe, checkpoint_name(s->checkpoint), 0, ENV_BLOCK);
    } else {
        probe_read(s->probe, s->span.name, s->span.offset, s->span.len);
    }
}

static bool is_intact(const struct replica *r, const uint8_t *bytes)
{
    const struct replica_scrub *s = &r->scrub;
    struct wal_end end;

    if (s->stage == SCRUB_STATE) {
        return replica_votes_match(r, bytes);
    }
    if (s->stage == SCRUB_CHECKPOINTS) {
        return checkpoint_decode(bytes, r->votes.state.incarnation, &end) && end.seq >= s->seq;
    }
    return wal_check_compare(r->log.wal, &s->span, bytes);
}

static void repair(struct replica *r, enum env_status status)
{
    struct replica_scrub *s = &r->scrub;
    const char *how = status == ENV_NOT_FOUND ? "gone" : status == ENV_IO ? "unreadable" : "damaged";
    char what[96];

    if (s->stage == SCRUB_STATE) {
        replica_damage_found(r, "the file `%s` is %s, and is written anew", SLOTS_NAME, how);
        replica_votes_renew(r);
    } else if (s->stage == SCRUB_CHECKPOINTS) {
        replica_damage_found(r, "%s is %s, and is written anew", checkpoint_name(s->checkpoint), how);
        checkpoints_renew(r->log.checkpoints, s->checkpoint);
        replica_log_checkpoint(r);
    } else {
        (void)snprintf(what, sizeof what, "%s is %s between the offsets %llu and %llu", s->span.name, how,
                       (unsigned long long)s->span.offset, (unsigned long long)s->span.offset + s->span.len);
        replica_heal_segment(r, s->span.generation, what);
    }
}

static void read_cb(void *ctx, enum env_status status, const uint8_t *bytes)
{
    struct replica *r = ctx;
    struct replica_scrub *s = &r->scrub;
    const bool tells = status == ENV_OK || status == ENV_NOT_FOUND || status == ENV_IO;
    const size_t len = s->stage == SCRUB_LOG ? s->span.len : ENV_BLOCK;

    if (r->dead) {
        return;
    }
    const bool is_changing = s->stage == SCRUB_STATE && replica_votes_file_changes(r);
    if (tells && !is_changing && (status != ENV_OK || !is_intact(r, bytes))) {
        if ((s->stage == SCRUB_STATE && s->seq != replica_votes_seq(r)) || ++s->tries < TRIES_MAX) {
            read_again(r);
            return;
        }
        repair(r, status);
    }
    if (s->stage == SCRUB_LOG) {
        wal_check_end(r->log.wal);
    } else if (s->stage == SCRUB_STATE || ++s->checkpoint == CHECKPOINT_FILES) {
        s->stage++;
    }
    s->bytes += len;
    if (tells) {
        throttle(r, len);
    } else {
        end_pass(r, false);
    }
}

/* --- Snapshots ---------------------------------------------------------------------------------------------------- */

/* The newest good snapshot before `index`. */
static const struct snapshot_info *snapshot_before(const struct replica *r, uint64_t index)
{
    const struct snapshot_info *info = NULL;

    for (size_t i = 0; r->snapshots.dir != NULL && (info = snapshot_dir_at(r->snapshots.dir, i)) != NULL; i++) {
        if (info->index < index && info->status == SNAPSHOT_OK) {
            break;
        }
    }
    return info;
}

/* True if this snapshot may soon be pruned. The scrubber skips it, since an open file can't be pruned. */
static bool is_on_its_way_out(const struct replica *r, uint64_t index)
{
    const struct snapshot_info *newest = snapshot_before(r, UINT64_MAX);

    return newest == NULL ||
           (index < newest->index && (replica_snapshot_is_taken(r) || !replica_fetch_is_idle(r) ||
                                      snapshot_before(r, newest->index) != snapshot_before(r, index + 1)));
}

static void step_snapshots(struct replica *r)
{
    struct replica_scrub *s = &r->scrub;
    struct snapshot_check *check = &s->snapshot;

    if (check->state == SNAPSHOT_CHECK_RUNNING && !is_on_its_way_out(r, check->file.index)) {
        const uint64_t bytes = snapshot_check_allow(check, PROBE_BYTES_MAX);
        s->bytes += bytes;
        throttle(r, PROBE_BYTES_MAX);
        return;
    }
    snapshot_check_close(check);
    const struct snapshot_info *next = snapshot_before(r, check->file.index);
    if (check->state == SNAPSHOT_CHECK_FAILED || next == NULL || is_on_its_way_out(r, next->index)) {
        end_pass(r, check->state != SNAPSHOT_CHECK_FAILED);
        return;
    }
    if (!replica_may_buffer(r, SNAPSHOT_READER_BYTES, false)) {
        end_pass(r, false);
        return;
    }
    snapshot_check_open(check, r, (struct log_position){next->term, next->index});
    throttle(r, 0);
}

/* --- Passes ------------------------------------------------------------------------------------------------------- */

static void begin_pass(struct replica *r)
{
    struct replica_scrub *s = &r->scrub;

    s->stage = SCRUB_STATE;
    s->probe = probe_open(r->env, read_cb, r);
    s->checkpoint = 0;
    s->span = (struct wal_span){0};
    s->snapshot = (struct snapshot_check){.state = SNAPSHOT_CHECK_GOOD, .file.index = UINT64_MAX};
    s->began_us = replica_now_us(r);
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct replica_scrub *s = &r->scrub;

    if (r->dead) {
        return;
    }
    if (s->stage == SCRUB_PAUSE && r->config.snapshots.scrub_rate != 0) {
        begin_pass(r);
    }
    if (s->probe == NULL || r->config.snapshots.scrub_rate == 0) {
        end_pass(r, false);
        return;
    }
    if (s->stage == SCRUB_CHECKPOINTS && r->log.checkpoints == NULL) {
        s->stage = SCRUB_LOG;
    }
    if (s->stage == SCRUB_LOG && !wal_check_begin(r->log.wal, &s->span, PROBE_BYTES_MAX)) {
        s->stage = SCRUB_SNAPSHOTS;
    }
    if (s->stage == SCRUB_SNAPSHOTS) {
        step_snapshots(r);
    } else {
        s->tries = 0;
        read_again(r);
    }
}

void replica_scrub_started(struct replica *r)
{
    end_pass(r, false); /* the files were just read at startup */
}

void replica_scrub_info(const struct replica *r, struct replica_damage_info *info)
{
    info->scrubs = r->scrub.passes;
    info->scrub_bytes = r->scrub.bytes;
    info->scrub_age_us = r->scrub.passes > 0 ? replica_now_us(r) - r->scrub.ended_us : UINT64_MAX;
}

bool replica_scrub_init(struct replica *r)
{
    r->scrub.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->scrub.timer) == ENV_OK;
}

void replica_scrub_fini(struct replica *r)
{
    probe_close(r->scrub.probe);
    snapshot_check_close(&r->scrub.snapshot);
    r->env->ops->timer_fini(r->env, &r->scrub.timer);
}

uint64_t replica_scrub_pass(const struct replica *r)
{
    return r->scrub.stage != SCRUB_PAUSE ? r->scrub.passes + 1 : 0;
}
