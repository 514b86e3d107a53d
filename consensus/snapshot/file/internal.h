/* Opens a finished snapshot file, and checks its header and trailer. Only the sources that handle whole snapshots
 * include this. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_INTERNAL_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_INTERNAL_H

#include <assert.h>

#include "consensus/snapshot/file/format.h"

/* An open, finished file, and what its header and trailer say. Embedded by reader and source. */
struct snapshot_file {
    /* public */
    void *data;
    void (*cb)(struct snapshot_file *file, enum snapshot_status status);
    bool is_uncached;
    char name[SNAPSHOT_NAME_BYTES];
    struct env *env;
    struct env_file *handle; /* NULL unless the file is open */
    uint64_t size;
    struct snapshot_meta meta;
    struct snapshot_trailer trailer;
    uint8_t *header; /* the header's bytes, aligned; `meta` borrows from them */
    size_t header_len;
    uint64_t header_check;
    char error[SNAPSHOT_ERROR_BYTES];
    bool busy; /* a request is in flight, so the memory must not be freed */
    /* private */
    struct snapshot_use use; /* keeps the file in use until snapshot_file_fini */
    struct env_disk_req req;
    uint8_t *block;
    bool closing;
};

enum snapshot_status snapshot_status_of(enum env_status status);
/* Call when a receiver of (index, term) continues or replaces the partial file of an earlier run. */
void snapshot_dir_part_taken(struct snapshot_dir *dir, uint64_t index, uint64_t term);
void *snapshot_alloc(size_t len); /* aligned for the disk; free with free() */

/* Open the file; `cb` reports the result. Returns SNAPSHOT_NOT_FOUND if `dir` is not NULL and does not list the file,
 * or the file is being removed or replaced. */
enum snapshot_status snapshot_file_open(struct snapshot_file *file, struct env *env, struct snapshot_dir *dir,
                                        const char *name);
/* Close the file. If `busy`, `cb` is called once more, with SNAPSHOT_CANCELED, and only then may it be freed. */
void snapshot_file_close(struct snapshot_file *file);
/* Free the buffers, and end the use of the file. Call it after snapshot_file_close, and not while `busy`. */
void snapshot_file_fini(struct snapshot_file *file);
/* Set the error text: what is wrong with the file, and what to do. */
__attribute__((format(printf, 2, 3))) void snapshot_file_explain(struct snapshot_file *file, const char *format, ...);
/* Returns the position of the first block. */
struct snapshot_position snapshot_file_start(const struct snapshot_file *file);

/* Check the header, or the trailer, on its own. `header` has `header_len` bytes, `last` ENV_BLOCK. On an error `what`
 * says what is wrong. */
enum snapshot_status snapshot_validate_header(const char *name, const uint8_t *header, size_t header_len,
                                              struct snapshot_meta *meta, uint64_t *check, const char **what);
enum snapshot_status snapshot_validate_trailer(const uint8_t *last, uint64_t size, const struct snapshot_meta *meta,
                                               struct snapshot_trailer *trailer, const char **what);

#endif
