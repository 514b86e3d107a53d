/* Schedules the rehearsals of restores. A rehearsal and a base backup never run together, since each needs a node's
 * memory. No backup is recorded meanwhile either, so the point of a rehearsal is newer than all that pruning may
 * delete. */
#include "cmd/files/point.h"
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/topology/report/object.h"

#define RETRY_MS_MAX 900000u
#define GRACE_MS UINT64_C(3600000)
#define RUN_MS_MAX UINT64_C(86400000) /* a time limit, since a rehearsal that hangs blocks backups */

static uint64_t deadline_after(const struct service *s, uint64_t time_ms)
{
    return time_ms + 2 * s->options.rehearse_ms + GRACE_MS;
}

/* Records that the service died during a rehearsal, for example of lack of memory in a container, and delays the next
 * rehearsal to leave time for uploads. The first death is only a warning, since it may have any cause, such as a power
 * cut. */
static void note_interruption(struct service *s)
{
    static const char why[] = "the service has died during a rehearsal: see whether it had enough memory";
    struct rehearsals *r = &s->rehearsals;
    const uint64_t every_ms = s->options.rehearse_ms;

    if (++r->interrupted == 1) {
        report_event(s, "warning", "%s", why);
    } else {
        memcpy(s->problems[PROBLEM_REHEARSAL], why, sizeof why);
    }
    if (!s->options.once) {
        r->not_before_ms = now_ms() + (every_ms < GRACE_MS ? every_ms : GRACE_MS);
    }
}

void rehearsal_schedule_resume(struct service *s, const json_t *status)
{
    struct rehearsals *r = &s->rehearsals;
    const uint64_t every_ms = s->options.rehearse_ms, deadline_ms = object_number(status, "rehearsal_deadline_ms");

    r->good_ms = object_number(status, "rehearsal_ms");
    if (every_ms == 0) {
        return;
    }
    r->deadline_ms = r->good_ms != 0    ? deadline_after(s, r->good_ms)
                     : deadline_ms != 0 ? deadline_ms
                                        : deadline_after(s, wall_ms());
    (void)snprintf(s->problems[PROBLEM_REHEARSAL], STORAGE_ERROR_MAX, "%s", object_text(status, "rehearsal_error"));
    r->interrupted = object_number(status, "rehearsals_interrupted");
    if (object_flag(status, "rehearsing")) {
        note_interruption(s);
    }
}

static bool is_due(const struct service *s)
{
    const struct rehearsals *r = &s->rehearsals;

    /* The difference wraps for a time in the future: a clock that was wrong once must not end the rehearsals. */
    return s->options.rehearse_ms != 0 && now_ms() >= r->not_before_ms && worker_may_start(&r->current.worker) &&
           (s->problems[PROBLEM_REHEARSAL][0] != '\0' || wall_ms() + 1 - r->good_ms >= s->options.rehearse_ms);
}

bool rehearsal_schedule_wants_point(struct service *s)
{
    struct rehearsals *r = &s->rehearsals;
    char title[LOG_TITLE_MAX];

    if (r->current.point_ms != 0 || !is_due(s)) {
        return false;
    }
    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->backup.pid != 0) {
            return false;
        }
    }
    for (const struct cluster_log *log = s->cluster_logs.logs; log < s->cluster_logs.logs + s->cluster_logs.n; log++) {
        if (!log->gives_digests) {
            if (!r->has_warned) {
                report_event(s, "warning", "restores are not rehearsed until the leader of %s has version 0.6",
                             log_name_title(&log->name, title));
            }
            r->has_warned = true;
            return false;
        }
    }
    return true;
}

/* Makes the next audit read the files again, to find bit rot. A log with a damaged file then gets a new base backup. */
static void doubt_files(struct service *s)
{
    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED) {
            const uint64_t base = catalog_base(catalog_find(&s->catalog, stream->name.folder), UINT64_MAX);
            keeper_note(s, &(struct note){.kind = NOTE_DOUBT,
                                          .name = stream->name,
                                          .span = {.first = base, .end = stream->stored}});
        }
    }
    s->keeper.due_ms = 0;
}

static void announce(struct service *s)
{
    s->status_at_ms = 0;
    s->notified_point_ms = UINT64_MAX;
}

static void note_result(struct service *s, uint64_t point_ms)
{
    struct rehearsals *r = &s->rehearsals;
    const struct worker *worker = &r->current.worker;
    char when[40];

    (void)snprintf(s->problems[PROBLEM_REHEARSAL], STORAGE_ERROR_MAX, "%s", worker->failures > 0 ? worker->error : "");
    r->interrupted = 0;
    if (worker->failures == 0) {
        r->has_doubted = false;
        r->good_ms = point_ms;
        r->deadline_ms = deadline_after(s, point_ms);
        point_format_time(when, point_ms);
        report_event(s, "rehearsal", "restore point %s restored, with the cluster's digests", when);
        if (r->current.fit_warning[0] != '\0') {
            report_event(s, "warning", "after a restore into the same shards, %s", r->current.fit_warning);
        }
    } else if (!r->has_doubted && !r->current.lacks_space) {
        r->has_doubted = true;
        doubt_files(s);
    }
    announce(s);
}

/* Starts the rehearsal once its restore point is stored. Cancels it if the point was dropped because its entries are
 * lost, or may take long to be stored, since a waiting rehearsal blocks backups. */
static void start_if_stored(struct service *s)
{
    struct rehearsals *r = &s->rehearsals;
    const uint64_t point_ms = r->current.point_ms, every_ms = s->options.rehearse_ms;

    if (r->stored_ms == point_ms) {
        r->until_ms = now_ms() + (every_ms < GRACE_MS ? GRACE_MS : every_ms < RUN_MS_MAX ? every_ms : RUN_MS_MAX);
        rehearsal_start(&r->current, &s->repository, RETRY_MS_MAX);
        if (r->current.point_ms == 0) {
            note_result(s, point_ms);
        }
        s->status_at_ms = 0;
    } else if (s->newest_point_ms > point_ms || json_array_size(s->waiting) == 0 || !s->is_whole ||
               s->problems[PROBLEM_POINTS][0] != '\0') {
        rehearsal_cancel(&r->current, &s->repository);
    }
}

bool rehearsal_schedule_tick(struct service *s)
{
    struct rehearsals *r = &s->rehearsals;
    const uint64_t point_ms = r->current.point_ms;

    if (rehearsal_reap(&r->current, &s->repository, RETRY_MS_MAX)) {
        note_result(s, point_ms);
    } else if (r->current.worker.pid != 0 && now_ms() > r->until_ms) {
        rehearsal_cancel(&r->current, &s->repository);
        (void)snprintf(s->problems[PROBLEM_REHEARSAL], STORAGE_ERROR_MAX,
                       "it has not ended in time: check the storage, or make the log to replay shorter with --every");
        r->not_before_ms = now_ms() + RETRY_MS_MAX;
        announce(s);
    } else if (r->current.worker.pid == 0 && point_ms != 0) {
        start_if_stored(s);
    }
    return r->current.point_ms != 0;
}
