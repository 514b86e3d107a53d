/* The service's log, its status in the repository, and its notices to the cluster. The last two have deadlines, so that
 * their readers also notice a service that hangs, is dead, or can't write. */
#include <stdarg.h>

#include "cmd/lockstep/autobackup/notice.h"
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/autobackup/status.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/repository/audit.h"
#include "cmd/lockstep/storage/scratch.h"

#define NOTICE_MS_MIN 1000u
#define POINT_GRACE_MS 60000u
#define BACKUP_GRACE_MS 3600000u

void report_event(const struct service *s, const char *event, const char *format, ...)
{
    char text[2 * STORAGE_ERROR_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (s->options.json) {
        json_print_line(json_pack("{s:I, s:s, s:o}", "time_ms", (json_int_t)wall_ms(), "event", event, "message",
                                  json_from_text(text)));
    } else if (strcmp(event, "problem") == 0 || strcmp(event, "warning") == 0) {
        fprintf(stderr, "lockstep autobackup: %s\n", text);
    } else {
        puts(text);
    }
    (void)fflush(stdout);
}

static const char *error_of(const struct worker *worker)
{
    return worker->failures > 0 ? worker->error : "";
}

static json_t *problems_of(const struct service *s)
{
    json_t *problems = json_array();
    char title[LOG_TITLE_MAX];

    for (unsigned i = 0; i < SERVICE_PROBLEMS; i++) {
        status_add_problem(problems,
                           i == PROBLEM_CLUSTER      ? "no new restore points"
                           : i == PROBLEM_UNREADABLE ? "can't read"
                           : i == PROBLEM_REHEARSAL  ? "the rehearsal of a restore has failed"
                                                     : "can't write",
                           "", s->problems[i]);
    }
    status_add_problem(problems, "can't prune or check the repository", "", error_of(&s->keeper.worker));
    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED) {
            status_add_problem(problems, "log of ", log_name_title(&stream->name, title), error_of(&stream->tail));
            status_add_problem(problems, "backup of ", title, error_of(&stream->backup));
            status_add_problem(problems, "a new backup is needed of ", title, stream->has_loss ? s->keeper.loss : "");
        }
    }
    return problems;
}

static json_t *time_of(uint64_t time_ms)
{
    return time_ms != 0 ? json_integer((json_int_t)time_ms) : json_null();
}

static uint64_t backup_age_ms_max(const struct service_options *o)
{
    return 2 * o->every_ms + BACKUP_GRACE_MS;
}

static uint64_t point_age_ms_max(const struct service_options *o)
{
    return o->once ? backup_age_ms_max(o) : 2 * (o->point_ms + o->upload_ms) + POINT_GRACE_MS;
}

static void write_status(struct service *s, bool runs_on)
{
    const struct service_options *o = &s->options;
    json_t *logs = json_array();

    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED || stream->state == STREAM_UNREACHABLE) {
            (void)json_array_append_new(logs, log_name_pack(&stream->name));
        }
    }
    json_t *status = json_pack(
        "{s:o, s:b, s:o, s:o, s:o, s:o, s:O}", "time_ms", time_of(wall_ms()), "stopped", !runs_on && !o->once,
        "point_deadline_ms", time_of(s->newest_point_ms + point_age_ms_max(o)), "backup_ms", time_of(s->backup_ms),
        "backup_deadline_ms", time_of(s->backup_ms + backup_age_ms_max(o)), "logs", logs, "problems", s->reported);
    const char *error = s->problems[PROBLEM_REHEARSAL];
    (void)json_object_update_new(status,
                                 json_pack("{s:o, s:o, s:o, s:b, s:I}", "rehearsal_ms", time_of(s->rehearsals.good_ms),
                                           "rehearsal_deadline_ms", time_of(s->rehearsals.deadline_ms),
                                           "rehearsal_error", error[0] != '\0' ? json_from_text(error) : json_null(),
                                           "rehearsing", s->rehearsals.current.worker.pid != 0,
                                           "rehearsals_interrupted", (json_int_t)s->rehearsals.interrupted));
    const bool ok = audit_write_status(&s->repository, status, &s->settings, &s->catalog);
    (void)snprintf(s->problems[PROBLEM_STATUS], STORAGE_ERROR_MAX, "%s", ok ? "" : s->repository.error);
    s->status_at_ms = now_ms() + 2 * o->upload_ms; /* new points or problems cause an earlier write */
}

