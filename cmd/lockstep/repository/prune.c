/* Restore points are deleted first, so that each remaining one can be restored. The records of backups are deleted
 * last, so that the next run completes an interrupted one. Indexes, not clocks, decide what a log keeps. */
#include "cmd/lockstep/repository/prune.h"

#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/repository/points.h"
#include "cmd/lockstep/repository/repository.h"
#include "cmd/lockstep/storage/claim.h"
#include "cmd/topology/report/object.h"

static size_t count_before(const struct listing *listing, uint64_t key)
{
    return key > 0 ? listing_up_to(listing, key - 1) : 0;
}

/* Counts the files before the one that holds the first entry after this base backup. */
static size_t count_superseded(const struct listing *listing, uint64_t base)
{
    const size_t n = base > 0 ? listing_up_to(listing, base + 1) : 0;

    return n - (n > 0);
}

/* Reads this base backup before older ones are deleted, since the audit does not detect bit rot. */
static bool check_base(const struct log_files *f, struct catalog_log *log, uint64_t base, uint64_t need)
{
    const size_t i = count_before(&f->bases, base);
    const uint64_t last = need <= catalog_reach(log, base) ? need : base;
    struct dataset dataset = {0};
    const bool ok =
        i == 0 || (log_files_read_base(f, i, DATASET_BLOCKS, &dataset) && log_files_replay(f, &dataset, last));

    dataset_fini(&dataset);
    if (!ok) {
        catalog_doubt(log, base, last);
    }
    return ok;
}

/* Returns the record of backup `i` (json_decref). A lost or damaged one is returned empty, like those of release
 * 0.4.0. */
static json_t *read_record(const struct prune *p, size_t i)
{
    char file[STORAGE_FILE_MAX];
    json_t *record =
        storage_read_json(p->audit->repository, listing_timed_file(file, REPOSITORY_BACKUPS, p->backups.at[i].key));

    if (record != NULL ? repository_unseal(record) : !log_files_is_loss(p->audit->repository)) {
        return record;
    }
    json_decref(record);
    return json_object();
}

/* Estimates the oldest base backup to keep if the record is empty: each backup took at most one per log. */
static uint64_t base_by_count(const struct log_files *f, unsigned keep)
{
    return f->bases.n > keep ? f->bases.at[f->bases.n - keep].key : 0;
}

/* Returns the log's base backup that the record names, or UINT64_MAX if it names none. */
static uint64_t base_in(const json_t *record, const struct catalog_log *log)
{
    const uint64_t base = object_number(json_object_get(record, "bases"), log->name.folder);

    return base != 0 ? base : UINT64_MAX;
}

/* While a shard is down, the others get base backups that neither a backup nor a point needs. Only the newest of those
 * is of use, if the log leads to it. */
static bool plan_surplus(struct prune *p)
{
    json_t *record = read_record(p, p->backups.n - 1);
    char file[STORAGE_FILE_MAX];

    p->surplus = json_array();
    for (size_t i = 0; i < p->audit->n_files; i++) {
        struct catalog_log *log = &p->audit->found.logs[i];
        const struct log_files *f = &p->audit->files[i];
        const uint64_t recorded = base_in(record, log), newest = catalog_base(log, UINT64_MAX);
        const uint64_t needed = catalog_last_need(&p->audit->found, log->name.folder);
        const size_t end = catalog_reach(log, recorded) >= newest ? count_before(&f->bases, newest) : 0;
        for (size_t k = listing_up_to(&f->bases, recorded > needed ? recorded : needed); k < end; k++) {
            (void)json_array_append_new(p->surplus, json_string(log_files_file(f, LOG_FILE_BASE, k, file)));
            catalog_remove_base(log, f->bases.at[k].key);
        }
    }
    const bool ok = record != NULL;
    json_decref(record);
    return ok;
}

/* Chooses the oldest base backup that each log keeps. `oldest` has the index ranges that the first remaining batch of
 * points needs. A log that no point needs has either ended, or is too young. */
