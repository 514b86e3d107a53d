/* Pins the snapshots that clients are reading in chunks, so that they are not pruned until a minute after the last
 * read. A client may thus lose its connection and resume. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_SNAPSHOT_PIN_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_SNAPSHOT_PIN_H

#include "cmd/lockstepd/util/timeout.h"
#include "consensus/snapshot/file/snapshot.h"

struct call;

/* The maximum number of pinned snapshots. A new pin evicts the least recently used one. */
#define SNAPSHOT_PINS_MAX 4u

struct snapshot_pins;

/* Creates an empty set of pins, which borrows `timeouts`. Returns NULL if memory runs out. */
struct snapshot_pins *snapshot_pins_new(struct timeouts *timeouts);
/* Frees the pins. Call it after the timeouts were closed. */
void snapshot_pins_free(struct snapshot_pins *pins);
/* Pins a snapshot for a minute from now. Does nothing if there is no such snapshot. */
void snapshot_pin(struct snapshot_pins *pins, struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* Pins a snapshot for hours, or until it is read or another one gets a long pin: a backup copies shard after shard. */
void snapshot_pin_long(struct snapshot_pins *pins, struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* True if the snapshot has stayed pinned since snapshot_pin_long, and no snapshot_pin_unmark_sharded has followed. Its
 * readers then know that the cluster is sharded. */
bool snapshot_pin_is_sharded(const struct snapshot_pins *pins, const struct snapshot_dir *dir, uint64_t index,
                             uint64_t term);
void snapshot_pin_unmark_sharded(struct snapshot_pins *pins, const struct snapshot_dir *dir, uint64_t index,
                                 uint64_t term);
/* Shortens all pins to at most a minute from now. */
void snapshot_pins_shorten(struct snapshot_pins *pins);

/* LOCKSTEP SNAPSHOT READ: snapshot_read.c. */
void run_lockstep_snapshot_read(struct call *call);

#endif
