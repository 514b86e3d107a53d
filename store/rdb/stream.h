/* Inside store/rdb/: whole streams, with their consumer groups. */
#ifndef LOCKSTEP_STORE_RDB_STREAM_H
#define LOCKSTEP_STORE_RDB_STREAM_H

#include "store/rdb/save.h"
#include "store/rdb/types.h"
#include "store/value/value.h"

/* Into a new value. False: the bytes are malformed. */
bool rdb_load_stream(struct rdb_reader *reader, const struct rdb_type *type, unsigned level,
                     struct value_change *stream);
/* Has it something that only the form 5 can hold: producers, or released entries? */
bool rdb_stream_is_new(struct store *store, const struct value *stream);
/* Has it producers whose records have not expired, or settings for them? */
bool rdb_stream_has_producers(const struct store *store, const struct value *stream);
/* Behind type and name, in the form 5 if `is_new`. Otherwise in the form 2, where producers are left out, and released
 * entries belong to a consumer with an empty name. False: the read is given up. */
bool rdb_save_stream(struct store *store, const struct value *stream, bool is_new, struct rdb_writer *writer);

#endif