static bool has(const json_t *array, const json_t *element)
{
    bool found = false;

    for (size_t i = 0; !found && i < json_array_size(array); i++) {
        found = json_equal(json_array_get(array, i), element) != 0;
    }
    return found;
}

bool report_update(struct service *s, bool runs_on)
{
    json_t *problems = problems_of(s);
    const bool has_changed = json_array_size(problems) != json_array_size(s->reported),
               is_healthy = json_array_size(problems) == 0;

    for (size_t i = 0; i < json_array_size(problems); i++) {
        if (!has(s->reported, json_array_get(problems, i))) {
            report_event(s, "problem", "%s", json_string_value(json_array_get(problems, i)));
            s->status_at_ms = s->problems[PROBLEM_STATUS][0] == '\0' ? 0 : s->status_at_ms;
        }
    }
    if (has_changed && is_healthy) {
        report_event(s, "healthy", "no problems are left");
    }
    json_decref(s->reported);
    s->reported = problems;
    if (has_changed || !runs_on || now_ms() >= s->status_at_ms) {
        write_status(s, runs_on);
    }
    return is_healthy;
}

struct notification {
    struct seeds seeds;
    unsigned timeout_ms;
    struct notice notice;
};

static bool notify_task(struct storage *r, void *ctx)
{
    struct notification *n = ctx;
    char error[CONNECTION_ERROR_MAX];

    return notice_send(&n->seeds, n->timeout_ms, &n->notice, error) || storage_fail(r, "%s", error);
}

void report_notify(struct service *s, bool is_last)
{
    const struct span *newest = catalog_newest(&s->catalog);
    const uint64_t point_ms = newest != NULL ? newest->end : 0;
    const char *error = NULL;
    char place[PATH_MAX];

    if (worker_reap(&s->notifier, &s->repository, POINT_GRACE_MS) && s->notifier.failures == 1) {
        error = s->notifier.error;
    }
    const bool is_new = point_ms != s->notified_point_ms || s->notifier.failures > 0 || s->notifier.pid != 0;
    if (is_last) {
        worker_kill(&s->notifier, &s->repository);
    }
    if (is_new && s->is_whole && s->is_confirmed &&
        (is_last || (now_ms() >= s->notice_at_ms && worker_may_start(&s->notifier)))) {
        struct notification n = {
            s->cluster_logs.seen,
            s->options.timeout_ms,
            {.place = scratch_location(&s->repository, place),
             .history = s->cluster_logs.logs[0].name.history,
             .point_ms = point_ms,
             .age_ms_max = point_age_ms_max(&s->options),
             .rehearsal_ms = s->rehearsals.good_ms,
             .rehearsal_deadline_ms = s->problems[PROBLEM_REHEARSAL][0] != '\0' ? 1 : s->rehearsals.deadline_ms}};
        for (unsigned i = 0; i < s->options.seeds.n && n.seeds.n < SEEDS_MAX; i++) {
            n.seeds.at[n.seeds.n++] = s->options.seeds.at[i]; /* in an upgrade, leaders may be too old for notices */
        }
        s->notified_point_ms = point_ms;
        s->notice_at_ms = now_ms() + NOTICE_MS_MIN;
        if (!is_last) {
            worker_start(&s->notifier, &s->repository, notify_task, &n);
        } else if (!notify_task(&s->repository, &n)) {
            error = s->repository.error;
        }
    }
    if (error != NULL) {
        report_event(s, "warning", "the cluster has not learned its newest restore point: %s", error);
    }
}
