/* Turns the commands of an append-only file or a replication stream into writes that Lockstep takes. Follows SELECT,
 * drops what changes no data, and adapts options that only a replica of Redis accepts. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_REPLAY_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_REPLAY_H

#include "cmd/lockstep/redis/target/target.h"

/* Begins as zeros. */
struct replay {
    unsigned database; /* may be one that Lockstep does not have */
    bool has_indexes;  /* commands about search indexes were skipped */
    bool in_transaction;
};

/* False: there is nothing to write. Otherwise `write` borrows `argv`, which may have been changed, and needs space for
 * one more argument. The commands of a transaction are written one by one: no client reads the data yet. */
bool replay_command(struct replay *replay, struct iovec *argv, unsigned argc, struct target_request *write);
/* The number of a database, or a count; UINT_MAX: the argument is none. */
unsigned replay_number(struct iovec argument);

#endif
