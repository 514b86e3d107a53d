/* Inside store/: how each type of collection is written in the RDB format, and read back. Every row of
 * store/value/types.h has a codec. */
#ifndef LOCKSTEP_STORE_RDB_CODEC_H
#define LOCKSTEP_STORE_RDB_CODEC_H

#include "store/rdb/save.h"
#include "store/value/types.h"

/* One value that is being written. */
struct rdb_saving {
    struct store *store;
    struct rdb_writer *writer;
    struct value value;
    const struct iovec *name; /* the key's name in a file; NULL in a DUMP payload */
};
/* Writes the byte of the type, and the name. `version` is the first one that has this type. */
void rdb_save_begin(const struct rdb_saving *saving, unsigned type, unsigned version);
/* Writes a string of any length, as an integer if possible. Returns false if the read was cancelled. */
bool rdb_save_text(const struct rdb_saving *saving, struct iovec text);

/* A codec is all zero if Redis has no such type. */
struct rdb_codec {
    /* Writes the value, starting with rdb_save_begin. Returns false if the read was cancelled. */
    bool (*save)(const struct rdb_saving *saving);
    /* Reads what follows the type byte into a new value. Returns false if the bytes are malformed. */
    bool (*load)(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *change);
};
const struct rdb_codec *rdb_codec_of(enum keyspace_type type);

#define VALUE_TYPE(constant, id, name, level) extern const struct rdb_codec rdb_codec_##id;
VALUE_TYPES(VALUE_TYPE)
#undef VALUE_TYPE

#endif
