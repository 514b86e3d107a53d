/* Inside store/: amounts of ledgers, as bytes and as text. All arithmetic has 128 bits; a ledger that is not WIDE only
 * has a narrower range. Pure. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_AMOUNT_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_AMOUNT_H

#include "store/value/fields.h"

__extension__ typedef __int128 int128;
__extension__ typedef unsigned __int128 uint128;

#define AMOUNT_MAX ((int128)(~(uint128)0 >> 1))
#define AMOUNT_MIN (-AMOUNT_MAX - 1)
#define AMOUNT_BYTES_MAX 19u
#define AMOUNT_TEXT_BYTES 60u /* enough for an amount_total, too */

static inline bool amount_is_narrow(int128 amount)
{
    return amount == (int64_t)amount;
}

/* Adds two non-negative amounts. Saturates at AMOUNT_MAX. */
static inline int128 amount_sum(int128 a, int128 b)
{
    return a > AMOUNT_MAX - b ? AMOUNT_MAX : a + b;
}

uint8_t *put_wide_amount(uint8_t *to, int128 amount);
int128 take_wide_amount(struct reader *r);

/* Writes an amount in the encoding of put_signed, extended beyond 64 bits. */
static inline uint8_t *put_amount(uint8_t *to, int128 amount)
{
    return amount_is_narrow(amount) ? put_signed(to, (int64_t)amount) : put_wide_amount(to, amount);
}

static inline int128 take_amount(struct reader *r)
{
    struct reader narrow = *r;
    const int64_t amount = take_signed(&narrow);
    if (narrow.ok) {
        r->at = narrow.at;
        return amount;
    }
    struct reader wide = *r; /* a copy, so that the caller's reader can stay in registers */
    const int128 wide_amount = take_wide_amount(&wide);
    *r = wide;
    return wide_amount;
}

/* Parses an amount, with the syntax of arg_integer. */
bool amount_parse(struct iovec text, int128 *amount);
/* Formats the amount. The result points into `text`. */
struct iovec amount_format(int128 amount, char text[AMOUNT_TEXT_BYTES]);

/* A sum of amounts that can't overflow: 192 bits in two's complement. */
struct amount_total {
    uint128 low;
    uint64_t high;
};
void amount_total_add(struct amount_total *total, int128 amount);
void amount_total_subtract(struct amount_total *total, int128 amount);
struct iovec amount_total_format(struct amount_total total, char text[AMOUNT_TEXT_BYTES]);

#endif
