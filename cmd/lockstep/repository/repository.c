#include "cmd/lockstep/repository/repository.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/repository/log_files.h"
#include "cmd/topology/report/object.h"

#define VERSION_OLDEST 1
#define VERSION 2

/* Removes the member "checksum", and returns the checksum of the rest, or -1 if memory is exhausted. */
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
    const json_int_t sum = (json_int_t)object_number(object, "checksum");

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
    return (struct repository_settings){.keep = (uint32_t)object_number(object, "keep"),
                                        .is_encrypted = object_flag(object, "encrypted"),
                                        .has_histories = object_number(object, "version") > VERSION_OLDEST};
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
    const uint64_t version = object_number(marker, "version");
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

/* Sets `*state` by the logs that have a base backup. A service goes on writing for a moment after its repository has
 * been emptied, but it does not name its logs again. */
static bool examine_logs(struct storage *r, enum repository_state *state)
{
    json_t *folders = log_files_folders(r);
    bool ok = folders != NULL;

    for (size_t i = 0; ok && *state != REPOSITORY_UNMARKED && i < json_array_size(folders); i++) {
        struct log_files files;
        ok = log_files_init(&files, r, json_string_value(json_array_get(folders, i)));
        if (files.bases.n > 0) {
            *state = files.is_named || files.runs.n > 0 ? REPOSITORY_UNMARKED : REPOSITORY_REMAINS;
        }
        log_files_fini(&files);
    }
    json_decref(folders);
    return ok;
}

/* True if the status's oldest restore point still exists, which proves that the location was not emptied since. */
static bool has_oldest_point(struct storage *r, const json_t *status)
{
    const uint64_t good_ms = object_number(json_array_get(json_object_get(status, "restorable"), 0), "from_ms");
    const uint64_t lost_ms = object_number(json_array_get(json_object_get(status, "lost"), 0), "from_ms");
    /* A status written by release 0.4.0 has no "restorable" list, so fall back to "oldest_point_ms". */
    const uint64_t first_ms = good_ms != 0 ? good_ms : object_number(status, "oldest_point_ms");
    char file[STORAGE_FILE_MAX];

    return storage_has(
        r, listing_timed_file(file, REPOSITORY_POINTS, lost_ms != 0 && lost_ms < first_ms ? lost_ms : first_ms));
}

enum repository_state repository_examine(struct storage *r, struct repository_settings *settings)
{
    const char *taken = NULL;
    enum repository_state state = REPOSITORY_OCCUPIED;

    if (read_marker(r, settings)) {
        return REPOSITORY_INTACT;
    }
    if (!log_files_is_loss(r) || !storage_list(r, "", taken_cb, (void *)&taken) ||
        (taken != NULL && !examine_logs(r, &state))) {
        return REPOSITORY_FAILED;
    }
    if (taken == NULL) {
        (void)storage_fail(r, "there is no repository in %s: check the name, and that its volume is mounted", r->name);
        return REPOSITORY_EMPTY;
    }
    if (state != REPOSITORY_OCCUPIED) {
        json_t *status = storage_read_json(r, REPOSITORY_STATUS);
        *settings = settings_of(repository_unseal(status) ? status : NULL);
        state = state == REPOSITORY_REMAINS && has_oldest_point(r, status) ? REPOSITORY_UNMARKED : state;
        json_decref(status);
    }
    if (state == REPOSITORY_UNMARKED) {
        (void)storage_fail_file(r, STORAGE_DAMAGED, REPOSITORY_MARKER, "it is missing or damaged");
    } else {
        (void)storage_fail_file(r, STORAGE_EXISTS, taken,
                                "it is of no repository, or of one that has been emptied: bring its files back, give "
                                "an empty directory, or run lockstep autobackup once with --new");
    }
    return state;
}

bool repository_is_named(const char *name)
{
    struct repository_settings settings;
    struct storage r;
    const bool is = storage_init(&r, name) && (!storage_is_remote(&r) || name[strlen(name) - 1] == '/') &&
                    (storage_has(&r, REPOSITORY_MARKER) ||
                     (r.failure == STORAGE_ABSENT && repository_examine(&r, &settings) >= REPOSITORY_REMAINS));

    storage_fini(&r);
    return is;
}

bool repository_open(struct storage *r, const char *name)
{
    struct repository_settings settings;

    return storage_init(r, name) && repository_examine(r, &settings) >= REPOSITORY_REMAINS;
}
