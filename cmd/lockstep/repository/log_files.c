#include "cmd/lockstep/repository/log_files.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/files/archive_file.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/continuity/log_end.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"

#define NAME_FILE "log.json"
#define RUN_FORMAT "run-%016" PRIx64

static bool is_uuid(const char *text)
{
    return strlen(text) == NODE_GROUP_UUID_BYTES - 1 && text[strspn(text, "0123456789abcdef")] == '\0';
}

json_t *log_name_pack(const struct log_name *name)
{
    char history[HISTORY_TEXT_BYTES];

    history_id_format(name->history, history);
    return json_pack("{s:s, s:s, s:i, s:s, s:s*}", "uuid", name->uuid, "shard", name->shard, "number",
                     (int)name->number, "group", name->group, "history", name->history != 0 ? history : NULL);
}

bool log_name_unpack(const json_t *object, struct log_name *name)
{
    (void)snprintf(name->uuid, sizeof name->uuid, "%s", shard_text(object, "uuid"));
    (void)snprintf(name->shard, sizeof name->shard, "%s", shard_text(object, "shard"));
    (void)snprintf(name->group, sizeof name->group, "%s", shard_text(object, "group"));
    name->number = (unsigned)shard_number(object, "number");
    name->history = history_id_parse(shard_text(object, "history"));
    return is_uuid(name->uuid) && shard_name_is_valid(name->shard);
}

bool log_name_is_of(const struct log_name *name, const char *group, bool is_first)
{
    return strcmp(name->group, group) == 0 || (is_first && name->group[0] == '\0');
}

void log_name_uuid(const struct log_name *name, uint8_t uuid[16])
{
    for (size_t i = 0; i < 16; i++) {
        uuid[i] = (uint8_t)strtoul((char[]){name->uuid[2 * i], name->uuid[2 * i + 1], '\0'}, NULL, 16);
    }
}

const char *log_name_title(const struct log_name *name, char title[LOG_TITLE_MAX])
{
    (void)snprintf(title, LOG_TITLE_MAX, "shard %s%s%s", name->shard, name->group[0] != '\0' ? ", group " : "",
                   name->group);
    return title;
}

static void uuid_cb(void *ctx, const char *name, uint64_t stamp)
{
    (void)stamp;
    if (is_uuid(name)) {
        (void)json_array_append_new(ctx, json_string(name));
    }
}

json_t *log_files_uuids(struct storage *repository)
{
    json_t *uuids = json_array();

    if (!storage_list(repository, REPOSITORY_LOGS, uuid_cb, uuids)) {
        json_decref(uuids);
        return NULL;
    }
    return uuids;
}

static void file_cb(void *ctx, const char *name, uint64_t stamp)
{
    (void)stamp;
    struct log_files *f = ctx;
    char run[ARCHIVE_NAME_BYTES];
    uint64_t index, term;

    f->is_named = f->is_named || strcmp(name, NAME_FILE) == 0;
    if (snapshot_name_parse(name, &index, &term)) {
        numbers_add(&f->bases, index);
        numbers_add(&f->terms, term);
    } else if (archive_name_parse(name, &index)) {
        numbers_add(&f->entries, index);
    } else if (sscanf(name, "run-%16" SCNx64, &index) == 1 && snprintf(run, sizeof run, RUN_FORMAT, index) > 0 &&
               strcmp(run, name) == 0) {
        numbers_add(&f->runs, index);
    }
}

bool log_files_init(struct log_files *f, struct storage *repository, const char *uuid)
{
    char folder[STORAGE_FILE_MAX];

    *f = (struct log_files){.repository = repository};
    (void)snprintf(f->uuid, sizeof f->uuid, "%s", uuid);
    (void)snprintf(folder, sizeof folder, REPOSITORY_LOGS "/%s", f->uuid);
    return storage_list(repository, folder, file_cb, f) && ((numbers_sort(&f->bases) && numbers_sort(&f->terms) &&
                                                             numbers_sort(&f->entries) && numbers_sort(&f->runs)) ||
                                                            storage_fail(repository, "out of memory"));
}

