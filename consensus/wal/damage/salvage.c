#include "consensus/wal/damage/salvage.h"

#include <assert.h>
#include <stdlib.h>

#include "consensus/wal/damage/files.h"
#include "consensus/wal/internal.h"

/* An extent ends once it is this long, so that it can be read at once. */
#define EXTENT_BYTES (256u << 10)

/* Consecutive entries of one term in one file. */
struct extent {
    struct log_range range;
    size_t file;
    uint64_t offset, end;
    bool has_data; /* otherwise only the headers are intact, or the record is a reset */
};

struct wal_salvage {
    struct env *env;
    struct wal_files files; /* a file that was removed has generation 0 */
    struct extent *extents;
    size_t n_extents, extents_cap;
    struct log_range *ranges; /* room for extents_cap */
    size_t n_ranges;
    struct log_position configuration;
    struct wal_image read; /* the bytes of the last wal_salvage_read */
    struct wal_entry *entries;
    /* These fields are used while the files are scanned. */
    uint64_t chain;    /* `check` of the last record */
    size_t chain_from; /* the first extent since the chain of records was last broken */
};

enum wal_status wal_set_aside(struct env *env, uint32_t salt)
{
    struct wal_files files;
    enum wal_status status = wal_files_list(env, salt, &files);

    for (size_t i = 0; i < files.n && status == WAL_OK; i++) {
        char from[WAL_FILE_NAME_BYTES], to[WAL_FILE_NAME_BYTES];
        struct wal_file *file = &files.list[i];
        if (!file->is_aside) {
            wal_file_name(file, from);
            file->is_aside = true;
            wal_file_name(file, to);
            status = wal_status_of(env->ops->rename_sync(env, from, to));
        }
    }
    free(files.list);
    return status;
}

static enum wal_status remove_file(struct env *env, const struct wal_file *file)
{
    char name[WAL_FILE_NAME_BYTES];

    wal_file_name(file, name);
    const enum env_status status = env->ops->remove_sync(env, name);
    return status == ENV_NOT_FOUND ? WAL_OK : wal_status_of(status);
}

enum wal_status wal_salvage_remove(struct env *env)
{
    struct wal_files files;
    enum wal_status status = wal_files_list(env, 0, &files);

    for (size_t i = 0; i < files.n && status == WAL_OK; i++) {
        status = files.list[i].is_aside ? remove_file(env, &files.list[i]) : WAL_OK;
    }
    free(files.list);
    return status;
}

/* Returns the term that an entry had in the log when the next record was written, or 0 if a hole hides it. */
static uint64_t term_in_chain(const struct wal_salvage *s, uint64_t index)
{
    assert(s->extents != NULL || s->n_extents == 0);
    for (size_t i = s->n_extents; i > s->chain_from; i--) {
        const struct log_range *range = &s->extents[i - 1].range;
        if (range->first <= index && index <= range->last) {
            return range->term;
        }
    }
    return 0;
}

static bool push(struct wal_salvage *s, const struct extent *extent)
{
    if (s->n_extents == s->extents_cap) {
        const size_t cap = s->extents_cap == 0 ? 64 : 2 * s->extents_cap;
        struct extent *extents = realloc(s->extents, cap * sizeof *extents);
        s->extents = extents != NULL ? extents : s->extents;
        struct log_range *ranges = realloc(s->ranges, cap * sizeof *ranges);
        s->ranges = ranges != NULL ? ranges : s->ranges;
        if (extents == NULL || ranges == NULL) {
            return false;
        }
        s->extents_cap = cap;
    }
    s->extents[s->n_extents++] = *extent;
    return true;
}

static bool is_entry(const struct wal_record *record)
{
    return record->type >= WAL_COMMAND && record->type <= WAL_CHANGE;
}

