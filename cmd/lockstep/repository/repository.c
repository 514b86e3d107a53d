#include "cmd/lockstep/repository/repository.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/repository/log_files.h"

#define VERSION_OLDEST 1
#define VERSION 2

/* Removes the member "checksum", and computes it. -1: out of memory. */
static json_int_t checksum_of(json_t *object)
{
    (void)json_object_del(object, "checksum");
    char *text = json_dumps(object, JSON_COMPACT | JSON_SORT_KEYS);
    const json_int_t sum = text != NULL ? (json_int_t)(XXH3_64bits(text, strlen(text)) >> 16) : -1;

    free(text);
    return sum;
}

json_t *repository_seal(json_t *object)
{
    const json_int_t sum = checksum_of(object);

    if (sum < 0 || json_object_set_new(object, "checksum", json_integer(sum)) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

bool repository_unseal(json_t *object)
{
    const json_int_t sum = (json_int_t)shard_number(object, "checksum");

    return checksum_of(object) == sum;
}

void repository_describe(const struct repository_settings *settings, json_t *status)
{
    (void)json_object_update_new(status,
                                 json_pack("{s:i, s:o?, s:b}", "version",
                                           settings->has_histories || settings->is_encrypted ? VERSION : VERSION_OLDEST,
                                           "keep", settings->keep != 0 ? json_integer(settings->keep) : NULL,
                                           "encrypted", settings->is_encrypted));
}

static struct repository_settings settings_of(const json_t *object)
{
    return (struct repository_settings){.keep = (uint32_t)shard_number(object, "keep"),
                                        .is_encrypted = json_is_true(json_object_get(object, "encrypted")),
                                        .has_histories = shard_number(object, "version") > VERSION_OLDEST};
}

bool repository_save(struct storage *r, const struct repository_settings *settings)
{
    json_t *marker = json_object();

    repository_describe(settings, marker);
    return storage_write_json(r, REPOSITORY_MARKER, repository_seal(marker));
}

/* A marker with nothing but the version has no checksum. */
static bool read_marker(struct storage *r, struct repository_settings *settings)
{
    json_t *marker = storage_read_json(r, REPOSITORY_MARKER);
    const uint64_t version = shard_number(marker, "version");
    const bool ok = marker != NULL &&
                    ((version != 0 && (json_object_size(marker) == 1 || repository_unseal(marker))) ||
                     storage_fail_file(r, STORAGE_DAMAGED, REPOSITORY_MARKER, "it is damaged")) &&
                    (version <= VERSION || storage_fail_file(r, STORAGE_NEWER, REPOSITORY_MARKER,
                                                             "a newer version wrote it: use that version"));

    *settings = settings_of(ok ? marker : NULL);
    json_decref(marker);
    return ok;
}

static void taken_cb(void *ctx, const char *name, uint64_t stamp)
{
    static const char *const ours[] = {REPOSITORY_LOGS, REPOSITORY_POINTS, REPOSITORY_BACKUPS, REPOSITORY_STATUS};
    const char **taken = ctx;

    (void)stamp;
    for (size_t i = 0; i < sizeof ours / sizeof ours[0]; i++) {
        *taken = strcmp(name, ours[i]) == 0 ? ours[i] : *taken;
    }
}

/* A service goes on writing entries, points and its status for a moment after its repository has been emptied. */
static bool find_any_base(struct storage *r, bool *is_found)
{
    json_t *folders = log_files_folders(r);
    bool ok = folders != NULL;

    for (size_t i = 0; ok && !*is_found && i < json_array_size(folders); i++) {
        struct log_files files;
        ok = log_files_init(&files, r, json_string_value(json_array_get(folders, i)));
        *is_found = files.bases.n > 0 && (files.is_named || files.runs.n > 0);
        log_files_fini(&files);
    }
    json_decref(folders);
    return ok;
}

enum repository_state repository_examine(struct storage *r, struct repository_settings *settings)
{
    const char *taken = NULL;
    bool has_base = false;

    if (read_marker(r, settings)) {
        return REPOSITORY_INTACT;
    }
    if (!log_files_is_loss(r) || !storage_list(r, "", taken_cb, (void *)&taken) ||
        (taken != NULL && !find_any_base(r, &has_base))) {
        return REPOSITORY_FAILED;
    }
    if (taken == NULL) {
        (void)storage_fail(r, "there is no repository in %s: check the name, and that its volume is mounted", r->name);
        return REPOSITORY_EMPTY;
    }
    if (!has_base) {
        (void)storage_fail_file(r, STORAGE_EXISTS, taken,
                                "it is of no repository, or of one that has been emptied: bring its files back, give "
                                "an empty directory, or run autobackup once with --new");
        return REPOSITORY_OCCUPIED;
    }
    json_t *status = storage_read_json(r, REPOSITORY_STATUS);
    *settings = settings_of(repository_unseal(status) ? status : NULL);
    json_decref(status);
    (void)storage_fail_file(r, STORAGE_DAMAGED, REPOSITORY_MARKER, "it is missing or damaged");
    return REPOSITORY_UNMARKED;
}

bool repository_is_named(const char *name)
{
    struct repository_settings settings;
    struct storage r;
    const bool is = storage_init(&r, name) && (!storage_is_remote(&r) || name[strlen(name) - 1] == '/') &&
                    (storage_has(&r, REPOSITORY_MARKER) ||
                     (r.failure == STORAGE_ABSENT && repository_examine(&r, &settings) >= REPOSITORY_UNMARKED));

    storage_fini(&r);
    return is;
}

bool repository_open(struct storage *r, const char *name)
{
    struct repository_settings settings;

    return storage_init(r, name) && repository_examine(r, &settings) >= REPOSITORY_UNMARKED;
}
