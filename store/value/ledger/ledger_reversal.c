#include "store/value/ledger/ledger_reversal.h"

#include "store/arg.h"
#include "store/value/ledger/ledger_id.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_retention.h"
#include "store/value/ledger/ledger_tombstone.h"

bool reversed_parse(struct iovec element, struct ledger_reversed *reversed)
{
    struct reader r = read_from(element);
    if (element.iov_len <= 1 + STREAM_ID_BYTES) {
        return false;
    }
    reversed->payment = stream_id_read(r.at);
    r.at += STREAM_ID_BYTES;
    for (reversed->n = 0; r.ok && r.at < r.end && reversed->n < LEDGER_LEGS_MAX; reversed->n++) {
        reversed->amounts[reversed->n] = take_amount(&r);
        r.ok = r.ok && reversed->amounts[reversed->n] >= 0;
    }
    return r.ok && r.at == r.end;
}

bool reversed_find(const struct value *ledger, struct stream_id payment, struct ledger_reversed *reversed)
{
    uint8_t label[STREAM_ID_BYTES];
    struct cursor cursor;
    (void)stream_id_write(label, payment);
    return ledger_find(ledger, ELEMENT_REVERSED, (struct iovec){label, sizeof label}, &cursor) &&
           reversed_parse(cursor.element, reversed);
}

void reversed_write(struct value_change *ledger, const struct ledger_reversed *reversed)
{
    uint8_t bytes[1 + STREAM_ID_BYTES + LEDGER_LEGS_MAX * AMOUNT_BYTES_MAX] = {ELEMENT_REVERSED};
    uint8_t *to = stream_id_write(bytes + 1, reversed->payment);
    for (unsigned i = 0; i < reversed->n; i++) {
        to = put_amount(to, reversed->amounts[i]);
    }
    ledger_put(ledger, (struct iovec){bytes, (size_t)(to - bytes)});
}

void reversed_trim(struct value_change *ledger, struct stream_id trimmed)
{
    struct cursor cursor;
    while (ledger_first(&ledger->value, ELEMENT_REVERSED, &cursor) &&
           stream_id_compare(stream_id_read(ledger_label(cursor.element).iov_base), trimmed) <= 0) {
        value_remove(ledger, &cursor);
    }
}

/* Adds a reversing leg to `sums`. Returns false if the payment's legs between these accounts have too little left. */
static bool take_back(const struct ledger_legs *paid, const struct ledger_leg *leg, struct ledger_reversed *sums)
{
    int128 wanted = leg->amount;
    for (unsigned i = 0; i < paid->n; i++) {
        const int128 left = paid->at[i].amount - sums->amounts[i];
        if (left > 0 && arg_equal(paid->at[i].from, leg->to) && arg_equal(paid->at[i].to, leg->from)) {
            sums->amounts[i] += left < wanted ? left : wanted;
            wanted -= left < wanted ? left : wanted;
        }
    }
    return wanted == 0;
}

enum ledger_outcome ledger_reversal_plan(const struct value_change *change, const struct ledger_legs *legs,
                                         bool is_exact, struct ledger_reversed *after)
{
    const struct value *ledger = &change->value;
    struct ledger_entry first;
    struct ledger_legs paid;
    struct ledger_id id;
    struct record record;
    struct cursor cursor;
    const enum ledger_outcome found =
        ledger_id_find(ledger, ledger_flags(ledger) | LEDGER_EXTENDED, legs->reverses, &id, &record);
    if (found != LEDGER_DONE || (record.state != STATE_DONE && !record_is_posted(&record))) {
        return found == LEDGER_ID_EXPIRED ? LEDGER_TRIMMED : LEDGER_NOT_PAID;
    }
    *after = (struct ledger_reversed){.payment = tombstone_entry(&record)};
    if (!stream_seek(ledger, after->payment, &cursor)) {
        return LEDGER_TRIMMED;
    }
    ledger_legs_read(&cursor, &first, &paid);
    if (!is_exact && ledger_is_ripe(change, &first)) {
        return LEDGER_TRIMMED;
    }
    (void)reversed_find(ledger, after->payment, after);
    after->n = paid.n;
    for (unsigned i = 0; i < legs->n; i++) {
        if (!take_back(&paid, &legs->at[i], after)) {
            return LEDGER_OVER_PAYMENT;
        }
    }
    return LEDGER_DONE;
}