static bool plan_logs(struct prune *p, const json_t *oldest, uint64_t from_ms, unsigned keep)
{
    struct catalog *c = &p->audit->found;
    json_t *record = read_record(p, p->backups.n - keep);
    bool ok = record != NULL;

    for (size_t i = 0; ok && i < c->n_logs; i++) {
        struct catalog_log *log = &c->logs[i];
        const json_t *lowest = json_array_get(json_object_get(oldest, log->name.folder), 0);
        const uint64_t need =
            lowest != NULL ? (uint64_t)json_integer_value(lowest) : catalog_need(c, log->name.folder, from_ms);
        const uint64_t recorded =
            json_object_size(record) > 0 ? base_in(record, log) : base_by_count(&p->audit->files[i], keep);
        p->bases[i] =
            need != UINT64_MAX || log->since_ms < from_ms ? catalog_base(log, need < recorded ? need : recorded) : 0;
        ok = check_base(&p->audit->files[i], log, p->bases[i], need);
    }
    json_decref(record);
    return ok;
}

static void trim_catalog(const struct prune *p, json_t *oldest)
{
    struct catalog *c = &p->audit->found;
    const char *folder;
    json_t *range;

    catalog_trim(&c->points, &p->audit->points, p->n_points);
    json_object_foreach(oldest, folder, range)
    {
        (void)json_array_set(json_object_get(c->points.at[0].needs, folder), 0, json_array_get(range, 0));
    }
    for (size_t i = 0; i < c->n_logs; i++) {
        const struct log_files *f = &p->audit->files[i];
        catalog_trim(&c->logs[i].bases, &f->bases, count_before(&f->bases, p->bases[i]));
        catalog_trim(&c->logs[i].entries, &f->entries, count_superseded(&f->entries, p->bases[i]));
    }
}

static bool plan_files(struct prune *p, unsigned keep)
{
    struct storage *r = p->audit->repository;
    const uint64_t from_ms = p->audit->points.at[p->n_points].key;

    p->bases = calloc(p->audit->n_files + 1, sizeof *p->bases);
    if (p->bases == NULL) {
        return storage_fail(r, "out of memory");
    }
    json_t *batch = points_read(r, from_ms), *oldest = batch != NULL ? span_of_batch(batch, 0).needs : NULL;
    const bool ok = (batch != NULL || log_files_is_loss(r)) && plan_logs(p, oldest, from_ms, keep);
    if (ok) {
        trim_catalog(p, oldest);
    }
    json_decref(oldest);
    json_decref(batch);
    return ok;
}

static bool plan_old(struct prune *p, unsigned keep, uint64_t pinned_ms)
{
    const struct span *newest = catalog_newest(&p->audit->found);
    const struct listing *points = &p->audit->points;

    if (p->backups.n <= keep || newest == NULL) {
        return true;
    }
    const size_t n_old = listing_up_to(points, p->backups.at[p->backups.n - keep].key);
    const size_t n_free = count_before(points, pinned_ms < newest->last ? pinned_ms : newest->last);
    p->is_pinned = pinned_ms != UINT64_MAX && count_before(points, pinned_ms) < n_old;
    p->n_points = n_old < n_free ? n_old : n_free;
    p->n_backups = p->n_points == n_old ? p->backups.n - keep : 0;
    return pinned_ms < points->at[p->n_points].key || plan_files(p, keep);
}

/* Lists the records of backups, except those dated in the future, which would displace real ones. */
static bool list_backups(struct prune *p)
{
    const bool ok = listing_of_times(&p->backups, p->audit->repository, REPOSITORY_BACKUPS);

    p->backups.n = listing_up_to(&p->backups, wall_ms());
    return ok;
}

bool prune_plan(struct prune *p, unsigned keep)
{
    struct storage *r = p->audit->repository;
    uint64_t pinned_ms;

    return keep == 0 || (list_backups(p) && claim_find_pins(r, &pinned_ms) && plan_old(p, keep, pinned_ms) &&
                         (p->backups.n == 0 || pinned_ms != UINT64_MAX || plan_surplus(p)));
}

