/* The scratch file of tiering, as a device for stores (store/tier.h). It is never synced, and nothing in it outlives
 * the process. Its name is `lockstep-tier-` and 16 hexadecimal digits, and it is locked while it is open. So processes
 * can share a directory. Any thread. */
#ifndef LOCKSTEP_FILES_SCRATCH_FILE_H
#define LOCKSTEP_FILES_SCRATCH_FILE_H

#include <limits.h>
#include <pthread.h>

#include "store/tier.h"

/* A file has at least this size, so that garbage collection has room to work. */
#define SCRATCH_FILE_BYTES_MIN (16 * (uint64_t)STORE_TIER_SEGMENT_BYTES)

struct scratch_file {
    /* public; must be the first member. The owner sets `fail`, and `submit` unless all stores are blocking */
    struct store_tier_device device;
    /* public, read only */
    char path[PATH_MAX];
    bool is_direct;    /* it bypasses the page cache */
    bool is_in_memory; /* its file system is tmpfs or ramfs */
    /* private */
    int fd;
    pthread_mutex_t mutex;
    pthread_rwlock_t length_lock; /* blocks writes while space is freed, since that may include their segment */
    uint8_t *is_used;             /* a flag for each segment */
    uint8_t *has_space;           /* for each segment: it was allocated since its disk space was last freed */
    uint32_t n_used, n_with_space, first_free;
    bool lacks_holes; /* its file system can't punch holes; under `length_lock` */
    uint32_t end;     /* the file has no data from this segment on */
};

/* Makes a file in `dir` that may grow to `bytes`, and removes those that dead processes have left there. Creates `dir`
 * if its parent exists. With `wants_direct`, uses O_DIRECT where that works. Returns 0 or an errno. */
int scratch_file_open(struct scratch_file *file, const char *dir, uint64_t bytes, bool wants_direct);
/* Removes the file. No request may be running. */
void scratch_file_close(struct scratch_file *file);

/* Returns the size of the segments in use. Does no I/O. */
uint64_t scratch_file_used_bytes(struct scratch_file *file);
/* Returns the size that the file can reach with the free space of its file system. Blocks. */
uint64_t scratch_file_usable_bytes(struct scratch_file *file);
/* Gives the disk space of some free segments back to the file system: by truncating the file, and by punching holes
 * where the file system can. Call it periodically. Blocks. */
void scratch_file_shrink(struct scratch_file *file);

#endif
