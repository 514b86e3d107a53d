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

/* Buffers that are reused from key to key. Zero-initialize it. */
struct put {
    uint8_t *payload;
    size_t capacity;
};
void put_fini(struct put *put);
/* Writes a key. Its last command has `tag`, the others have 0. On failure, target->error says why. */
bool put_key(struct put *put, struct target *target, const struct rdb_item *key, unsigned version, uint64_t tag);
/* Deletes the key, and then writes a large stream to it. */
bool put_stream(struct target *target, const struct rdb_item *key, unsigned version);

/* --- put_deleted.c: pending entries that were deleted from a stream --- */

#define PUT_ID_BYTES 16u /* the size of a stream id, stored with the highest byte first */
struct put_deleted {
    uint8_t (*ids)[PUT_ID_BYTES]; /* the ids of the deleted entries, in order */
    size_t n;
    struct rdb_reader groups; /* where the consumer groups begin */
};
/* Finds the stream's deleted pending entries. `form` is from rdb_stream_form. `deleted` must be zeroed, and
 * put_deleted_free must follow. Returns false if the stream is malformed, or memory runs out. */
bool put_deleted_find(struct put_deleted *deleted, struct rdb_reader reader, unsigned form);
bool put_deleted_has(const struct put_deleted *deleted, const uint8_t *id);
/* Builds a RESTORE payload with the stream's producers, and its groups with only the deleted entries. The caller frees
 * the bytes with free(), even after a failure. */
bool put_deleted_payload(const struct put_deleted *deleted, const struct rdb_item *key, unsigned form,
                         struct iovec *payload);
void put_deleted_free(struct put_deleted *deleted);

/* True if this error reply means that the command had been executed before. */
bool put_is_repeated(const struct reply_item *reply);

#endif
