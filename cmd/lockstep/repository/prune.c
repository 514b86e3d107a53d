/* Points go first, so that each one that is left can be restored. The records of backups go last, so that the next run
 * completes an interrupted one. Indexes decide what a log keeps, not clocks. */
#include "cmd/lockstep/repository/prune.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/lockstep/repository/points.h"

/* Of the first point of the batch. 0: it does not have the log. */
static uint64_t index_in(const json_t *batch, const char *uuid)
{
    struct log_name name;

    for (size_t i = 0; points_log(batch, i, &name); i++) {
        if (strcmp(name.uuid, uuid) == 0) {
            return points_index(batch, 0, i);
        }
    }
    return 0;
}

/* Without the fallback to older base backups, which are about to go. */
static bool is_intact(struct storage *r, const json_t *oldest)
{
    struct log_name name;
    bool ok = true;

    for (size_t i = 0; ok && points_log(oldest, i, &name); i++) {
        const uint64_t index = points_index(oldest, 0, i);
        struct content content = {0};
        struct log_files f;
        ok = log_files_init(&f, r, name.uuid);
        const size_t n = numbers_up_to(&f.bases, index);
        ok = ok && (n == 0 || (log_files_read_base(&f, n - 1, CONTENT_BLOCKS, &content) &&
                               log_files_replay(&f, &content, index)));
        ok = ok && (content.meta.index == index || storage_fail(r, "files of the log %s are missing", name.uuid));
        content_fini(&content);
        log_files_fini(&f);
    }
    return ok;
}

static bool remove_times(struct storage *r, const char *folder, const struct numbers *times, size_t n)
{
    char file[STORAGE_FILE_MAX];
    bool ok = true;

    for (size_t i = 0; ok && i < n; i++) {
        ok = storage_remove(r, repository_timed_file(file, folder, times->at[i]));
    }
    return ok;
}

/* Removes the first `n` files of a kind, but for the last `spared` of them. */
static bool remove_files(const struct log_files *f, enum log_file kind, size_t n, size_t spared)
{
    char file[STORAGE_FILE_MAX];
    bool ok = true;

    for (size_t i = 0; ok && i + spared < n; i++) {
        ok = storage_remove(f->repository, log_files_file(f, kind, i, file));
    }
    return ok;
}

static bool remove_before(const struct log_files *f, uint64_t index)
{
    const size_t n = numbers_up_to(&f->bases, index);
    const uint64_t first = n > 0 ? f->bases.at[n - 1] + 1 : 0;

    return remove_files(f, LOG_FILE_BASE, n, 1) &&
           remove_files(f, LOG_FILE_ENTRIES, numbers_up_to(&f->entries, first), 1) &&
           remove_files(f, LOG_FILE_RUN, numbers_up_to(&f->runs, first), 1);
}

/* The oldest point lacks the log: it has ended before, or begun later. Its time of birth spares reading all points in
 * the second case, but only the points can prove the first. */
static bool remove_if_ended(const struct log_files *f, const struct numbers *kept)
{
    struct log_name name;
    uint64_t since_ms = 0;
    bool ok = log_files_read_name(f, &name, &since_ms), is_needed = since_ms >= kept->at[0];

    for (size_t i = kept->n; ok && !is_needed && i > 0; i--) {
        json_t *batch = points_read(f->repository, kept->at[i - 1]);
        ok = batch != NULL;
        is_needed = index_in(batch, f->uuid) != 0;
        json_decref(batch);
    }
    return ok && (is_needed || (remove_files(f, LOG_FILE_BASE, f->bases.n, 0) &&
                                remove_files(f, LOG_FILE_ENTRIES, f->entries.n, 0) &&
                                remove_files(f, LOG_FILE_RUN, f->runs.n, 0) && remove_files(f, LOG_FILE_NAME, 1, 0)));
}

static bool prune_logs(struct storage *r, const json_t *oldest, const struct numbers *kept)
{
    json_t *uuids = log_files_uuids(r);
    bool ok = uuids != NULL;

    for (size_t i = 0; ok && i < json_array_size(uuids); i++) {
        const char *uuid = json_string_value(json_array_get(uuids, i));
        const uint64_t index = index_in(oldest, uuid);
        struct log_files f;
        ok = log_files_init(&f, r, uuid) &&
             (index != 0 ? remove_before(&f, index) : !f.is_named || remove_if_ended(&f, kept));
        log_files_fini(&f);
    }
    json_decref(uuids);
    return ok;
}

bool prune_run(struct storage *r, unsigned keep, uint64_t *oldest_ms)
{
    struct numbers backups = {0}, points = {0};
    bool ok =
        repository_list_times(r, REPOSITORY_BACKUPS, &backups) && repository_list_times(r, REPOSITORY_POINTS, &points);
    const size_t n_old = ok && backups.n > keep ? numbers_up_to(&points, backups.at[backups.n - keep]) : points.n;

    if (n_old < points.n) {
        const struct numbers kept = {.at = points.at + n_old, .n = points.n - n_old};
        json_t *oldest = points_read(r, kept.at[0]);
        ok = oldest != NULL && is_intact(r, oldest);
        *oldest_ms = ok ? kept.at[0] : *oldest_ms;
        ok = ok && remove_times(r, REPOSITORY_POINTS, &points, n_old) && prune_logs(r, oldest, &kept) &&
             remove_times(r, REPOSITORY_BACKUPS, &backups, backups.n - keep);
        json_decref(oldest);
    }
    free(backups.at);
    free(points.at);
    return ok;
}
