/* Records outside the log how far the log is durable, so that a log which has lost its end is not taken for a shorter
 * one. Owns the files `checkpoint-a` and `checkpoint-b`, which are written alternately. Neither is ever ahead of the
 * disk. Loop thread only. Format: docs/internals/FORMATS.md, section Checkpoints. */
#ifndef LOCKSTEP_CONSENSUS_WAL_DAMAGE_CHECKPOINT_H
#define LOCKSTEP_CONSENSUS_WAL_DAMAGE_CHECKPOINT_H

#include "consensus/env.h"
#include "consensus/wal/position.h"

#define CHECKPOINT_FILES 2u
#define CHECKPOINT_INTERVAL_US 1000000u

struct checkpoints;

const char *checkpoint_name(unsigned file);
/* Decode the first ENV_BLOCK bytes of a file. Returns false if they are damaged, or of another copy of a group. */
bool checkpoint_decode(const uint8_t *block, uint64_t incarnation, struct wal_end *end);
/* Raise `*end` to the newest checkpoint. `*intact` counts the files that have one. Synchronous. Returns ENV_IO if the
 * disk can read neither file. */
enum env_status checkpoints_read(struct env *env, uint64_t incarnation, struct wal_end *end, unsigned *intact)
    __attribute__((warn_unused_result));

/* Open the files, and store `end` in those that have no checkpoint of this log. Synchronous. */
enum env_status checkpoints_open(struct env *env, uint64_t incarnation, const struct wal_end *end,
                                 struct checkpoints **checkpoints) __attribute__((warn_unused_result));
/* Close the checkpoints, which may be NULL. A write in flight continues. */
void checkpoints_close(struct checkpoints *checkpoints);
/* Begin to store `end` in the older file, off the loop, unless that has it already or a write is in flight. */
void checkpoints_store(struct checkpoints *checkpoints, const struct wal_end *end);
/* Returns a lower bound of the sequence number that is stored in a file. */
uint64_t checkpoints_stored(const struct checkpoints *checkpoints, unsigned file);
/* Have the next checkpoints_store create this file again, since it is damaged or gone. */
void checkpoints_renew(struct checkpoints *checkpoints, unsigned file);

#endif
