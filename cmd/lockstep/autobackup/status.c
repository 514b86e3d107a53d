#include "cmd/lockstep/autobackup/status.h"

#include <inttypes.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/files/restore/restore_point.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/repository/audit.h"
#include "cmd/topology/report/object.h"

#define READING_MS_MAX 30000u
#define ATTEMPTS_MAX 5u

void status_add_problem(json_t *problems, const char *what, const char *of, const char *why)
{
    char text[STORAGE_ERROR_MAX + 2 * LOG_TITLE_MAX];

    if (why[0] != '\0') {
        (void)snprintf(text, sizeof text, "%s%s: %.1000s", what, of, why);
        (void)json_array_append_new(problems, json_from_text(text));
    }
}

static void add_problem(json_t *status, const char *what, const char *why)
{
    status_add_problem(json_object_get(status, "problems"), what, "", why);
}

/* Gives the service's last report, or an empty one if that is lost (json_decref). */
static json_t *read_report(struct storage *r, struct catalog *catalog)
{
    json_t *status = audit_read_status(r, catalog);

    if (status == NULL && log_files_is_loss(r)) {
        status =
            json_pack("{s:n, s:b, s:n, s:n, s:n, s:n, s:n, s:[], s:[]}", "time_ms", "stopped", false, "oldest_point_ms",
                      "newest_point_ms", "point_deadline_ms", "backup_ms", "backup_deadline_ms", "logs", "problems");
        add_problem(status, "no report of the service", r->error);
    } else if (object_flag(status, "stopped")) {
        add_problem(status, "the service was stopped", "start it again");
    } else if (wall_ms() > object_number(status, "point_deadline_ms")) {
        add_problem(status, "no recent restore point", "see whether the service runs, and read its log");
    } else if (wall_ms() > object_number(status, "backup_deadline_ms")) {
        add_problem(status, "no recent backup of the whole cluster", "read the service's log");
    } else if (object_number(status, "rehearsal_deadline_ms") != 0 &&
               wall_ms() > object_number(status, "rehearsal_deadline_ms")) {
        add_problem(status, "no recent rehearsal of a restore", "read the service's log");
    }
    (void)json_object_update_missing_new(status, json_pack("{s:n, s:n, s:n, s:b, s:i, s:n}", "rehearsal_ms",
                                                           "rehearsal_deadline_ms", "rehearsal_error", "rehearsing",
                                                           false, "rehearsals_interrupted", 0, "unchecked"));
    return status;
}

/* A fingerprint of the catalog that changes with each pruning. */
static uint64_t outline_of(const struct catalog *catalog)
{
    uint64_t sum = catalog->points.n > 0 ? catalog->points.at[0].first : 0;

    for (size_t i = 0; i < catalog->n_logs; i++) {
        for (size_t k = 0; k < catalog->logs[i].bases.n; k++) {
            sum += catalog->logs[i].bases.at[k].names;
        }
    }
    return sum;
}

static bool was_pruned_since(struct storage *r, const struct catalog *known)
{
    struct catalog now;

    json_decref(audit_read_status(r, &now));
    const bool was = outline_of(&now) != outline_of(known);
    catalog_fini(&now);
    return was;
}

/* Audits the files, replaces the report's restorable ranges with the result, and tries the steps of a restore. Returns
 * false if the result may be due to a pruning that has begun meanwhile. */
static bool compare_files(struct storage *r, json_t *status, const struct catalog *known, bool reads_all)
{
    char refusal[STORAGE_ERROR_MAX], denied[STORAGE_ERROR_MAX] = "";
    struct audit audit = {.repository = r,
                          .denied = denied,
                          .known = known,
                          .is_bounded = known->points.n > 0,
                          .reads_all = reads_all,
                          .until_ms = reads_all ? 0 : now_ms() + READING_MS_MAX};
    const bool ok = audit_run(&audit);
    /* A user who can open no data file only monitors. For any other user, a denied file would also fail a restore. */
    const bool restores = restore_point_probe(r->name, r->has_opened_data ? NULL : denied, refusal);
    const bool is_clean = ok && restores && audit.loss[0] == '\0' && (denied[0] == '\0' || !r->has_opened_data);

    if (ok) {
        catalog_describe(&audit.found, status);
        add_problem(status, "can't read", audit.unreadable);
        add_problem(status, "files are lost", strcmp(audit.loss, audit.unreadable) != 0 ? audit.loss : "");
    } else {
        add_problem(status, "can't check the files", r->error);
    }
    add_problem(status, "a restore would fail", restores ? "" : refusal);
    if (r->has_opened_data) {
        add_problem(status, "a file can't be read", restores ? denied : "");
    } else if (denied[0] != '\0') {
        (void)json_object_set_new(status, "unchecked", json_from_text(denied));
    }
    audit_fini(&audit);
    return is_clean || !was_pruned_since(r, known);
}

