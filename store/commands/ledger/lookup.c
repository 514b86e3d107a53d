/* LEDGER.GET, LEDGER.HOLDS and LEDGER.INCOMING: what a ledger remembers of transfers. */
#include "base/levels.h"
#include "store/commands/ledger/transfers.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_reversal.h"
#include "store/value/ledger/ledger_tombstone.h"

/* Replies the legs of a transfer. `asked` has the requested legs, or is NULL if they are not known. */
static void reply_legs(struct store_call *call, const struct value *ledger, const struct record *record,
                       const struct ledger_legs *asked)
{
    const unsigned flags = ledger_flags(ledger);
    struct ledger_entry first;
    struct ledger_legs legs;
    struct cursor end;
    if (ledger_reply_field(call, "legs", asked != NULL)) {
        reply_array(call, asked->n);
        for (unsigned i = 0; i < asked->n; i++) {
            reply_array(call, 3);
            reply_bulk(call, asked->at[i].from);
            reply_bulk(call, asked->at[i].to);
            ledger_reply_amount(call, flags, asked->at[i].amount);
        }
    }
    if (ledger_reply_field(call, "data", asked != NULL && asked->data.iov_len > 0)) {
        reply_bulk(call, asked->data);
    }
    if (ledger_reply_field(call, "posted", record_is_posted(record) && stream_seek(ledger, record->end, &end))) {
        ledger_legs_read(&end, &first, &legs);
        reply_array(call, legs.n);
        for (unsigned i = 0; i < legs.n; i++) {
            ledger_reply_amount(call, flags, legs.at[i].amount);
        }
    }
}

static void reply_record(struct store_call *call, const struct value *ledger, const struct record *record)
{
    char text[LEDGER_ERROR_BYTES];
    struct ledger_reversed reversed;
    struct ledger_legs legs;
    const bool has_legs = record_legs(ledger, record, &legs), reverses = has_legs && legs.reverses.iov_len > 0;
    const bool is_reversed =
        record->state != STATE_PENDING && reversed_find(ledger, tombstone_entry(record), &reversed);
    reply_map(call, 9u + reverses + is_reversed);
    reply_text(call, "id");
    reply_bulk(call, record->id);
    reply_text(call, "state");
    reply_text(call, ledger_record_states[record_exact_state(ledger, record)]);
    ledger_reply_id_field(call, "entry", record->first);
    ledger_reply_id_field(call, "end", record->end);
    if (ledger_reply_field(call, "deadline", record->due_ms > 0)) {
        reply_integer(call, (int64_t)record->due_ms);
    }
    reply_legs(call, ledger, record, has_legs ? &legs : NULL);
    if (ledger_reply_field(call, "error", record->state == STATE_REFUSED)) {
        reply_text(call, ledger_error_format((enum ledger_outcome)record->outcome, (unsigned)record->leg, text));
    }
    if (reverses) {
        reply_text(call, "reverses");
        reply_bulk(call, legs.reverses);
    }
    if (is_reversed) {
        reply_text(call, "reversed");
        reply_array(call, reversed.n);
        for (unsigned i = 0; i < reversed.n; i++) {
            ledger_reply_amount(call, ledger_flags(ledger), reversed.amounts[i]);
        }
    }
}

void cmd_ledger_get(struct store_call *call)
{
    struct record record;
    struct value ledger;
    if (!ledger_open_read(call, &ledger)) {
        return;
    }
    struct ledger_id id;
    const struct ledger_result found = {
        .outcome = ledger_id_find(&ledger, ledger_flags_at(&ledger, call->level), call->argv[2], &id, &record)};
    if (found.outcome == LEDGER_DONE) {
        reply_record(call, &ledger, &record);
    } else if (found.outcome == LEDGER_ID_EXPIRED && call->level >= LEVEL_CHAIN) {
        ledger_reply_result(call, NULL, &found, LEDGER_PLAIN);
    } else {
        reply_null(call);
    }
}

/* --- LEDGER.HOLDS ------------------------------------------------------------------------------------------------- */

