/* Turns the commands of an append-only file or a replication stream into writes that Lockstep takes. Follows SELECT,
 * drops what changes no data, and adapts options that only a replica of Redis accepts. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_REPLAY_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_REPLAY_H

#include "cmd/lockstep/redis/target/target.h"

/* Zero-initialize this struct. */
struct replay {
    unsigned database; /* the selected database, which Lockstep may not have */
    bool has_indexes;  /* commands about search indexes were skipped */
    bool in_transaction;
};

/* Turns a command into `write`, or returns false if there is nothing to write. `write` borrows `argv`, which may be
 * changed, and needs space for one more argument. A transaction is written command by command: no client reads yet. */
bool replay_command(struct replay *replay, struct iovec *argv, unsigned argc, struct target_request *write);
/* Parses a database number or a count. Returns UINT_MAX if the argument is no such number. */
unsigned replay_number(struct iovec argument);

#endif
