/* Inside the change feed: its files on disk (docs/internals/FORMATS.md, section Change feed). Blocking. Each struct is
 * used by one thread at a time. */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_RING_FILE_H
#define LOCKSTEP_LOCKSTEPD_FEED_RING_FILE_H

#include "cmd/lockstepd/feed/ring.h"

#define RING_FILE_HEAD_BYTES 32u
#define RING_BLOCK_HEAD_BYTES 32u

/* The file that is being written. */
struct ring_file {
    /* private */
    const char *dir;
    uint8_t group[FEED_RING_UUID_BYTES];
    int fd; /* -1 if no file is open */
    bool is_new;
};
void ring_file_init(struct ring_file *file, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES]);
void ring_file_fini(struct ring_file *file);
/* Write a block where `place` says. Begins another file if the block is the first one there; then the last one becomes
 * durable. Returns 0, or the errno. */
int ring_file_write(struct ring_file *file, const struct feed_location *place, const char *events);
int ring_file_sync(struct ring_file *file);
/* Remove the files whose numbers are below this one. */
void ring_files_remove(const char *dir, uint64_t below);

bool ring_file_read(const char *dir, const struct feed_location *place, struct resp_buffer *events);

/* A scan of the files that an earlier process has left. */
struct ring_files {
    /* public: called for each whole block, the oldest first. It returns false if memory runs out. */
    bool (*found)(void *ctx, const struct feed_location *place);
    void *ctx;
    /* public, read only */
    uint64_t last; /* the number of the newest file, or 0 if there is none */
};
/* Scans the files in `dir`, and calls `found` for each block. Returns false if memory runs out. */
bool ring_files_scan(struct ring_files *files, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES]);

#endif
