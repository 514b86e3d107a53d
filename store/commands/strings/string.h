/* Inside store/: functions that several commands on strings use. */
#ifndef LOCKSTEP_STORE_COMMANDS_STRINGS_STRING_H
#define LOCKSTEP_STORE_COMMANDS_STRINGS_STRING_H

#include "store/commands/call.h"
#include "store/keyspace/plain.h"

/* A key of type string, or NULL: then *found_other tells whether it holds another type (and that has been replied). */
struct key *string_find(struct store_call *call, struct iovec name, bool *found_other);
/* The same for reads, which count hits and misses. */
struct key *string_find_read(struct store_call *call, struct iovec name, bool *found_other);
/* The value of a string, or null without one. */
void string_reply(struct store_call *call, const struct key *key);
/* False: the string is no number. */
bool string_parse_real(struct store_call *call, const struct key *key, long double *value);
/* May a string of `len` bytes be extended by `more`? Replies the error if not. */
bool string_length_ok(struct store_call *call, uint64_t len, uint64_t more);

#endif
