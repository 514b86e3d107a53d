/* Reading the log at a start: every segment in order, following the chain of records. recover.c says what the chain is,
 * and how a torn tail differs from damage. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/swappable.h"
#include "consensus/plant.h"
#include "consensus/wal/damage/files.h"
#include "consensus/wal/recovery.h"

/* Grow a scratch buffer without keeping its contents. The dataset is loaded, and may leave no memory for a segment. */
static bool scratch(uint8_t **buf, size_t *cap, size_t need)
{
    if (need <= *cap) {
        return true;
    }
    uint8_t *grown = swappable_aligned_alloc(ENV_BLOCK, need);
    if (grown == NULL) {
        return false;
    }
    free(*buf);
    *buf = grown;
    *cap = need;
    return true;
}

static enum wal_status open_file(struct wal_recovery *rec, struct wal_found *found)
{
    struct env *env = rec->wal->env;
    char name[WAL_NAME_BYTES];
    wal_name_format(name, found->generation);
    enum env_status status = env->ops->open(env, name, &found->file, &found->size);
    if (status != ENV_OK) {
        found->file = NULL;
        wal_explain(rec, "can't open %s", name);
        return wal_status_of(status);
    }
    if (found->size > WAL_SEGMENT_BYTES_MAX) {
        wal_explain(rec, "%s is not a file of a log: it has %llu bytes", name, (unsigned long long)found->size);
        return WAL_CORRUPT;
    }
    found->sums = wal_sums_new(found->size);
    const size_t len = wal_round_block(found->size > 0 ? found->size : 1);
    return found->sums != NULL && scratch(&rec->buf, &rec->buf_cap, len) ? WAL_OK : WAL_NO_MEMORY;
}

static struct wal_image image_of(const struct wal_recovery *rec, const struct wal_found *found)
{
    return (struct wal_image){rec->buf, found->size, found->generation, rec->wal->salt};
}

/* Read the file whole into rec->buf, zero-filled up to a block's end. */
static enum wal_status load(struct wal_recovery *rec, struct wal_found *found)
{
    const size_t len = wal_round_block(found->size > 0 ? found->size : 1);
    const enum env_status status = wal_file_read(rec->wal->env, found->file, 0, rec->buf, len);
    if (status != ENV_OK) {
        wal_explain(rec, "can't read wal-%08x: the disk reports an error. Check the disk, then start this node again",
                    found->generation);
        return wal_status_of(status);
    }
    wal_sectors_sum(found->sums, rec->buf, (size_t)wal_capacity(found->size));
    return WAL_OK;
}

/* A cheap test for a spare that follows another one, so that not all spares are read in full: the file has its checksum
 * table, and still begins with the header of its last use. */
static bool is_further_spare(struct wal_recovery *rec, struct wal_found *found)
{
    struct env *env = rec->wal->env;
    const struct wal_image image = image_of(rec, found);
    const size_t capacity = (size_t)wal_capacity(found->size);
    struct wal_header header;

    return rec->wal->config.is_checked && found > rec->files && found[-1].blank && found->size % ENV_BLOCK == 0 &&
           capacity > 0 && env->ops->read_sync(env, found->file, 0, rec->buf, ENV_BLOCK) == ENV_OK &&
           wal_header_decode(rec->buf, &header) == WAL_HEADER_OK && header.generation < found->generation &&
           env->ops->read_sync(env, found->file, capacity, rec->buf, (size_t)found->size - capacity) == ENV_OK &&
           wal_table_decode(rec->buf, &image, found->sums);
}

/* The chain ends at `at`: determine whether a power cut explains that, or nothing more was written. */
static void classify_end(struct wal_recovery *rec, const struct wal_found *found, size_t at)
{
    const struct wal_image image = image_of(rec, found);
    const bool is_end = wal_image_is_torn(&image, at) ||
                        (at > WAL_HEADER_BYTES && wal_image_is_non_record(&image, at, rec->chain)) ||
                        (at == 0 && rec->n_used > 0 && !wal_image_was_begun(&image));

    rec->is_unexplained =
        rec->is_unexplained || (rec->wal->config.is_checked && !is_end && !PLANT(PLANT_DAMAGE_AS_TORN));
}

