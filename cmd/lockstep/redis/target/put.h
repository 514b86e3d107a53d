/* Writes a key from an RDB file or a DUMP to a cluster: with RESTORE, or in chunks if the value is too large for one
 * log entry. The commands are idempotent. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_TARGET_PUT_H
#define LOCKSTEP_LOCKSTEP_REDIS_TARGET_PUT_H

#include "cmd/lockstep/redis/files/rdb_file.h"
#include "cmd/lockstep/redis/target/target.h"

/* A value in the RDB format above this size goes in chunks of about PUT_CHUNK_BYTES. So does a collection that may take
 * more than PUT_COLLECTION_BYTES in memory: RESTORE refuses very many elements in few bytes. */
#define PUT_WHOLE_BYTES ((size_t)4 << 20)
#define PUT_COLLECTION_BYTES ((uint64_t)2 << 20)
#define PUT_CHUNK_BYTES ((size_t)1 << 20)

/* Buffers that are reused from key to key. Begins as zeros. */
struct put {
    uint8_t *payload;
    size_t capacity;
};
void put_fini(struct put *put);
/* The last command for the key has `tag`, the others have 0. False: target->error says why. */
bool put_key(struct put *put, struct target *target, const struct rdb_item *key, unsigned version, uint64_t tag);
/* Deletes the key, and then writes a large stream to it. */
bool put_stream(struct target *target, const struct rdb_item *key, unsigned version);

/* --- put_deleted.c: pending entries that were deleted from a stream --- */

#define PUT_ID_BYTES 16u /* of an id, the highest byte first */
struct put_deleted {
    uint8_t (*ids)[PUT_ID_BYTES]; /* in order */
    size_t n;
    struct rdb_reader groups; /* where the consumer groups begin */
};
/* `form`: see rdb_stream_form. `deleted` begins as zeros, and put_deleted_free must follow. False:
 * the stream is malformed, or memory is exhausted. */
bool put_deleted_find(struct put_deleted *deleted, struct rdb_reader reader, unsigned form);
bool put_deleted_has(const struct put_deleted *deleted, const uint8_t *id);
/* For RESTORE: the stream's groups with these entries alone, and its producers. free() the bytes, also if false was
 * returned. */
bool put_deleted_payload(const struct put_deleted *deleted, const struct rdb_item *key, unsigned form,
                         struct iovec *payload);
void put_deleted_free(struct put_deleted *deleted);

/* True if this error reply means that the command had been executed before. */
bool put_is_repeated(const struct reply_item *reply);

#endif
