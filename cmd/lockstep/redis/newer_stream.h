/* Streams of Redis 8.6 and later (RDB types 26 and 27), rewritten in the form of Redis 7.2, which every version of
 * Lockstep restores. docs/internals/FORMATS.md, section RDB, describes what these types add. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_NEWER_STREAM_H
#define LOCKSTEP_LOCKSTEP_REDIS_NEWER_STREAM_H

#include "cmd/lockstep/redis/rdb_file.h"

bool newer_stream_is(unsigned type_number, unsigned version);
/* `reader` is behind the type, which is item->type_number. Sets the item's type and value; rdb_item_free frees them.
 * False: the bytes are malformed, or memory is exhausted. */
bool newer_stream_take(struct rdb_reader *reader, struct rdb_item *item);

#endif
