/* Loads the newest backup or snapshot that is not beyond the point, then applies the later entries one by one. */
#include "cmd/files/point.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/error.h"
#include "cmd/files/artifact.h"
#include "cmd/files/entries.h"
#include "cmd/files/spill.h"
#include "consensus/members/configuration.h"
#include "consensus/replica.h"

#define BASES_MAX 1024

struct base {
    uint64_t index, term;
};

struct search {
    const char *path;
    const struct point *point;
    struct dataset *dataset;
    char *error;
    void (*progress)(uint64_t done, uint64_t of);
    struct base bases[BASES_MAX]; /* newest first */
    unsigned n_bases;
    uint64_t index_max;      /* entries after this index are not applied */
    uint64_t next_time_ms;   /* the time of the first entry that was left out, or 0 if none was */
    struct datadir *datadir; /* NULL unless the source is a data directory */
    bool is_damaged;         /* the log or a snapshot is damaged */
    bool is_unreadable;      /* a snapshot is unreadable for another reason; it may hold what seems lost */
};

#define FAIL_WITH(s, ...) error_format((s)->error, POINT_ERROR_MAX, __VA_ARGS__)

void point_format_time(char text[40], uint64_t ms)
{
    const time_t seconds = (time_t)(ms / 1000);
    struct tm tm;
    char date[24];
    if (gmtime_r(&seconds, &tm) == NULL || strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &tm) == 0) {
        snprintf(text, 40, "%" PRIu64 "ms", ms);
        return;
    }
    snprintf(text, 40, "%s.%03uZ", date, (unsigned)(ms % 1000));
}

void point_print_loss(FILE *out, const struct dataset *dataset)
{
    char loss[SALVAGE_LOSS_BYTES];

    if (dataset->lost_last != 0) {
        salvage_format_loss(loss, dataset->meta.index, dataset->lost_last);
        fprintf(out, "The log is damaged: %s.\n", loss);
    }
}

/* --- The point --------------------------------------------------------------------------------------------------- */

static bool is_beyond(const struct search *s, const struct snapshot_meta *meta)
{
    const struct point *point = s->point;

    return meta->index > s->index_max || (point->by_revision && meta->revision > point->revision) ||
           (point->by_time && meta->cluster_time_ms > point->time_ms);
}

static bool is_reached(const struct search *s)
{
    return s->next_time_ms != 0 || s->dataset->meta.index >= s->index_max ||
           (s->point->by_revision && store_revision(s->dataset->store) == s->point->revision);
}

static bool take_entry(struct search *s, const struct wal_entry *entry)
{
    struct dataset *dataset = s->dataset;
    const uint64_t time_ms = entry->type == WAL_COMMAND ? store_entry_time_ms(entry->data, entry->len) : 0;
    if (s->point->by_time && time_ms > s->point->time_ms) {
        s->next_time_ms = time_ms;
        return true;
    }
    const bool ok =
        s->point->by_revision ? dataset_apply_until(dataset, entry, s->point->revision) : dataset_apply(dataset, entry);
    return ok || FAIL_WITH(s, "%.500s", dataset->error);
}

static bool take_entries(struct search *s, struct entries *entries)
{
    struct wal_entry entry;
    enum entries_state state = ENTRIES_END;
    while (!is_reached(s) && (state = entries_next(entries, &entry)) == ENTRIES_MORE) {
        if (entry.index == s->dataset->meta.index && entry.term != s->dataset->meta.term) {
            return FAIL_WITH(s,
                             "%s: entry %" PRIu64 " is of term %" PRIu64
                             ", and the base backup up to it of term %" PRIu64
                             ": they are not of one history; report this",
                             s->path, entry.index, entry.term, s->dataset->meta.term);
        }
        if (entry.index > s->dataset->meta.index && !take_entry(s, &entry)) {
            return false;
        }
    }
    if (!is_reached(s) && (state == ENTRIES_FAILED || state == ENTRIES_GAP)) {
        return FAIL_WITH(s, "%.1000s", entries->error);
    }
    return true;
}

/* All entries were applied: checks whether the point was reached. */
static bool check_point_reached(struct search *s)
{
    char last[40];
    const struct snapshot_meta *meta = &s->dataset->meta;
    if (s->point->by_revision && store_revision(s->dataset->store) != s->point->revision) {
        return FAIL_WITH(s, "%s ends with revision %" PRIu64 " (entry %" PRIu64 "): revision %" PRIu64 " is not in it",
                         s->path, store_revision(s->dataset->store), meta->index, s->point->revision);
    }
    if (s->point->by_time && s->next_time_ms == 0 && meta->index < s->index_max &&
        meta->cluster_time_ms != s->point->time_ms) {
        point_format_time(last, meta->cluster_time_ms);
        return FAIL_WITH(
            s,
            "%s ends at %s (%" PRIu64
            " ms): it can't tell what happened after that. For everything up to there, leave --to-time out",
            s->path, last, meta->cluster_time_ms);
    }
    return true;
}

