/* Writes the dataset of a store as an RDB file that redis-server loads, for migrating back to Redis. Call it when no
 * entry is being applied. Any thread that owns the store. */
#ifndef LOCKSTEP_STORE_EXPORT_H
#define LOCKSTEP_STORE_EXPORT_H

#include <sys/uio.h>

#include "store/store.h"

#define STORE_EXPORT_FIELD_TTLS "the deadlines of fields" /* a `what` of left_out */

struct store_export {
    /* Set by the caller */
    void (*put)(void *ctx, const void *data,
                size_t len); /* the bytes of the file, in order; borrowed until it returns */
    /* Called for each key of which something is left out, because the format lacks it; `what` says what. */
    void (*left_out)(void *ctx, unsigned database, struct iovec name, const char *what);
    void *ctx;
    unsigned version; /* the RDB version: RDB_VERSION (also for 0), RDB_VERSION_FIELD_TTLS or RDB_VERSION_VALKEY */
    /* Omit only ledgers: use the format of Valkey 9 with the streams of Redis 8.8, which only Lockstep reads. */
    bool for_import;
    bool only_libraries; /* omit all keys and indexes, and don't report them as left out */
    /* To write several stores into one file, reuse this struct. Set `is_begun` if an earlier call has written the
     * file's header and the libraries, and `has_more` if a later call will end the file. */
    bool is_begun, has_more;
    /* What was written */
    uint64_t keys, libraries, bytes;
    /* private */
    uint64_t crc;
};
void store_export_rdb(struct store *store, struct store_export *figures);

#endif
