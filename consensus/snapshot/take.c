/* Taking a snapshot:
 *
 *   IDLE      until one is due; then a cut of the dataset is fixed between two entries
 *   EMITTING  its dataset goes into a file, one slice per loop iteration
 *   WRITING   the rest of the file is written, synced and renamed
 *   WRITTEN   until the log has the cut's last entry on stable storage, too
 *
 * Then libraft is told, the log before the snapshot is dropped, and the state is IDLE again.
 *
 * Any failure leads back to IDLE, and is logged. The log is kept until a snapshot is durable, so only time is lost. The
 * next attempt follows later.
 *
 * Old values that entries replace are kept in memory until they are emitted, within a limit. The slices follow the
 * configured rate and the disk. To stay below the limit, each applied entry also emits until few old values are left,
 * if the writer accepts more. hold.h decides what happens at the limit. */
#include "consensus/snapshot/take.h"

#include <assert.h>
#include <string.h>

#include "base/levels.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"
#include "consensus/snapshot/requests.h"

/* Default bytes emitted per loop iteration. */
#define SLICE_BYTES EMITTER_STEP_BYTES
/* When the view keeps more overwritten bytes than this, an applied entry emits for up to PENDING_STEPS steps. */
#define PENDING_BYTES ((size_t)256 * 1024)
#define PENDING_STEPS 8u
/* Pauses before the next attempt: after a failure, and after writes have outrun the snapshot. */
#define RETRY_US 30000000u
#define RETRY_SOON_US 5000000u
/* After an attempt that filled the disk, the pause is this many times as long as the attempt took, within these
 * bounds. */
#define RETRY_FULL_TIMES 10u
/* Polling interval while the state machine is not ready (REPLICA_VIEW_WAITS). */
#define WAIT_US 5000u

enum replica_status replica_snapshot_take(struct replica *r, struct replica_snapshot_request *request)
{
    if (r->snapshots.dir == NULL) {
        return REPLICA_CONFIG;
    }
    if (r->dead || !r->started || r->apply.index == 0) {
        return REPLICA_BUSY;
    }
    if (replica_quarantine_applies(r)) {
        return REPLICA_DISPUTED;
    }
    request->next = NULL;
    snapshot_requests_append(&r->take.waiting, request);
    r->env->ops->timer_set(r->env, &r->take.timer, 0);
    return REPLICA_OK;
}

void replica_snapshot_cancel(struct replica *r, struct replica_snapshot_request *request)
{
    snapshot_requests_remove(&r->take.waiting, request);
    snapshot_requests_remove(&r->take.requests, request);
}

bool replica_snapshot_is_taken(const struct replica *r)
{
    return r->take.state != TAKE_IDLE;
}

void replica_snapshot_configure(struct replica *r, const struct replica_snapshot_config *config)
{
    r->config.snapshots = *config;
}

static void drop_work(struct replica *r)
{
    snapshot_emitter_close(&r->take.emitter);
    configuration_entry_fini(&r->take.configuration);
    r->take.state = TAKE_IDLE;
    snapshot_hold_end(&r->take.hold);
}

static void fail(struct replica *r, enum replica_status status, uint64_t retry_us, const char *why)
{
    replica_print(r, status == REPLICA_BUSY ? 1 : 0, "no snapshot was taken at entry %llu: %s; trying again in %llu s",
                  (unsigned long long)r->take.info.index, why, (unsigned long long)(retry_us / 1000000));
    r->take.failed++;
    r->take.retry_us = replica_now_us(r) + retry_us;
    r->take.retry_term = 0;
    drop_work(r);
    snapshot_requests_answer(&r->take.requests, status, NULL);
}

static void obey(struct replica *r, enum hold_result result)
{
    static const char *const reasons[] = {
        [HOLD_OUTRUN] = "writes changed the data faster than it could be written",
        [HOLD_STALLED] = "it made no progress for 5 s, while writes waited",
        [HOLD_ELECTED] = "this node was elected while entries waited for it",
        [HOLD_HANDED_OVER] = "writes had to wait for it, so this leader hands over and retries as a follower",
    };

    if (result == HOLD_OUTRUN) {
        snapshot_hold_outrun(&r->take.hold);
    }
    if (result != HOLD_GOES_ON) {
        fail(r, REPLICA_BUSY, RETRY_SOON_US, reasons[result]);
    }
    if (result == HOLD_HANDED_OVER) { /* the next attempt must come before the successor's, or they would swap again */
        r->take.retry_term = r->core.term;
    }
}

