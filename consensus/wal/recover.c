/* Recovery finds the end of the log, and decides whether the bytes after it are a torn tail or damage.
 *
 * The log is a chain: each record names the checksum of the record before it, and has the next sequence number. Let S
 * be the sequence number of the last record that can be reached from the first one. There may be intact records after
 * it, since a disk may write later blocks, or later writes (submit.c), first. They are not part of the log, but
 * they are evidence. Each record says which sequence number was known to be durable when it was written. A segment is
 * only begun when everything before it is durable. And the caller has recorded a durable one outside the log. Let M be
 * the highest sequence number that is known to be durable in any of these ways.
 *
 *   M > S: a record that was durable can't be read. The log is damaged, and nothing is changed.
 *   Otherwise, if each sector of record S + 1 was written (sectors.h): it was damaged later, with the same outcome.
 *   Otherwise its write was interrupted. The records after S are a torn tail, and are cut.
 *
 * So that M covers the last write soon, one more record says that everything before it is durable. An idle log writes
 * this mark at most WAL_IDLE_MARK_US after its last write. Closing the log writes it, too.
 *
 * Cutting erases all that was written after S. So the torn records can never become part of the log again, and the next
 * recovery can tell which sectors were written.
 *
 * The records that were read may not be durable yet: after a crash of the process alone, the system may have them only
 * in memory. So the blocks of all records above M are written again before they count as durable. This is
 * done in chunks. A power cut between two of them leaves some sectors old and some new, as it may within one write.
 *
 * If old segments were removed, the log begins with a later one. Its header says where the log continues, and the
 * newest snapshot has to cover the entries before it: wal_config.start_index. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/number.h"
#include "consensus/wal/recovery.h"

void wal_explain(struct wal_recovery *rec, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(rec->error, WAL_ERROR_BYTES, format, args);
    va_end(args);
}

enum wal_status wal_explain_read(struct wal_recovery *rec, uint32_t generation, enum env_status status)
{
    if (status != ENV_NO_MEMORY) {
        wal_explain(rec, "can't read wal-%08x: the disk reports an error. Check the disk, then start this node again",
                    generation);
    }
    return wal_status_of(status);
}

static void list_cb(void *ctx, const char *name, uint64_t size)
{
    struct wal_recovery *rec = ctx;
    uint32_t generation;
    if (!wal_name_parse(name, &generation)) {
        return;
    }
    if (rec->n_files == rec->files_cap &&
        !ARRAY_RESIZE(rec->files, rec->files_cap, rec->files_cap == 0 ? 16 : rec->files_cap * 2)) {
        rec->no_memory = true;
        return;
    }
    rec->files[rec->n_files++] = (struct wal_found){.generation = generation, .size = size};
}

static int found_compare(const void *a, const void *b)
{
    const struct wal_found *x = a;
    const struct wal_found *y = b;
    return x->generation < y->generation ? -1 : x->generation > y->generation;
}

static enum wal_status find_files(struct wal_recovery *rec)
{
    struct env *env = rec->wal->env;
    enum env_status status = env->ops->list(env, list_cb, rec);
    if (status != ENV_OK) {
        wal_explain(rec, "can't list the data directory");
        return wal_status_of(status);
    }
    if (rec->no_memory) {
        return WAL_NO_MEMORY;
    }
    if (rec->n_files > 0) {
        qsort(rec->files, rec->n_files, sizeof *rec->files, found_compare);
    }
    for (size_t i = 0; i < rec->n_files; i++) {
        uint32_t expected = rec->files[0].generation + (uint32_t)i;
        if (rec->files[i].generation != expected) {
            wal_explain(rec, "wal-%08x is missing from the data directory, but wal-%08x exists", expected,
                        rec->files[i].generation);
            return WAL_CORRUPT;
        }
    }
    return WAL_OK;
}

/* The newest snapshot and the log must meet. */
static enum wal_status check_start(struct wal_recovery *rec)
{
    struct wal *wal = rec->wal;
    uint64_t start = wal->config.start_index;
    if (rec->n_files == 0 && start > 0 && !wal->config.restored) {
        wal_explain(rec, "there is a snapshot up to entry %llu, but no log at all (no file wal-*)",
                    (unsigned long long)start);
        return WAL_CORRUPT;
    }
    if (wal->index.first > start + 1) {
        wal_explain(rec,
                    "entries from %llu to %llu are missing: the newest good snapshot ends with entry %llu, but the log "
                    "begins with entry %llu, in wal-%08x (wal-%08x is not there)",
                    (unsigned long long)start + 1, (unsigned long long)wal->index.first - 1, (unsigned long long)start,
                    (unsigned long long)wal->index.first, rec->files[0].generation, rec->files[0].generation - 1);
        return WAL_CORRUPT;
    }
    if (wal->index.first == start + 1 && wal->prev_term == 0) {
        wal->prev_term = wal->config.start_term;
    }
    return WAL_OK;
}

