/* Acts as a replica of a Redis or Valkey (PSYNC): receives a snapshot, then the commands that change it. A thread of
 * its own writes both to temporary files at once. So the server never has to buffer them, however slow the cluster is.
 * The functions are for one other thread. Knows nothing of what the bytes mean. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_PSYNC_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_PSYNC_H

#include "cmd/lockstep/redis/servers/source.h"

struct psync;

/* Starts replicating, and borrows `access` until psync_close. On failure, returns NULL and sets `error`. */
struct psync *psync_open(const struct source_access *access, unsigned timeout_ms, char error[SOURCE_ERROR_MAX]);
/* Stops replicating. `replica` may be NULL. */
void psync_close(struct psync *replica);

/* What has been received so far. Descriptors and texts are borrowed until psync_close. */
struct psync_state {
    const char *error; /* why replication has ended; NULL: it continues */
    bool has_snapshot; /* the snapshot has arrived, and the fields below are valid */
    int snapshot_fd, stream_fd;
    uint64_t snapshot_bytes, stream_bytes;
    uint64_t offset; /* the server's replication offset at the start of the stream */
};
struct psync_state psync_state(const struct psync *replica);
/* Frees the disk space of the stream's first `stream_bytes`, or that of the snapshot if `stream_bytes` is 0. */
void psync_release(struct psync *replica, uint64_t stream_bytes);

#endif
