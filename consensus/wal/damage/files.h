/* Reads whole segment files that may be damaged, and finds the records in them. Synchronous. Internal to the WAL. */
#ifndef LOCKSTEP_CONSENSUS_WAL_DAMAGE_FILES_H
#define LOCKSTEP_CONSENSUS_WAL_DAMAGE_FILES_H

#include "consensus/wal/format.h"
#include "consensus/wal/sectors.h"
#include "consensus/wal/wal.h"

/* Read like env_ops.read_sync, but continue past a few blocks that the disk can't read: those are filled with 0xff, and
 * so count as damaged. Returns ENV_IO if too little is readable, which suggests a transient fault of the disk. */
enum env_status wal_file_read(struct env *env, struct env_file *file, uint64_t offset, uint8_t *buf, size_t len);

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
/* Read the bytes [from, to) of a segment, or fewer if it is shorter. `from` is a multiple of ENV_BLOCK. On WAL_OK it
 * gives `image->bytes`: free them. */
enum wal_status wal_file_load(struct env *env, const struct wal_file *file, uint64_t from, uint64_t to,
                              struct wal_image *image);

/* A record whose header is intact. */
struct wal_hit {
    struct wal_record record;
    uint64_t offset, end; /* the record's bounds in the image; `end` may lie beyond a truncated file */
    bool is_intact;       /* the payload is intact, too */
};

/* Find the first record with an intact header of this segment at or after `from`, which is a multiple of 8. Returns
 * false if there is none. */
bool wal_image_find(const struct wal_image *image, uint64_t from, struct wal_hit *hit);
/* True if the file has a header or a record of this generation, or was written beyond its first block. Otherwise it is
 * a spare, even if that block is bad. */
bool wal_image_was_begun(const struct wal_image *image);
/* The offset at which to search for the next record. */
static inline uint64_t wal_hit_next(const struct wal_hit *hit)
{
    return hit->is_intact ? hit->end : hit->offset + WAL_RECORD_BYTES;
}

#endif
