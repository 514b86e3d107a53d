/* Reading the log at a start: every segment in order, following the chain of records. recover.c says what the chain is,
 * and how a torn tail differs from damage. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/plant.h"
#include "consensus/wal/damage/files.h"
#include "consensus/wal/recovery.h"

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
    rec->block_seqs = calloc(found->size / ENV_BLOCK + 1, sizeof *rec->block_seqs);
    rec->image = (struct wal_image){.env = env,
                                    .file = found->file,
                                    .size = found->size,
                                    .generation = found->generation,
                                    .salt = rec->wal->salt,
                                    .sums = found->sums};
    return found->sums != NULL && rec->block_seqs != NULL && wal_image_init(&rec->image) ? WAL_OK : WAL_NO_MEMORY;
}

/* A cheap test for a spare that follows another one, so that not all spares are read in full: the file has its checksum
 * table, and still begins with the header of its last use. */
static bool is_further_spare(struct wal_recovery *rec, struct wal_found *found)
{
    struct env *env = rec->wal->env;
    _Alignas(ENV_BLOCK) uint8_t block[ENV_BLOCK];
    struct wal_header header;

    return rec->wal->config.is_checked && found > rec->files && found[-1].blank && found->size % ENV_BLOCK == 0 &&
           wal_capacity(found->size) > 0 && env->ops->read_sync(env, found->file, 0, block, ENV_BLOCK) == ENV_OK &&
           wal_header_decode(block, &header) == WAL_HEADER_OK && header.generation < found->generation &&
           wal_table_decode(&rec->image, found->sums);
}

/* The chain ends at `at`: determine whether a power cut explains that, or nothing more was written. */
static void classify_end(struct wal_recovery *rec, size_t at)
{
    struct wal_image *image = &rec->image;
    const bool is_end = wal_image_is_torn(image, at) ||
                        (at > WAL_HEADER_BYTES && wal_image_is_non_record(image, at, rec->chain)) ||
                        (at == 0 && rec->n_used > 0 && !wal_image_was_begun(image));

    rec->is_unexplained =
        rec->is_unexplained || (rec->wal->config.is_checked && !is_end && !PLANT(PLANT_DAMAGE_AS_TORN));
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
    while (at + WAL_RECORD_BYTES <= found->size) {
        struct wal_record record;
        if (!wal_record_decode(wal_image_at(&rec->image, at, WAL_RECORD_BYTES), &record) ||
            !continues(rec, found, &record, (size_t)found->size - at - WAL_RECORD_BYTES) ||
            !wal_image_body_ok(&rec->image, at, &record)) {
            break;
        }
        enum wal_status status = accept(rec, found, &record, at);
        if (status != WAL_OK) {
            return status;
        }
        if (rec->block_seqs[at / ENV_BLOCK] == 0) {
            rec->block_seqs[at / ENV_BLOCK] = record.seq;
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

/* Look for intact records after the end of the chain in this segment, since they say what was durable. Returns the end
 * of the last sector from `from` on that a write has reached, or `from` if there is none. */
static size_t search_behind(struct wal_recovery *rec, size_t from)
{
    static const uint8_t zeros[ENV_BLOCK];
    struct wal_image *image = &rec->image;
    size_t written_end = from;

    for (size_t at = from; at + WAL_RECORD_BYTES <= image->size; at += 8) {
        if (at % ENV_BLOCK == 0 && memcmp(wal_image_at(image, at, ENV_BLOCK), zeros, ENV_BLOCK) == 0) {
            at += ENV_BLOCK - 8; /* most of a new segment is empty */
            continue;
        }
        if ((at == from || at % WAL_SECTOR == 0) && !wal_image_is_unwritten(image, at)) {
            written_end = (at / WAL_SECTOR + 1) * WAL_SECTOR;
        }
        struct wal_record record;
        const uint8_t *bytes = wal_image_at(image, at, WAL_RECORD_BYTES);
        if (!wal_record_maybe(bytes, image->generation, image->salt, !rec->salt_known) ||
            !wal_record_decode(bytes, &record)) {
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
    return written_end;
}

/* The chain ends at `end`. Find the blocks that hold records above the mark, the last, partial block, which the next
 * write continues, and what was written after `end`. In a segment that an older version has reused, that is all the
 * rest. */
static void find_tail(struct wal_recovery *rec, size_t end)
{
    rec->has_remains = end % WAL_SECTOR != 0 && !wal_image_is_unwritten(&rec->image, end);
    const size_t to = search_behind(rec, end);
    size_t block = end / ENV_BLOCK;

    while (rec->seq > rec->mark && (rec->block_seqs[block] == 0 || rec->block_seqs[block] > rec->mark + 1)) {
        assert(block > 0);
        block--;
    }
    rec->tail_offset = block * ENV_BLOCK;
    rec->tail_end = wal_round_block(to);
    rec->erases = to > end;
    rec->has_remains = rec->has_remains || (rec->erases && rec->wal->config.is_checked);
}

/* A file without a header of its own. It is a spare if all its sectors can be recognized as unwritten. */
static enum wal_status scan_unused(struct wal_recovery *rec, struct wal_found *found)
{
    rec->ended = true;
    found->blank = search_behind(rec, 0) == 0;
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
    wal->salt = rec->image.salt = header->salt;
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
        (void)search_behind(rec, WAL_HEADER_BYTES);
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
    rec->is_unexplained = false;
    classify_end(rec, end);
    find_tail(rec, end);
    rec->n_used++;
    return WAL_OK;
}

static enum wal_status scan_image(struct wal_recovery *rec, struct wal_found *found)
{
    struct wal_header header;
    switch (wal_image_header(&rec->image, &header)) {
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
        classify_end(rec, 0);
        rec->end_generation = rec->n_used == 0 ? found->generation : rec->end_generation;
    }
    return scan_unused(rec, found);
}

static enum wal_status scan(struct wal_recovery *rec, struct wal_found *found)
{
    enum wal_status status = open_file(rec, found);

    if (status == WAL_OK && is_further_spare(rec, found)) {
        found->blank = true;
    } else if (status == WAL_OK) {
        status = scan_image(rec, found);
        const enum env_status read = wal_image_finish(&rec->image);
        status = read == ENV_OK ? status : wal_explain_read(rec, found->generation, read);
    }
    wal_image_fini(&rec->image);
    free(rec->block_seqs);
    rec->block_seqs = NULL;
    return status;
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
