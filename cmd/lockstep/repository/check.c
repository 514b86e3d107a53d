#include "cmd/lockstep/repository/check.h"

#include <inttypes.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/repository/audit.h"
#include "cmd/lockstep/repository/points.h"
#include "cmd/lockstep/storage/claim.h"

struct check {
    const struct repository_checker *checker;
    struct storage repository;
    const char *obstacle; /* why restore points that may be good can't be checked, or NULL */
    json_t *ranges;       /* by folder: an array of [first, last], the indexes that can be restored */
};

static void report(const struct check *c, enum repository_finding finding, const char *text)
{
    c->checker->report(c->checker->ctx, finding, c->repository.name, text);
}

/* Reports the repository's error as a finding unless `ok`. Returns `ok`. */
static bool expect(struct check *c, bool ok)
{
    if (!ok) {
        const char *obstacle = c->repository.failure == STORAGE_KEY     ? " can't be checked without the right keys"
                               : c->repository.failure == STORAGE_NEWER ? " can't be checked by this version"
                               : c->repository.failure == STORAGE_NO_MEMORY
                                   ? " can't be checked without more memory or scratch space"
                                   : NULL;
        c->obstacle = obstacle != NULL ? obstacle : c->obstacle;
        report(c, obstacle != NULL ? FINDING_UNREADABLE : FINDING_BAD, c->repository.error);
    }
    return ok;
}

/* Checks the base backups from the newest to the oldest, so that only one store is in memory. */
static void check_bases(struct check *c, const struct log_files *f, const char *title)
{
    json_t *ranges = json_array();
    struct dataset newer = {.meta = {.index = UINT64_MAX}};
    char text[200];

    for (size_t i = f->bases.n; i-- > 0;) {
        struct dataset dataset;
        if (expect(c, log_files_read_base(f, i, c->checker->is_quick ? DATASET_BLOCKS : DATASET_LOADED, &dataset))) {
            const struct dataset base = {.meta = dataset.meta, .end = dataset.end};
            if (expect(c, log_files_replay(f, &dataset, newer.meta.index) &&
                              (dataset.meta.index != newer.meta.index || log_files_compare(f, &dataset, &newer)))) {
                (void)snprintf(text, sizeof text, "%s: base backup up to entry %" PRIu64 ", log up to entry %" PRIu64,
                               title, base.meta.index, dataset.meta.index);
                report(c, FINDING_GOOD, text);
            }
            (void)json_array_append_new(
                ranges, json_pack("[I, I]", (json_int_t)base.meta.index, (json_int_t)dataset.meta.index));
            newer = base;
        }
        dataset_fini(&dataset);
    }
    (void)json_object_set_new(c->ranges, f->folder, ranges);
}

static void check_log(struct check *c, const char *folder)
{
    char title[LOG_TITLE_MAX];
    struct log_files f;
    struct log_name name;
    uint64_t since_ms;

    if (expect(c, log_files_init(&f, &c->repository, folder)) && f.bases.n > 0) {
        check_bases(c, &f,
                    expect(c, log_name_read(&c->repository, folder, &name, &since_ms)) ? log_name_title(&name, title)
                                                                                       : folder);
    }
    log_files_fini(&f);
}

static bool can_restore(const struct check *c, const json_t *batch, size_t point)
{
    struct log_name name;
    bool can = true;

    for (size_t log = 0; can && points_log(batch, log, &name); log++) {
        const json_t *ranges = json_object_get(c->ranges, name.folder);
        const json_int_t index = (json_int_t)points_index(batch, point, log);
        can = false;
        for (size_t i = 0; !can && i < json_array_size(ranges); i++) {
            const json_t *range = json_array_get(ranges, i);
            can = json_integer_value(json_array_get(range, 0)) <= index &&
                  index <= json_integer_value(json_array_get(range, 1));
        }
    }
    return can;
}

struct tally {
    uint64_t n, first_ms, last_ms;
};

static void report_tally(const struct check *c, const struct tally *tally, bool is_good)
{
    char text[200], first[40], last[40];

    point_format_time(first, tally->first_ms);
    point_format_time(last, tally->last_ms);
    (void)snprintf(text, sizeof text, "%" PRIu64 " restore points from %s to %s%s", tally->n, first, last,
                   is_good               ? ""
                   : c->obstacle != NULL ? c->obstacle
                                         : " need files that are missing or damaged");
    if (tally->n > 0) {
        report(c, is_good ? FINDING_GOOD : c->obstacle != NULL ? FINDING_UNREADABLE : FINDING_BAD, text);
    }
}

/* Reports missing restore points if the files so far end at `found_ms` (0 if unknown), before `expected_ms`. */
static void check_sequence(struct check *c, uint64_t found_ms, uint64_t expected_ms)
{
    char found[40], expected[40];

    point_format_time(found, found_ms);
    point_format_time(expected, expected_ms);
    (void)expect(
        c, found_ms == 0 || found_ms >= expected_ms ||
               storage_fail(&c->repository, "the restore points after %s, up to %s, are missing", found, expected));
}

static void check_points(struct check *c, const struct listing *times, uint64_t newest_ms)
{
    struct listing left = {0}; /* a pruning may have begun before the pin */
    struct tally good = {0}, bad = {0};
    uint64_t found_ms = 0;

    (void)expect(c, listing_of_times(&left, &c->repository, REPOSITORY_POINTS));
    for (size_t i = left.n > 0 ? listing_up_to(times, left.at[0].key - 1) : 0; i < times->n; i++) {
        json_t *batch = points_read(&c->repository, times->at[i].key);
        (void)expect(c, batch != NULL);
        check_sequence(c, found_ms, points_previous_ms(batch));
        found_ms = points_time_ms(batch, points_count(batch) - 1);
        for (size_t point = 0; point < points_count(batch); point++) {
            struct tally *tally = can_restore(c, batch, point) ? &good : &bad;
            tally->last_ms = points_time_ms(batch, point);
            tally->first_ms = tally->n++ == 0 ? tally->last_ms : tally->first_ms;
        }
        json_decref(batch);
    }
    check_sequence(c, found_ms, newest_ms);
    report_tally(c, &bad, false);
    report_tally(c, &good, true);
    if (good.n == 0 && c->obstacle == NULL) {
        report(c, FINDING_BAD, "it has no restore point of the whole cluster: see lockstep autobackup --status");
    }
    free(left.at);
}

/* The points are listed first: a running service stores them after their entries. */
void repository_check(const char *name, const struct repository_checker *checker)
{
    struct check c = {.checker = checker, .ranges = json_object()};
    struct listing times = {0};
    struct claim pin = {0};
    uint64_t newest_ms = 0;
    json_t *folders = NULL;

    if (repository_open(&c.repository, name)) {
        claim_pin(&pin, &c.repository, 0);
        newest_ms = audit_newest_known(&c.repository);
        folders = listing_of_times(&times, &c.repository, REPOSITORY_POINTS) ? log_files_folders(&c.repository) : NULL;
    }
    if (expect(&c, folders != NULL)) {
        for (size_t i = 0; i < json_array_size(folders); i++) {
            check_log(&c, json_string_value(json_array_get(folders, i)));
        }
        check_points(&c, &times, newest_ms);
    }
    json_decref(folders);
    json_decref(c.ranges);
    free(times.at);
    claim_release(&pin);
    storage_fini(&c.repository);
}
