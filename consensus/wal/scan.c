/* Reading the log at a start: every segment in order, following the chain of records. recover.c says what the chain is,
 * and how a torn tail differs from damage. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/little_endian.h"
#include "consensus/wal/recovery.h"

/* Grow a scratch buffer without keeping its content. */
static bool scratch(uint8_t **buf, size_t *cap, size_t need)
{
    if (need <= *cap) {
        return true;
    }
    uint8_t *grown = aligned_alloc(ENV_BLOCK, need);
    if (grown == NULL) {
        return false;
    }
    free(*buf);
    *buf = grown;
    *cap = need;
    return true;
}

/* Read one file whole into rec->buf, zero-filled up to a block's end. */
static enum wal_status load(struct wal_recovery *rec, struct wal_found *found)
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
        wal_explain(rec, "%s is not a file of a log: it has %llu bytes. %s", name, (unsigned long long)found->size,
                    wal_advice);
        return WAL_CORRUPT;
    }
    size_t len = wal_round_block(found->size);
    if (!scratch(&rec->buf, &rec->buf_cap, len > 0 ? len : ENV_BLOCK)) {
        return WAL_NO_MEMORY;
    }
    memset(rec->buf, 0, ENV_BLOCK);
    if (len == 0) {
        return WAL_OK;
    }
    status = env->ops->read_sync(env, found->file, 0, rec->buf, len);
    if (status != ENV_OK) {
        wal_explain(rec, "can't read %s: the disk reports an error. Check the disk, then start this node again", name);
    }
    return wal_status_of(status);
}

