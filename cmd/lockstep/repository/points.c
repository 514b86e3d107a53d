#include "cmd/lockstep/repository/points.h"

#include "cmd/files/point.h"
#include "cmd/topology/report/object.h"

/* A restore point is used for a requested time only if it is at most this much older. */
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

uint64_t points_previous_ms(const json_t *batch)
{
    return object_number(batch, "previous_ms");
}

bool points_write(struct storage *r, json_t *batch, uint64_t previous_ms)
{
    char file[STORAGE_FILE_MAX];

    (void)json_object_set_new(batch, "previous_ms", json_integer((json_int_t)previous_ms));
    return storage_write_json(r, listing_timed_file(file, REPOSITORY_POINTS, points_time_ms(batch, 0)),
                              repository_seal(json_incref(batch)));
}

json_t *points_read(struct storage *r, uint64_t time_ms)
{
    char file[STORAGE_FILE_MAX];
    json_t *batch = storage_read_json(r, listing_timed_file(file, REPOSITORY_POINTS, time_ms));
    struct log_name first;

    if (batch != NULL && (!repository_unseal(batch) || points_count(batch) == 0 ||
                          points_time_ms(batch, 0) != time_ms || !points_log(batch, 0, &first))) {
        (void)storage_fail_file(r, STORAGE_DAMAGED, file, "it is damaged");
        json_decref(batch);
        return NULL;
    }
    return batch;
}

/* True if a restore point covers `time_ms`. `before_ms` and `after_ms` are the nearest points, or 0 if there is none.
 * `is_lost` says that the points between these two are lost. */
static bool is_covered(struct storage *r, uint64_t time_ms, uint64_t before_ms, uint64_t after_ms, bool is_lost)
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
    return (!is_lost && time_ms - before_ms <= AGE_MS_MAX) ||
           storage_fail(r, "%s has no restore point between %s and %s: choose one of these two", r->name, before,
                        after);
}

json_t *points_find(struct storage *r, uint64_t time_ms, size_t *point)
{
    struct listing times = {0};
    bool ok = listing_of_times(&times, r, REPOSITORY_POINTS);
    const size_t n = listing_up_to(&times, time_ms);
    json_t *batch = ok && n > 0 ? points_read(r, times.at[n - 1].key) : NULL;
    uint64_t after_ms = n < times.n ? times.at[n].key : 0;

    *point = batch != NULL ? points_count(batch) - 1 : 0;
    while (points_time_ms(batch, *point) > time_ms) {
        after_ms = points_time_ms(batch, (*point)--);
    }
    const uint64_t before_ms = points_time_ms(batch, *point);
    json_t *next = batch != NULL && n < times.n && after_ms == times.at[n].key ? points_read(r, after_ms) : NULL;
    ok = ok && (n == 0 || batch != NULL) &&
         is_covered(r, time_ms, before_ms, after_ms, points_previous_ms(next) > before_ms);
    json_decref(next);
    free(times.at);
    if (!ok) {
        json_decref(batch);
        return NULL;
    }
    return batch;
}
