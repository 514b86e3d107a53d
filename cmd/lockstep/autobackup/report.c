/* The service's log, and its status in the repository. The status has deadlines, so that its reader also notices a
 * service that hangs, is dead, or can't write. */
#include <inttypes.h>
#include <stdarg.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"

#define POINT_GRACE_MS 60000u
#define BACKUP_GRACE_MS 3600000u

static json_t *string_of(const char *text)
{
    return json_bytes(text, strlen(text), &(bool){false});
}

void report_event(const struct service *s, const char *event, const char *format, ...)
{
    char text[2 * STORAGE_ERROR_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (s->options.json) {
        json_print_line(
            json_pack("{s:I, s:s, s:o}", "time_ms", (json_int_t)wall_ms(), "event", event, "message", string_of(text)));
    } else if (strcmp(event, "problem") == 0) {
        fprintf(stderr, "lockstep autobackup: %s\n", text);
    } else {
        puts(text);
    }
    (void)fflush(stdout);
}

static void add_problem(json_t *problems, const char *what, const char *of, const char *why)
{
    char text[STORAGE_ERROR_MAX + 2 * LOG_TITLE_MAX];

    if (why[0] != '\0') {
        (void)snprintf(text, sizeof text, "%s%s: %.1000s", what, of, why);
        (void)json_array_append_new(problems, string_of(text));
    }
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
        add_problem(problems, i == PROBLEM_CLUSTER ? "no new restore points" : "can't write", "", s->problems[i]);
    }
    add_problem(problems, "can't prune", "", error_of(&s->pruner));
    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED) {
            add_problem(problems, "log of ", log_name_title(&stream->name, title), error_of(&stream->tail));
            add_problem(problems, "backup of ", title, error_of(&stream->backup));
        }
    }
    return problems;
}

static json_t *time_of(uint64_t time_ms)
{
    return time_ms != 0 ? json_integer((json_int_t)time_ms) : json_null();
}

static void write_status(struct service *s, bool runs_on)
{
    const struct service_options *o = &s->options;
    const uint64_t backup_age_ms = 2 * o->every_ms + BACKUP_GRACE_MS;
    const uint64_t point_age_ms = o->once ? backup_age_ms : 2 * (o->point_ms + o->upload_ms) + POINT_GRACE_MS;
    json_t *logs = json_array();

    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED || stream->state == STREAM_UNREACHABLE) {
            json_t *log = log_name_pack(&stream->name);
            (void)json_object_set_new(log, "index",
                                      json_integer(stream_has_base(stream) ? (json_int_t)stream->stored : 0));
            (void)json_array_append_new(logs, log);
        }
    }
    json_t *status = json_pack(
        "{s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:O}", "time_ms", time_of(wall_ms()), "stopped", !runs_on && !o->once,
        "oldest_point_ms", time_of(s->oldest_point_ms), "newest_point_ms", time_of(s->newest_point_ms),
        "point_deadline_ms", time_of(s->newest_point_ms + point_age_ms), "backup_ms", time_of(s->backup_ms),
        "backup_deadline_ms", time_of(s->backup_ms + backup_age_ms), "logs", logs, "problems", s->reported);
    const bool ok = storage_write_json(&s->repository, REPOSITORY_STATUS, status);
    (void)snprintf(s->problems[PROBLEM_STATUS], STORAGE_ERROR_MAX, "%s", ok ? "" : s->repository.error);
    s->status_at_ms = now_ms() + 2 * o->upload_ms; /* unless new points or problems come first */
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

static void print_time(const json_t *status, const char *label, const char *member)
{
    char when[40] = "none";

    if (shard_number(status, member) != 0) {
        point_format_time(when, shard_number(status, member));
    }
    printf("%-21s %s\n", label, when);
}

static void print_text(const json_t *status, const json_t *problems)
{
    const json_t *logs = json_object_get(status, "logs");
    char title[LOG_TITLE_MAX];
    struct log_name name;

    print_time(status, "oldest restore point", "oldest_point_ms");
    print_time(status, "newest restore point", "newest_point_ms");
    print_time(status, "last backup", "backup_ms");
    for (size_t i = 0; log_name_unpack(json_array_get(logs, i), &name); i++) {
        printf("%-21s up to entry %" PRIu64 " in " REPOSITORY_LOGS "/%s%s\n", log_name_title(&name, title),
               shard_number(json_array_get(logs, i), "index"), name.uuid,
               name.history == 0 ? " (no history id before `lockstep upgrade`)" : "");
    }
    for (size_t i = 0; json_is_string(json_array_get(problems, i)); i++) {
        printf("PROBLEM: %s\n", json_string_value(json_array_get(problems, i)));
    }
    if (json_is_true(json_object_get(status, "ok"))) {
        puts("No problems.");
    }
}

int report_print(const char *repository, bool json)
{
    struct storage r;
    json_t *status = repository_open(&r, repository) ? storage_read_json(&r, REPOSITORY_STATUS) : NULL;
    json_t *problems = json_object_get(status, "problems");

    storage_fini(&r);
    if (status == NULL) {
        fprintf(stderr, "lockstep autobackup: %s\n", r.error);
        return EXIT_FAILED;
    }
    if (json_is_true(json_object_get(status, "stopped"))) {
        add_problem(problems, "the service was stopped", "", "start it again");
    } else if (wall_ms() > shard_number(status, "point_deadline_ms")) {
        add_problem(problems, "no recent restore point", "", "see whether the service runs, and read its log");
    } else if (wall_ms() > shard_number(status, "backup_deadline_ms")) {
        add_problem(problems, "no recent backup of the whole cluster", "", "read the service's log");
    }
    const bool ok = json_is_array(problems) && json_array_size(problems) == 0;
    (void)json_object_set_new(status, "ok", json_boolean(ok));
    if (json) {
        json_print(json_incref(status));
    } else {
        print_text(status, problems);
    }
    json_decref(status);
    return ok ? EXIT_OK : EXIT_PARTLY;
}
