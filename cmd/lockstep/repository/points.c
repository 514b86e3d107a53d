#include "cmd/lockstep/repository/points.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/files/point.h"

/* A point that is older than this does not stand for the time that was asked for. */
#define AGE_MS_MAX 60000u

json_t *points_new(json_t *logs)
{
    return json_pack("{s:o, s:[]}", "logs", logs, "points");
}

void points_add(json_t *batch, uint64_t time_ms, const uint64_t *indexes)
{
    json_t *row = json_pack("[I]", (json_int_t)time_ms);
    bool ok = true;

    for (size_t i = 0; ok && i < json_array_size(json_object_get(batch, "logs")); i++) {
        ok = json_array_append_new(row, json_integer((json_int_t)indexes[i])) == 0;
    }
    if (ok) {
        (void)json_array_append(json_object_get(batch, "points"), row);
    }
    json_decref(row);
}

void points_remove(json_t *batch, size_t point)
{
    (void)json_array_remove(json_object_get(batch, "points"), point);
}

bool points_have_logs(const json_t *batch, const json_t *logs)
{
    return json_equal(json_object_get(batch, "logs"), logs) != 0;
}

size_t points_count(const json_t *batch)
{
    return json_array_size(json_object_get(batch, "points"));
}

bool points_log(const json_t *batch, size_t log, struct log_name *name)
{
    return log_name_unpack(json_array_get(json_object_get(batch, "logs"), log), name);
}

static uint64_t cell(const json_t *batch, size_t point, size_t column)
{
    return (uint64_t)json_integer_value(
        json_array_get(json_array_get(json_object_get(batch, "points"), point), column));
}

uint64_t points_time_ms(const json_t *batch, size_t point)
{
    return cell(batch, point, 0);
}

uint64_t points_index(const json_t *batch, size_t point, size_t log)
{
    return cell(batch, point, 1 + log);
}

/* Removes the member "checksum", and computes it. -1: out of memory. */
static json_int_t checksum_of(json_t *batch)
{
    (void)json_object_del(batch, "checksum");
    char *text = json_dumps(batch, JSON_COMPACT | JSON_SORT_KEYS);
    const json_int_t sum = text != NULL ? (json_int_t)(XXH3_64bits(text, strlen(text)) >> 16) : -1;

    free(text);
    return sum;
}

bool points_write(struct storage *r, json_t *batch)
{
    const json_int_t sum = checksum_of(batch);
    char file[STORAGE_FILE_MAX];

    if (sum < 0 || json_object_set_new(batch, "checksum", json_integer(sum)) != 0) {
        return storage_fail(r, "out of memory");
    }
    return storage_write_json(r, repository_timed_file(file, REPOSITORY_POINTS, points_time_ms(batch, 0)),
                              json_incref(batch));
}

json_t *points_read(struct storage *r, uint64_t time_ms)
{
    char file[STORAGE_FILE_MAX];
    json_t *batch = storage_read_json(r, repository_timed_file(file, REPOSITORY_POINTS, time_ms));
    const json_int_t sum = json_integer_value(json_object_get(batch, "checksum"));
    struct log_name first;

    if (batch != NULL && (checksum_of(batch) != sum || points_count(batch) == 0 ||
                          points_time_ms(batch, 0) != time_ms || !points_log(batch, 0, &first))) {
        (void)storage_fail(r, "%s/%s: it is damaged", r->name, file);
        json_decref(batch);
        return NULL;
    }
    return batch;
}

/* `before_ms` and `after_ms` are the nearest points; 0: there is none. */
static bool is_covered(struct storage *r, uint64_t time_ms, uint64_t before_ms, uint64_t after_ms)
{
    char before[40], after[40];

    point_format_time(before, before_ms);
    point_format_time(after, after_ms);
    if (before_ms == 0) {
        return after_ms == 0 ? storage_fail(r, "%s has no restore point yet: see lockstep autobackup --status", r->name)
                             : storage_fail(r, "the oldest restore point of %s is %s", r->name, after);
    }
    if (time_ms == UINT64_MAX || time_ms == before_ms) {
        return true;
    }
    if (after_ms == 0) {
        return storage_fail(r, "the newest restore point of %s is %s. Wait for the next upload, or leave --to-time out",
                            r->name, before);
    }
    return time_ms - before_ms <= AGE_MS_MAX ||
           storage_fail(r, "%s has no restore point between %s and %s: choose one of these two", r->name, before,
                        after);
}

json_t *points_find(struct storage *r, uint64_t time_ms, size_t *point)
{
    struct numbers times = {0};
    bool ok = repository_list_times(r, REPOSITORY_POINTS, &times);
    const size_t n = numbers_up_to(&times, time_ms);
    json_t *batch = ok && n > 0 ? points_read(r, times.at[n - 1]) : NULL;
    uint64_t after_ms = n < times.n ? times.at[n] : 0;

    *point = batch != NULL ? points_count(batch) - 1 : 0;
    while (points_time_ms(batch, *point) > time_ms) {
        after_ms = points_time_ms(batch, (*point)--);
    }
    ok = ok && (n == 0 || batch != NULL) && is_covered(r, time_ms, points_time_ms(batch, *point), after_ms);
    free(times.at);
    if (!ok) {
        json_decref(batch);
        return NULL;
    }
    return batch;
}
