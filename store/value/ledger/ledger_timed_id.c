#include "store/timed_id.h"

#include <string.h>

#include "store/value/ledger/ledger_amount.h"

#define UUID_DIGITS 32u
#define ULID_DIGITS 26u

/* Crockford's base 32, whose first 16 digits are the hexadecimal ones. The table has each value plus 1, and its case.
 */
enum { VALUE = 63, UPPER = 64, LOWER = 128 };
#define LETTER(upper, value) [upper] = (value) + 1 + UPPER, [(upper) + 'a' - 'A'] = (value) + 1 + LOWER
static const uint8_t digits[256] = {['0'] = 1,       ['1'] = 2,       ['2'] = 3,       ['3'] = 4,       ['4'] = 5,
                                    ['5'] = 6,       ['6'] = 7,       ['7'] = 8,       ['8'] = 9,       ['9'] = 10,
                                    LETTER('A', 10), LETTER('B', 11), LETTER('C', 12), LETTER('D', 13), LETTER('E', 14),
                                    LETTER('F', 15), LETTER('G', 16), LETTER('H', 17), LETTER('J', 18), LETTER('K', 19),
                                    LETTER('M', 20), LETTER('N', 21), LETTER('P', 22), LETTER('Q', 23), LETTER('R', 24),
                                    LETTER('S', 25), LETTER('T', 26), LETTER('V', 27), LETTER('W', 28), LETTER('X', 29),
                                    LETTER('Y', 30), LETTER('Z', 31)};

/* Parses `n` digits of `bits` bits each into `id`. */
static inline bool parse_digits(const uint8_t *text, unsigned n, unsigned bits, struct timed_id *id)
{
    uint128 number = 0;
    unsigned all = 0;
#pragma GCC unroll 32
    for (unsigned i = 0; i < n; i++) {
        const unsigned digit = digits[text[i]] - 1u;
        all |= digit;
        number = number << bits | (digit & VALUE);
    }
    id->high = (uint64_t)(number >> 64);
    id->low = (uint64_t)number;
    id->spelling += (all & (UPPER | LOWER)) == UPPER ? SPELLING_UPPER : 0;
    id->is_mixed = (all & (UPPER | LOWER)) == (UPPER | LOWER);
    return (all & VALUE) >> bits == 0;
}

bool timed_id_parse(struct iovec text, struct timed_id *id)
{
    const uint8_t *at = text.iov_base;
    uint8_t bare[UUID_DIGITS];
    id->spelling = text.iov_len == ULID_DIGITS   ? SPELLING_ULID
                   : text.iov_len == UUID_DIGITS ? SPELLING_BARE
                                                 : SPELLING_UUID;
    if (text.iov_len == ULID_DIGITS) {
        return at[0] <= '7' && parse_digits(at, ULID_DIGITS, 5, id);
    }
    if (text.iov_len == UUID_DIGITS + 4 && at[8] == '-' && at[13] == '-' && at[18] == '-' && at[23] == '-') {
        memcpy(bare, at, 8);
        memcpy(bare + 8, at + 9, 4);
        memcpy(bare + 12, at + 14, 4);
        memcpy(bare + 16, at + 19, 4);
        memcpy(bare + 20, at + 24, 12);
        at = bare;
    } else if (text.iov_len != UUID_DIGITS) {
        return false;
    }
    return at[12] == '7' && parse_digits(at, UUID_DIGITS, 4, id) && id->low >> 62 == 2; /* version and variant */
}

struct iovec timed_id_format(const struct timed_id *id, unsigned spelling, char text[TIMED_ID_TEXT_MAX])
{
    const char *alphabet =
        (spelling & SPELLING_UPPER) != 0 ? "0123456789ABCDEFGHJKMNPQRSTVWXYZ" : "0123456789abcdefghjkmnpqrstvwxyz";
    const bool is_ulid = spelling >= SPELLING_ULID, has_hyphens = spelling < SPELLING_BARE;
    const size_t len = is_ulid ? ULID_DIGITS : has_hyphens ? UUID_DIGITS + 4 : UUID_DIGITS;
    const unsigned bits = is_ulid ? 5 : 4;
    uint128 number = (uint128)id->high << 64 | id->low;
    for (size_t i = len; i-- > 0;) {
        if (has_hyphens && (i == 8 || i == 13 || i == 18 || i == 23)) {
            text[i] = '-';
        } else {
            text[i] = alphabet[(unsigned)number % (1u << bits)];
            number >>= bits;
        }
    }
    return (struct iovec){text, len};
}