static enum wal_status check_end(struct wal_recovery *rec)
{
    const struct wal *wal = rec->wal;
    const struct log_position logged = {wal_term_of(wal, wal->index.last), wal->index.last};
    const struct log_position last =
        log_position_max(logged, (struct log_position){wal->config.start_term, wal->config.start_index});

    if (log_position_reaches(last, wal->config.reaches)) {
        return WAL_OK;
    }
    wal_explain(rec, "this node has stored entry %llu, but its log and its good snapshots end with entry %llu",
                (unsigned long long)wal->config.reaches.index, (unsigned long long)last.index);
    return WAL_CORRUPT;
}

/* Handle the files after the end of the log: keep blank ones of the right size as spares, and remove the rest. */
static enum wal_status recover_spares(struct wal_recovery *rec)
{
    struct env *env = rec->wal->env;
    size_t keep = rec->n_used;
    while (keep < rec->n_files && rec->files[keep].blank && rec->files[keep].size == rec->wal->segment_bytes) {
        keep++;
    }
    while (rec->n_files > keep) {
        struct wal_found *found = &rec->files[rec->n_files - 1];
        char name[WAL_NAME_BYTES];
        wal_name_format(name, found->generation);
        free(found->sums);
        found->sums = NULL;
        enum env_status status = env->ops->remove_sync(env, name);
        if (status != ENV_OK) {
            wal_explain(rec, "can't remove the unused segment %s", name);
            return wal_status_of(status);
        }
        rec->n_files--;
    }
    return WAL_OK;
}

static enum wal_status first_segment(struct wal_recovery *rec)
{
    struct wal *wal = rec->wal;
    char name[WAL_NAME_BYTES];
    struct wal_segment *segment = wal_segments_push(wal, 1, wal->segment_bytes);
    wal_name_format(name, 1);
    enum env_status status = wal->env->ops->create(wal->env, name, segment->size, &segment->file);
    if (status != ENV_OK) {
        segment->file = NULL;
        wal_explain(rec, "can't create the first log segment, %s, of %llu bytes%s", name,
                    (unsigned long long)segment->size, status == ENV_NO_SPACE ? ": the disk is full" : "");
        return wal_status_of(status);
    }
    segment->sums = wal_sums_new(segment->size);
    wal_segment_ready(wal, segment);
    return WAL_OK;
}

static enum wal_status adopt_files(struct wal_recovery *rec)
{
    struct wal *wal = rec->wal;
    if (!wal_segments_reserve(wal, rec->n_files + 1 + WAL_SPARE_SEGMENTS)) {
        return WAL_NO_MEMORY;
    }
    if (rec->n_files == 0) {
        enum wal_status status = first_segment(rec);
        if (status != WAL_OK) {
            return status;
        }
    }
    for (size_t i = 0; i < rec->n_files; i++) {
        struct wal_found *found = &rec->files[i];
        struct wal_segment *segment = wal_segments_push(wal, found->generation, found->size / ENV_BLOCK * ENV_BLOCK);
        wal_segment_ready(wal, segment);
        segment->file = found->file;
        segment->sums = found->sums;
        found->file = NULL;
        found->sums = NULL;
        segment->used = i < rec->n_used ? segment->size : 0;
        segment->index_max = found->index_max;
        segment->dead = found->dead;
    }
    wal->current = rec->n_used > 0 ? rec->n_used - 1 : 0;
    if (rec->n_used > 0) {
        wal->segments[wal->current].used = rec->end_offset;
    }
    wal->writing_generation = wal->segments[wal->current].generation;
    wal->cycle_generation = wal->writing_generation;
    wal->durable_generation = rec->n_used > 0 ? wal->writing_generation : 0;
    return WAL_OK;
}

/* Read `len` bytes of the tail again, with zeros after the end of the log. Fails if a sector differs from what the scan
 * has verified, since writing it would damage the log. */