void replica_take_abandon(struct replica *r)
{
    struct replica_take *t = &r->take;

    if (t->state == TAKE_WRITTEN) { /* list the file, so that it gets pruned */
        (void)snapshot_dir_add(r->snapshots.dir, t->info.index, t->info.term, t->info.file_bytes);
    }
    if (t->state != TAKE_IDLE) {
        struct replica_snapshot_request *requests = t->requests;
        t->requests = NULL;
        drop_work(r);
        snapshot_requests_append(&requests, t->waiting); /* the older ones first */
        t->waiting = requests;
    }
}

void replica_take_refuse(struct replica *r)
{
    replica_take_abandon(r);
    snapshot_requests_answer(&r->take.waiting, REPLICA_DISPUTED, NULL);
}

static enum replica_status status_of(enum snapshot_status status)
{
    switch (status) {
    case SNAPSHOT_OK:
        return REPLICA_OK;
    case SNAPSHOT_NO_SPACE:
        return REPLICA_NO_SPACE;
    case SNAPSHOT_NO_MEMORY:
        return REPLICA_NO_MEMORY;
    case SNAPSHOT_CANCELED:
    case SNAPSHOT_BUSY: /* an earlier file of the same name has not gone yet */
        return REPLICA_BUSY;
    default:
        return REPLICA_IO;
    }
}

/* Emits one step of the dataset. Returns true if another step can follow at once. */
static bool step(struct replica *r, size_t bytes_max)
{
    switch (snapshot_emitter_step(&r->take.emitter, bytes_max)) {
    case EMITTER_MORE:
        return true;
    case EMITTER_FULL:
        break;
    case EMITTER_WAITS:
        r->take.waits = true;
        break;
    case EMITTER_DONE:
        r->take.state = TAKE_WRITING;
        break;
    case EMITTER_OVERFLOW:
        obey(r, HOLD_OUTRUN);
        break;
    case EMITTER_BROKEN:
        fail(r, REPLICA_CORRUPT, RETRY_US,
             "the data in memory differs from its digest. Check this machine's memory, and restart this node");
        break;
    }
    return false;
}

static void note_slice(struct replica *r, uint64_t begin_us)
{
    const uint64_t us = replica_now_us(r) - begin_us;

    r->take.slice_max_us = us > r->take.slice_max_us ? us : r->take.slice_max_us;
}

static void emit_slice(struct replica *r, uint64_t now_us)
{
    struct replica_take *t = &r->take;
    const uint64_t before = t->emitter.bytes;
    const uint64_t slice = r->config.snapshots.slice_bytes > 0 ? r->config.snapshots.slice_bytes : SLICE_BYTES;
    const uint64_t steps = (slice + EMITTER_STEP_BYTES - 1) / EMITTER_STEP_BYTES; /* a step may emit nothing */

    if (now_us < t->slice_next_us) {
        return; /* the timer is set */
    }
    t->waits = false;
    for (uint64_t i = 0; i < steps && step(r, slice); i++) {
    }
    note_slice(r, now_us);
    if (t->state != TAKE_EMITTING || snapshot_emitter_is_full(&t->emitter)) {
        return; /* the writer calls back when it accepts more */
    }
    const bool is_urgent = snapshot_requests_are_urgent(t->requests) || snapshot_requests_are_urgent(t->waiting);
    const uint64_t rate = t->hold.outruns > 0 || is_urgent ? 0 : r->config.snapshots.rate;
    t->slice_next_us = now_us + (t->waits ? WAIT_US : rate > 0 ? (t->emitter.bytes - before) * 1000000 / rate : 0);
    r->env->ops->timer_set(r->env, &t->timer, t->slice_next_us);
}

static void emit_pending(struct replica *r)
{
    const uint64_t begin_us = replica_now_us(r);
    unsigned steps = PENDING_STEPS;

    while (steps > 0 && step(r, EMITTER_STEP_BYTES) && snapshot_emitter_pending(&r->take.emitter) > PENDING_BYTES) {
        steps--;
    }
    note_slice(r, begin_us);
}

