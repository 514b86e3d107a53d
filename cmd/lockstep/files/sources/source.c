#include "cmd/lockstep/files/sources/source.h"

#include <libgen.h>
#include <string.h>
#include <sys/stat.h>

#include "cmd/files/archive_file.h"
#include "cmd/files/artifact.h"
#include "cmd/lockstep/progress.h"

struct listing {
    json_t *names;
    bool is_cut; /* the list is incomplete for lack of memory */
};

static void name_cb(void *ctx, const char *name, uint64_t stamp)
{
    struct listing *listing = ctx;
    uint64_t index, term;

    (void)stamp;
    if (archive_name_parse(name, &index) || snapshot_name_parse(name, &index, &term)) {
        listing->is_cut = json_array_append_new(listing->names, json_string(name)) != 0 || listing->is_cut;
    }
}

/* Gives the names of an archive's files (json_decref), or NULL. `folder` gets `name` without a last slash. */
static json_t *archive_list(struct storage *storage, const char *name, char folder[PATH_MAX])
{
    struct listing listing = {.names = json_array()};
    const size_t len = strlen(name);

    (void)snprintf(folder, PATH_MAX, "%.*s", (int)(len - (name[len - 1] == '/')), name);
    if (storage_list(storage, folder, name_cb, &listing) &&
        ((listing.names != NULL && !listing.is_cut) || storage_fail(storage, "out of memory"))) {
        return listing.names;
    }
    json_decref(listing.names);
    return NULL;
}

static bool is_folder(const char *name)
{
    struct stat st;

    return storage_name_is_remote(name) ? name[strlen(name) - 1] == '/' : stat(name, &st) == 0 && S_ISDIR(st.st_mode);
}

bool source_is_remote_archive(const char *name)
{
    char folder[PATH_MAX];
    struct storage storage;

    if (!storage_name_is_remote(name) || !is_folder(name)) {
        return false;
    }
    json_t *names = storage_init_absolute(&storage, name) ? archive_list(&storage, name, folder) : NULL;
    const bool is = json_array_size(names) > 0;
    json_decref(names);
    storage_fini(&storage);
    return is;
}

/* Copies a file if the source needs a copy, or else only checks its key. A file that is read in place may be absent or
 * unreadable: its reader reports that if it needs the file. */
static bool take_file(struct source *s, const char *file, const char *copy)
{
    struct storage *storage = &s->storage;

    return s->path != s->name ? storage_copy(storage, file, copy)
                              : storage_check_key(storage, file) || storage->start[0] == '\0';
}

static bool take_archive(struct source *s)
{
    char folder[PATH_MAX], file[PATH_MAX + NAME_MAX], copy[PATH_MAX];
    json_t *names = archive_list(&s->storage, s->name, folder);
    bool ok = names != NULL;

    for (size_t i = 0; ok && i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        (void)snprintf(file, sizeof file, "%s/%s", folder, name);
        (void)snprintf(copy, sizeof copy, "%s/%s", s->spool.dir, name);
        ok = take_file(s, file, copy);
        if (!ok) {
            const enum storage_failure failure = s->storage.failure;
            (void)storage_fail(&s->storage, "%s: %s%s", name, s->storage.error,
                               failure == STORAGE_DAMAGED ? ", or move the file away to restore what does not need it"
                                                          : "");
            s->storage.failure = failure;
        }
    }
    json_decref(names);
    return ok;
}

bool source_init(struct source *s, const char *name)
{
    char error[S3_ERROR_MAX];
    const bool is_archive = is_folder(name);

    *s = (struct source){.name = name, .path = name};
    if (!storage_init_absolute(&s->storage, name)) {
        return false;
    }
    if (storage_is_remote(&s->storage) || storage_encrypts()) {
        if (!spool_open(&s->spool, name, error)) {
            return storage_fail(&s->storage, "%s", error);
        }
        s->path = is_archive ? s->spool.dir : s->spool.path;
    }
    return is_archive ? take_archive(s) : take_file(s, name, s->path);
}

static bool is_of_node(const char *name)
{
    char parent[PATH_MAX];
    const enum artifact kind = artifact_of(name);
    uint64_t index, term;

    (void)snprintf(parent, sizeof parent, "%s", name);
    return kind == ARTIFACT_DATADIR || ((kind == ARTIFACT_SEGMENT || kind == ARTIFACT_SLOTS || kind == ARTIFACT_NODES ||
                                         kind == ARTIFACT_CHECKPOINT || kind == ARTIFACT_MIRROR ||
                                         snapshot_name_parse(artifact_basename(name), &index, &term)) &&
                                        artifact_of(dirname(parent)) == ARTIFACT_DATADIR);
}

bool source_init_any(struct source *s, const char *name)
{
    *s = (struct source){.name = name, .path = name};
    return is_of_node(name) || source_init(s, name);
}

void source_fini(struct source *s)
{
    storage_fini(&s->storage);
    spool_close(&s->spool);
}

void source_reword(const struct source *s, char *text, size_t size)
{
    char *at = s != NULL && s->path != s->name ? strstr(text, s->path) : NULL;
    char *rest = at != NULL ? strdup(at + strlen(s->path)) : NULL;

    if (rest != NULL) {
        const bool has_two_slashes = rest[0] == '/' && s->name[strlen(s->name) - 1] == '/';
        (void)snprintf(at, size - (size_t)(at - text), "%s%s", s->name, rest + has_two_slashes);
    }
    free(rest);
}

bool source_load(const char *name, const struct point *point, struct dataset *dataset, char error[POINT_ERROR_MAX])
{
    struct source source;
    bool ok = source_init(&source, name);

    if (ok) {
        ok = point_load(source.path, point, dataset, error, progress_show);
        progress_clear();
        source_reword(&source, error, POINT_ERROR_MAX);
    } else {
        *dataset = (struct dataset){0};
        (void)snprintf(error, POINT_ERROR_MAX, "%.300s: %.800s", name, source.storage.error);
    }
    source_fini(&source);
    return ok;
}
