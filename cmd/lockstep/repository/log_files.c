#include "cmd/lockstep/repository/log_files.h"

#include <inttypes.h>
#include <string.h>

#include "base/text.h"
#include "cmd/files/archive_file.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"

#define RUN_FORMAT "run-%016" PRIx64

static void folder_cb(void *ctx, const char *name, uint64_t stamp)
{
    (void)stamp;
    if (log_folder_is_valid(name)) {
        (void)json_array_append_new(ctx, json_string(name));
    }
}

json_t *log_files_folders(struct storage *repository)
{
    json_t *folders = json_array();

    if (!storage_list(repository, REPOSITORY_LOGS, folder_cb, folders)) {
        json_decref(folders);
        return NULL;
    }
    return folders;
}

static void file_cb(void *ctx, const char *name, uint64_t stamp)
{
    struct log_files *f = ctx;
    char run[ARCHIVE_NAME_BYTES];
    uint64_t index, term;

    f->is_named = f->is_named || strcmp(name, LOG_NAME_FILE) == 0;
    if (snapshot_name_parse(name, &index, &term)) {
        listing_add(&f->bases, (struct listed){index, stamp, term});
    } else if (archive_name_parse(name, &index)) {
        listing_add(&f->entries, (struct listed){.key = index, .stamp = stamp});
    } else if (sscanf(name, "run-%16" SCNx64, &index) == 1 && snprintf(run, sizeof run, RUN_FORMAT, index) > 0 &&
               strcmp(run, name) == 0) {
        listing_add(&f->runs, (struct listed){.key = index});
    }
}

bool log_files_init(struct log_files *f, struct storage *repository, const char *folder)
{
    char path[STORAGE_FILE_MAX];

    *f = (struct log_files){.repository = repository};
    (void)snprintf(f->folder, sizeof f->folder, "%s", folder);
    memcpy(f->uuid, f->folder, sizeof f->uuid - 1);
    (void)snprintf(path, sizeof path, REPOSITORY_LOGS "/%s", f->folder);
    return storage_list(repository, folder[0] != '\0' ? path : "", file_cb, f) &&
           ((listing_sort(&f->bases) && listing_sort(&f->entries) && listing_sort(&f->runs)) ||
            storage_fail(repository, "out of memory"));
}

void log_files_fini(struct log_files *f)
{
    free(f->bases.at);
    free(f->entries.at);
    free(f->runs.at);
    *f = (struct log_files){0};
}

static const char *file_of(const struct log_files *f, const char *name, char file[STORAGE_FILE_MAX])
{
    (void)snprintf(file, STORAGE_FILE_MAX, f->folder[0] != '\0' ? REPOSITORY_LOGS "/%s/%.64s" : "%s%.64s", f->folder,
                   name);
    return file;
}

const char *log_files_file(const struct log_files *f, enum log_file kind, size_t i, char file[STORAGE_FILE_MAX])
{
    char name[SNAPSHOT_NAME_BYTES] = LOG_NAME_FILE;

    if (kind == LOG_FILE_BASE) {
        snapshot_name_format(name, f->bases.at[i].key, f->bases.at[i].term, "");
    } else if (kind == LOG_FILE_ENTRIES) {
        archive_name_format(name, f->entries.at[i].key);
    } else if (kind == LOG_FILE_RUN) {
        (void)snprintf(name, sizeof name, RUN_FORMAT, f->runs.at[i].key);
    }
    return file_of(f, name, file);
}

static bool fail_damaged(const struct log_files *f, const char *file, const char *why)
{
    return storage_fail_file(f->repository, STORAGE_DAMAGED, file, why);
}

static bool fail_dataset(const struct log_files *f, const char *file, const struct dataset *dataset,
                         enum storage_failure otherwise)
{
    const enum storage_failure failure = dataset->status == SNAPSHOT_VERSION     ? STORAGE_NEWER
                                         : dataset->status == SNAPSHOT_DAMAGED   ? STORAGE_DAMAGED
                                         : dataset->status == SNAPSHOT_NO_MEMORY ? STORAGE_NO_MEMORY
                                                                                 : otherwise;

    return storage_fail_file(f->repository, failure, file, dataset->error);
}

bool log_files_fail_entries(const struct log_files *f, const char *file, const char *error)
{
    return archive_error_is_newer(error)
               ? storage_fail_file(f->repository, STORAGE_NEWER, file, "a newer version wrote it: use that version")
               : fail_damaged(f, file, error);
}

