#include "cmd/lockstep/files/sources/backup_set.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/lockstep/files/sources/source.h"
#include "consensus/members/region.h"

/* This file marks a directory as an unfinished backup. At the end it becomes the list of the set's members. */
#define UNFINISHED_LIST BACKUP_SET_LIST ".part"
#define VERSION_GROUPS 1u
#define VERSION_SHARDS 2u
#define VERSION_SETS 3u
#define NO_SLOTS "-"
#define COMMITS "+" /* before the slots */
#define FIRST_SHARD "shard-0"

static void path_in(const char *set_name, const char *file, const char *ending, char path[PATH_MAX])
{
    const size_t len = strlen(set_name);

    (void)snprintf(path, PATH_MAX, "%s%s%s%s", set_name, len > 0 && set_name[len - 1] == '/' ? "" : "/", file, ending);
}

void backup_set_member(const struct backup_set *set, unsigned i, char path[PATH_MAX])
{
    path_in(set->name, set->groups[i], set->has_sets ? "/" : ".snap", path);
}

static bool has_file(const char *dir, const char *file)
{
    char path[PATH_MAX];

    path_in(dir, file, "", path);
    return access(path, F_OK) == 0;
}

bool backup_set_is_local(const char *name)
{
    return !storage_name_is_remote(name) && (has_file(name, BACKUP_SET_LIST) || has_file(name, UNFINISHED_LIST));
}

bool backup_set_is_named(const char *name)
{
    return backup_set_is_local(name) ||
           (storage_name_is_remote(name) && name[strlen(name) - 1] == '/' && !source_is_remote_archive(name));
}

bool backup_set_names(const struct backup_set *set, unsigned i, const struct snapshot_meta *meta,
                      char error[S3_ERROR_MAX])
{
    const struct backup_shard *shard = &set->shards[i];

    (void)snprintf(error, S3_ERROR_MAX,
                   "it is not of this backup: it ends with entry %" PRIu64 " of term %" PRIu64 ", and " BACKUP_SET_LIST
                   " names entry %" PRIu64 " of term %" PRIu64,
                   meta->index, meta->term, shard->index, shard->term);
    return !set->is_sharded || (meta->index == shard->index && meta->term == shard->term);
}

bool backup_set_covers_slots(const struct backup_set *set)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        unsigned n = 0;
        for (unsigned i = 0; i < set->n; i++) {
            n += slot_set_has(&set->shards[i].slots, slot);
        }
        if (n != 1) {
            return false;
        }
    }
    return true;
}

static bool fail(const char *path, char error[S3_ERROR_MAX])
{
    (void)snprintf(error, S3_ERROR_MAX, "%.400s: %s", path, strerror(errno));
    return false;
}

static bool shard_parse(FILE *list, struct backup_shard *shard)
{
    static char slots[1 + 70000];
    static_assert(SLOT_SET_TEXT_MAX + 5 * STORE_BATCH_SOURCES <= sizeof slots, "the width below is enough");

    if (fscanf(list, "%20" SCNu64 " %20" SCNu64 " %70000s ", &shard->index, &shard->term, slots) != 3) {
        return false;
    }
    char *text = slots;
    shard->commits = (struct store_sources){{false}};
    while (text[0] == COMMITS[0]) { /* "+SOURCE:", or only "+" for source 0 */
        char *end = NULL;
        const unsigned long source = strtoul(++text, &end, 10);
        if (end[0] == ':' && source >= STORE_BATCH_SOURCES) {
            return false;
        }
        shard->commits.has[end[0] == ':' ? source : 0] = true;
        text = end[0] == ':' ? end + 1 : text;
    }
    return strcmp(text, NO_SLOTS) == 0 || slot_set_parse(&shard->slots, (struct iovec){text, strlen(text)});
}

static bool list_parse(FILE *list, struct backup_set *set)
{
    unsigned version = 0;
    bool ok = fscanf(list, "lockstep-backup %9u %9u ", &version, &set->n) == 2 && version >= VERSION_GROUPS &&
              version <= VERSION_SETS && set->n > 0 &&
              set->n <= (version == VERSION_SHARDS ? STORE_SHARDS_MAX : NODE_GROUPS_MAX);

    set->is_newer = version > VERSION_SETS;
    set->is_sharded = version == VERSION_SHARDS;
    set->has_sets = version == VERSION_SETS;
    for (unsigned i = 0; ok && i < set->n; i++) {
        ok = fscanf(list, "%16s ", set->groups[i]) == 1 && region_group_name_is_valid(set->groups[i]) &&
             (!set->is_sharded || shard_parse(list, &set->shards[i]));
    }
    return ok && fgetc(list) == EOF && (!set->is_sharded || backup_set_covers_slots(set));
}

