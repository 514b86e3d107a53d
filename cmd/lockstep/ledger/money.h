/* Amounts of 128 bits, and totals of them, which can be larger. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_MONEY_H
#define LOCKSTEP_LOCKSTEP_LEDGER_MONEY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* An amount in two's complement. Arithmetic wraps, so that no file can cause undefined behaviour. */
__extension__ typedef unsigned __int128 money_t;

#define MONEY_TEXT_MAX 64u

bool money_parse(struct iovec text, money_t *amount);
/* Formats an amount. Returns the text, which begins somewhere in `room`. */
const char *money_format(char room[MONEY_TEXT_MAX], money_t amount);

/* Decimal digits, the lowest first. Zero-initialize it. */
struct money_total {
    uint8_t digits[MONEY_TEXT_MAX - 2];
};
/* Adds an amount, which must not be negative. */
void money_total_add(struct money_total *total, money_t amount);
char *money_total_format(char room[MONEY_TEXT_MAX], const struct money_total *total);

#endif
