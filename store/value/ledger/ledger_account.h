/* Inside store/: the accounts of a ledger. Their encoding is inline, since each transfer reads and writes two. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ACCOUNT_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ACCOUNT_H

#include "store/value/ledger/ledger_element.h"

#define LEDGER_NO_FLOOR AMOUNT_MIN

/* Part of the format. Each state forbids what those before it do. */
enum account_state { ACCOUNT_ACTIVE, ACCOUNT_NO_DEBIT, ACCOUNT_FROZEN, ACCOUNT_CLOSED };

struct ledger_account {
    int128 balance;
    int128 reserved; /* the part of the balance that open holds reserve; never negative */
    int128 floor;    /* lower bound of balance - reserved, or LEDGER_NO_FLOOR */
    struct iovec name;
    uint64_t last; /* the number of the newest entry about this account, or 0 */
    uint8_t state; /* enum account_state */
    bool has_limits;
    bool is_extended; /* as of the read; if false, the account is active, without limits, with a 64-bit balance */
    uint8_t unit_len;
    char unit[LEDGER_UNIT_BYTES_MAX];
};

/* Reads an account, whose `name` then borrows the argument. Returns false if there is no such account. */
bool ledger_account_read(const struct value *ledger, struct iovec name, struct ledger_account *account);
/* Inserts or updates the account. Creates the ledger if there is none. */
void ledger_account_write(struct value_change *ledger, const struct ledger_account *account);
/* These read (borrowed from the ledger) and write an account's metadata. A length of 0 means that there is none. */
struct iovec ledger_metadata_read(const struct value *ledger, struct iovec name);
void ledger_metadata_write(struct value_change *ledger, struct iovec name, struct iovec text);

static inline struct iovec account_unit(const struct ledger_account *account)
{
    return (struct iovec){(void *)(uintptr_t)account->unit, account->unit_len};
}

static inline void account_set_unit(struct ledger_account *account, struct iovec unit)
{
    account->unit_len = (uint8_t)unit.iov_len;
    if (unit.iov_len > 0) {
        memcpy(account->unit, unit.iov_base, unit.iov_len);
    }
}

static inline bool account_same_unit(const struct ledger_account *a, const struct ledger_account *b)
{
    return a->unit_len == b->unit_len && (a->unit_len == 0 || memcmp(a->unit, b->unit, a->unit_len) == 0);
}

/* True if the account can spend `amount`. `flags` are the ledger's. */
static inline bool account_has_funds(const struct ledger_account *account, unsigned flags, int128 amount)
{
    int128 rest;
    return !__builtin_sub_overflow(account->balance - account->reserved, amount, &rest) && rest >= account->floor &&
           ledger_in_range(flags, rest);
}

/* --- The element -------------------------------------------------------------------------------------------------- */

/* The lower half of the balance and the number of the newest entry have a fixed length, so that a transfer can change
 * them in place. An extension may precede them: flags, and the upper half of the balance. */
#define ACCOUNT_TAIL_BYTES (8 + (int)STREAM_NUMBER_BYTES)
#define ACCOUNT_EXTENSION_BYTES 9
#define ACCOUNT_BYTES_MAX                                                                                              \
    (2 + TEXT_BYTES_MAX + LEDGER_UNIT_BYTES_MAX + 2 * AMOUNT_BYTES_MAX + ACCOUNT_EXTENSION_BYTES + ACCOUNT_TAIL_BYTES)

bool account_valid(struct iovec element);
bool metadata_valid(struct iovec element);
struct iovec account_element(uint8_t bytes[ACCOUNT_BYTES_MAX], const struct ledger_account *account);
/* Decodes the part of an account's element between the unit and the tail. */
void account_take_middle(const uint8_t *at, const uint8_t *tail, struct ledger_account *account);

/* Decodes an element of a ledger, without validation. Most accounts reserve nothing, and have a floor of 0 or none. */
static inline void account_take(struct iovec element, struct ledger_account *account)
{
    static const uint8_t no_floor[] = {0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1};
    const uint8_t *tail = (const uint8_t *)element.iov_base + element.iov_len - ACCOUNT_TAIL_BYTES;
    struct iovec unit;
    const uint8_t *at = packed_read(packed_read((const uint8_t *)element.iov_base + 1, &account->name), &unit);
    account->state = ACCOUNT_ACTIVE;
    account->has_limits = false;
    account->is_extended = false;
    account_set_unit(account, unit);
    account->balance = (int64_t)stream_number_read(tail, 8);
    account->last = stream_number_read(tail + 8, STREAM_NUMBER_BYTES);
    account->reserved = 0;
    if (tail - at == 2 && at[0] == 0 && at[1] == 0) {
        account->floor = 0;
    } else if (tail - at == sizeof no_floor && memcmp(at, no_floor, sizeof no_floor) == 0) {
        account->floor = LEDGER_NO_FLOOR;
    } else {
        account_take_middle(at, tail, account);
    }
}

static inline uint8_t *account_tail(uint8_t *to, const struct ledger_account *account)
{
    return stream_number_write(stream_number_write(to, (uint64_t)account->balance, 8), account->last,
                               STREAM_NUMBER_BYTES);
}

#endif
