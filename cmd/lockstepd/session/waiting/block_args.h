/* Parses the arguments of blocking commands, which are in the waiter's wait. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_BLOCK_ARGS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_BLOCK_ARGS_H

#include "cmd/lockstepd/session/waiting/waiter.h"

/* Sets what the waiter waits for: its kind, its consumer group and CLAIM. */
void block_args_find_kind(struct waiter *w, const struct store_command *command);
/* True if the first try must be the command itself, so that a misspelt LEFT or COUNT fails at once; also for locks,
 * which are mostly free. Across shards that would cost a transaction, so the syntax is checked here instead. */
bool block_args_need_first_try(const struct waiter *w, const struct store_command *command);

/* A blocking command, reduced to the keys that have the right type. */
struct picked_args {
    struct iovec *argv; /* the caller's, with capacity for wait.argc + waiter.n_keys arguments */
    unsigned argc;
    char n_keys[12];
};
/* Keeps the keys that have the right type, given the type of each in `types`. Returns false if none has. */
bool block_args_pick(struct picked_args *picked, const struct waiter *w, const struct store_command *command,
                     struct reply_reader *types);

#endif
