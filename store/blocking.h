/* Support for blocking commands (COMMAND_BLOCKING), such as BLPOP. The store never blocks: without data it replies at
 * once, as in a transaction. Its owner runs the command again when one of the keys has changed. Any thread. */
#ifndef LOCKSTEP_STORE_BLOCKING_H
#define LOCKSTEP_STORE_BLOCKING_H

#include "store/store.h"

/* The longest timeout of a blocking command. */
#define STORE_BLOCK_MS_MAX (INT64_MAX / 4)

/* Parse a command's timeout into `*ms` (0: forever). `*waits` is false if the call does not block, such as XREAD
 * without BLOCK. Returns NULL, or the error if the timeout is invalid. */
const char *store_block_time(const struct store_command *command, const struct iovec *argv, unsigned argc, bool *waits,
                             uint64_t *ms);

/* Check the arguments of LOCK, and reply with the error if they are invalid. A client that queues behind other waiters
 * must get that error at once, not when its LOCK is finally executed. */
bool store_lock_check(struct store *store, const struct iovec *argv, unsigned argc, struct store_reply *reply);

/* The owner calls the following functions between log entries, to decide which blocked client to retry. They don't
 * count as an access to the key. */
/* Returns the key's number of elements if its TYPE is `type`. For the type "none", returns 1 if the key is absent. */
uint64_t store_elements_of(const struct store *store, unsigned database, struct iovec key, const char *type);
/* True if XREAD from this id would return entries of the stream. */
bool store_stream_has_after(const struct store *store, unsigned database, struct iovec key, struct iovec id);
/* True if XREADGROUP with ">" may return new entries of this key, or an error. */
bool store_group_has_new_entries(const struct store *store, unsigned database, struct iovec key, struct iovec group);
/* Returns the time from which XREADGROUP with CLAIM may get a pending entry, or UINT64_MAX if none is pending. */
uint64_t store_group_claim_ms(const struct store *store, unsigned database, struct iovec key, struct iovec group,
                              uint64_t idle_min_ms);

#endif