/* Lets entries wait for the snapshot, or gives it up. */
static void bound_memory(struct replica *r)
{
    struct replica_take *t = &r->take;

    obey(r, snapshot_hold_update(&t->hold, r, snapshot_emitter_memory(&t->emitter), t->emitter.bytes,
                                 t->state == TAKE_EMITTING));
}

void replica_take_applied(struct replica *r)
{
    if (r->take.state == TAKE_EMITTING && snapshot_emitter_pending(&r->take.emitter) > PENDING_BYTES) {
        emit_pending(r);
        bound_memory(r);
    }
}

/* Nothing to do: waking the loop is enough, since the snapshot continues at the end of each iteration. */
static void ready_cb(void *ctx)
{
    (void)ctx;
}

static void timer_cb(struct env_timer *timer)
{
    (void)timer; /* waking the loop is enough, as in ready_cb */
}

/* The pause after a snapshot has filled the disk. Deletions may soon make room, but each attempt refills it. */
static uint64_t retry_full_us(const struct replica_take *t, uint64_t now_us)
{
    const uint64_t pause_us = (now_us - t->start_us) * RETRY_FULL_TIMES;

    return pause_us < RETRY_SOON_US ? RETRY_SOON_US : pause_us < RETRY_US ? pause_us : RETRY_US;
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_end *end)
{
    struct replica *r = ctx;
    struct replica_take *t = &r->take;

    if (status == SNAPSHOT_OK) {
        assert(t->state == TAKE_WRITING);
        t->state = TAKE_WRITTEN;
        t->info.file_bytes = end->file_bytes;
        snapshot_emitter_close(&t->emitter);
    } else if (status == SNAPSHOT_CANCELED) {
        replica_take_abandon(r); /* the env is closing */
    } else {
        fail(r, status_of(status), status == SNAPSHOT_NO_SPACE ? retry_full_us(t, replica_now_us(r)) : RETRY_US, error);
    }
}

static struct snapshot_meta meta_of(const struct replica *r, const struct replica_view *cut)
{
    const struct replica_take *t = &r->take;
    struct configuration_settings settings = {.feature_level = LEVEL_OLDEST};

    (void)replica_settings_decode(t->configuration.data, t->configuration.len, &settings);
    struct snapshot_meta meta = {.index = t->info.index,
                                 .term = t->info.term,
                                 .cluster_time_ms = cut->time_ms,
                                 .revision = cut->revision,
                                 .configuration_index = t->configuration.index,
                                 .configuration = t->configuration.data,
                                 .configuration_len = (uint32_t)t->configuration.len,
                                 .feature_level = settings.feature_level,
                                 .digest_formula = replica_digests_formula(r)};
    memcpy(meta.cluster, r->votes.state.cluster, sizeof meta.cluster);
    return meta;
}

/* Without space for another snapshot like the last one, only one is kept beside the one that is being written. */
static void free_disk_space(struct replica *r)
{
    const bool has_space = replica_space_left(r) > r->snapshots.newest.file_bytes;

    snapshot_dir_keep(r->snapshots.dir, has_space ? SNAPSHOT_DIR_KEEP : 1);
}

static void begin(struct replica *r, uint64_t now_us)
{
    struct replica_take *t = &r->take;
    const struct snapshot_writer_events events = {.ready = ready_cb, .done = done_cb, .ctx = r};
    struct snapshot_writer *writer;
    struct replica_view cut;

    t->info = (struct replica_snapshot_info){.index = r->apply.index, .term = r->apply.term};
    t->requests = t->waiting;
    t->waiting = NULL;
    t->log_bytes = r->compaction.bytes;
    t->start_us = now_us;
    t->slice_next_us = 0;
    snapshot_hold_begin(&t->hold, r, now_us);
    free_disk_space(r);
    replica_space_lend(r);
    if (!snapshot_emitter_open(&t->emitter, r->config.fsm->snapshots, &cut) ||
        !configuration_entry_copy(&t->configuration, &r->snapshots.configuration)) {
        fail(r, REPLICA_NO_MEMORY, RETRY_US, "out of memory");
        return;
    }
    t->info.time_ms = cut.time_ms;
    const struct snapshot_meta meta = meta_of(r, &cut);
    const enum snapshot_status status = snapshot_writer_open(r->env, r->snapshots.dir, &meta, &events, &writer);
    if (status != SNAPSHOT_OK) {
        fail(r, status_of(status), status == SNAPSHOT_BUSY ? RETRY_SOON_US : RETRY_US, snapshot_status_text(status));
        return;
    }
    snapshot_emitter_begin(&t->emitter, writer);
    t->state = TAKE_EMITTING;
}