/* Gives the description of a partial backup (json_decref), or NULL if `name` is not one. */
static json_t *partial_read(const char *name)
{
    struct storage folder;
    json_t *partial = storage_init(&folder, name) ? storage_read_json(&folder, BACKUP_SET_PARTIAL) : NULL;

    storage_fini(&folder);
    return partial;
}

/* If the backup is partial, replaces `error` with an explanation of that. */
static void partial_explain(const char *name, char error[S3_ERROR_MAX])
{
    json_t *partial = partial_read(name);
    const json_t *missing = json_object_get(partial, "missing");

    for (size_t i = 0; json_is_string(json_array_get(missing, i)); i++) {
        const size_t len = i > 0 ? strlen(error) : 0;
        (void)snprintf(error + len, S3_ERROR_MAX - len, "%s%s", i > 0 ? "; " : "this backup is incomplete: it lacks ",
                       json_string_value(json_array_get(missing, i)));
    }
    json_decref(partial);
}

bool backup_set_end_partial(const struct backup_set *set, json_t *saved, json_t *missing, char error[S3_ERROR_MAX])
{
    struct storage folder;
    bool ok = storage_init(&folder, set->name);

    ok = ok &&
         storage_write_json(&folder, BACKUP_SET_PARTIAL, json_pack("{s:O, s:O}", "saved", saved, "missing", missing));
    (void)snprintf(error, S3_ERROR_MAX, "%s", folder.error);
    storage_fini(&folder);
    return ok;
}

bool backup_set_read(struct backup_set *set, const char *name, char error[S3_ERROR_MAX])
{
    char path[PATH_MAX];
    struct storage storage;
    size_t len = 0;
    bool ok = false;

    *set = (struct backup_set){.name = name};
    path_in(name, BACKUP_SET_LIST, "", path);
    char *text = storage_init_absolute(&storage, path) ? storage_read(&storage, path, &len) : NULL;
    FILE *list = text != NULL ? fmemopen(text, len, "r") : NULL;
    if (list != NULL) {
        ok = list_parse(list, set);
        (void)snprintf(error, S3_ERROR_MAX, "its file " BACKUP_SET_LIST " %s",
                       set->is_newer ? "was written by a newer version: use that version" : "is damaged");
        (void)fclose(list);
    } else if (has_file(name, UNFINISHED_LIST)) {
        (void)snprintf(error, S3_ERROR_MAX, "this backup is incomplete: run the same lockstep backup again");
    } else {
        (void)snprintf(error, S3_ERROR_MAX, "%.400s: %.590s", path, text != NULL ? "out of memory" : storage.error);
    }
    free(text);
    storage_fini(&storage);
    if (!ok) {
        partial_explain(name, error);
    }
    return ok;
}

static bool read_for(struct backup_set *set, const char *name, const struct backup_set_visitor *visitor)
{
    char error[S3_ERROR_MAX];
    const bool ok = backup_set_read(set, name, error);

    if (!ok) {
        visitor->fault(visitor->ctx, set, error);
    }
    return ok;
}

void backup_set_visit(const char *name, const struct backup_set_visitor *visitor)
{
    static struct backup_set outer, inner; /* too large for the stack */
    char member[PATH_MAX], path[PATH_MAX];
    const unsigned n = read_for(&outer, name, visitor) ? outer.n : 0;
    json_t *partial = n == 0 ? partial_read(name) : NULL;
    const json_t *saved = json_object_get(partial, "saved");

    for (size_t i = 0; json_is_string(json_array_get(saved, i)); i++) {
        outer.is_sharded = false;
        path_in(name, json_string_value(json_array_get(saved, i)), "", path);
        visitor->file(visitor->ctx, &outer, 0, path);
    }
    json_decref(partial);
    for (unsigned i = 0; i < n; i++) {
        backup_set_member(&outer, i, member);
        if (!outer.has_sets) {
            visitor->file(visitor->ctx, &outer, i, member);
        } else if (read_for(&inner, member, visitor)) {
            for (unsigned k = 0; k < inner.n; k++) {
                backup_set_member(&inner, k, path);
                visitor->file(visitor->ctx, &inner, k, path);
            }
        }
    }
}

static void shard_write(FILE *list, const struct backup_shard *shard)
{
    char slots[SLOT_SET_TEXT_MAX];

    (void)fprintf(list, " %" PRIu64 " %" PRIu64 " ", shard->index, shard->term);
    for (unsigned source = 1; source < STORE_BATCH_SOURCES; source++) {
        if (shard->commits.has[source]) {
            (void)fprintf(list, COMMITS "%u:", source);
        }
    }
    (void)fprintf(list, "%s%s", shard->commits.has[0] ? COMMITS : "",
                  slot_set_format(&shard->slots, slots) > 0 ? slots : NO_SLOTS);
}