static bool note_offset(struct wal_recovery *rec, size_t offset)
{
    if (rec->n_offsets == rec->offsets_cap &&
        !ARRAY_RESIZE(rec->offsets, rec->offsets_cap, rec->offsets_cap == 0 ? 1024 : rec->offsets_cap * 2)) {
        return false;
    }
    rec->offsets[rec->n_offsets++] = (uint32_t)(offset / 8);
    return true;
}

static void note_index(struct wal_found *found, uint64_t index)
{
    if (index > found->index_max) {
        found->index_max = index;
    }
}

static enum wal_status accept_reset(struct wal_recovery *rec, struct wal_found *found, const struct wal_record *record,
                                    size_t offset)
{
    bool backwards = record->index + 1 < rec->wal->index.first && !rec->began_late;
    if (record->index == UINT64_MAX || backwards || record->term == 0) {
        wal_explain(rec, "wal-%08x, offset %zu: the log can't continue after entry %llu, as a record there says",
                    record->generation, offset, (unsigned long long)record->index);
        return WAL_CORRUPT;
    }
    note_index(found, record->index);
    for (struct wal_found *old = rec->files; old < found; old++) {
        old->dead = true;
    }
    wal_index_reset(&rec->wal->index, record->index + 1);
    rec->wal->prev_term = record->term;
    rec->began_late = false;
    return WAL_OK;
}

/* Take one verified record into the log's map. */
static enum wal_status accept(struct wal_recovery *rec, struct wal_found *found, const struct wal_record *record,
                              size_t offset)
{
    struct wal *wal = rec->wal;
    struct wal_index *index = &wal->index;
    if (record->type == WAL_RECORD_MARK) {
        return WAL_OK;
    }
    if (record->type == WAL_RECORD_RESET) {
        return accept_reset(rec, found, record, offset);
    }
    if (record->type < WAL_COMMAND || record->type > WAL_CHANGE) {
        wal_explain(rec, "wal-%08x holds a record of type %u, which this version does not know: start a newer version",
                    record->generation, record->type);
        return WAL_VERSION;
    }
    const bool is_first = index->last < index->first && record->index > index->first;
    if ((record->index < index->first || is_first) && record->index > 0 && rec->began_late) {
        /* An entry below `first` replaces entries that were in removed segments. An entry above it follows such
         * entries: the segment was begun to replace them, but a crash came first, so they stayed. recover.c
         * (check_start) checks that the snapshot covers what is before the log. */
        wal_index_reset(index, record->index);
        wal->prev_term = 0;
    }
    if (record->index < index->first || record->index > index->last + 1 || record->term == 0 ||
        record->len > WAL_INDEX_LEN_MAX) {
        wal_explain(rec, "wal-%08x, offset %zu: entry %llu does not follow entry %llu, although both are intact",
                    record->generation, offset, (unsigned long long)record->index, (unsigned long long)index->last);
        return WAL_CORRUPT;
    }
    note_index(found, record->index);
    wal_index_truncate(index, record->index);
    if (!wal_index_reserve(index, record->index, 1, 1)) {
        return WAL_NO_MEMORY;
    }
    struct wal_location place = {.term = record->term,
                                 .offset = offset,
                                 .generation = record->generation,
                                 .len = record->len,
                                 .type = record->type};
    wal_index_push(index, &place);
    return WAL_OK;
}

static bool continues(const struct wal_recovery *rec, const struct wal_found *found, const struct wal_record *record,
                      size_t room)
{
    return record->generation == found->generation && record->salt == rec->wal->salt && record->seq == rec->seq + 1 &&
           record->prev == rec->chain && record->len <= room;
}

/* Follow the chain through a segment; `*end` is where it stops. */
static enum wal_status walk(struct wal_recovery *rec, struct wal_found *found, size_t *end)
{
    size_t at = WAL_HEADER_BYTES;
    rec->n_offsets = 0;
    while (at + WAL_RECORD_BYTES <= found->size) {
        struct wal_record record;
        const uint8_t *bytes = rec->buf + at;
        if (!wal_record_decode(bytes, &record) ||
            !continues(rec, found, &record, (size_t)found->size - at - WAL_RECORD_BYTES) ||
            !wal_record_body_ok(&record, bytes + WAL_RECORD_BYTES)) {
            break;
        }
        enum wal_status status = accept(rec, found, &record, at);
        if (status != WAL_OK) {
            return status;
        }
        if (!note_offset(rec, at)) {
            return WAL_NO_MEMORY;
        }
        rec->seq = record.seq;
        rec->chain = record.check;
        if (record.mark > rec->mark) {
            rec->mark = record.mark;
        }
        at += wal_record_size(record.len);
    }
    *end = at;
    return WAL_OK;
}

