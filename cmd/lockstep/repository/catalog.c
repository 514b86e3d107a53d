#include "cmd/lockstep/repository/catalog.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/command.h"
#include "cmd/lockstep/repository/points.h"

static void *allocated(void *memory)
{
    if (memory == NULL) {
        fputs("lockstep: out of memory\n", stderr);
        _Exit(EXIT_FAILED);
    }
    return memory;
}

static uint64_t bound_of(const json_t *range, size_t side)
{
    return (uint64_t)json_integer_value(json_array_get(range, side));
}

static void set_range(json_t *needs, const char *folder, uint64_t low, uint64_t high)
{
    (void)json_object_set_new(needs, folder, json_pack("[I, I]", (json_int_t)low, (json_int_t)high));
    (void)allocated(json_object_get(needs, folder));
}

struct span span_of_file(const struct listed *file, uint64_t end)
{
    return (struct span){.first = file->key,
                         .last = file->key,
                         .end = end,
                         .count = 1,
                         .names = XXH3_64bits(&file->key, sizeof file->key),
                         .stamps =
                             file->stamp != 0 ? XXH3_64bits_withSeed(&file->key, sizeof file->key, file->stamp) : 0};
}

struct span span_of_batch(const json_t *batch, uint64_t stamp)
{
    const size_t last = points_count(batch) - 1;
    struct span span =
        span_of_file(&(struct listed){.key = points_time_ms(batch, 0), .stamp = stamp}, points_time_ms(batch, last));
    struct log_name name;

    span.needs = json_object();
    for (size_t i = 0; points_log(batch, i, &name); i++) {
        set_range(span.needs, name.folder, points_index(batch, 0, i), points_index(batch, last, i));
    }
    return span;
}

static void extend(struct span *span, const struct span *next)
{
    span->last = next->last;
    span->end = next->end;
    span->count += next->count;
    span->names += next->names;
    span->stamps += next->stamps;
}

static struct span sum_of(const struct listing *listing, uint64_t first, uint64_t last)
{
    struct span sum = {0};

    for (size_t i = listing_up_to(listing, first - 1); i < listing->n && listing->at[i].key <= last; i++) {
        const struct span file = span_of_file(&listing->at[i], 0);
        extend(&sum, &file);
    }
    return sum;
}

bool span_matches(const struct span *span, const struct listing *listing)
{
    const struct span sum = sum_of(listing, span->first, span->last);

    return sum.count == span->count && sum.names == span->names && (sum.stamps == 0 || sum.stamps == span->stamps);
}

static void series_fini(struct series *series)
{
    for (size_t i = 0; i < series->n; i++) {
        json_decref(series->at[i].needs);
    }
    free(series->at);
}

void catalog_remove_log(struct catalog *c, struct catalog_log *log)
{
    series_fini(&log->bases);
    series_fini(&log->entries);
    *log = c->logs[--c->n_logs];
}

void catalog_fini(struct catalog *c)
{
    while (c->n_logs > 0) {
        catalog_remove_log(c, &c->logs[0]);
    }
    free(c->logs);
    series_fini(&c->points);
    *c = (struct catalog){0};
}

struct catalog_log *catalog_find(const struct catalog *c, const char *folder)
{
    for (size_t i = 0; i < c->n_logs; i++) {
        if (strcmp(c->logs[i].name.folder, folder) == 0) {
            return &c->logs[i];
        }
    }
    return NULL;
}

struct catalog_log *catalog_log(struct catalog *c, const char *folder)
{
    struct catalog_log *log = catalog_find(c, folder);

    if (log == NULL) {
        c->logs = allocated(realloc(c->logs, (c->n_logs + 1) * sizeof *c->logs));
        log = &c->logs[c->n_logs++];
        *log = (struct catalog_log){0};
        (void)snprintf(log->name.folder, sizeof log->name.folder, "%s", folder);
        memcpy(log->name.uuid, log->name.folder, sizeof log->name.uuid - 1);
    }
    return log;
}

/* Returns how many spans begin at or before `key`. */
static size_t spans_up_to(const struct series *series, uint64_t key)
{
    size_t n = series->n;

    while (n > 0 && series->at[n - 1].first > key) {
        n--;
    }
    return n;
}

/* Returns the span before the new one if it can absorb the new one; else NULL. */
static struct span *extensible(const struct series *series, const struct span *span)
{
    const size_t n = spans_up_to(series, span->first);
    struct span *before = n > 0 ? &series->at[n - 1] : NULL;

    return before != NULL && before->last < span->first && before->is_lost == span->is_lost &&
                   before->count + span->count <= SPAN_FILES_MAX
               ? before
               : NULL;
}

/* Inserts the span in order, and takes span.needs. On an overlap, it replaces only a span of a single file. */
static void insert(struct series *series, struct span span)
{
    const size_t n = spans_up_to(series, span.first);

    if (n == 0 || series->at[n - 1].last < span.first) {
        series->at = allocated(realloc(series->at, (series->n + 1) * sizeof span));
        memmove(series->at + n + 1, series->at + n, (series->n++ - n) * sizeof span);
        series->at[n] = span;
    } else if (series->at[n - 1].count == 1) {
        json_decref(series->at[n - 1].needs);
        series->at[n - 1] = span;
    } else {
        json_decref(span.needs);
    }
}