/* --- Sources ----------------------------------------------------------------------------------------------------- */

static bool from_backup(struct search *s)
{
    const struct file_env_config config = {.file = s->path, .mode = FILE_ENV_FROZEN};
    char name[SNAPSHOT_NAME_BYTES], why[FILE_ENV_ERROR_MAX];
    struct env *env = file_env_new(&config, why);
    if (env == NULL) {
        return FAIL_WITH(s, "%s", why);
    }
    snprintf(name, sizeof name, "%s", artifact_basename(s->path));
    bool ok = dataset_read(s->dataset, env, name, DATASET_LOADED, s->progress) || FAIL_WITH(s, "%s", s->dataset->error);
    file_env_free(env);
    const struct snapshot_meta *meta = &s->dataset->meta;
    if (ok && (is_beyond(s, meta) || (s->point->by_revision && meta->revision != s->point->revision) ||
               (s->point->by_time && meta->cluster_time_ms != s->point->time_ms))) {
        ok = FAIL_WITH(s,
                       "%s is a single backup, of revision %" PRIu64 " and cluster time %" PRIu64
                       " ms: another revision or time takes an archive (lockstep archive)",
                       s->path, meta->revision, meta->cluster_time_ms);
    }
    return ok;
}

static int base_compare(const void *a, const void *b)
{
    const struct base *x = a, *y = b;
    return x->index > y->index ? -1 : x->index < y->index;
}

static void base_cb(void *ctx, const char *name, uint64_t size)
{
    struct search *s = ctx;
    struct base base;
    (void)size;
    if (s->n_bases < BASES_MAX && snapshot_name_parse(name, &base.index, &base.term)) {
        s->bases[s->n_bases++] = base;
    }
}

static void note_failure(struct search *s, const struct base *base, enum snapshot_status status)
{
    s->is_damaged = s->is_damaged || status == SNAPSHOT_DAMAGED;
    s->is_unreadable = s->is_unreadable || status != SNAPSHOT_DAMAGED;
    if (s->datadir != NULL && status == SNAPSHOT_DAMAGED) {
        snapshot_dir_mark_bad(s->datadir->snapshots, base->index, base->term, status);
    }
}

/* Loads the newest backup that is intact and not beyond the point. */
static bool load_base(struct search *s, struct env *env, uint64_t first)
{
    char name[SNAPSHOT_NAME_BYTES], skipped[DATASET_ERROR_MAX + 4] = "", oldest[120] = "", when[40];
    for (unsigned i = 0; i < s->n_bases; i++) {
        struct dataset head;
        snapshot_name_format(name, s->bases[i].index, s->bases[i].term, "");
        const bool readable = dataset_read(&head, env, name, DATASET_HEADERS, NULL);
        const bool fits = readable && !is_beyond(s, &head.meta);
        if (!readable) {
            snprintf(skipped, sizeof skipped, " (%s)", head.error);
            note_failure(s, &s->bases[i], head.status);
        } else if (!fits) {
            point_format_time(when, head.meta.cluster_time_ms);
            snprintf(oldest, sizeof oldest, ": the oldest is of revision %" PRIu64 ", %s", head.meta.revision, when);
        }
        dataset_fini(&head);
        if (!fits) {
            continue;
        }
        if (dataset_read(s->dataset, env, name, DATASET_LOADED, s->progress)) {
            if (skipped[0] != '\0') {
                fprintf(stderr, "lockstep: using an older base backup%s\n", skipped);
            }
            return true;
        }
        snprintf(skipped, sizeof skipped, " (%s)", s->dataset->error);
        note_failure(s, &s->bases[i], s->dataset->status);
        dataset_fini(s->dataset);
    }
    if (first == 1) {
        return dataset_empty(s->dataset) || FAIL_WITH(s, "out of memory");
    }
    return FAIL_WITH(s, "%s has no base backup from before that point%s%s", s->path, oldest, skipped);
}

static bool from_archive(struct search *s)
{
    const struct file_env_config config = {.dir = s->path, .mode = FILE_ENV_FROZEN};
    struct entries entries;
    struct env *env = file_env_new(&config, s->error);
    if (env == NULL) {
        return false;
    }
    s->index_max = s->point->end != NULL ? s->point->end->index : UINT64_MAX;
    (void)env->ops->list(env, base_cb, s);
    qsort(s->bases, s->n_bases, sizeof s->bases[0], base_compare);
    bool ok = load_base(s, env, 0);
    if (ok) {
        const struct snapshot_meta *base = &s->dataset->meta;
        ok = entries_open_archive_behind(&entries, s->path, base->index + 1, base->cluster, base->term)
                 ? take_entries(s, &entries)
                 : FAIL_WITH(s, "%s", entries.error);
        entries_close(&entries);
    }
    file_env_free(env);
    return ok && check_point_reached(s);
}

