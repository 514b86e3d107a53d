/* Recognizes *payoffs*, which the docs call settlements (docs/reference/ledger-archive.md, Torn payments): an operator
 * pays off the clearing accounts between two ledgers with transfers whose ids differ. Only their amounts show that they
 * belong together. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_PAYOFF_H
#define LOCKSTEP_LOCKSTEP_LEDGER_PAYOFF_H

#include <stddef.h>

#include "cmd/lockstep/ledger/money.h"

/* An id by which the two clearing accounts did not change by opposite amounts. */
struct payoff_part {
    money_t sums[2]; /* the amounts by which the clearing account of each ledger grows */
    uint64_t ms;
    void *owner;   /* for the caller */
    size_t payoff; /* the result: the parts of one settlement share a number; 0: it belongs to none */
};

/* True if the amounts make the first ledger's clearing account grow, or else the second one's shrink. */
bool payoff_is_forward(const money_t sums[2]);
/* Groups the parts of one pair of clearing accounts. Sorts them by `payoff`, and then by time. */
void payoff_find(struct payoff_part *parts, size_t n);

#endif
