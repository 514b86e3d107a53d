/* Inside store/: the kinds of a ledger's elements, and the layout of its head (docs/internals/FORMATS.md, section
 * Collections). Pure. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ELEMENT_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ELEMENT_H

#include "store/value/ledger/ledger.h"
#include "store/value/stream/stream_element.h"

/* The kind of an element is its first byte, and part of the format. Elements are sorted by kind, and then as noted. */
enum ledger_element {
    ELEMENT_HEAD = STREAM_HEAD,
    ELEMENT_ACCOUNT = 1,     /* by the hash of its name */
    ELEMENT_RECORD = 2,      /* the record of a hold or a refusal: by the hash of its id */
    ELEMENT_DUE = 3,         /* the expiry of a hold's or refusal's record: by time and id */
    ELEMENT_HELD = 4,        /* the legs of an open hold whose entries are trimmed: by the hash of its id */
    ELEMENT_CONSUMER = 5,    /* by the hash of its name */
    ELEMENT_LIMITS = 7,      /* the limits of an account: by the hash of its name */
    ELEMENT_METADATA = 8,    /* the metadata of an account: by the hash of its name */
    ELEMENT_TALLY = 9,       /* a sum that an import has yet to bring to 0 */
    ELEMENT_TOMBSTONES = 10, /* a block of tombstones, by its number */
    ELEMENT_REFUSAL = 11,    /* the refusal of a timed id: by the id's bits */
    ELEMENT_REVERSED = 12,   /* how much of a payment has been reversed: by the id of its first entry */
    ELEMENT_ENTRY = STREAM_ENTRY
};

/* Longest encoded name, with its length prefix. A tally's name has one byte more than an account's. */
#define TEXT_BYTES_MAX (3 + LEDGER_NAME_BYTES_MAX)

/* The head is that of a stream. In a configured ledger, the flags and numbers of 6 bytes follow; in an extended one,
 * more numbers and the chain. A suspended ledger has a second byte of flags at the end. */
#define HEAD_BYTES (1 + 2 * STREAM_ID_BYTES + 8u + STREAM_NUMBER_BYTES)
enum {
    HEAD_DUE,
    HEAD_FORGOTTEN,
    HEAD_NUMBERS = 10,
    HEAD_REFUSED = 10,
    HEAD_NEWEST_REFUSAL,
    HEAD_SPELLED,
    HEAD_ALL_NUMBERS = 20
};
#define HEAD_CONFIGURED_BYTES (HEAD_BYTES + 1 + HEAD_NUMBERS * STREAM_NUMBER_BYTES)
#define HEAD_CHAIN_OFFSET (HEAD_BYTES + 1 + HEAD_ALL_NUMBERS * STREAM_NUMBER_BYTES)
#define HEAD_EXTENDED_BYTES (HEAD_CHAIN_OFFSET + sizeof(struct ledger_chain))
#define HEAD_SUSPENDED_BYTES (HEAD_EXTENDED_BYTES + 1)

static inline enum ledger_element element_kind(struct iovec element)
{
    return *(const uint8_t *)element.iov_base;
}

static inline bool cursor_is(const struct cursor *cursor, enum ledger_element kind)
{
    return cursor->element.iov_base != NULL && element_kind(cursor->element) == kind;
}

/* Returns the flags of a configured head, or 0 for any other element. */
static inline unsigned element_flags(struct iovec element)
{
    const uint8_t *at = element.iov_base;
    if (at[0] != ELEMENT_HEAD || element.iov_len <= HEAD_BYTES) {
        return 0;
    }
    return at[HEAD_BYTES] | (element.iov_len == HEAD_SUSPENDED_BYTES ? (unsigned)at[HEAD_EXTENDED_BYTES] << 8 : 0);
}

/* The size of a configured head. */
static inline size_t head_bytes(unsigned flags)
{
    return (flags & LEDGER_SUSPENDED) != 0                     ? HEAD_SUSPENDED_BYTES
           : (flags & (LEDGER_EXTENDED | LEDGER_CHAINED)) != 0 ? HEAD_EXTENDED_BYTES
                                                               : HEAD_CONFIGURED_BYTES;
}

/* Reads the i-th number of a configured ledger's head. */
static inline uint64_t head_number(struct iovec head, unsigned i)
{
    return stream_number_read((const uint8_t *)head.iov_base + HEAD_BYTES + 1 + i * STREAM_NUMBER_BYTES,
                              STREAM_NUMBER_BYTES);
}

/* All bytes that the reader has left. */
static inline struct iovec take_rest(const struct reader *r)
{
    return (struct iovec){(void *)(uintptr_t)r->at, (size_t)(r->end - r->at)};
}

/* Copies a name out of the ledger, so that it outlives the next change. */
static inline struct iovec name_copy(char to[LEDGER_NAME_BYTES_MAX], struct iovec name)
{
    return (struct iovec){name.iov_len > 0 ? memcpy(to, name.iov_base, name.iov_len) : to, name.iov_len};
}

#endif
