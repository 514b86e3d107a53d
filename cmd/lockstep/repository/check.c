#include "cmd/lockstep/repository/check.h"

#include <inttypes.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/repository/points.h"

struct check {
    const struct repository_checker *checker;
    struct storage repository;
    json_t *ranges; /* by uuid: an array of [first, last], the indexes that can be restored */
};

static void report(const struct check *c, bool is_good, const char *text)
{
    c->checker->report(c->checker->ctx, is_good, c->repository.name, text);
}

/* Returns `ok`. */
static bool expect(const struct check *c, bool ok)
{
    if (!ok) {
        report(c, false, c->repository.error);
    }
    return ok;
}

/* From the newest base backup to the oldest, so that only one store is in memory. */
static void check_bases(struct check *c, const struct log_files *f, const char *title)
{
    json_t *ranges = json_array();
    struct content newer = {.meta = {.index = UINT64_MAX}};
    char text[200];

    for (size_t i = f->bases.n; i-- > 0;) {
        struct content content;
        if (expect(c, log_files_read_base(f, i, c->checker->is_quick ? CONTENT_BLOCKS : CONTENT_LOADED, &content))) {
            const struct content base = {.meta = content.meta, .end = content.end};
            if (expect(c, log_files_replay(f, &content, newer.meta.index) &&
                              (content.meta.index != newer.meta.index || log_files_compare(f, &content, &newer)))) {
                (void)snprintf(text, sizeof text, "%s: base backup up to entry %" PRIu64 ", log up to entry %" PRIu64,
                               title, base.meta.index, content.meta.index);
                report(c, true, text);
            }
            (void)json_array_append_new(
                ranges, json_pack("[I, I]", (json_int_t)base.meta.index, (json_int_t)content.meta.index));
            newer = base;
        }
        content_fini(&content);
    }
    (void)json_object_set_new(c->ranges, f->uuid, ranges);
}

static void check_log(struct check *c, const char *uuid)
{
    char title[LOG_TITLE_MAX];
    struct log_files f;
    struct log_name name;
    uint64_t since_ms;

    if (expect(c, log_files_init(&f, &c->repository, uuid)) && f.bases.n > 0) {
        check_bases(c, &f, expect(c, log_files_read_name(&f, &name, &since_ms)) ? log_name_title(&name, title) : uuid);
    }
    log_files_fini(&f);
}

static bool can_restore(const struct check *c, const json_t *batch, size_t point)
{
    struct log_name name;
    bool can = true;

    for (size_t log = 0; can && points_log(batch, log, &name); log++) {
        const json_t *ranges = json_object_get(c->ranges, name.uuid);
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
                   is_good ? "" : " need files that are missing or damaged");
    if (tally->n > 0) {
        report(c, is_good, text);
    }
}

static void check_points(struct check *c, const struct numbers *times)
{
    struct numbers left = {0}; /* the service may have pruned meanwhile */
    struct tally good = {0}, bad = {0};

    (void)expect(c, repository_list_times(&c->repository, REPOSITORY_POINTS, &left));
    for (size_t i = left.n > 0 ? numbers_up_to(times, left.at[0] - 1) : 0; i < times->n; i++) {
        json_t *batch = points_read(&c->repository, times->at[i]);
        (void)expect(c, batch != NULL);
        for (size_t point = 0; point < points_count(batch); point++) {
            struct tally *tally = can_restore(c, batch, point) ? &good : &bad;
            tally->last_ms = points_time_ms(batch, point);
            tally->first_ms = tally->n++ == 0 ? tally->last_ms : tally->first_ms;
        }
        json_decref(batch);
    }
    report_tally(c, &bad, false);
    report_tally(c, &good, true);
    if (good.n == 0) {
        report(c, false, "it has no restore point of the whole cluster: see lockstep autobackup --status");
    }
    free(left.at);
}

/* The points are listed first: a running service stores them after their entries. */
void repository_check(const char *name, const struct repository_checker *checker)
{
    struct check c = {.checker = checker, .ranges = json_object()};
    struct numbers times = {0};
    const bool ok =
        repository_open(&c.repository, name) && repository_list_times(&c.repository, REPOSITORY_POINTS, &times);
    json_t *uuids = ok ? log_files_uuids(&c.repository) : NULL;

    if (expect(&c, uuids != NULL)) {
        for (size_t i = 0; i < json_array_size(uuids); i++) {
            check_log(&c, json_string_value(json_array_get(uuids, i)));
        }
        check_points(&c, &times);
    }
    json_decref(uuids);
    json_decref(c.ranges);
    free(times.at);
    storage_fini(&c.repository);
}