static bool list_write(const struct backup_set *set, const char *path, char error[S3_ERROR_MAX])
{
    FILE *list = fopen(path, "we");

    if (list == NULL) {
        return fail(path, error);
    }
    (void)fprintf(list, "lockstep-backup %u %u\n",
                  set->has_sets     ? VERSION_SETS
                  : set->is_sharded ? VERSION_SHARDS
                                    : VERSION_GROUPS,
                  set->n);
    for (unsigned i = 0; i < set->n; i++) {
        (void)fputs(set->groups[i], list);
        if (set->is_sharded) {
            shard_write(list, &set->shards[i]);
        }
        (void)fputc('\n', list);
    }
    const bool ok = (fflush(list) == 0 && fsync(fileno(list)) == 0) || fail(path, error);
    (void)fclose(list);
    return ok;
}

/* Formats the path of the file that a backup writes before all others. */
static void first_file(const struct backup_set *set, char path[PATH_MAX])
{
    path_in(set->name, set->is_sharded ? FIRST_SHARD : set->groups[0],
            set->has_sets ? "/" FIRST_SHARD ".snap" : ".snap", path);
}

/* Begins a set in an object storage. An earlier attempt can't be continued, since its objects may be of any age, and
 * objects are never replaced. */
static bool objects_begin(const struct backup_set *set, char error[S3_ERROR_MAX])
{
    char path[PATH_MAX];
    struct storage storage;

    path_in(set->name, BACKUP_SET_LIST, "", path);
    const bool has_no_list = storage_init_absolute(&storage, path) && storage_can_put(&storage, path);
    (void)snprintf(error, S3_ERROR_MAX, "%s", storage.error);
    first_file(set, path);
    json_t *partial = has_no_list ? partial_read(set->name) : NULL;
    const bool is_begun = partial != NULL || (has_no_list && storage_has(&storage, path));

    if (is_begun) {
        (void)snprintf(error, S3_ERROR_MAX,
                       "it has a part of an earlier backup, which can't be completed, since a backup never replaces an "
                       "object: give another name, or first delete all objects under this one");
    }
    json_decref(partial);
    storage_fini(&storage);
    return has_no_list && !is_begun;
}

bool backup_set_begin(const struct backup_set *set, char error[S3_ERROR_MAX])
{
    char path[PATH_MAX];

    if (storage_name_is_remote(set->name)) {
        return objects_begin(set, error);
    }
    if (has_file(set->name, UNFINISHED_LIST)) {
        path_in(set->name, BACKUP_SET_PARTIAL, "", path);
        return unlink(path) == 0 || errno == ENOENT || fail(path, error);
    }
    if (mkdir(set->name, 0700) != 0) {
        (void)snprintf(error, S3_ERROR_MAX, "%s",
                       errno == EEXIST ? "it exists: a backup never replaces a file; give another name"
                                       : strerror(errno));
        return false;
    }
    path_in(set->name, UNFINISHED_LIST, "", path);
    return list_write(set, path, error);
}

void backup_set_reopen(const char *name)
{
    char unfinished[PATH_MAX], path[PATH_MAX];

    path_in(name, UNFINISHED_LIST, "", unfinished);
    path_in(name, BACKUP_SET_LIST, "", path);
    if (!storage_name_is_remote(name)) {
        (void)rename_unsynced(path, unfinished);
    }
}

bool backup_set_end(const struct backup_set *set, char error[S3_ERROR_MAX])
{
    const bool is_remote = storage_name_is_remote(set->name);
    char unfinished[PATH_MAX], path[PATH_MAX];
    struct spool spool = {.dir = ""};
    struct storage storage = {0};
    const char *list = is_remote ? spool.path : unfinished;

    path_in(set->name, BACKUP_SET_LIST, "", path);
    path_in(set->name, UNFINISHED_LIST, "", unfinished);
    bool ok = (!is_remote || spool_open(&spool, BACKUP_SET_LIST, error)) && list_write(set, list, error);
    if (ok) {
        ok = storage_init_absolute(&storage, path) && storage_put_plain(&storage, path, list);
        (void)snprintf(error, S3_ERROR_MAX, "%s", storage.error);
    }
    storage_fini(&storage);
    spool_close(&spool);
    return ok && (is_remote || durable_sync_parent(set->name) || fail(set->name, error));
}
