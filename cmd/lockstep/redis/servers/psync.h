/* Acts as a replica of a Redis or Valkey (PSYNC): receives a snapshot, then the commands that change it. A thread of
 * its own writes both to temporary files at once. So the server never has to buffer them, however slow the cluster is.
 * The functions are for one other thread. Knows nothing of what the bytes mean. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_PSYNC_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_PSYNC_H

#include "cmd/lockstep/redis/servers/source.h"

struct psync;

/* Borrows `access` until psync_close. NULL: `error` says why. */
struct psync *psync_open(const struct source_access *access, unsigned timeout_ms, char error[SOURCE_ERROR_MAX]);
/* Accepts NULL. */
void psync_close(struct psync *replica);

/* What has been received so far. Descriptors and texts are borrowed until psync_close. */
struct psync_state {
    const char *error; /* NULL: it goes on */
    bool has_snapshot; /* the rest is valid */
    int snapshot_fd, stream_fd;
    uint64_t snapshot_bytes, stream_bytes;
    uint64_t offset; /* the server's replication offset at the start of the stream */
};
struct psync_state psync_state(const struct psync *replica);
/* Gives back the disk space of the first bytes of the stream; with 0, that of the snapshot. */
void psync_release(struct psync *replica, uint64_t stream_bytes);

#endif