void catalog_add_files(struct catalog_log *log, enum log_file kind, struct span span)
{
    struct span *before = kind == LOG_FILE_ENTRIES && !span.is_lost ? extensible(&log->entries, &span) : NULL;

    if (before != NULL && before->end + 1 == span.first && strcmp(before->key_id, span.key_id) == 0) {
        extend(before, &span);
    } else {
        insert(kind == LOG_FILE_ENTRIES ? &log->entries : &log->bases, span);
    }
}

/* Returns the joined index ranges that two adjacent spans need (json_decref), or NULL if they can't be joined, as when
 * they name different logs. */
static json_t *join_needs(json_t *earlier, const json_t *later)
{
    json_t *both = json_object(), *range;
    const char *folder;

    json_object_foreach(earlier, folder, range)
    {
        const json_t *next = json_object_get(later, folder);
        if (next != NULL && bound_of(next, 0) >= bound_of(range, 1)) {
            set_range(both, folder, bound_of(range, 0), bound_of(next, 1));
        }
    }
    if (earlier == NULL || json_object_size(both) != json_object_size(earlier) ||
        json_object_size(both) != json_object_size(later)) {
        json_decref(both);
        return NULL;
    }
    return both;
}

void catalog_add_points(struct catalog *c, struct span span)
{
    span.is_lost = !catalog_can_restore(c, span.needs);
    struct span *before = extensible(&c->points, &span);
    json_t *both = before != NULL ? join_needs(before->needs, span.needs) : NULL;

    if (both == NULL || (!span.is_lost && !catalog_can_restore(c, both))) {
        json_decref(both);
        insert(&c->points, span);
        return;
    }
    extend(before, &span);
    json_decref(span.needs);
    json_decref(before->needs);
    before->needs = both;
}

void catalog_remove_base(struct catalog_log *log, uint64_t index)
{
    struct series *bases = &log->bases;
    const size_t n = spans_up_to(bases, index);

    if (n > 0 && bases->at[n - 1].first == index) {
        memmove(bases->at + n - 1, bases->at + n, (bases->n-- - n) * sizeof *bases->at);
    }
}

static void doubt(const struct series *series, uint64_t from, uint64_t to)
{
    for (size_t i = 0; i < series->n; i++) {
        series->at[i].names += series->at[i].first <= to && series->at[i].end >= from;
    }
}

void catalog_doubt(struct catalog_log *log, uint64_t from, uint64_t to)
{
    doubt(&log->bases, from, to);
    doubt(&log->entries, from, to);
}

void catalog_trim(struct series *series, const struct listing *listing, size_t n)
{
    size_t gone = 0;

    if (n == 0 || series->n == 0) {
        return;
    }
    const uint64_t key = listing->at[n].key;
    for (; gone < series->n && series->at[gone].last < key; gone++) {
        json_decref(series->at[gone].needs);
    }
    series->n -= gone;
    struct span *cut = memmove(series->at, series->at + gone, series->n * sizeof *cut);
    if (series->n > 0 && cut->first < key) {
        const struct span sum = sum_of(listing, cut->first, key - 1);
        cut->first = key;
        cut->count -= sum.count;
        cut->names -= sum.names;
        cut->stamps -= sum.stamps;
    }
}

uint64_t catalog_base(const struct catalog_log *log, uint64_t index)
{
    for (size_t n = log != NULL ? spans_up_to(&log->bases, index) : 0; n > 0; n--) {
        if (!log->bases.at[n - 1].is_lost) {
            return log->bases.at[n - 1].first;
        }
    }
    return 0;
}

/* Follows the files as log_files_replay would, and stops at a damaged one. */
uint64_t catalog_reach(const struct catalog_log *log, uint64_t index)
{
    uint64_t reach = catalog_base(log, index);

    if (reach == 0) {
        return 0;
    }
    const struct series *entries = &log->entries;
    size_t i = spans_up_to(entries, reach + 1);
    for (i -= i > 0; i < entries->n && entries->at[i].first <= reach + 1 && !entries->at[i].is_lost; i++) {
        reach = entries->at[i].end > reach ? entries->at[i].end : reach;
    }
    return reach;
}

bool catalog_can_restore(const struct catalog *c, json_t *needs)
{
    const char *folder;
    json_t *range;

    json_object_foreach(needs, folder, range)
    {
        if (catalog_reach(catalog_find(c, folder), bound_of(range, 0)) < bound_of(range, 1)) {
            return false;
        }
    }
    return json_object_size(needs) > 0;
}

uint64_t catalog_need(const struct catalog *c, const char *folder, uint64_t from_ms)
{
    for (size_t i = 0; i < c->points.n; i++) {
        const json_t *range = json_object_get(c->points.at[i].needs, folder);
        if (range != NULL && c->points.at[i].end >= from_ms) {
            return bound_of(range, 0);
        }
    }
    return UINT64_MAX;
}

uint64_t catalog_last_need(const struct catalog *c, const char *folder)
{
    const json_t *range = NULL;

    for (size_t n = c->points.n; n > 0 && range == NULL; n--) {
        range = json_object_get(c->points.at[n - 1].needs, folder);
    }
    return bound_of(range, 1);
}

const struct span *catalog_newest(const struct catalog *c)
{
    for (size_t n = c->points.n; n > 0; n--) {
        if (!c->points.at[n - 1].is_lost) {
            return &c->points.at[n - 1];
        }
    }
    return NULL;
}

bool catalog_has_ended(const struct catalog *c, const struct catalog_log *log)
{
    const struct span *newest = catalog_newest(c);

    return newest != NULL && log->since_ms < newest->end &&
           catalog_need(c, log->name.folder, newest->first) == UINT64_MAX;
}
