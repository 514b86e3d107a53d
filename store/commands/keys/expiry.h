/* Inside store/: turns the time arguments of commands into deadlines. */
#ifndef LOCKSTEP_STORE_COMMANDS_KEYS_EXPIRY_H
#define LOCKSTEP_STORE_COMMANDS_KEYS_EXPIRY_H

#include "store/commands/call.h"
#include "store/keyspace/keyspace.h"

/* The unit of a time argument, and whether it is relative or absolute. */
enum expiry_unit { EXPIRY_NONE = 0, EXPIRY_EX, EXPIRY_PX, EXPIRY_EXAT, EXPIRY_PXAT };

/* True if the deadline has passed at the store's time. */
bool expiry_passed(const struct store *store, int64_t deadline_ms);
/* Gives a key a deadline, or deletes the key if that has passed. */
void expiry_set(struct store *store, struct key *key, int64_t deadline_ms);

/* Parses the time argument of SET, SETEX, GETEX and the like, which must be positive. On success *deadline_ms is
 * absolute; otherwise the error has been replied. */
bool expiry_parse(struct store_call *call, struct iovec arg, enum expiry_unit unit, int64_t *deadline_ms);

/* Parses the time argument of EXPIRE and the like, which may be 0 or negative. *deadline_ms may precede the epoch. */
bool expiry_parse_signed(struct store_call *call, struct iovec arg, enum expiry_unit unit, int64_t *deadline_ms);

/* The options of EXPIRE and its like. */
struct expiry_conditions {
    bool nx, xx, gt, lt;
};
/* Parses argv[`from`] to argv[`to` - 1]. Returns false after an error reply. */
bool expiry_conditions_parse(struct store_call *call, unsigned from, unsigned to, struct expiry_conditions *conditions);
/* True if the conditions allow changing the deadline `current` to `wanted`, which may lie before the epoch. Having no
 * deadline counts as having the latest one. */
bool expiry_conditions_met(const struct expiry_conditions *conditions, uint64_t current, int64_t wanted);

#endif
