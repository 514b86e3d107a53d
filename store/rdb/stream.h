/* Inside store/rdb/: whole streams, with their consumer groups. */
#ifndef LOCKSTEP_STORE_RDB_STREAM_H
#define LOCKSTEP_STORE_RDB_STREAM_H

#include "store/rdb/save.h"
#include "store/rdb/types.h"
#include "store/value/value.h"

/* Reads a stream into a new value. Returns false if the bytes are malformed. */
bool rdb_load_stream(struct rdb_reader *reader, const struct rdb_type *type, unsigned level,
                     struct value_change *stream);
/* True if the stream needs stream format 5: it has producers, or entries that XNACK has released. */
bool rdb_stream_is_new(struct store *store, const struct value *stream);
/* True if the stream has producers with unexpired records, or settings for producers. */
bool rdb_stream_has_producers(const struct store *store, const struct value *stream);
/* Writes what follows type and name, in stream format 5 if `is_new`. Otherwise in format 2, which omits producers and
 * assigns released entries to a consumer with an empty name. Returns false if the read was cancelled. */
bool rdb_save_stream(struct store *store, const struct value *stream, bool is_new, struct rdb_writer *writer);

#endif