static bool note_offset(struct wal_recovery *rec, size_t offset)
{
    if (rec->n_offsets == rec->offsets_cap) {
        size_t cap = rec->offsets_cap == 0 ? 1024 : rec->offsets_cap * 2;
        uint32_t *offsets = realloc(rec->offsets, cap * sizeof *offsets);
        if (offsets == NULL) {
            return false;
        }
        rec->offsets = offsets;
        rec->offsets_cap = cap;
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
        wal_explain(rec, "wal-%08x, offset %zu: the log can't continue after entry %llu, as a record there says. %s",
                    record->generation, offset, (unsigned long long)record->index, wal_advice);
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
        wal_explain(rec, "wal-%08x, offset %zu: entry %llu does not follow entry %llu, although both are intact. %s",
                    record->generation, offset, (unsigned long long)record->index, (unsigned long long)index->last,
                    wal_advice);
        return WAL_CORRUPT;
    }
    note_index(found, record->index);
    wal_index_truncate(index, record->index);
    if (!wal_index_reserve(index, record->index, 1, 1)) {
        return WAL_NO_MEMORY;
    }
    struct wal_place place = {.term = record->term,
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

/* Look for intact records behind the end of the chain in this segment, since they say what was durable. Gives their
 * number. Before `fresh`, whatever is not zero counts as the rest of a torn write; behind it there may be older bytes.
 */
static size_t search_behind(struct wal_recovery *rec, const struct wal_found *found, size_t from, size_t fresh)
{
    static const uint8_t zeros[ENV_BLOCK];
    size_t n = 0;
    for (size_t at = from; at + 8 <= found->size; at += 8) {
        if (at % ENV_BLOCK == 0 && memcmp(rec->buf + at, zeros, ENV_BLOCK) == 0) {
            at += ENV_BLOCK - 8; /* most of a new segment is empty */
            continue;
        }
        if (memcmp(rec->buf + at, zeros, 8) == 0) {
            continue;
        }
        rec->behind_bytes += at < fresh ? 8 : 0;
        struct wal_record record;
        if (at + WAL_RECORD_BYTES > found->size ||
            !wal_record_maybe(rec->buf + at, found->generation, rec->wal->salt, !rec->salt_known) ||
            !wal_record_decode(rec->buf + at, &record)) {
            continue;
        }
        n++;
        rec->behind_bytes += at < fresh ? 0 : 8;
        if (record.mark > rec->mark) {
            rec->mark = record.mark;
        }
        if (record.type != WAL_RECORD_MARK && record.index > rec->behind_index) {
            rec->behind_index = record.index;
        }
    }
    return n;
}

/* Keep the blocks that hold records above the mark, and the last, partial block, which the next write continues. A
 * stump may begin a block: then that block is kept too, as zeros. */
static bool keep_tail(struct wal_recovery *rec, const struct wal_header *header, size_t end)
{
    size_t from = end;
    if (rec->seq > rec->mark) {
        uint64_t first = rec->mark + 1 > header->first_seq ? rec->mark + 1 : header->first_seq;
        from = (size_t)rec->offsets[first - header->first_seq] * 8;
    }
    from = from / ENV_BLOCK * ENV_BLOCK;
    size_t len = wal_round_block(end - from + (rec->has_stump ? 1 : 0));
    if (!scratch(&rec->tail, &rec->tail_cap, len > 0 ? len : ENV_BLOCK)) {
        return false;
    }
    memcpy(rec->tail, rec->buf + from, end - from);
    memset(rec->tail + (end - from), 0, len - (end - from));
    rec->tail_offset = from;
    rec->tail_len = len;
    return true;
}

/* A file that was renamed for reuse, and has no new header yet: its old bytes mean nothing. */
static enum wal_status scan_recycled(struct wal_recovery *rec, struct wal_found *found, const struct wal_header *header)
{
    if (header->first_seq - 1 > rec->mark) {
        rec->mark = header->first_seq - 1;
    }
    rec->ended = true;
    found->blank = search_behind(rec, found, WAL_HEADER_BYTES, 0) == 0;
    return WAL_OK;
}

/* The first segment of a log whose prefix was dropped: go on from what its header says about the records before. */
static bool begin_late(struct wal_recovery *rec, const struct wal_found *found, const struct wal_header *header)
{
    if (header->first_seq == 0 || header->next_index == 0) {
        wal_explain(rec, "wal-%08x has an impossible header. %s", found->generation, wal_advice);
        return false;
    }
    rec->began_late = true;
    rec->seq = header->first_seq - 1;
    rec->chain = header->prev;
    wal_index_reset(&rec->wal->index, header->next_index);
    return true;
}

/* A segment whose header is intact: does it continue the chain? */
static enum wal_status scan_used(struct wal_recovery *rec, struct wal_found *found, const struct wal_header *header)
{
    struct wal *wal = rec->wal;
    if (header->generation < found->generation && rec->n_used > 0 && header->salt == wal->salt) {
        return scan_recycled(rec, found, header);
    }
    if (header->generation != found->generation || (rec->salt_known && header->salt != wal->salt)) {
        wal_explain(rec, "wal-%08x belongs to another log, or was renamed (it says generation %llu). %s",
                    found->generation, (unsigned long long)header->generation, wal_advice);
        return WAL_CORRUPT;
    }
    if (found->size % ENV_BLOCK != 0) {
        wal_explain(rec, "wal-%08x was shortened to %llu bytes. %s", found->generation, (unsigned long long)found->size,
                    wal_advice);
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
        (void)search_behind(rec, found, WAL_HEADER_BYTES, 0);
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
    rec->behind_bytes = 0;
    /* Every write ends with zeros up to the end of a block. What follows may be old bytes of a recycled file. */
    (void)search_behind(rec, found, end, wal_round_block(end));
    rec->has_stump = rec->behind_bytes > 0 && end < found->size && le_get64(rec->buf + end) != 0;
    rec->n_used++;
    return keep_tail(rec, header, end) ? WAL_OK : WAL_NO_MEMORY;
}

static enum wal_status scan(struct wal_recovery *rec, struct wal_found *found)
{
    enum wal_status status = load(rec, found);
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
        wal_explain(rec, "wal-%08x, the first segment of the log, has a damaged header. %s", found->generation,
                    wal_advice);
        return WAL_CORRUPT;
    }
    if (!rec->ended) {
        rec->ended = true;
        if (rec->n_used == 0) {
            rec->end_generation = found->generation;
        }
    }
    uint64_t before = rec->behind_bytes;
    (void)search_behind(rec, found, 0, (size_t)found->size);
    found->blank = rec->behind_bytes == before;
    return WAL_OK;
}

enum wal_status wal_scan(struct wal_recovery *rec)
{
    struct env *env = rec->wal->env;
    for (size_t i = 0; i < rec->n_files; i++) {
        size_t used = rec->n_used;
        enum wal_status status = scan(rec, &rec->files[i]);
        if (status != WAL_OK) {
            return status;
        }
        if (rec->n_used > used && used > 0) {
            env->ops->close(env, rec->files[used - 1].file); /* only the last used one is written again */
            rec->files[used - 1].file = NULL;
        }
    }
    if (rec->mark <= rec->seq && !rec->contradicted) {
        return WAL_OK;
    }
    uint64_t last = rec->wal->index.last;
    char until[32] = "on";
    if (rec->behind_index > last) {
        snprintf(until, sizeof until, "to %llu", (unsigned long long)rec->behind_index);
    }
    wal_explain(rec,
                "wal-%08x is damaged at offset %llu: entries from %llu %s, which were on stable storage, can't be read "
                "(record %llu is missing, durable mark %llu). %s",
                rec->end_generation, (unsigned long long)rec->end_offset, (unsigned long long)last + 1, until,
                (unsigned long long)rec->seq + 1, (unsigned long long)rec->mark, wal_advice);
    return WAL_CORRUPT;
}