struct holds {
    const struct iovec *account; /* the account to filter by, or NULL for all */
    uint64_t count;
    struct iovec from; /* the label of an ELEMENT_DUE, which the cursor has in hexadecimal */
    uint8_t label[DUE_BYTES_MAX];
};

static bool parse_holds(struct store_call *call, struct holds *holds)
{
    const struct iovec scan_cursor = call->argv[2];
    *holds = (struct holds){.count = LEDGER_COUNT_DEFAULT, .from = {holds->label, scan_cursor.iov_len / 2}};
    if (!arg_is(scan_cursor, "0") && (holds->from.iov_len <= 8 || holds->from.iov_len > sizeof holds->label ||
                                      !ledger_hex_parse(scan_cursor, holds->from))) {
        reply_error(call, "ERR invalid cursor");
        return false;
    }
    for (unsigned i = 3; i < call->argc; i += 2) {
        if (ledger_option_is(call, i, "ACCOUNT")) {
            holds->account = &call->argv[i + 1];
        } else if (!ledger_option_is(call, i, "COUNT")) {
            reply_syntax_error(call);
            return false;
        } else if (!ledger_number_parse(call, call->argv[i + 1], LEDGER_COUNT_RANGE, &holds->count)) {
            return false;
        }
    }
    return true;
}

static bool involves(const struct value *ledger, const struct record *hold, struct iovec account)
{
    struct ledger_legs legs;
    const unsigned n = record_legs(ledger, hold, &legs) ? legs.n : 0;
    for (unsigned i = 0; i < n; i++) {
        if (arg_equal(legs.at[i].from, account) || arg_equal(legs.at[i].to, account)) {
            return true;
        }
    }
    return false;
}

void cmd_ledger_holds(struct store_call *call)
{
    struct cursor cursor = {0}, end;
    struct holds holds;
    struct value ledger;
    size_t n = 0;
    if (!parse_holds(call, &holds) || !ledger_open_read(call, &ledger)) {
        return;
    }
    if (ledger.count > 0) {
        (void)ledger_find(&ledger, ELEMENT_DUE, holds.from, &cursor);
    }
    bool more = cursor_is(&cursor, ELEMENT_DUE);
    reply_array(call, 2);
    if (more && value_at(&ledger, cursor_rank(&cursor) + holds.count, &end) && cursor_is(&end, ELEMENT_DUE)) {
        ledger_reply_hex(call, ledger_label(end.element));
    } else {
        reply_text(call, "0");
    }
    reply_array_open(call);
    for (; more && holds.count-- > 0 && keyspace_should_continue(call->store, 4 * KEYSPACE_WORK_KEY);
         more = ledger_next(&cursor)) {
        struct record record;
        record_of_due(&ledger, cursor.element, &record);
        if (record.state == STATE_PENDING && (holds.account == NULL || involves(&ledger, &record, *holds.account))) {
            reply_record(call, &ledger, &record);
            n++;
        }
    }
    reply_array_close(call, n);
}

/* --- LEDGER.INCOMING ---------------------------------------------------------------------------------------------- */

void cmd_ledger_incoming(struct store_call *call)
{
    struct ledger_account account;
    struct value ledger;
    struct cursor cursor;
    int128 sum = 0;
    if (!ledger_open_read(call, &ledger)) {
        return;
    }
    if (!ledger_account_read(&ledger, call->argv[2], &account)) {
        reply_null(call);
        return;
    }
    for (bool more = ledger_first(&ledger, ELEMENT_DUE, &cursor);
         more && keyspace_should_continue(call->store, 16 * KEYSPACE_WORK_KEY); more = ledger_next(&cursor)) {
        struct ledger_legs legs;
        struct record hold;
        record_of_due(&ledger, cursor.element, &hold);
        const unsigned n = record_legs(&ledger, &hold, &legs) ? legs.n : 0;
        for (unsigned i = 0; i < n; i++) {
            sum = arg_equal(legs.at[i].to, account.name) ? amount_sum(sum, legs.at[i].amount) : sum;
        }
    }
    ledger_reply_amount(call, ledger_flags(&ledger), sum);
}