/* Look for intact records after the end of the chain in this segment, since they say what was durable. */
static void search_behind(struct wal_recovery *rec, const struct wal_found *found, size_t from)
{
    static const uint8_t zeros[ENV_BLOCK];
    for (size_t at = from; at + WAL_RECORD_BYTES <= found->size; at += 8) {
        if (at % ENV_BLOCK == 0 && memcmp(rec->buf + at, zeros, ENV_BLOCK) == 0) {
            at += ENV_BLOCK - 8; /* most of a new segment is empty */
            continue;
        }
        struct wal_record record;
        if (!wal_record_maybe(rec->buf + at, found->generation, rec->wal->salt, !rec->salt_known) ||
            !wal_record_decode(rec->buf + at, &record)) {
            continue;
        }
        rec->has_remains = true;
        if (record.mark > rec->mark) {
            rec->mark = record.mark;
        }
        if (record.type != WAL_RECORD_MARK && record.index > rec->behind_index) {
            rec->behind_index = record.index;
        }
    }
}

/* Keep the blocks that hold records above the mark, and the last, partial block, which the next write continues. What
 * was written after `end` is kept as zeros. In a segment that an older version has reused, that is all the rest. */
static bool keep_tail(struct wal_recovery *rec, struct wal_found *found, const struct wal_header *header, size_t end)
{
    const struct wal_image image = image_of(rec, found);
    const size_t to = (size_t)wal_image_written_end(&image, end);
    size_t from = end;
    if (rec->seq > rec->mark) {
        uint64_t first = rec->mark + 1 > header->first_seq ? rec->mark + 1 : header->first_seq;
        from = (size_t)rec->offsets[first - header->first_seq] * 8;
    }
    from = from / ENV_BLOCK * ENV_BLOCK;
    const size_t len = wal_round_block(to) - from;
    if (!scratch(&rec->tail, &rec->tail_cap, len > 0 ? len : ENV_BLOCK)) {
        return false;
    }
    memcpy(rec->tail, rec->buf + from, end - from);
    memset(rec->tail + (end - from), 0, len - (end - from));
    rec->tail_offset = from;
    rec->tail_len = len;
    rec->erases = to > end;
    rec->has_remains = rec->has_remains || (rec->erases && rec->wal->config.is_checked) ||
                       (end % WAL_SECTOR != 0 && !wal_image_is_unwritten(&image, end));
    return true;
}

/* A file without a header of its own. It is a spare if all its sectors can be recognized as unwritten. */
static enum wal_status scan_unused(struct wal_recovery *rec, struct wal_found *found)
{
    const struct wal_image image = image_of(rec, found);

    rec->ended = true;
    search_behind(rec, found, 0);
    found->blank = wal_image_written_end(&image, 0) == 0;
    return WAL_OK;
}

/* The first segment of a log whose prefix was dropped: continue from what its header says about the records before. */
static bool begin_late(struct wal_recovery *rec, const struct wal_found *found, const struct wal_header *header)
{
    if (header->first_seq == 0 || header->next_index == 0) {
        wal_explain(rec, "wal-%08x has an impossible header", found->generation);
        return false;
    }
    rec->began_late = true;
    rec->seq = header->first_seq - 1;
    rec->chain = header->prev;
    wal_index_reset(&rec->wal->index, header->next_index);
    return true;
}

