/* A catalog as it is stored, and as a status shows it. */
#include "cmd/lockstep/repository/catalog.h"
#include "cmd/topology/report/object.h"

static json_t *pack_series(const struct series *series)
{
    json_t *rows = json_array();

    for (size_t i = 0; i < series->n; i++) {
        const struct span *s = &series->at[i];
        (void)json_array_append_new(rows, json_pack("[I, I, I, I, I, I, b, O*, s*]", (json_int_t)s->first,
                                                    (json_int_t)s->last, (json_int_t)s->end, (json_int_t)s->count,
                                                    (json_int_t)s->names, (json_int_t)s->stamps, s->is_lost, s->needs,
                                                    s->key_id[0] != '\0' ? s->key_id : NULL));
    }
    return rows;
}

json_t *catalog_pack(const struct catalog *c)
{
    json_t *logs = json_array();

    for (size_t i = 0; i < c->n_logs; i++) {
        const struct catalog_log *log = &c->logs[i];
        json_t *row = log_name_pack(&log->name);
        (void)json_object_update_new(row, json_pack("{s:I, s:b, s:o, s:o}", "since_ms", (json_int_t)log->since_ms,
                                                    "new_loss", log->has_new_loss, "bases", pack_series(&log->bases),
                                                    "entries", pack_series(&log->entries)));
        (void)json_array_append_new(logs, row);
    }
    return json_pack("{s:o, s:o}", "logs", logs, "points", pack_series(&c->points));
}

static bool unpack_series(struct series *series, const json_t *rows)
{
    series->at = calloc(json_array_size(rows) + 1, sizeof *series->at);
    bool ok = json_is_array(rows) && series->at != NULL;

    for (uint64_t before = 0; ok && series->n < json_array_size(rows); series->n++) {
        const json_t *row = json_array_get(rows, series->n);
        struct span *s = &series->at[series->n];
        uint64_t *const fields[] = {&s->first, &s->last, &s->end, &s->count, &s->names, &s->stamps};
        size_t i = 0;
        for (; i < sizeof fields / sizeof fields[0]; i++) {
            *fields[i] = (uint64_t)json_integer_value(json_array_get(row, i));
        }
        s->is_lost = !json_is_false(json_array_get(row, i));
        const json_t *extra = json_array_get(row, i + 1);
        s->needs = json_is_object(extra) ? json_deep_copy(extra) : NULL;
        (void)snprintf(s->key_id, sizeof s->key_id, "%s", json_is_string(extra) ? json_string_value(extra) : "");
        ok = before < s->first && s->first <= s->last;
        before = s->last;
    }
    return ok;
}

static bool unpack_log(struct catalog *c, const json_t *row)
{
    struct log_name name;
    const bool is_named = log_name_unpack(row, &name);

    if (!log_folder_is_valid(name.folder) || catalog_find(c, name.folder) != NULL) {
        return false;
    }
    struct catalog_log *log = catalog_log(c, name.folder);
    if (is_named) {
        log->name = name;
        log->since_ms = object_number(row, "since_ms");
    }
    log->has_new_loss = object_flag(row, "new_loss");
    return unpack_series(&log->bases, json_object_get(row, "bases")) &&
           unpack_series(&log->entries, json_object_get(row, "entries"));
}

bool catalog_unpack(struct catalog *c, const json_t *object)
{
    const json_t *logs = json_object_get(object, "logs");

    *c = (struct catalog){0};
    bool ok = unpack_series(&c->points, json_object_get(object, "points"));
    for (size_t i = 0; ok && i < json_array_size(logs); i++) {
        ok = unpack_log(c, json_array_get(logs, i));
    }
    if (!ok) {
        catalog_fini(c);
    }
    return ok;
}

static json_t *periods_of(const struct series *points, bool are_lost)
{
    json_t *periods = json_array();

    for (size_t first = 0, i = 0; i < points->n; i++) {
        if (points->at[i].is_lost != are_lost) {
            first = i + 1;
        } else if (i + 1 == points->n || points->at[i + 1].is_lost != are_lost) {
            (void)json_array_append_new(periods, json_pack("{s:I, s:I}", "from_ms", (json_int_t)points->at[first].first,
                                                           "to_ms", (json_int_t)points->at[i].end));
        }
    }
    return periods;
}

static json_t *histories_of(const struct catalog *c)
{
    json_t *histories = json_array();

    for (size_t i = 0; i < c->n_logs; i++) {
        const struct catalog_log *log = &c->logs[i];
        json_t *row = log_name_pack(&log->name);
        (void)json_object_update_new(
            row, json_pack("{s:s, s:I, s:I, s:b}", "folder", log->name.folder, "since_ms", (json_int_t)log->since_ms,
                           "index", (json_int_t)catalog_reach(log, UINT64_MAX), "ended", catalog_has_ended(c, log)));
        (void)json_array_append_new(histories, row);
    }
    return histories;
}

void catalog_describe(const struct catalog *c, json_t *status)
{
    json_t *restorable = periods_of(&c->points, false), *logs = json_object_get(status, "logs");
    const json_t *newest = json_array_get(restorable, json_array_size(restorable) - 1);
    struct log_name name;

    for (size_t i = 0; log_name_unpack(json_array_get(logs, i), &name); i++) {
        (void)json_object_set_new(json_array_get(logs, i), "index",
                                  json_integer((json_int_t)catalog_reach(catalog_find(c, name.folder), UINT64_MAX)));
    }
    (void)json_object_update_new(status, json_pack("{s:O?, s:O?, s:o, s:o, s:o}", "oldest_point_ms",
                                                   json_object_get(newest, "from_ms"), "newest_point_ms",
                                                   json_object_get(newest, "to_ms"), "restorable", restorable, "lost",
                                                   periods_of(&c->points, true), "histories", histories_of(c)));
}
