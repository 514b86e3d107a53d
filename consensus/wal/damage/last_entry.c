/* Finds the last entry in three passes over the segments. The first finds the salt, and the second the highest sequence
 * number that is known to be durable. The third walks the records by the rules of ../recover.c, but continues after a
 * hole. */
#include "consensus/wal/damage/last_entry.h"

#include <stdlib.h>

#include "base/number.h"
#include "consensus/plant.h"
#include "consensus/wal/damage/files.h"
#include "consensus/wal/internal.h"

struct walk {
    const struct wal_config *config;
    uint32_t salt;
    bool has_salt;
    uint64_t mark;            /* the highest sequence number that is known to be durable */
    uint64_t seq;             /* the sequence number of the last record found */
    uint32_t generation;      /* the generation of that record's segment */
    struct log_position last; /* the last entry found */
    uint64_t lost_seq;        /* the sequence number of the last record missing after that entry, or 0 */
    bool ends_unwritten;      /* nothing was written in full after the last record found */
    bool is_done;
};

static void find_salt(struct walk *w, struct wal_image *image)
{
    struct wal_header header;

    if (wal_image_header(image, &header) == WAL_HEADER_OK) {
        w->salt = header.salt;
        w->has_salt = w->is_done = true;
    }
}

static void find_mark(struct walk *w, struct wal_image *image)
{
    struct wal_header header;
    struct wal_hit hit;

    if (wal_image_header(image, &header) == WAL_HEADER_OK && header.salt == image->salt) {
        w->mark = max_u64(w->mark, max_u64(header.first_seq, 1) - 1);
    }
    for (uint64_t at = 0; wal_image_find(image, at, &hit); at = wal_hit_next(&hit)) {
        w->mark = max_u64(w->mark, hit.record.mark);
    }
}

static bool is_torn(const struct walk *w, struct wal_image *image, uint64_t at)
{
    return image->size % ENV_BLOCK == 0 && (!w->config->is_checked || wal_image_is_torn(image, at));
}

/* Start on a file. If it directly follows the last record's file, check whether the log may have continued in it. */
static void enter(struct walk *w, struct wal_image *image)
{
    struct wal_header header;

    if (w->generation == 0 || image->generation != w->generation + 1) {
        return;
    }
    const bool is_spare = wal_image_header(image, &header) == WAL_HEADER_OK && header.salt == image->salt &&
                          header.generation < image->generation;
    w->ends_unwritten =
        w->ends_unwritten && (is_spare || is_torn(w, image, 0) ||
                              (image->size % ENV_BLOCK == 0 && image->size > 0 && !wal_image_was_begun(image)));
}

static void follow(struct walk *w, struct wal_image *image)
{
    struct wal_hit hit;

    enter(w, image);
    for (uint64_t at = 0; !w->is_done && wal_image_find(image, at, &hit); at = wal_hit_next(&hit)) {
        const struct wal_record *record = &hit.record;
        if (record->seq <= w->seq && w->generation == image->generation) {
            continue; /* a copy of an earlier block, or what an older version has cut */
        }
        if (record->seq > w->seq + 1 && w->seq >= w->mark && w->ends_unwritten) {
            w->is_done = true; /* a later part of a torn write */
            return;
        }
        w->lost_seq = record->seq > w->seq + 1 ? record->seq - 1 : w->lost_seq;
        if (!hit.is_intact && record->seq > w->mark && is_torn(w, image, hit.offset)) {
            w->seq = record->seq - 1;
            w->ends_unwritten = w->is_done = true;
            return;
        }
        if (record->type != WAL_RECORD_MARK) {
            w->last = (struct log_position){record->term, record->index};
            w->lost_seq = 0;
        }
        w->seq = record->seq;
        w->generation = image->generation;
        w->ends_unwritten = hit.end <= image->size &&
                            (is_torn(w, image, hit.end) || (hit.is_intact && image->size % ENV_BLOCK == 0 &&
                                                            wal_image_is_non_record(image, hit.end, record->check)));
    }
}

static enum wal_status each_segment(struct env *env, const struct wal_files *files, struct walk *w,
                                    void (*visit)(struct walk *w, struct wal_image *image))
{
    w->is_done = false;
    for (size_t i = 0; i < files->n && !w->is_done; i++) {
        const struct wal_file file = {.salt = w->salt, .generation = files->list[i].generation};
        struct wal_image image;
        if (files->list[i].is_aside) {
            continue;
        }
        enum wal_status status = wal_file_open(env, &file, &image);
        if (status == WAL_OK) {
            visit(w, &image);
            status = wal_file_close(&image);
        }
        if (status != WAL_OK) {
            return status;
        }
    }
    return WAL_OK;
}

/* True if the segment after that of the last record is missing, while later ones exist. */
static bool lacks_next(const struct wal_files *files, uint32_t generation)
{
    for (size_t i = 0; i < files->n; i++) {
        if (!files->list[i].is_aside && files->list[i].generation > generation) {
            return files->list[i].generation != generation + 1;
        }
    }
    return false;
}

enum wal_status wal_last_entry_find(struct env *env, const struct wal_config *config, struct wal_last_entry *last_entry)
{
    const struct wal_end *known = &config->durable;
    struct walk w = {.config = config, .has_salt = known->seq != 0, .mark = known->seq};
    struct wal_files files;

    w.salt = w.has_salt ? known->salt : 0;
    enum wal_status status = wal_files_list(env, 0, &files);
    if (status == WAL_OK && !w.has_salt) {
        status = each_segment(env, &files, &w, find_salt);
    }
    if (status == WAL_OK) {
        status = each_segment(env, &files, &w, find_mark);
    }
    if (status == WAL_OK) {
        status = each_segment(env, &files, &w, follow);
    }
    const bool reaches_end = w.ends_unwritten && w.seq >= w.mark && !lacks_next(&files, w.generation);
    const bool is_recorded = w.lost_seq != 0 && known->seq >= w.lost_seq;
    *last_entry = (struct wal_last_entry){.salt = w.salt,
                                          .is_complete = (reaches_end && (w.lost_seq == 0 || is_recorded)) ||
                                                         PLANT(PLANT_VOTE_FLOOR_FROM_REMAINS),
                                          .last = is_recorded ? known->last : w.last};
    free(files.list);
    return status;
}