void log_files_fini(struct log_files *f)
{
    free(f->bases.at);
    free(f->terms.at);
    free(f->entries.at);
    free(f->runs.at);
    *f = (struct log_files){0};
}

static const char *file_of(const struct log_files *f, const char *name, char file[STORAGE_FILE_MAX])
{
    (void)snprintf(file, STORAGE_FILE_MAX, REPOSITORY_LOGS "/%s/%.64s", f->uuid, name);
    return file;
}

const char *log_files_file(const struct log_files *f, enum log_file kind, size_t i, char file[STORAGE_FILE_MAX])
{
    char name[SNAPSHOT_NAME_BYTES] = NAME_FILE;

    if (kind == LOG_FILE_BASE) {
        snapshot_name_format(name, f->bases.at[i], f->terms.at[i], "");
    } else if (kind == LOG_FILE_ENTRIES) {
        archive_name_format(name, f->entries.at[i]);
    } else if (kind == LOG_FILE_RUN) {
        (void)snprintf(name, sizeof name, RUN_FORMAT, f->runs.at[i]);
    }
    return file_of(f, name, file);
}

static bool file_fail(const struct log_files *f, const char *file, const char *why)
{
    return storage_fail(f->repository, "%s/%s: %s", f->repository->name, file, why);
}

bool log_files_read_name(const struct log_files *f, struct log_name *name, uint64_t *since_ms)
{
    char file[STORAGE_FILE_MAX];
    json_t *object = storage_read_json(f->repository, file_of(f, NAME_FILE, file));

    *since_ms = shard_number(object, "since_ms");
    const bool ok =
        object != NULL && ((log_name_unpack(object, name) && *since_ms != 0) || file_fail(f, file, "it is damaged"));
    json_decref(object);
    return ok;
}

bool log_files_write_name(struct log_files *f, const struct log_name *name, uint64_t since_ms)
{
    char file[STORAGE_FILE_MAX];
    json_t *object = log_name_pack(name);

    (void)json_object_set_new(object, "since_ms", json_integer((json_int_t)since_ms));
    const bool ok = storage_write_json(f->repository, file_of(f, NAME_FILE, file), object);
    f->is_named = f->is_named || ok;
    return ok;
}

bool log_files_begin_run(struct log_files *f, const struct log_name *name, uint64_t first)
{
    char file[STORAGE_FILE_MAX];

    numbers_add(&f->runs, first);
    if (f->runs.is_incomplete) {
        return storage_fail(f->repository, "out of memory");
    }
    return (f->is_named || log_files_write_name(f, name, wall_ms())) &&
           storage_write_json(f->repository, log_files_file(f, LOG_FILE_RUN, f->runs.n - 1, file), json_object());
}

bool log_files_put(const struct log_files *f, const char *name)
{
    char file[STORAGE_FILE_MAX], path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", f->repository->scratch, name);
    return storage_put(f->repository, file_of(f, name, file), path);
}

static bool is_ours(const struct log_files *f, const uint8_t cluster[16])
{
    char uuid[NODE_GROUP_UUID_BYTES];

    hex_format(uuid, cluster, 16);
    return strcmp(uuid, f->uuid) == 0;
}

bool log_files_read_base(const struct log_files *f, size_t i, enum content_depth depth, struct content *content)
{
    char file[STORAGE_FILE_MAX], error[FILE_ENV_ERROR_MAX];
    const char *path = storage_get(f->repository, log_files_file(f, LOG_FILE_BASE, i, file));

    *content = (struct content){0};
    if (path == NULL) {
        return false;
    }
    struct env *env = file_env_new(&(struct file_env_config){.file = path, .mode = FILE_ENV_FROZEN}, error);
    if (env == NULL) {
        return file_fail(f, file, error);
    }
    const bool ok = content_read(content, env, "snapshot", depth, progress_show) || file_fail(f, file, content->error);
    progress_clear();
    file_env_free(env);
    return ok && ((is_ours(f, content->meta.cluster) && content->meta.index == f->bases.at[i]) ||
                  file_fail(f, file, "it is of another log, or was renamed"));
}

