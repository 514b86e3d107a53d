/* Inside store/: the types of values that are collections, one row each. A new type adds its row here. */
#ifndef LOCKSTEP_STORE_VALUE_TYPES_H
#define LOCKSTEP_STORE_VALUE_TYPES_H

#include "base/levels.h"
#include "store/value/value.h"

/* X(type of key, id, what TYPE replies, feature level). The type defines `struct value_type value_ID`, and `struct
 * rdb_codec rdb_codec_ID` (store/rdb/codec.h). */
#define VALUE_TYPES(X)                                                                                                 \
    X(KEYSPACE_BLOOM, bloom, "MBbloom--", LEVEL_DOCUMENTS)                                                             \
    X(KEYSPACE_HASH, hash, "hash", 0)                                                                                  \
    X(KEYSPACE_JSON, json, "ReJSON-RL", LEVEL_DOCUMENTS)                                                               \
    X(KEYSPACE_LEDGER, ledger, "ledger", 0)                                                                            \
    X(KEYSPACE_LIST, list, "list", 0)                                                                                  \
    X(KEYSPACE_SET, set, "set", 0)                                                                                     \
    X(KEYSPACE_STREAM, stream, "stream", 0)                                                                            \
    X(KEYSPACE_ZSET, zset, "zset", 0)

#define VALUE_TYPE(constant, id, name, level) extern const struct value_type value_##id;
VALUE_TYPES(VALUE_TYPE)
#undef VALUE_TYPE

/* True if a log entry of this feature level may import a value of this type. Older replicas refuse newer types. */
bool value_type_allowed(unsigned type, unsigned level);

#endif
