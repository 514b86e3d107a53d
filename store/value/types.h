/* Inside store/: the types of values that are collections, one row each. A new type adds its row here. */
#ifndef LOCKSTEP_STORE_VALUE_TYPES_H
#define LOCKSTEP_STORE_VALUE_TYPES_H

#include "store/value/value.h"

/* X(type of key, id, what TYPE replies). The type defines `struct value_type value_ID`, and `struct rdb_codec
 * rdb_codec_ID` (store/rdb/codec.h). */
#define VALUE_TYPES(X)                                                                                                 \
    X(KEYSPACE_BLOOM, bloom, "MBbloom--")                                                                              \
    X(KEYSPACE_HASH, hash, "hash")                                                                                     \
    X(KEYSPACE_JSON, json, "ReJSON-RL")                                                                                \
    X(KEYSPACE_LEDGER, ledger, "ledger")                                                                               \
    X(KEYSPACE_LIST, list, "list")                                                                                     \
    X(KEYSPACE_SET, set, "set")                                                                                        \
    X(KEYSPACE_STREAM, stream, "stream")                                                                               \
    X(KEYSPACE_ZSET, zset, "zset")

#define VALUE_TYPE(constant, id, name) extern const struct value_type value_##id;
VALUE_TYPES(VALUE_TYPE)
#undef VALUE_TYPE

#endif
