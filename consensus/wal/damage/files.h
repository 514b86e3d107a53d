/* Opens segment files that may be damaged, and finds the records in them. Synchronous. Internal to the WAL. */
#ifndef LOCKSTEP_CONSENSUS_WAL_DAMAGE_FILES_H
#define LOCKSTEP_CONSENSUS_WAL_DAMAGE_FILES_H

#include "consensus/wal/format.h"
#include "consensus/wal/sectors.h"
#include "consensus/wal/wal.h"

#define WAL_FILE_NAME_BYTES 32u

/* A segment: `wal-GENERATION`, or `damaged-SALT-GENERATION` once it was set aside. */
struct wal_file {
    uint32_t salt, generation;
    bool is_aside;
};

struct wal_files {
    struct wal_file *list; /* grouped by log, and sorted by generation; the caller frees it */
    size_t n;
};

void wal_file_name(const struct wal_file *file, char name[WAL_FILE_NAME_BYTES]);
/* List all segments. Those that were not set aside get `salt`. */
enum wal_status wal_files_list(struct env *env, uint32_t salt, struct wal_files *files);
/* Open a segment as an image. Returns WAL_CORRUPT if the file is gone. On WAL_OK, call wal_file_close. */
enum wal_status wal_file_open(struct env *env, const struct wal_file *file, struct wal_image *image);
/* Read the rest of the file, and close it. Unless this returns WAL_OK, what the image has shown means nothing. */
enum wal_status wal_file_close(struct wal_image *image) __attribute__((warn_unused_result));
/* Read the bytes [from, to) of a segment into memory, or fewer if it is shorter. `from` is a multiple of ENV_BLOCK.
 * Call wal_image_fini afterwards, even on an error. */
enum wal_status wal_file_load(struct env *env, const struct wal_file *file, uint64_t from, uint64_t to,
                              struct wal_image *image);

/* A record whose header is intact. */
struct wal_hit {
    struct wal_record record;
    uint64_t offset, end; /* the record's bounds in the file; `end` may lie beyond a truncated file */
    bool is_intact;       /* the payload is intact, too */
};

/* Find the first record with an intact header of this segment at or after `from`, which is a multiple of 8. Returns
 * false if there is none. */
bool wal_image_find(struct wal_image *image, uint64_t from, struct wal_hit *hit);
/* True if the file has a header or a record of this generation, or was written beyond its first block. Otherwise it is
 * a spare, even if that block is bad. */
bool wal_image_was_begun(struct wal_image *image);
/* The offset at which to search for the next record. */
static inline uint64_t wal_hit_next(const struct wal_hit *hit)
{
    return hit->is_intact ? hit->end : hit->offset + WAL_RECORD_BYTES;
}

#endif
