/* A settlement changes both clearing accounts, by opposite totals. Torn payments that cancel within one ledger don't.
 *
 * Usually the parts of a settlement follow each other. A torn payment among them spoils that sequence, so the search
 * then takes out pairs of equal amounts, and tries again. Last come settlements whose parts differ in direction. */
#include "cmd/lockstep/ledger/payoff.h"

#include <stdlib.h>

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

#define TORN SIZE_MAX /* During the search, this `payoff` marks a part that no later pass may use. */

enum pass {
    BY_DIRECTION,
    BY_AMOUNT,  /* groups two neighbours with the same amount */
    CANCELLING, /* marks two such neighbours in one ledger as torn */
    BY_TIME
};

static bool is_negative(money_t amount)
{
    return amount >> 127 != 0;
}

bool payoff_is_forward(const money_t sums[2])
{
    return sums[0] != 0 ? !is_negative(sums[0]) : is_negative(sums[1]);
}

/* A pass groups only parts that have the same class. */
static money_t class_of(const struct payoff_part *part, enum pass pass)
{
    const money_t rest = part->sums[0] + part->sums[1];
    const money_t size = is_negative(rest) ? -rest : rest;
    switch (pass) {
    case BY_DIRECTION:
        return payoff_is_forward(part->sums);
    case BY_AMOUNT:
        return size << 1 | payoff_is_forward(part->sums);
    case CANCELLING:
        return size << 1 | (part->sums[0] != 0);
    default:
        return 0;
    }
}

static int compare_cb(const void *one, const void *other, void *pass)
{
    const struct payoff_part *a = one, *b = other;
    const money_t class_a = class_of(a, *(enum pass *)pass), class_b = class_of(b, *(enum pass *)pass);
    return a->payoff != b->payoff ? ORDER(a->payoff, b->payoff)
           : class_a != class_b   ? ORDER(class_a, class_b)
                                  : ORDER(a->ms, b->ms);
}

/* Ends a settlement wherever the parts since the previous one cancel. */
static void group(struct payoff_part *parts, size_t n, enum pass pass, size_t *count)
{
    const bool takes_pairs = pass == BY_AMOUNT || pass == CANCELLING;
    money_t sums[2] = {0};
    for (size_t first = 0, i = 0; i < n && parts[i].payoff == 0; i++) {
        const bool is_new_class = class_of(&parts[first], pass) != class_of(&parts[i], pass);
        for (; first < i && (is_new_class || (takes_pairs && i - first > 1)); first++) {
            sums[0] -= parts[first].sums[0];
            sums[1] -= parts[first].sums[1];
        }
        sums[0] += parts[i].sums[0];
        sums[1] += parts[i].sums[1];
        if (sums[0] + sums[1] == 0 && (sums[0] == 0) == (pass == CANCELLING)) {
            for (++*count; first <= i; first++) {
                parts[first].payoff = pass == CANCELLING ? TORN : *count;
            }
            sums[0] = sums[1] = 0;
        }
    }
}

void payoff_find(struct payoff_part *parts, size_t n)
{
    enum pass passes[] = {BY_DIRECTION, BY_AMOUNT, CANCELLING, BY_DIRECTION, BY_TIME};
    size_t count = 0;
    if (n == 0) {
        return;
    }
    for (size_t i = 0; i < sizeof passes / sizeof *passes; i++) {
        qsort_r(parts, n, sizeof *parts, compare_cb, &passes[i]);
        group(parts, n, passes[i], &count);
    }
    for (size_t i = 0; i < n; i++) {
        parts[i].payoff = parts[i].payoff == TORN ? 0 : parts[i].payoff;
    }
    qsort_r(parts, n, sizeof *parts, compare_cb, &(enum pass){BY_TIME});
}
