#include "cmd/lockstep/repository/repository.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/files/entries.h"

#define MARKER "lockstep-repository.json"
#define VERSION 1

void numbers_add(struct numbers *numbers, uint64_t number)
{
    if (numbers->n == numbers->capacity) {
        uint64_t *grown = realloc(numbers->at, (2 * numbers->n + 64) * sizeof *grown);
        if (grown == NULL) {
            numbers->is_incomplete = true;
            return;
        }
        numbers->at = grown;
        numbers->capacity = 2 * numbers->n + 64;
    }
    numbers->at[numbers->n++] = number;
}

bool numbers_sort(struct numbers *numbers)
{
    if (numbers->n > 0) {
        qsort(numbers->at, numbers->n, sizeof *numbers->at, index_compare);
    }
    return !numbers->is_incomplete;
}

size_t numbers_up_to(const struct numbers *numbers, uint64_t limit)
{
    size_t n = numbers->n;

    while (n > 0 && numbers->at[n - 1] > limit) {
        n--;
    }
    return n;
}

bool repository_is_named(const char *name)
{
    struct storage r;
    const bool is =
        storage_init(&r, name) && (!storage_is_remote(&r) || name[strlen(name) - 1] == '/') && storage_has(&r, MARKER);

    storage_fini(&r);
    return is;
}

static bool check_version(struct storage *r)
{
    json_t *marker = storage_read_json(r, MARKER);
    const bool ok =
        marker != NULL && (json_integer_value(json_object_get(marker, "version")) == VERSION ||
                           storage_fail_file(r, STORAGE_FAILED, MARKER, "a newer version wrote it: use that version"));

    json_decref(marker);
    return ok;
}

bool repository_open(struct storage *r, const char *name)
{
    return storage_init(r, name) && check_version(r);
}

struct top {
    bool has_marker;
    const char *taken;
};

static void top_cb(void *ctx, const char *name, uint64_t stamp)
{
    (void)stamp;
    static const char *const ours[] = {REPOSITORY_LOGS, REPOSITORY_POINTS, REPOSITORY_BACKUPS, REPOSITORY_STATUS};
    struct top *top = ctx;

    top->has_marker = top->has_marker || strcmp(name, MARKER) == 0;
    for (size_t i = 0; i < sizeof ours / sizeof ours[0]; i++) {
        top->taken = strcmp(name, ours[i]) == 0 ? ours[i] : top->taken;
    }
}

bool repository_create(struct storage *r)
{
    struct top top = {0};

    if (!storage_list(r, "", top_cb, &top)) {
        return false;
    }
    if (top.has_marker) {
        return check_version(r);
    }
    return top.taken != NULL ? storage_fail_file(r, STORAGE_FAILED, top.taken,
                                                 "it exists, and is of no repository: give an empty directory")
                             : storage_write_json(r, MARKER, json_pack("{s:i}", "version", VERSION));
}

const char *repository_timed_file(char file[STORAGE_FILE_MAX], const char *folder, uint64_t time_ms)
{
    (void)snprintf(file, STORAGE_FILE_MAX, "%s/%015" PRIu64 ".json", folder, time_ms);
    return file;
}

static void time_cb(void *ctx, const char *name, uint64_t stamp)
{
    (void)stamp;
    const uint64_t time_ms = strtoull(name, NULL, 10);
    char file[STORAGE_FILE_MAX];

    if (strcmp(repository_timed_file(file, "", time_ms) + 1, name) == 0) {
        numbers_add(ctx, time_ms);
    }
}

bool repository_list_times(struct storage *r, const char *folder, struct numbers *times)
{
    return storage_list(r, folder, time_cb, times) && (numbers_sort(times) || storage_fail(r, "out of memory"));
}