/* Gives the status (json_decref). */
static json_t *find_status(struct storage *r, enum status_depth depth)
{
    struct catalog known;
    json_t *status = NULL;
    uint64_t reported_ms = 0;
    bool is_settled = false;

    for (unsigned i = 0; !is_settled && i < ATTEMPTS_MAX; i++) {
        json_decref(status);
        status = read_report(r, &known);
        reported_ms =
            known.points.n > 0 ? known.points.at[known.points.n - 1].end : object_number(status, "newest_point_ms");
        is_settled =
            status == NULL || depth == STATUS_QUICK || compare_files(r, status, &known, depth == STATUS_VERIFIED);
        catalog_fini(&known);
    }
    const uint64_t newest_ms = object_number(status, "newest_point_ms");
    if (newest_ms < reported_ms || (newest_ms == 0 && json_array_size(json_object_get(status, "problems")) == 0)) {
        add_problem(status, "the newest restore point can't be restored",
                    "see that the service runs, and takes a new backup");
    }
    return status;
}

static const char *time_of(const json_t *object, const char *member, char when[40])
{
    point_format_time(when, object_number(object, member));
    return object_number(object, member) != 0 ? when : "none";
}

static void print_rehearsal(const json_t *status)
{
    const uint64_t time_ms = object_number(status, "rehearsal_ms"), now = wall_ms();
    char when[40], span[SPAN_BYTES];

    printf("%-21s %s", "last good rehearsal", time_of(status, "rehearsal_ms", when));
    if (time_ms != 0) {
        printf(" (%s ago)", span_format(span, now > time_ms ? (now - time_ms) / 1000 : 0));
    }
    puts(object_number(status, "rehearsal_deadline_ms") == 0 ? " (--rehearse-every is off)" : "");
}

static void print_periods(const char *label, const json_t *periods, size_t spared)
{
    char from[40], to[40];

    for (size_t i = 0; i + spared < json_array_size(periods); i++) {
        const json_t *period = json_array_get(periods, i);
        printf("%-21s %s to %s\n", label, time_of(period, "from_ms", from), time_of(period, "to_ms", to));
    }
}

static void print_log(const json_t *log)
{
    char title[LOG_TITLE_MAX];
    struct log_name name;
    const char *label = log_name_unpack(log, &name) ? log_name_title(&name, title) : "unnamed log";

    printf("%-21s up to entry %" PRIu64 " in " REPOSITORY_LOGS "/%s", label, object_number(log, "index"), name.folder);
    if (object_flag(log, "ended")) {
        printf(" (history %s has ended)\n", name.history != 0 ? object_text(log, "history") : name.folder);
    } else {
        puts(name.history == 0 ? " (no history id before `lockstep upgrade`)" : "");
    }
}

static void print_text(const json_t *status)
{
    const json_t *problems = json_object_get(status, "problems"), *logs = json_object_get(status, "histories");
    char when[40];

    printf("%-21s %s\n", "oldest restore point", time_of(status, "oldest_point_ms", when));
    printf("%-21s %s\n", "newest restore point", time_of(status, "newest_point_ms", when));
    printf("%-21s %s\n", "last backup", time_of(status, "backup_ms", when));
    print_rehearsal(status);
    if (object_number(status, "keep") != 0) {
        printf("%-21s %" PRIu64 "\n", "backups to keep", object_number(status, "keep"));
    }
    print_periods("LOST restore points", json_object_get(status, "lost"), 0);
    print_periods("older restore points", json_object_get(status, "restorable"), 1);
    for (size_t i = 0; i < json_array_size(logs); i++) {
        print_log(json_array_get(logs, i));
    }
    if (object_text(status, "unchecked")[0] != '\0') {
        printf("NOT CHECKED: for files that this user may not open, the service's last check counts. One is %s\n",
               object_text(status, "unchecked"));
    }
    for (size_t i = 0; json_is_string(json_array_get(problems, i)); i++) {
        printf("PROBLEM: %s\n", json_string_value(json_array_get(problems, i)));
    }
    if (json_array_size(problems) == 0) {
        puts("No problems.");
    }
}

int status_print(const char *repository, enum status_depth depth, bool json)
{
    struct repository_settings settings;
    struct storage r;
    const enum repository_state state =
        storage_init(&r, repository) ? repository_examine(&r, &settings) : REPOSITORY_FAILED;
    json_t *status = state >= REPOSITORY_REMAINS ? find_status(&r, depth) : NULL;

    storage_fini(&r);
    if (status == NULL) {
        fprintf(stderr, "lockstep autobackup: %s\n", r.error);
        return EXIT_FAILED;
    }
    repository_describe(&settings, status);
    add_problem(status, REPOSITORY_MARKER,
                state == REPOSITORY_UNMARKED ? "it is missing or damaged. A running service writes it again"
                : state == REPOSITORY_REMAINS
                    ? "it is missing, and so are the oldest restore points. If this is the right "
                      "place, run autobackup once with --new, which keeps the files"
                    : "");
    const bool ok = json_array_size(json_object_get(status, "problems")) == 0;
    (void)json_object_set_new(status, "ok", json_boolean(ok));
    if (json) {
        json_print(json_incref(status));
    } else {
        print_text(status);
    }
    json_decref(status);
    return ok ? EXIT_OK : EXIT_PARTLY;
}