/* Adds a record that the scan has found to the extents. Returns false if memory is exhausted. */
static bool note(struct wal_salvage *s, size_t file, const struct wal_hit *hit)
{
    const struct wal_record *record = &hit->record;
    const bool has_data = hit->is_intact && is_entry(record);

    s->chain_from = record->prev == s->chain ? s->chain_from : s->n_extents;
    s->chain = record->check;
    if ((!is_entry(record) && record->type != WAL_RECORD_RESET) || record->index == 0 || record->term == 0) {
        return true;
    }
    if (has_data && record->type == WAL_CHANGE) {
        s->configuration = log_position_max(s->configuration, (struct log_position){record->term, record->index});
    }
    struct extent *last = s->n_extents > s->chain_from ? &s->extents[s->n_extents - 1] : NULL;
    if (last != NULL && last->file == file && last->has_data && has_data && last->range.term == record->term &&
        last->range.last + 1 == record->index && hit->end - last->offset <= EXTENT_BYTES) {
        last->range.last++;
        last->end = hit->end;
        return true;
    }
    const uint64_t prev_term = is_entry(record) ? term_in_chain(s, record->index - 1) : 0;
    const struct extent extent = {
        .range = {record->term, record->index, record->index, prev_term < record->term ? prev_term : 0},
        .file = file,
        .offset = hit->offset,
        .end = hit->end,
        .has_data = has_data};
    return push(s, &extent);
}

static enum wal_status scan_file(struct wal_salvage *s, size_t file)
{
    struct wal_image image;
    struct wal_hit hit;
    const size_t n_before = s->n_extents;
    enum wal_status status = wal_file_open(s->env, &s->files.list[file], &image);

    if (status != WAL_OK) {
        return status == WAL_CORRUPT ? WAL_OK : status; /* the file is gone */
    }
    for (uint64_t at = 0; status == WAL_OK && wal_image_find(&image, at, &hit); at = wal_hit_next(&hit)) {
        status = note(s, file, &hit) ? WAL_OK : WAL_NO_MEMORY;
    }
    const enum wal_status read = wal_file_close(&image);
    if (read != WAL_OK) {
        s->n_extents = n_before; /* records only seemed damaged */
        return read;
    }
    return status;
}

static void make_ranges(struct wal_salvage *s)
{
    s->n_ranges = 0;
    for (size_t i = 0; i < s->n_extents; i++) {
        const struct extent *extent = &s->extents[i];
        struct log_range *last = s->n_ranges > 0 ? &s->ranges[s->n_ranges - 1] : NULL;
        struct log_range range = extent->range;
        range.last = extent->has_data ? range.last : range.first - 1;
        if (last != NULL && last->term == range.term && last->last + 1 == range.first && range.prev_term == 0) {
            last->last = range.last;
        } else if (extent->has_data || range.prev_term != 0) {
            s->ranges[s->n_ranges++] = range;
        }
    }
}

static enum wal_status scan_files(struct wal_salvage *s)
{
    enum wal_status status = WAL_OK;

    s->n_extents = s->chain_from = 0;
    for (size_t i = 0; i < s->files.n && status == WAL_OK; i++) {
        status = s->files.list[i].generation != 0 ? scan_file(s, i) : WAL_OK;
    }
    make_ranges(s);
    return status;
}

enum wal_status wal_salvage_open(struct env *env, const uint32_t *live_salt, struct wal_salvage **salvage)
{
    struct wal_salvage *s = calloc(1, sizeof *s);

    *salvage = NULL;
    if (s == NULL) {
        return WAL_NO_MEMORY;
    }
    s->env = env;
    enum wal_status status = wal_files_list(env, live_salt != NULL ? *live_salt : 0, &s->files);
    for (size_t i = 0; i < s->files.n && live_salt == NULL; i++) {
        s->files.list[i].generation = s->files.list[i].is_aside ? s->files.list[i].generation : 0;
    }
    status = status == WAL_OK ? scan_files(s) : status;
    if (status != WAL_OK) {
        wal_salvage_close(s);
        return status;
    }
    *salvage = s;
    return WAL_OK;
}