bool log_files_is_loss(const struct storage *r)
{
    return r->failure == STORAGE_ABSENT || r->failure == STORAGE_DAMAGED;
}

bool log_files_begin_run(struct log_files *f, uint64_t first)
{
    char file[STORAGE_FILE_MAX];

    listing_add(&f->runs, (struct listed){.key = first});
    if (f->runs.is_incomplete) {
        return storage_fail(f->repository, "out of memory");
    }
    return storage_write_json(f->repository, log_files_file(f, LOG_FILE_RUN, f->runs.n - 1, file), json_object());
}

bool log_files_put(const struct log_files *f, const char *name)
{
    char file[STORAGE_FILE_MAX], path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", f->repository->scratch, name);
    return storage_put(f->repository, file_of(f, name, file), path);
}

bool log_files_is_ours(const struct log_files *f, const uint8_t cluster[16])
{
    char uuid[NODE_GROUP_UUID_BYTES];

    hex_format(uuid, cluster, 16);
    return f->uuid[0] == '\0' || strcmp(uuid, f->uuid) == 0;
}

bool log_files_excuse(const struct storage *r, char *denied)
{
    const bool is_excused = denied != NULL && r->failure == STORAGE_DENIED;

    if (is_excused) {
        memcpy(denied, r->error, STORAGE_ERROR_MAX);
    }
    return is_excused;
}

bool log_files_open(const struct log_files *f, enum log_file kind, size_t i)
{
    char file[STORAGE_FILE_MAX];

    const bool is_open = storage_check_key(f->repository, log_files_file(f, kind, i, file)) ||
                         (f->repository->failure == STORAGE_KEY && !storage_encrypts());
    f->repository->has_opened_data = f->repository->has_opened_data || is_open;
    return is_open || log_files_excuse(f->repository, f->denied);
}

bool log_files_read_base(const struct log_files *f, size_t i, enum dataset_depth depth, struct dataset *dataset)
{
    char file[STORAGE_FILE_MAX], error[FILE_ENV_ERROR_MAX];

    *dataset = (struct dataset){0};
    if (f->sample != 0) {
        dataset->meta.index = f->bases.at[i].key;
        return log_files_open(f, LOG_FILE_BASE, i);
    }
    const char *path = storage_get(f->repository, log_files_file(f, LOG_FILE_BASE, i, file));
    if (path == NULL) {
        return false;
    }
    struct env *env = file_env_new(&(struct file_env_config){.file = path, .mode = FILE_ENV_FROZEN}, error);
    if (env == NULL) {
        return storage_fail_file(f->repository, STORAGE_FAILED, file, error);
    }
    const bool ok =
        dataset_read(dataset, env, "snapshot", depth, progress_show) || fail_dataset(f, file, dataset, STORAGE_FAILED);
    progress_clear();
    file_env_free(env);
    return ok && ((log_files_is_ours(f, dataset->meta.cluster) && dataset->meta.index == f->bases.at[i].key) ||
                  fail_damaged(f, file, "it is of another log, or was renamed"));
}

static bool apply_all(const struct log_files *f, const char *file, struct archive_reader *reader,
                      struct dataset *dataset, uint64_t last)
{
    enum archive_end end = ARCHIVE_MORE;
    struct wal_entry entry;

    while (dataset->meta.index < last && (end = archive_reader_next(reader, &entry)) == ARCHIVE_MORE) {
        if (entry.index <= dataset->meta.index) {
            continue;
        }
        if (dataset->store != NULL && !dataset_apply(dataset, &entry)) {
            return fail_dataset(f, file, dataset, STORAGE_DAMAGED);
        }
        dataset->meta.index = entry.index;
        dataset->meta.term = entry.term;
    }
    if (end == ARCHIVE_MORE || end == ARCHIVE_SEALED) {
        return true;
    }
    if (archive_error_is_newer(archive_reader_error(reader))) {
        return log_files_fail_entries(f, file, archive_reader_error(reader));
    }
    return fail_damaged(
        f, file,
        "it is damaged, cut short or unreadable. Restore points before it, and after the next backup, don't need it");
}