static bool from_log(struct search *s, struct datadir *d)
{
    const struct snapshot_info *newest = snapshot_dir_newest(d->snapshots);
    char why[DATADIR_ERROR_MAX];
    struct entries entries;

    const enum wal_status status =
        datadir_open_wal(d, newest != NULL ? newest->index : 0, newest != NULL ? newest->term : 0, why);
    if (status != WAL_OK) {
        s->is_damaged = status == WAL_CORRUPT;
        return FAIL_WITH(s, "%s", why);
    }
    if (!load_base(s, d->env, wal_first(d->wal))) {
        return false;
    }
    if (s->dataset->meta.index + 1 < wal_first(d->wal)) {
        return FAIL_WITH(s, "%s: no good snapshot reaches entry %" PRIu64 ", with which the log begins", s->path,
                         wal_first(d->wal));
    }
    entries_open_log(&entries, d, s->dataset->meta.index + 1);
    const bool ok = take_entries(s, &entries);
    entries_close(&entries);
    return ok;
}

/* Loads the dataset from what can be salvaged of a damaged log. A failure keeps the error that from_log has set, unless
 * there is a new reason. */
static bool from_salvage(struct search *s, struct datadir *d)
{
    const struct snapshot_meta *meta = &s->dataset->meta;
    struct salvage salvage;
    struct entries entries;

    dataset_fini(s->dataset);
    if (!load_base(s, d->env, 1)) {
        return false;
    }
    if (s->is_unreadable) {
        return FAIL_WITH(s, "%s: the log is damaged, and a snapshot can't be read: lockstep verify says why", s->path);
    }
    bool ok =
        salvage_open(&salvage, d, (struct log_position){meta->term, meta->index}) == WAL_OK && salvage.last.index > 0;
    if (ok) {
        entries_open_salvage(&entries, &salvage);
        ok = take_entries(s, &entries);
        entries_close(&entries);
        s->dataset->lost_last = salvage.lost_last;
    }
    salvage_close(&salvage);
    return ok;
}

static bool from_datadir(struct search *s)
{
    struct datadir d;
    char why[DATADIR_ERROR_MAX];
    if (!(s->point->locked ? datadir_open_locked : datadir_open)(&d, s->path, why)) {
        return FAIL_WITH(s, "%s", why);
    }
    for (size_t i = 0; snapshot_dir_at(d.snapshots, i) != NULL && s->n_bases < BASES_MAX; i++) {
        const struct snapshot_info *info = snapshot_dir_at(d.snapshots, i);
        s->bases[s->n_bases++] = (struct base){info->index, info->term};
    }
    const bool salvages = s->point->salvage == POINT_SALVAGE_ALWAYS ||
                          (s->point->salvage == POINT_SALVAGE_KNOWN && datadir_is_repairing(&d));
    s->datadir = &d;
    const bool ok = from_log(s, &d) || (salvages && s->is_damaged && from_salvage(s, &d));
    s->datadir = NULL;
    if (ok && d.slots_status == SLOTS_OK) {
        memcpy(s->dataset->meta.cluster, d.state.cluster, sizeof d.state.cluster);
        s->dataset->node = d.state.id;
    }
    datadir_close(&d);
    return ok && check_point_reached(s);
}

bool point_load(const char *path, const struct point *point, struct dataset *dataset, char error[POINT_ERROR_MAX],
                void (*progress)(uint64_t done, uint64_t of))
{
    struct search *s = calloc(1, sizeof *s);
    bool ok = false;
    memset(dataset, 0, sizeof *dataset);
    snprintf(error, POINT_ERROR_MAX, "out of memory");
    if (s == NULL) {
        return false;
    }
    s->path = path;
    s->point = point;
    s->dataset = dataset;
    s->error = error;
    s->progress = progress;
    s->index_max = UINT64_MAX;
    switch (point->locked ? ARTIFACT_DATADIR : artifact_of(path)) {
    case ARTIFACT_SNAPSHOT:
        ok = from_backup(s);
        break;
    case ARTIFACT_ARCHIVE:
        ok = from_archive(s);
        break;
    case ARTIFACT_DATADIR:
        ok = from_datadir(s);
        break;
    case ARTIFACT_NONE:
        ok = FAIL_WITH(s, "%s: %s", path, strerror(errno));
        break;
    default:
        ok = FAIL_WITH(s, "%s is neither a backup, nor an archive, nor a data directory", path);
    }
    const char *shortage = ok && dataset->store != NULL ? spill_check_loaded(dataset->store) : NULL;
    ok = ok && (shortage == NULL || FAIL_WITH(s, "%s", shortage));
    free(s);
    return ok;
}
