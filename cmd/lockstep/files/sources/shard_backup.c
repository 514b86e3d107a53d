#include "cmd/lockstep/files/sources/shard_backup.h"

#include <string.h>

#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/sources/source.h"
#include "cmd/lockstep/repository/audit.h"
#include "cmd/lockstep/repository/points.h"

/* Finds the shard's newest log, since a shard that was recovered has had several. `newest` stays empty if it has
 * none. */
static bool find_newest_log(struct storage *r, const struct shard_wanted *wanted, struct log_files *newest)
{
    struct catalog known;
    struct audit audit = {.repository = r, .known = &known};
    uint64_t newest_ms = 0;

    json_decref(audit_read_status(r, &known));
    bool ok = audit_names(&audit);
    for (size_t i = 0; ok && i < audit.found.n_logs; i++) {
        struct log_files files;
        const struct log_name *name = &audit.found.logs[i].name;
        const uint64_t since_ms = audit.found.logs[i].since_ms;
        ok = log_files_init(&files, r, name->folder) &&
             (files.bases.n == 0 || since_ms != 0 ||
              storage_fail(r, "%s/" REPOSITORY_LOGS "/%s has lost its " LOG_NAME_FILE ": give the shard's own folder",
                           r->name, name->folder));
        if (ok && files.bases.n > 0 && since_ms > newest_ms && name->number == wanted->number &&
            strcmp(name->shard, wanted->name) == 0 && log_name_is_of(name, wanted->group, wanted->is_first_group)) {
            log_files_fini(newest);
            *newest = files;
            newest_ms = since_ms;
        } else {
            log_files_fini(&files);
        }
    }
    audit_fini(&audit);
    catalog_fini(&known);
    return ok;
}

static bool from_repository(const char *source, const struct shard_wanted *wanted, struct dataset *dataset,
                            char error[POINT_ERROR_MAX])
{
    const struct shard_wanted first = {SHARD_FIRST_NAME, 0, wanted->group, wanted->is_first_group};
    struct storage r;
    struct log_files files = {0};
    struct catalog known = {0};
    bool ok = repository_open(&r, source);

    json_decref(ok ? audit_read_status(&r, &known) : NULL);
    ok = ok && find_newest_log(&r, wanted, &files) && (files.bases.n > 0 || find_newest_log(&r, &first, &files)) &&
         (files.bases.n > 0 || storage_fail(&r, "%s has no backup of the shard %s", r.name, wanted->name)) &&
         log_files_load(&files, UINT64_MAX, dataset);

    if (ok && (listing_last(&files.entries) > dataset->meta.index ||
               catalog_last_need(&known, files.folder) > dataset->meta.index)) {
        fprintf(stderr, "lockstep: warning: the archived log of the shard %s has a gap. The data end before it\n",
                wanted->name);
    }
    (void)snprintf(error, POINT_ERROR_MAX, "%s", r.error);
    catalog_fini(&known);
    log_files_fini(&files);
    storage_fini(&r);
    return ok;
}

/* Applies the file's prepared batches that the list beside the file knows as committed. The recovery decides about the
 * others. */
static void apply_committed(const char *path, struct dataset *dataset)
{
    static struct backup_set set; /* too large for the stack */
    static char folder[PATH_MAX];
    char member[PATH_MAX], why[S3_ERROR_MAX];

    (void)snprintf(folder, sizeof folder, "%.*s", (int)(strrchr(path, '/') + 1 - path), path);
    const unsigned n = backup_set_read(&set, folder, why) ? set.n : 0;
    for (unsigned i = 0; i < n; i++) {
        backup_set_member(&set, i, member);
        const bool is_named = strcmp(member, path) == 0 && backup_set_names(&set, i, &dataset->meta, why);
        for (unsigned source = 0; is_named && source < STORE_BATCH_SOURCES; source++) {
            if (set.shards[i].commits.has[source]) {
                store_prepared_resolve(dataset->store, source, true);
            }
        }
    }
}

/* A partial backup has no list, and its files are where a complete one has them. */
static bool from_set(const char *source, const struct shard_wanted *wanted, struct dataset *dataset,
                     char error[POINT_ERROR_MAX])
{
    static struct backup_set set; /* too large for the stack */
    const char *slash = source[strlen(source) - 1] == '/' ? "" : "/";
    char path[PATH_MAX], why[S3_ERROR_MAX];
    const bool is_listed = backup_set_read(&set, source, why);
    const char *folder = is_listed && set.is_sharded ? "" : wanted->group;

    if (is_listed && !set.is_sharded && !set.has_sets) {
        (void)snprintf(path, sizeof path, "%s%s%s.snap", source, slash, wanted->group);
    } else {
        (void)snprintf(path, sizeof path, "%s%s%s%sshard-%u.snap", source, slash, folder, folder[0] != '\0' ? "/" : "",
                       wanted->number);
    }
    const bool ok = source_load(path, &(struct point){0}, dataset, error);
    if (ok && store_prepared(dataset->store) != NULL) {
        apply_committed(path, dataset);
    }
    return ok;
}

bool shard_backup_load(const char *source, const struct shard_wanted *wanted, struct dataset *dataset,
                       char error[POINT_ERROR_MAX])
{
    *dataset = (struct dataset){0};
    return repository_is_named(source)   ? from_repository(source, wanted, dataset, error)
           : backup_set_is_named(source) ? from_set(source, wanted, dataset, error)
                                         : source_load(source, &(struct point){0}, dataset, error);
}

/* True if the repository predates the group: its newest restore point lacks the group, and so do its base backups,
 * which may be newer than that point. */
static bool repository_predates(const char *source, const char *group)
{
    struct storage r;
    struct log_files files = {0};
    struct log_name name;
    size_t point;
    json_t *batch = repository_open(&r, source) ? points_find(&r, UINT64_MAX, &point) : NULL;
    bool does = batch != NULL &&
                find_newest_log(&r, &(struct shard_wanted){.name = SHARD_FIRST_NAME, .group = group}, &files) &&
                files.bases.n == 0;

    for (size_t i = 0; does && points_log(batch, i, &name); i++) {
        does = strcmp(name.group, group) != 0;
    }
    json_decref(batch);
    log_files_fini(&files);
    storage_fini(&r);
    return does;
}

enum shard_backup_cover shard_backup_cover(const char *source, const char *group)
{
    static struct backup_set set; /* too large for the stack */
    char why[S3_ERROR_MAX];

    if (repository_is_named(source)) {
        return repository_predates(source, group) ? BACKUP_PREDATES_GROUP : BACKUP_MAY_HAVE_GROUP;
    }
    if (!backup_set_is_named(source)) {
        return BACKUP_OF_ONE_GROUP;
    }
    if (!backup_set_read(&set, source, why)) {
        return BACKUP_MAY_HAVE_GROUP;
    }
    for (unsigned i = 0; !set.is_sharded && i < set.n; i++) {
        if (strcmp(set.groups[i], group) == 0) {
            return BACKUP_MAY_HAVE_GROUP;
        }
    }
    return set.is_sharded ? BACKUP_OF_ONE_GROUP : BACKUP_PREDATES_GROUP;
}
