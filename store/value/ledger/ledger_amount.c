#include "store/value/ledger/ledger_amount.h"

uint8_t *put_wide_amount(uint8_t *to, int128 amount)
{
    uint128 number = (uint128)amount << 1 ^ (amount < 0 ? ~(uint128)0 : 0);
    for (; number > 127; number >>= 7) {
        *to++ = (uint8_t)(number | 128);
    }
    *to++ = (uint8_t)number;
    return to;
}

int128 take_wide_amount(struct reader *r)
{
    uint128 number = 0;
    for (unsigned shift = 0; r->at < r->end && shift < 128; shift += 7) {
        const uint8_t byte = *r->at++;
        number |= (uint128)(byte & 127) << shift;
        if (byte < 128) {
            r->ok = r->ok && (byte > 0 || shift == 0) && (shift < 126 || byte < 4);
            return (int128)(number >> 1 ^ (number & 1 ? ~(uint128)0 : 0));
        }
    }
    r->ok = false;
    return 0;
}

bool amount_parse(struct iovec text, int128 *amount)
{
    const char *digits = text.iov_base;
    const bool negative = text.iov_len > 0 && digits[0] == '-';
    uint128 number = 0;
    if (text.iov_len == negative || (digits[negative] == '0' && text.iov_len > 1)) {
        return false;
    }
    for (size_t i = negative; i < text.iov_len; i++) {
        if (digits[i] < '0' || digits[i] > '9' || number > (uint128)AMOUNT_MAX / 10) {
            return false;
        }
        number = number * 10 + (unsigned)(digits[i] - '0');
    }
    *amount = (int128)(negative ? 0 - number : number);
    return number <= (uint128)AMOUNT_MAX + negative;
}

void amount_total_add(struct amount_total *total, int128 amount)
{
    total->low += (uint128)amount;
    total->high += (uint64_t)(total->low < (uint128)amount) - (amount < 0);
}

void amount_total_subtract(struct amount_total *total, int128 amount)
{
    total->high -= (uint64_t)(total->low < (uint128)amount) - (amount < 0);
    total->low -= (uint128)amount;
}

/* Long division by 10 of a total that is not negative. Returns the remainder. */
static unsigned take_digit(struct amount_total *total)
{
    const uint128 upper = (uint128)(total->high % 10) << 64 | total->low >> 64;
    const uint128 lower = upper % 10 << 64 | (uint64_t)total->low;
    *total = (struct amount_total){.low = upper / 10 << 64 | lower / 10, .high = total->high / 10};
    return (unsigned)(lower % 10);
}

struct iovec amount_total_format(struct amount_total total, char text[AMOUNT_TEXT_BYTES])
{
    const bool negative = total.high >> 63;
    char *at = text + AMOUNT_TEXT_BYTES;
    if (negative) {
        total = (struct amount_total){.low = 0 - total.low, .high = ~total.high + (total.low == 0)};
    }
    while (total.high != 0 || total.low > UINT64_MAX) {
        *--at = (char)('0' + take_digit(&total));
    }
    uint64_t rest = (uint64_t)total.low;
    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (negative) {
        *--at = '-';
    }
    return (struct iovec){at, (size_t)(text + AMOUNT_TEXT_BYTES - at)};
}

struct iovec amount_format(int128 amount, char text[AMOUNT_TEXT_BYTES])
{
    return amount_total_format((struct amount_total){(uint128)amount, amount < 0 ? UINT64_MAX : 0}, text);
}
