/* Inside store/: the little-endian, unaligned bytes of a log entry (docs/internals/FORMATS.md, section Entry). */
#ifndef LOCKSTEP_STORE_ENTRY_FORMAT_H
#define LOCKSTEP_STORE_ENTRY_FORMAT_H

#include <string.h>

#include "base/levels.h"
#include "store/budgets.h"
#include "store/store.h"

#define ENTRY_VERSION 1u
#define ENTRY_HEADER_BYTES 16u
#define ENTRY_BYTES_MAX UINT32_MAX
/* This flag means that request ids follow the records (store/request_ids.h). */
#define ENTRY_HAS_REQUEST_IDS 1u
/* These flags mark a part of a larger entry (store/parts.h), and the last such part. */
#define ENTRY_IS_PART 2u
#define ENTRY_IS_LAST_PART 4u
/* This flag means that arguments of commands may be compressed. Read such records through expansion.h. */
#define ENTRY_IS_COMPRESSED 8u
/* The limit on the plain bytes of an entry's compressed arguments together, since compression can't pause. */
#define ENTRY_COMPRESSIBLE_BYTES ((size_t)8 * 1024 * 1024)
/* A higher entry_header.peak is read as this one. */
#define ENTRY_PEAK_MAX 200u

#define RECORD_HEADER_BYTES 12u
#define TRANSACTION_HEADER_BYTES 16u
#define WATCH_HEADER_BYTES 12u
/* A revision has 48 bits. The 16 above it are the database of the watched key. */
#define WATCH_DATABASE_SHIFT 48u
#define ARGUMENT_HEADER_BYTES 4u
/* This bit in an argument's length means that its bytes have the format of store/value/compressed.h. */
#define ARGUMENT_IS_COMPRESSED 0x80000000u

/* This equals Redis's limit on the elements of one request. */
#define ENTRY_ARGUMENTS_MAX (1024u * 1024)
#define ENTRY_WATCHES_MAX (1024u * 1024)

enum record_kind { RECORD_COMMAND = 1, RECORD_TRANSACTION = 2 };

struct entry_header {
    uint8_t version;
    uint8_t flags;
    uint8_t level; /* the feature level; a stored 0 stands for 1 */
    uint8_t peak;  /* see entry_peak_bytes */
    uint32_t count;
    uint64_t time_ms;
};

struct record_header {
    uint32_t bytes; /* the size of the record, including this header */
    uint8_t kind;
    uint8_t database; /* the database of the command's keys */
    uint16_t number;  /* the command's number. In a transaction, `database` and `number` hold record_checksum */
    uint32_t n;       /* arguments after the name, or commands of the transaction */
};

/* Returns where the records of a checked entry end. */
size_t entry_records_end(const uint8_t *entry, size_t len);
/* True if the request ids after the records are well-formed. */
bool entry_request_ids_are_valid(const uint8_t *entry, size_t len, size_t records_end);
/* Moves the request ids of the first `kept` records forward to `to`. Returns the entry's new end. */
uint8_t *entry_cut_request_ids(uint8_t *entry, size_t len, uint32_t kept, uint8_t *to);

/* Executes the records of a checked entry as a part of the running command: at the store's time, without replies, and
 * whatever the states of their slots are. */
void entry_apply_records(struct store *store, const uint8_t *entry);

/* Returns how many keys an entry of `count` records may remove before its commands. */
static inline unsigned entry_expires(uint32_t count)
{
    const struct store_budgets *budgets = store_budgets();
    const uint64_t n = count == 0 ? budgets->tick_keys : budgets->entry_keys + (uint64_t)budgets->record_keys * count;
    return n < UINT32_MAX ? (unsigned)n : UINT32_MAX;
}

static inline uint16_t entry_load16(const uint8_t *from)
{
    uint16_t value;
    memcpy(&value, from, sizeof value);
    return value;
}

static inline uint32_t entry_load32(const uint8_t *from)
{
    uint32_t value;
    memcpy(&value, from, sizeof value);
    return value;
}

static inline uint64_t entry_load64(const uint8_t *from)
{
    uint64_t value;
    memcpy(&value, from, sizeof value);
    return value;
}

static inline uint8_t *entry_store32(uint8_t *to, uint32_t value)
{
    memcpy(to, &value, sizeof value);
    return to + sizeof value;
}

static inline uint8_t *entry_store64(uint8_t *to, uint64_t value)
{
    memcpy(to, &value, sizeof value);
    return to + sizeof value;
}

/* Reads an argument, which is borrowed from the record. Returns its end. */
static inline const uint8_t *entry_take_argument(const uint8_t *at, struct iovec *argument)
{
    argument->iov_len = entry_load32(at);
    argument->iov_base = (uint8_t *)(uintptr_t)at + ARGUMENT_HEADER_BYTES;
    return at + ARGUMENT_HEADER_BYTES + argument->iov_len;
}

static inline uint8_t *entry_put_argument(uint8_t *at, struct iovec bytes)
{
    at = entry_store32(at, (uint32_t)bytes.iov_len);
    if (bytes.iov_len > 0) {
        memcpy(at, bytes.iov_base, bytes.iov_len);
    }
    return at + bytes.iov_len;
}

/* Returns the first command record in a transaction's record, which the others follow, or a command's record itself. */
static inline const uint8_t *record_commands(const uint8_t *record)
{
    if (record[4] != RECORD_TRANSACTION) {
        return record;
    }
    const uint8_t *at = record + TRANSACTION_HEADER_BYTES;
    struct iovec key;
    for (uint32_t n = entry_load32(record + RECORD_HEADER_BYTES); n > 0; n--) {
        at = entry_take_argument(at + sizeof(uint64_t), &key);
    }
    return at;
}

/* Copies a record with other arguments: `put` writes those of one command. Both return the end of their bytes. */
uint8_t *record_rewrite(uint8_t *to, const uint8_t *record,
                        uint8_t *(*put)(void *ctx, uint8_t *to, const uint8_t *command), void *ctx);

/* Returns the most memory that one command of an entry takes, or 0 if that was not measured. The lower two bits of
 * `peak` are a mantissa, and the others an exponent. */
static inline uint64_t entry_peak_bytes(uint8_t peak)
{
    return peak != 0 ? (uint64_t)(4 + peak % 4) << (peak < ENTRY_PEAK_MAX ? peak : ENTRY_PEAK_MAX) / 4 : 0;
}

static inline struct entry_header entry_header_load(const uint8_t *from)
{
    return (struct entry_header){.version = from[0],
                                 .flags = from[1],
                                 .level = from[2] == 0 ? 1 : from[2],
                                 .peak = from[3],
                                 .count = entry_load32(from + 4),
                                 .time_ms = entry_load64(from + 8)};
}

static inline struct record_header record_header_load(const uint8_t *from)
{
    return (struct record_header){.bytes = entry_load32(from),
                                  .kind = from[4],
                                  .database = from[5],
                                  .number = entry_load16(from + 6),
                                  .n = entry_load32(from + 8)};
}

/* Returns the reply checksum of a speculation's effects (checksum.h), or 0 if the record has none. */
static inline uint32_t record_checksum(const uint8_t *record, unsigned level)
{
    return record[4] == RECORD_TRANSACTION && level >= LEVEL_CHECKSUMS ? entry_load32(record + 4) >> 8 : 0;
}

#endif
