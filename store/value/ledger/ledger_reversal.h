/* Inside store/: reversals, such as refunds. A reversal is a transfer that names a *payment*: a transfer, or a captured
 * hold. Each of its legs moves money back along legs of the payment, and all reversals together move at most what the
 * payment has moved.
 *
 * The ledger knows a payment's legs only from its entries. So the sums of its reversals are trimmed with those entries,
 * and it can't be reversed once they are due for that. So the outcome does not depend on how far trimming has come. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REVERSAL_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REVERSAL_H

#include "store/value/ledger/ledger_record.h"

/* How much of each leg of a payment has been reversed. */
struct ledger_reversed {
    struct stream_id payment; /* the first of the entries that have moved the money */
    unsigned n;
    int128 amounts[LEDGER_LEGS_MAX];
};
/* Decodes an element. Returns false if it is malformed. */
bool reversed_parse(struct iovec element, struct ledger_reversed *reversed);
/* Reads the reversed sums of a payment. Returns false if nothing of it has been reversed, or if it is trimmed. */
bool reversed_find(const struct value *ledger, struct stream_id payment, struct ledger_reversed *reversed);
void reversed_write(struct value_change *ledger, const struct ledger_reversed *reversed);
/* Removes the sums of the payments up to this entry. */
void reversed_trim(struct value_change *ledger, struct stream_id trimmed);

/* Computes in `after` a payment's sums with the legs of a new reversal, and changes nothing. Returns LEDGER_DONE, or
 * why the payment can't be reversed. An exact replay may also reverse a payment that is due to be trimmed. */
enum ledger_outcome ledger_reversal_plan(const struct value_change *ledger, const struct ledger_legs *legs,
                                         bool is_exact, struct ledger_reversed *after);

#endif
