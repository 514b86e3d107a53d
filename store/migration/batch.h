/* Inside store/: the bytes of a batch of STORE_ARRIVE_COMMAND (docs/internals/FORMATS.md, section Batches of a move).
 * Numbers are little-endian and unaligned.
 *
 * A batch is the source's revision and token (8 bytes each), and then records:
 *
 *   kind, database, type, whether a deadline follows   1 byte each
 *   lengths of name and body                           4 bytes each
 *   deadline                                           8 bytes, if there is one
 *   name, body */
#ifndef LOCKSTEP_STORE_MIGRATION_BATCH_H
#define LOCKSTEP_STORE_MIGRATION_BATCH_H

#include "store/entry/format.h"
#include "store/keyspace/keyspace.h"

#define BATCH_HEADER_BYTES 16u
#define BATCH_RECORD_BYTES 12u
#define BATCH_RECORD_BYTES_MAX (BATCH_RECORD_BYTES + 8u)

enum batch_kind {
    BATCH_KEY = 1,  /* a string, lock, small collection or idempotency record. Body: its value, as in snapshots */
    BATCH_REMOVE,   /* no body */
    BATCH_ZEROS,    /* the key becomes a string of zero bytes. The body is its length, in 8 bytes */
    BATCH_RANGE,    /* overwrites or extends a string. The body is an 8-byte offset, then the bytes */
    BATCH_DELTA,    /* a chunk of a large collection (store/value/delta.h) */
    BATCH_DEADLINE, /* sets the deadline; no body. With an encoded string's type, the ranges were encoded */
    BATCH_SCRIPT,   /* the name is the owner, if there is one. The body is a text of SCRIPT LOAD */
    BATCH_RESERVE,  /* no name. The body is the number of keys that the database is about to get, in 8 bytes */
    BATCH_INDEX     /* the name is the versions of all indexes, 8 bytes each. The body is one definition, if any */
};

struct batch_record {
    unsigned kind, database, type;
    uint64_t deadline_ms; /* KEYSPACE_NO_DEADLINE if the key has none */
    struct iovec name, body;
};

/* Writes the record's header and name, but not its body. Returns the end of what was written. */
static inline uint8_t *batch_record_encode(uint8_t *to, const struct batch_record *record)
{
    const bool has_deadline = record->deadline_ms != KEYSPACE_NO_DEADLINE;

    to = entry_store32(to, record->kind | record->database << 8 | record->type << 16 | (uint32_t)has_deadline << 24);
    to = entry_store32(entry_store32(to, (uint32_t)record->name.iov_len), (uint32_t)record->body.iov_len);
    to = has_deadline ? entry_store64(to, record->deadline_ms) : to;
    if (record->name.iov_len > 0) {
        memcpy(to, record->name.iov_base, record->name.iov_len);
    }
    return to + record->name.iov_len;
}

/* Takes a record from the front of `rest`. Returns false if it is truncated, or a number is out of range. */
static inline bool batch_record_decode(struct iovec *rest, struct batch_record *record)
{
    uint8_t *from = rest->iov_base;

    if (rest->iov_len < BATCH_RECORD_BYTES || from[3] > 1) {
        return false;
    }
    const size_t head = from[3] != 0 ? BATCH_RECORD_BYTES_MAX : BATCH_RECORD_BYTES;
    const size_t name_len = entry_load32(from + 4), body_len = entry_load32(from + 8);
    if (name_len > STORE_KEY_BYTES_MAX || body_len > STORE_VALUE_BYTES_MAX ||
        rest->iov_len < head + name_len + body_len) {
        return false;
    }
    *record = (struct batch_record){.kind = from[0],
                                    .database = from[1],
                                    .type = from[2],
                                    .deadline_ms = from[3] != 0 ? entry_load64(from + 12) : KEYSPACE_NO_DEADLINE,
                                    .name = {.iov_base = from + head, .iov_len = name_len},
                                    .body = {.iov_base = from + head + name_len, .iov_len = body_len}};
    *rest = (struct iovec){.iov_base = from + head + name_len + body_len,
                           .iov_len = rest->iov_len - head - name_len - body_len};
    return from[3] == 0 || record->deadline_ms <= INT64_MAX;
}

#endif
