/* Inside store/value/: how the elements of ledgers begin, and how accounts are laid out in theirs
 * (docs/internals/FORMATS.md, section Collections). Pure. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ELEMENT_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ELEMENT_H

#include <string.h>

#include "store/value/fields.h"
#include "store/value/ledger/ledger.h"
#include "store/value/stream/stream_element.h"

/* The kinds of elements, in their order. The first byte of an element is its kind: part of the format
 * (docs/internals/FORMATS.md, section Collections). */
enum {
    HEAD = STREAM_HEAD,
    ACCOUNT = 1,  /* by the hash of its name */
    TRANSFER = 2, /* by the hash of its id */
    DUE = 3,      /* when a transfer ends by itself: by time and id */
    ENTRY = STREAM_ENTRY
};

/* A kind of entry beside those of enum ledger_entry_kind, also part of the format: LEDGER_TRANSFER without a record. */
#define ENTRY_ALONE 5u

#define TEXT_BYTES_MAX (2 + LEDGER_NAME_BYTES_MAX)

/* Balance and number of the newest entry have a fixed length, so that a transfer can change them where they are. */
#define ACCOUNT_TAIL_BYTES (8 + (int)STREAM_NUMBER_BYTES)
#define ACCOUNT_BYTES_MAX (1 + TEXT_BYTES_MAX + 1 + LEDGER_UNIT_BYTES_MAX + 2 * NUMBER_BYTES_MAX + ACCOUNT_TAIL_BYTES)

static inline bool account_valid(struct iovec element)
{
    struct reader r = read_from(element);
    const struct iovec name = take_text(&r, LEDGER_NAME_BYTES_MAX);
    (void)take_text(&r, LEDGER_UNIT_BYTES_MAX);
    const int64_t reserved = take_signed(&r);
    (void)take_signed(&r); /* the floor */
    return r.ok && r.end - r.at == ACCOUNT_TAIL_BYTES && name.iov_len > 0 && reserved >= 0;
}

/* No floor takes 10 bytes, the most of all numbers, and each transfer reads two accounts. */
static inline int64_t account_take_floor(struct reader *r)
{
    static const uint8_t none[NUMBER_BYTES_MAX] = {255, 255, 255, 255, 255, 255, 255, 255, 255, 1};
    if ((size_t)(r->end - r->at) != sizeof none + ACCOUNT_TAIL_BYTES || memcmp(r->at, none, sizeof none) != 0) {
        return take_signed(r);
    }
    r->at += sizeof none;
    return LEDGER_NO_FLOOR;
}

/* `element` is in a ledger, so it is valid. */
static inline void account_take(struct iovec element, struct ledger_account *account)
{
    struct reader r = read_from(element);
    struct iovec unit;
    r.at = packed_read(packed_read(r.at, &account->name), &unit);
    account->unit_len = unit.iov_len;
    if (unit.iov_len > 0) {
        memcpy(account->unit, unit.iov_base, unit.iov_len);
    }
    account->reserved = take_signed(&r);
    account->floor = account_take_floor(&r);
    account->balance = (int64_t)stream_number_read(r.at, 8);
    account->last = stream_number_read(r.at + 8, STREAM_NUMBER_BYTES);
}

static inline uint8_t *account_tail(uint8_t *to, const struct ledger_account *account)
{
    return stream_number_write(stream_number_write(to, (uint64_t)account->balance, 8), account->last,
                               STREAM_NUMBER_BYTES);
}

static inline struct iovec account_element(uint8_t bytes[ACCOUNT_BYTES_MAX], const struct ledger_account *account)
{
    bytes[0] = ACCOUNT;
    uint8_t *to = put_text(bytes + 1, account->name);
    to = put_text(to, (struct iovec){(void *)(uintptr_t)account->unit, account->unit_len});
    to = account_tail(put_signed(put_signed(to, account->reserved), account->floor), account);
    return (struct iovec){bytes, (size_t)(to - bytes)};
}

#endif