void wal_salvage_close(struct wal_salvage *s)
{
    if (s != NULL) {
        free(s->files.list);
        free(s->extents);
        free(s->ranges);
        wal_image_fini(&s->read);
        free(s->entries);
        free(s);
    }
}

size_t wal_salvage_ranges(const struct wal_salvage *s, const struct log_range **ranges)
{
    *ranges = s->ranges;
    return s->n_ranges;
}

struct log_position wal_salvage_configuration(const struct wal_salvage *s)
{
    return s->configuration;
}

static unsigned pick_entries(struct wal_salvage *s, const struct log_range *wanted, unsigned entries_max)
{
    struct wal_hit hit;
    unsigned n = 0;

    for (uint64_t at = s->read.window.offset;
         n < entries_max && wanted->first + n <= wanted->last && wal_image_find(&s->read, at, &hit);
         at = wal_hit_next(&hit)) {
        const struct wal_record *record = &hit.record;
        if (hit.is_intact && is_entry(record) && record->term == wanted->term && record->index == wanted->first + n) {
            s->entries[n++] =
                (struct wal_entry){.index = record->index,
                                   .term = record->term,
                                   .type = (enum wal_entry_type)record->type,
                                   .data = wal_image_at(&s->read, hit.offset + WAL_RECORD_BYTES, record->len),
                                   .len = record->len};
        }
    }
    return n;
}

static const struct extent *find_extent(const struct wal_salvage *s, const struct log_range *wanted)
{
    for (size_t i = 0; i < s->n_extents; i++) {
        const struct extent *e = &s->extents[i];
        if (e->has_data && e->range.term == wanted->term && e->range.first <= wanted->first &&
            wanted->first <= e->range.last) {
            return e;
        }
    }
    return NULL;
}

unsigned wal_salvage_read(struct wal_salvage *s, const struct log_range *wanted, unsigned entries_max,
                          const struct wal_entry **entries)
{
    const struct extent *extent = find_extent(s, wanted);

    wal_image_fini(&s->read);
    free(s->entries);
    *entries = s->entries = extent != NULL ? calloc(entries_max, sizeof *s->entries) : NULL;
    if (s->entries == NULL) {
        return 0;
    }
    const enum wal_status status = wal_file_load(s->env, &s->files.list[extent->file],
                                                 extent->offset / ENV_BLOCK * ENV_BLOCK, extent->end, &s->read);
    const unsigned n = status == WAL_OK ? pick_entries(s, wanted, entries_max) : 0;
    if (n == 0 && (status == WAL_OK || status == WAL_CORRUPT)) {
        (void)scan_files(s); /* there is new damage; after an error, what was found so far is left */
    }
    return n;
}

static bool file_is_needed(const struct wal_salvage *s, size_t file,
                           bool (*is_needed)(void *ctx, struct log_position entry), void *ctx)
{
    for (size_t i = 0; i < s->n_extents; i++) {
        const struct extent *e = &s->extents[i];
        if (e->file == file && is_needed(ctx, (struct log_position){e->range.term, e->range.last})) {
            return true;
        }
    }
    return false;
}

bool wal_salvage_release(struct wal_salvage *s, bool (*is_needed)(void *ctx, struct log_position entry), void *ctx)
{
    size_t file = 0, kept = 0;

    while (file < s->files.n && (!s->files.list[file].is_aside || s->files.list[file].generation == 0 ||
                                 file_is_needed(s, file, is_needed, ctx))) {
        file++;
    }
    if (file == s->files.n || remove_file(s->env, &s->files.list[file]) != WAL_OK) {
        return false;
    }
    s->files.list[file].generation = 0;
    for (size_t i = 0; i < s->n_extents; i++) {
        if (s->extents[i].file != file) {
            s->extents[kept++] = s->extents[i];
        }
    }
    s->n_extents = kept;
    make_ranges(s);
    return true;
}