/* Scan a segment whose header is intact, if it continues the chain. */
static enum wal_status scan_used(struct wal_recovery *rec, struct wal_found *found, const struct wal_header *header)
{
    struct wal *wal = rec->wal;
    if (header->generation < found->generation && rec->n_used > 0 && header->salt == wal->salt) {
        rec->mark = header->first_seq - 1 > rec->mark ? header->first_seq - 1 : rec->mark;
        return scan_unused(rec, found); /* it was renamed for reuse */
    }
    if (header->generation != found->generation || (rec->salt_known && header->salt != wal->salt)) {
        wal_explain(rec, "wal-%08x belongs to another log, or was renamed (it says generation %llu)", found->generation,
                    (unsigned long long)header->generation);
        return WAL_CORRUPT;
    }
    if (found->size % ENV_BLOCK != 0) {
        wal_explain(rec, "wal-%08x was shortened to %llu bytes", found->generation, (unsigned long long)found->size);
        return WAL_CORRUPT;
    }
    wal->salt = header->salt;
    rec->salt_known = true;
    if (found == rec->files && found->generation > 1 && !begin_late(rec, found, header)) {
        return WAL_CORRUPT;
    }
    /* Everything before this segment was durable when it was begun. */
    if (header->first_seq - 1 > rec->mark) {
        rec->mark = header->first_seq - 1;
    }
    if (rec->ended || header->first_seq != rec->seq + 1 || header->prev != rec->chain) {
        rec->contradicted = true;
        rec->ended = true;
        search_behind(rec, found, WAL_HEADER_BYTES);
        return WAL_OK;
    }
    if (header->mark > rec->mark) {
        rec->mark = header->mark;
    }
    size_t end = 0;
    enum wal_status status = walk(rec, found, &end);
    if (status != WAL_OK) {
        return status;
    }
    rec->end_generation = found->generation;
    rec->end_offset = end;
    rec->has_remains = rec->is_unexplained = false;
    classify_end(rec, found, end);
    search_behind(rec, found, end);
    rec->n_used++;
    return keep_tail(rec, found, header, end) ? WAL_OK : WAL_NO_MEMORY;
}

static enum wal_status scan(struct wal_recovery *rec, struct wal_found *found)
{
    enum wal_status status = open_file(rec, found);
    if (status != WAL_OK) {
        return status;
    }
    if (is_further_spare(rec, found)) {
        found->blank = true;
        return WAL_OK;
    }
    status = load(rec, found);
    if (status != WAL_OK) {
        return status;
    }
    struct wal_header header;
    switch (wal_header_decode(rec->buf, &header)) {
    case WAL_HEADER_OK:
        return scan_used(rec, found, &header);
    case WAL_HEADER_NEWER:
        wal_explain(rec, "wal-%08x has format version %u; this version reads up to %u: start a newer version",
                    found->generation, header.version, WAL_VERSION_MAX);
        return WAL_VERSION;
    case WAL_HEADER_DAMAGED:
        break;
    }
    if (found == rec->files && found->generation > 1) {
        /* Older segments were removed, which happens only once the header here is durable. */
        wal_explain(rec, "wal-%08x, the first segment of the log, has a damaged header", found->generation);
        return WAL_CORRUPT;
    }
    if (!rec->ended) {
        classify_end(rec, found, 0);
        rec->end_generation = rec->n_used == 0 ? found->generation : rec->end_generation;
    }
    return scan_unused(rec, found);
}

static void close_file(struct wal_recovery *rec, struct wal_found *found)
{
    rec->wal->env->ops->close(rec->wal->env, found->file);
    found->file = NULL;
}

static enum wal_status explain_damage(struct wal_recovery *rec)
{
    const unsigned long long next = rec->wal->index.last + 1, offset = rec->end_offset;
    char until[32] = "on";

    if (rec->n_files == 0) {
        wal_explain(rec, "this node has run before, but its log is missing (no file wal-*)");
    } else if (rec->mark <= rec->seq && !rec->contradicted) {
        wal_explain(rec, "wal-%08x is damaged at offset %llu: what was written there after entry %llu can't be read",
                    rec->end_generation, offset, next - 1);
    } else {
        if (rec->behind_index >= next) {
            snprintf(until, sizeof until, "to %llu", (unsigned long long)rec->behind_index);
        }
        wal_explain(rec,
                    "wal-%08x is damaged at offset %llu: entries from %llu %s, which were on stable storage, can't be "
                    "read (record %llu is missing, durable mark %llu)",
                    rec->end_generation, offset, next, until, (unsigned long long)rec->seq + 1,
                    (unsigned long long)rec->mark);
    }
    return WAL_CORRUPT;
}

enum wal_status wal_scan(struct wal_recovery *rec)
{
    for (size_t i = 0; i < rec->n_files; i++) {
        const size_t used = rec->n_used;
        const enum wal_status status = scan(rec, &rec->files[i]);
        if (status != WAL_OK) {
            return status;
        }
        if (rec->n_used == used) {
            close_file(rec, &rec->files[i]);
        } else if (used > 0) {
            close_file(rec, &rec->files[used - 1]); /* only the last used one is written again */
        }
    }
    return rec->mark <= rec->seq && !rec->contradicted && !rec->is_unexplained ? WAL_OK : explain_damage(rec);
}