bool log_files_replay_file(const struct log_files *f, size_t i, struct dataset *dataset, uint64_t last)
{
    char file[STORAGE_FILE_MAX], error[ARCHIVE_ERROR_MAX];
    const char *path = storage_get(f->repository, log_files_file(f, LOG_FILE_ENTRIES, i, file));

    if (path == NULL) {
        return false;
    }
    struct archive_reader *reader = archive_reader_open(path, error);
    if (reader == NULL) {
        return log_files_fail_entries(f, file, error);
    }
    const struct archive_head *head = archive_reader_head(reader);
    const bool ok = log_files_is_ours(f, head->cluster) && head->first_index == f->entries.at[i].key
                        ? apply_all(f, file, reader, dataset, last)
                        : fail_damaged(f, file, "it is of another log, or was renamed");
    archive_reader_close(reader);
    return ok;
}

/* Pretends to replay file `i`, and opens it if it is in the sample, which includes the first and the last file. */
static bool sample_file(const struct log_files *f, size_t i, const struct progress *replay, struct dataset *dataset,
                        uint64_t last)
{
    const uint64_t end = i + 1 < f->entries.n ? f->entries.at[i + 1].key - 1 : last;
    const uint64_t step = replay->of / (f->sample + 1) + 1;

    dataset->meta.index = end < last ? end : last;
    return (replay->done % step != 0 && end < last) || log_files_open(f, LOG_FILE_ENTRIES, i);
}

bool log_files_replay(const struct log_files *f, struct dataset *dataset, uint64_t last)
{
    const size_t runs = listing_up_to(&f->runs, dataset->meta.index + 1);
    size_t i = listing_up_to(&f->entries, dataset->meta.index + 1);
    bool ok = true;

    i -= i > 0 &&
         (runs == 0 || f->entries.at[i - 1].key >= f->runs.at[runs - 1].key); /* that file may hold the next entry */
    struct progress progress = {
        .of = listing_up_to(&f->entries, last) - i, .begun_ms = now_ms(), .things = "log files"};
    for (; ok && i < f->entries.n && f->entries.at[i].key <= dataset->meta.index + 1 && dataset->meta.index < last;
         i++) {
        ok = f->sample != 0 ? sample_file(f, i, &progress, dataset, last) : log_files_replay_file(f, i, dataset, last);
        progress.n = ++progress.done;
        progress_bar(&progress);
    }
    progress_clear();
    return ok;
}

/* Loads the newest readable one of the first `*n` base backups, sets `*n` to its position, and replays up to `last`. */
static bool load_from(const struct log_files *f, size_t *n, uint64_t last, struct dataset *dataset)
{
    while (!log_files_read_base(f, --*n, DATASET_LOADED, dataset)) {
        if (*n == 0) {
            return false;
        }
        fprintf(stderr, "lockstep: " LOG_FILES_FALLBACK " (%s)\n", f->repository->error);
        dataset_fini(dataset);
    }
    return log_files_replay(f, dataset, last);
}

bool log_files_load(const struct log_files *f, uint64_t last, struct dataset *dataset)
{
    struct storage *r = f->repository;
    size_t n = listing_up_to(&f->bases, last);

    *dataset = (struct dataset){0};
    if (n == 0) {
        return storage_fail(r, "%s/" REPOSITORY_LOGS "/%s has no base backup from before that point", r->name,
                            f->folder);
    }
    bool ok = load_from(f, &n, last, dataset);
    if (ok && last != UINT64_MAX && dataset->meta.index < last && n > 0) { /* an earlier file may overlap the gap */
        dataset_fini(dataset);
        ok = load_from(f, &n, last, dataset);
    }
    return ok && (last == UINT64_MAX || dataset->meta.index == last ||
                  storage_fail(r,
                               "%s/" REPOSITORY_LOGS "/%s lacks the file with entry %" PRIu64
                               ": choose a time that lockstep autobackup --status offers",
                               r->name, f->folder, dataset->meta.index + 1));
}

bool log_files_compare(const struct log_files *f, const struct dataset *replayed, const struct dataset *base)
{
    const bool has_digests = replayed->store != NULL && base->meta.digest_formula == STORE_DIGEST_FORMULA;

    return (replayed->meta.term == base->meta.term &&
            (!has_digests || store_digest(replayed->store) == base->end.digest)) ||
           storage_fail(f->repository,
                        "the archived log leads to other data than the base backup up to entry %" PRIu64
                        ": run lockstep check",
                        base->meta.index);
}
