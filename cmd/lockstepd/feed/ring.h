/* The files behind the change feed of one group: a ring that loses its oldest events. Owns the files `feed-...` in the
 * group's folder. Events come in blocks. A block stays in memory until another thread has written it, and while it is
 * among the newest ones. Loop thread, except for feed_ring_read.
 *
 * A crash may lose the newest blocks, and tear the last one of a file. That does no harm: the log has what belongs to
 * them, and applying it makes them again. So files are synced only before the log is compacted. */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_RING_H
#define LOCKSTEP_LOCKSTEPD_FEED_RING_H

#include <uv.h>

#include "cmd/lockstepd/config/log.h"
#include "net/resp.h"

#define FEED_RING_UUID_BYTES 16u

struct feed_ring;

/* Opens the files that an earlier process has left. Blocking. `dir` and `log` are borrowed. `group` is the id of the
 * group: files of another group are removed. Returns NULL if memory runs out. */
struct feed_ring *feed_ring_open(uv_loop_t *loop, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES],
                                 uint64_t bytes_max, struct log *log);
/* `closed` is called when the other thread is done; that may be before this function returns. */
void feed_ring_close(struct feed_ring *ring, void (*closed)(void *ctx), void *ctx);
void feed_ring_resize(struct feed_ring *ring, uint64_t bytes_max);

/* The ring has all events above `begin`, up to `end`. It is empty if the two are equal. */
uint64_t feed_ring_begin(const struct feed_ring *ring);
uint64_t feed_ring_end(const struct feed_ring *ring);
uint64_t feed_ring_bytes(const struct feed_ring *ring);

/* Add a block with all events from feed_ring_end to `end`. Takes the memory of `events`, and leaves it empty. */
void feed_ring_add(struct feed_ring *ring, uint64_t end, struct resp_buffer *events);
/* Drop all events. The next block begins after `revision`. */
void feed_ring_reset(struct feed_ring *ring, uint64_t revision);
/* Start to make all added blocks durable. feed_ring_synced returns the revision up to which they are. If the disk
 * fails, it reports success all the same, since the ring is then reset. */
void feed_ring_sync(struct feed_ring *ring);
uint64_t feed_ring_synced(const struct feed_ring *ring);

/* The location of a block, in memory or in a file. */
struct feed_location {
    uint64_t begin, end; /* revisions, as above */
    uint64_t file;
    uint32_t at, len;
    const char *events; /* The events, valid for this loop iteration, or NULL if they need feed_ring_read. */
};
/* Finds the first blocks with events above `revision`, at most `max`. Returns their number. */
unsigned feed_ring_find(const struct feed_ring *ring, uint64_t revision, struct feed_location *places, unsigned max);
/* Reads a block into `events`, on any thread and without the ring. Returns false if the block is gone or damaged. */
bool feed_ring_read(const char *dir, const struct feed_location *place, struct resp_buffer *events);
/* Drop a block that was damaged (and not just overwritten), and all blocks before it. */
void feed_ring_drop(struct feed_ring *ring, const struct feed_location *place);

#endif