/* NULL, or why the entries can't be applied. */
static const char *apply_all(struct archive_reader *reader, struct content *content, uint64_t last)
{
    enum archive_end end = ARCHIVE_MORE;
    struct wal_entry entry;

    while (content->meta.index < last && (end = archive_reader_next(reader, &entry)) == ARCHIVE_MORE) {
        if (entry.index <= content->meta.index) {
            continue;
        }
        if (content->store != NULL && !content_apply(content, &entry)) {
            return content->error;
        }
        content->meta.index = entry.index;
        content->meta.term = entry.term;
        if (content->store == NULL) {
            content->end.digest = log_entry_digest(&entry);
        }
    }
    if (end == ARCHIVE_MORE || end == ARCHIVE_SEALED) {
        return NULL;
    }
    return "it is damaged, cut short or unreadable. Restore points before it, and after the next backup, don't need it";
}

static bool replay_file(const struct log_files *f, size_t i, struct content *content, uint64_t last)
{
    char file[STORAGE_FILE_MAX], error[ARCHIVE_ERROR_MAX];
    const char *path = storage_get(f->repository, log_files_file(f, LOG_FILE_ENTRIES, i, file)), *why = error;

    if (path == NULL) {
        return false;
    }
    struct archive_reader *reader = archive_reader_open(path, error);
    if (reader != NULL) {
        const struct archive_head *head = archive_reader_head(reader);
        why = is_ours(f, head->cluster) && head->first_index == f->entries.at[i]
                  ? apply_all(reader, content, last)
                  : "it is of another log, or was renamed";
    }
    archive_reader_close(reader);
    content->status = why != NULL ? SNAPSHOT_DAMAGED : SNAPSHOT_OK;
    return why == NULL || file_fail(f, file, why);
}

bool log_files_replay(const struct log_files *f, struct content *content, uint64_t last)
{
    const size_t runs = numbers_up_to(&f->runs, content->meta.index + 1);
    size_t i = numbers_up_to(&f->entries, content->meta.index + 1);
    bool ok = true;

    i -= i > 0 && (runs == 0 || f->entries.at[i - 1] >= f->runs.at[runs - 1]); /* that file may hold the next entry */
    struct progress progress = {
        .of = numbers_up_to(&f->entries, last) - i, .begun_ms = now_ms(), .things = "log files"};
    for (; ok && i < f->entries.n && f->entries.at[i] <= content->meta.index + 1 && content->meta.index < last; i++) {
        ok = replay_file(f, i, content, last);
        progress.n = ++progress.done;
        progress_bar(&progress);
    }
    progress_clear();
    return ok;
}

bool log_files_load(const struct log_files *f, uint64_t last, struct content *content)
{
    struct storage *r = f->repository;
    const size_t n = numbers_up_to(&f->bases, last);
    bool ok = storage_fail(r, "%s/" REPOSITORY_LOGS "/%s has no base backup from before that point", r->name, f->uuid);

    *content = (struct content){0};
    for (size_t i = n; !ok && i > 0; i--) {
        if (i < n) {
            fprintf(stderr, "lockstep: using an older base backup (%s)\n", r->error);
            content_fini(content);
        }
        ok = log_files_read_base(f, i - 1, CONTENT_LOADED, content);
    }
    return ok && log_files_replay(f, content, last) &&
           (last == UINT64_MAX || content->meta.index == last ||
            storage_fail(r, "%s/" REPOSITORY_LOGS "/%s lacks the file with entry %" PRIu64 ": choose another time",
                         r->name, f->uuid, content->meta.index + 1));
}

bool log_files_compare(const struct log_files *f, const struct content *replayed, const struct content *base)
{
    const bool has_digests = replayed->store != NULL && base->meta.digest_formula == STORE_DIGEST_FORMULA;

    return (replayed->meta.term == base->meta.term &&
            (!has_digests || store_digest(replayed->store) == base->end.digest)) ||
           storage_fail(f->repository,
                        "the archived log leads to other data than the base backup up to entry %" PRIu64
                        ": run lockstep check",
                        base->meta.index);
}