static enum env_status read_tail(const struct wal_recovery *rec, uint64_t offset, uint8_t *buf, size_t len)
{
    const struct wal_segment *segment = &rec->wal->segments[rec->wal->current];
    struct wal_image image = {.env = rec->wal->env, .file = segment->file};
    const size_t used = min_u64(saturating_sub(rec->end_offset, offset), len);
    enum env_status status = wal_image_read(&image, offset, buf, wal_round_block(used));

    for (size_t at = 0; at < used && status == ENV_OK; at += WAL_SECTOR) {
        uint32_t sum;
        wal_sectors_sum(&sum, buf + at, WAL_SECTOR);
        status = sum == segment->sums[(offset + at) / WAL_SECTOR] ? ENV_OK : ENV_IO;
    }
    memset(buf + used, 0, len - used);
    return status;
}

/* Write a chunk of the tail again if that is needed, and keep the last, partial block for the next write. */
static enum wal_status restore_chunk(struct wal_recovery *rec, uint64_t offset, uint8_t *buf, size_t len)
{
    struct wal *wal = rec->wal;
    struct wal_segment *segment = &wal->segments[wal->current];
    enum env_status status = read_tail(rec, offset, buf, len);

    if (status != ENV_OK) {
        return wal_explain_read(rec, segment->generation, status);
    }
    if (offset <= rec->end_offset && rec->end_offset < offset + len) {
        wal->last_block_used = (size_t)(rec->end_offset % ENV_BLOCK);
        memcpy(wal->last_block, buf + (rec->end_offset - offset) - wal->last_block_used, wal->last_block_used);
    }
    if (rec->seq > rec->mark || rec->erases) {
        status = wal->env->ops->write_sync(wal->env, segment->file, offset, buf, len);
        if (status != ENV_OK) {
            wal_explain(rec, "can't write to wal-%08x", segment->generation);
            return wal_status_of(status);
        }
        wal_sectors_sum(segment->sums + offset / WAL_SECTOR, buf, len);
    }
    return WAL_OK;
}

static enum wal_status restore_tail(struct wal_recovery *rec)
{
    const size_t chunk = wal_window_bytes(rec->wal->segments[rec->wal->current].size);
    uint8_t *buf = aligned_alloc(ENV_BLOCK, chunk);
    enum wal_status status = buf != NULL ? WAL_OK : WAL_NO_MEMORY;

    for (uint64_t at = rec->tail_offset; at < rec->tail_end && status == WAL_OK; at += chunk) {
        status = restore_chunk(rec, at, buf, min_u64(rec->tail_end - at, chunk));
    }
    free(buf);
    return status;
}

/* Make durable what was read above the mark, and set the state from which wal_append continues. */
static enum wal_status resume(struct wal_recovery *rec)
{
    struct wal *wal = rec->wal;
    struct env *env = wal->env;
    if (rec->has_remains) {
        char text[160];
        snprintf(text, sizeof text,
                 "wal: cut a torn tail in wal-%08x, offset %llu: a write that did not reach the disk in full. "
                 "The log ends with entry %llu",
                 rec->end_generation, (unsigned long long)rec->end_offset, (unsigned long long)wal->index.last);
        env->ops->log(env, 1, text);
    }
    const enum wal_status status = restore_tail(rec);
    if (status != WAL_OK) {
        return status;
    }
    wal->seq = rec->seq;
    wal->durable_seq = rec->seq;
    wal->chain = rec->chain;
    wal->durable = wal->index.last;
    if (!rec->salt_known) {
        wal->salt = (uint32_t)env->ops->random(env);
    }
    return WAL_OK;
}

enum wal_status wal_recover(struct wal *wal, char error[WAL_ERROR_BYTES])
{
    const struct wal_end *durable = &wal->config.durable;
    struct wal_recovery rec = {.wal = wal, .error = error, .mark = durable->seq, .salt_known = durable->seq != 0};
    wal->salt = durable->salt;
    enum wal_status status = find_files(&rec);
    if (status == WAL_OK) {
        status = wal_scan(&rec);
    }
    if (status == WAL_OK) {
        status = check_start(&rec);
    }
    if (status == WAL_OK) {
        status = check_end(&rec);
    }
    if (status == WAL_OK) {
        status = recover_spares(&rec);
    }
    if (status == WAL_OK) {
        status = adopt_files(&rec);
    }
    if (status == WAL_OK) {
        status = resume(&rec);
    }
    for (size_t i = 0; i < rec.n_files; i++) {
        if (rec.files[i].file != NULL) {
            wal->env->ops->close(wal->env, rec.files[i].file);
        }
        free(rec.files[i].sums);
    }
    free(rec.files);
    return status;
}