static void conclude(struct replica *r, uint64_t now_us)
{
    struct replica_take *t = &r->take;
    const struct replica_snapshot_info *info = &t->info;

    assert(wal_term_of(r->log.wal, info->index) == info->term);
    if (!snapshot_dir_add(r->snapshots.dir, info->index, info->term, info->file_bytes)) {
        fail(r, REPLICA_NO_MEMORY, RETRY_US, "out of memory");
        return;
    }
    if (!replica_compaction_taken(r, info, &t->configuration, t->log_bytes)) {
        return;
    }
    snapshot_dir_prune(r->snapshots.dir);
    replica_schedule_taken(r);
    t->taken++;
    t->hold = (struct snapshot_hold){0};
    t->took_us = now_us - t->start_us;
    t->last_us = now_us;
    replica_print(r, 2, "snapshot at entry %llu: %llu bytes of data in %llu bytes, %llu ms; the log begins at %llu",
                  (unsigned long long)info->index, (unsigned long long)t->emitter.bytes,
                  (unsigned long long)info->file_bytes, (unsigned long long)(t->took_us / 1000),
                  (unsigned long long)r->compaction.log_start);
    drop_work(r);
    snapshot_requests_answer(&t->requests, REPLICA_OK, &r->snapshots.newest);
}

void replica_take_iteration_end(struct replica *r, uint64_t now_us)
{
    struct replica_take *t = &r->take;

    if (r->snapshots.dir == NULL) {
        return;
    }
    if (t->state == TAKE_IDLE && t->waiting != NULL && replica_snapshots_are_current(r) && replica_fetch_is_idle(r)) {
        snapshot_requests_answer(&t->waiting, REPLICA_OK, &r->snapshots.newest);
    }
    /* A start refuses a snapshot whose term is above the stored one. */
    if (!r->apply.busy && !replica_votes_are_saving(r) && replica_schedule_may_begin(r, now_us)) {
        begin(r, now_us);
    }
    if (!r->apply.busy && t->state == TAKE_EMITTING) {
        emit_slice(r, now_us);
    }
    if (t->state == TAKE_EMITTING || t->hold.is_on) {
        bound_memory(r);
    }
    obey(r, snapshot_hold_check(&t->hold, r));
    if (t->state == TAKE_WRITTEN && r->log.stored >= t->info.index) {
        conclude(r, now_us);
    }
}

void replica_take_loaded(struct replica *r)
{
    r->take.last_us = replica_now_us(r);
    r->take.hold = (struct snapshot_hold){0};
    replica_schedule_loaded(r);
}

bool replica_take_init(struct replica *r)
{
    r->take.last_us = replica_now_us(r);
    r->take.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->take.timer) == ENV_OK;
}

void replica_take_fini(struct replica *r)
{
    drop_work(r);
    snapshot_requests_answer(&r->take.requests, REPLICA_BUSY, NULL);
    snapshot_requests_answer(&r->take.waiting, REPLICA_BUSY, NULL);
    r->env->ops->timer_fini(r->env, &r->take.timer);
}

bool replica_take_is_asked_for(const struct replica *r)
{
    return r->take.waiting != NULL;
}

bool replica_take_was_outrun(const struct replica *r)
{
    return r->take.hold.outruns > 0;
}

uint64_t replica_take_retry_us(const struct replica *r)
{
    return r->take.retry_term == 0 || r->take.retry_term == r->core.term ? r->take.retry_us : 0;
}

uint64_t replica_take_last_us(const struct replica *r)
{
    return r->take.last_us;
}

uint64_t replica_take_took_us(const struct replica *r)
{
    return r->take.took_us;
}

void replica_take_info(const struct replica *r, struct replica_info *info)
{
    const struct replica_take *t = &r->take;

    info->snapshot = r->snapshots.newest;
    info->snapshot_taking = t->state != TAKE_IDLE;
    info->snapshot_bytes_written = t->state != TAKE_IDLE ? t->emitter.bytes : 0;
    info->snapshot_us = t->took_us;
    info->snapshot_slice_max_us = t->slice_max_us;
    info->snapshots_taken = t->taken;
    info->snapshots_failed = t->failed;
    info->log_bytes_since = replica_compaction_bytes_since(r);
}
