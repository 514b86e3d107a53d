/* Inside store/: functions that several commands on strings use. */
#ifndef LOCKSTEP_STORE_COMMANDS_STRINGS_STRING_H
#define LOCKSTEP_STORE_COMMANDS_STRINGS_STRING_H

#include "store/commands/call.h"
#include "store/keyspace/plain.h"

/* Finds a string key. If the key has another type, replies WRONGTYPE, sets *found_other, and returns NULL. */
struct key *string_find(struct store_call *call, struct iovec name, bool *found_other);
/* As string_find, for reads: also counts a hit or a miss. */
struct key *string_find_read(struct store_call *call, struct iovec name, bool *found_other);
/* Replies the value of a string, or null if `key` is NULL. */
void string_reply(struct store_call *call, const struct key *key);
/* Parses the key's value. Returns false if it is not a number. */
bool string_parse_real(struct store_call *call, const struct key *key, long double *value);
/* True if a string of `len` bytes may grow by `more`. Otherwise replies the error. */
bool string_length_ok(struct store_call *call, uint64_t len, uint64_t more);
/* Calls keyspace_admits for a string padded to `end` bytes. `key` may be NULL. Returns false after an error reply. */
bool string_may_extend(struct store_call *call, const struct key *key, uint64_t end);

#endif