bool prune_plan_forget(struct prune *p, const char *history)
{
    struct storage *r = p->audit->repository;
    struct catalog *c = &p->audit->found;
    const uint64_t id = history_id_parse(history);
    uint64_t pinned_ms;
    size_t i = 0;

    while (i < c->n_logs && strcmp(c->logs[i].name.folder, history) != 0 &&
           (id == 0 || c->logs[i].name.history != id)) {
        i++;
    }
    if (i == c->n_logs) {
        return storage_fail(r, "%s has no history \"%s\": --status lists them", r->name, history);
    }
    if (!catalog_has_ended(c, &c->logs[i])) {
        return storage_fail(r, "no restore point shows that the history %s has ended, so it stays", history);
    }
    if (catalog_need(c, c->logs[i].name.folder, 0) != UINT64_MAX) {
        return storage_fail(r, "restore points need the history %s: wait until they are pruned, or lower --keep",
                            history);
    }
    if (!claim_find_pins(r, &pinned_ms)) {
        return false;
    }
    if (pinned_ms == 0) {
        return storage_fail(r, "a recovery or lockstep verify reads %s: wait for its end", r->name);
    }
    p->forgotten = &p->audit->files[i];
    catalog_remove_log(c, &c->logs[i]);
    return true;
}

static bool remove_file(const struct prune *p, const char *file)
{
    const bool ok = p->is_dry || storage_remove(p->audit->repository, file);

    if (ok && p->each != NULL) {
        p->each(p->ctx, file);
    }
    return ok;
}

static bool remove_times(const struct prune *p, const char *folder, const struct listing *times, size_t n)
{
    char file[STORAGE_FILE_MAX];
    bool ok = true;

    for (size_t i = 0; ok && i < n; i++) {
        ok = remove_file(p, listing_timed_file(file, folder, times->at[i].key));
    }
    return ok;
}

/* Removes the first `n` files of this kind. */
static bool remove_files(const struct prune *p, const struct log_files *f, enum log_file kind, size_t n)
{
    char file[STORAGE_FILE_MAX];
    bool ok = true;

    for (size_t i = 0; ok && i < n; i++) {
        ok = remove_file(p, log_files_file(f, kind, i, file));
    }
    return ok;
}

/* A restore pins its point, and then checks that the point is there. So either it finds the point gone, or its pin is
 * found here. */
static bool remove_old(struct prune *p)
{
    const struct audit *a = p->audit;
    uint64_t pinned_ms;
    bool ok = remove_times(p, REPOSITORY_POINTS, &a->points, p->n_points) && claim_find_pins(a->repository, &pinned_ms);

    if (ok && pinned_ms < a->points.at[p->n_points].key) {
        p->is_pinned = true;
        return true;
    }
    for (size_t i = 0; ok && i < a->n_files; i++) {
        const struct log_files *f = &a->files[i];
        ok = remove_files(p, f, LOG_FILE_BASE, count_before(&f->bases, p->bases[i])) &&
             remove_files(p, f, LOG_FILE_ENTRIES, count_superseded(&f->entries, p->bases[i])) &&
             remove_files(p, f, LOG_FILE_RUN, count_superseded(&f->runs, p->bases[i]));
    }
    return ok && remove_times(p, REPOSITORY_BACKUPS, &p->backups, p->n_backups);
}

bool prune_run(struct prune *p)
{
    const struct log_files *f = p->forgotten;

    if (f != NULL) {
        return remove_files(p, f, LOG_FILE_BASE, f->bases.n) && remove_files(p, f, LOG_FILE_ENTRIES, f->entries.n) &&
               remove_files(p, f, LOG_FILE_RUN, f->runs.n) && remove_files(p, f, LOG_FILE_NAME, f->is_named);
    }
    for (size_t i = 0; i < json_array_size(p->surplus); i++) {
        if (!remove_file(p, json_string_value(json_array_get(p->surplus, i)))) {
            return false;
        }
    }
    return p->bases == NULL || remove_old(p);
}

void prune_fini(struct prune *p)
{
    free(p->backups.at);
    free(p->bases);
    json_decref(p->surplus);
}
