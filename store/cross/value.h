/* Inside store/: a whole value with its deadline, on its way to another shard (docs/internals/FORMATS.md, section
 * Frames of a speculation). Unlike DUMP, it keeps every type exactly. */
#ifndef LOCKSTEP_STORE_CROSS_VALUE_H
#define LOCKSTEP_STORE_CROSS_VALUE_H

#include "store/keyspace/keyspace.h"

/* `lockstep.put KEY EVENT [VALUE]` replaces the key, or removes it. Observers get the event of this name. */
#define CROSS_PUT_COMMAND "lockstep.put"

/* Serializes the key's value and deadline as a bulk string reply, or replies null if `key` is NULL. */
void cross_value_write(struct store *store, const struct key *key, struct store_reply *to);
/* Replaces a key of the selected database. Returns false, and changes nothing, if the bytes are malformed. */
bool cross_value_put(struct store *store, struct iovec name, struct iovec bytes, enum store_event event);

#endif
