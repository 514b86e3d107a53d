/* Inside store/: hashes. An element is the length of the field's name x 2, plus 1 if the field has a deadline; the
 * deadline, 8 bytes; the name; and the value. The length is written as in front of elements (tree/packed.h). Knows
 * nothing of commands.
 *
 * Fields whose deadlines have passed may still be there: readers skip them with hash_is_live, and writers remove
 * them first (value_expire). */
#ifndef LOCKSTEP_STORE_VALUE_HASH_H
#define LOCKSTEP_STORE_VALUE_HASH_H

#include "store/value/value.h"

struct hash_field {
    struct iovec name, value;
    uint64_t deadline_ms; /* the field's deadline, or KEYSPACE_NO_DEADLINE */
};
void hash_field_read(struct hash_field *field, struct iovec element);

/* The mark (sort prefix: see tree_order) of a field with this name. */
uint64_t hash_mark(struct iovec name);
/* Puts `cursor` on a field, and returns true if it exists. `wanted` stays in use until the next change. */
bool hash_find(const struct value *hash, struct iovec name, struct wanted *wanted, struct cursor *cursor);
/* Counts the fields that have not expired at `time_ms`. */
uint64_t hash_count(const struct value *hash, uint64_t time_ms);

/* Adds a field, or replaces the one with its name. Returns true if the field is new. */
bool hash_set(struct value_change *hash, const struct hash_field *field);
/* As hash_set, reusing the results of hash_find. */
void hash_set_at(struct value_change *hash, const struct cursor *cursor, bool found, const struct hash_field *field);
/* Changes the deadline of the field at `cursor`. */
void hash_set_deadline(struct value_change *hash, const struct cursor *cursor, uint64_t deadline_ms);
/* Removes a field. Returns false if there is no such field. */
bool hash_remove(struct value_change *hash, struct iovec name);

#endif
