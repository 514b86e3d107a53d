/* LEDGER.REFUSALS and LEDGER.REFUSE. Refusals are not in the journal, so an archiver reads them with the first command,
 * and a replay brings them back with the second. Both write a refusal as the same five values. */
#include "store/commands/ledger/text.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_refusal.h"

enum { ARG_ID, ARG_HASH, ARG_DEADLINE, ARG_REASON, ARG_LEG, REFUSAL_ARGS };

/* --- LEDGER.REFUSALS ---------------------------------------------------------------------------------------------- */

/* A refusal is among the ELEMENT_DUE for ten minutes, and then becomes an ELEMENT_REFUSAL. A scan visits the kinds in
 * that order, so it misses no refusal that moves meanwhile. */
struct scan {
    struct value ledger;
    uint64_t time_ms, since_ms, count;
    struct iovec from; /* the kind and the label of an element, which the cursor has in hexadecimal */
    uint8_t bytes[DUE_BYTES_MAX];
};

static bool parse_cursor(struct store_call *call, struct scan *s)
{
    const struct iovec scan_cursor = call->argv[2];
    if (arg_is(scan_cursor, "0")) {
        s->from = due_element(s->bytes, s->since_ms + LEDGER_REFUSED_MS, arg_of(""));
        return true;
    }
    s->from = (struct iovec){s->bytes, scan_cursor.iov_len / 2};
    if (s->from.iov_len > 8 && s->from.iov_len <= sizeof s->bytes && ledger_hex_parse(scan_cursor, s->from) &&
        (s->bytes[0] == ELEMENT_DUE || (s->bytes[0] == ELEMENT_REFUSAL && s->from.iov_len == 1 + STREAM_ID_BYTES))) {
        return true;
    }
    reply_error(call, "ERR invalid cursor");
    return false;
}

static bool parse_scan(struct store_call *call, struct scan *s)
{
    const struct ledger_range since = {"SINCE, in milliseconds,", 0, INT64_MAX};
    *s = (struct scan){.time_ms = store_time_ms(call->store), .count = LEDGER_COUNT_DEFAULT};
    for (unsigned i = 3; i < call->argc; i += 2) {
        const bool is_since = ledger_option_is(call, i, "SINCE");
        if (!is_since && !ledger_option_is(call, i, "COUNT")) {
            reply_syntax_error(call);
            return false;
        }
        if (!ledger_number_parse(call, call->argv[i + 1], is_since ? since : LEDGER_COUNT_RANGE,
                                 is_since ? &s->since_ms : &s->count)) {
            return false;
        }
    }
    s->since_ms = s->since_ms <= s->time_ms ? s->since_ms : 0; /* a future time must come from another cluster */
    return parse_cursor(call, s);
}

/* Moves a cursor that is past the recent refusals to the older ones, if the scan needs those. Returns false if the scan
 * has ended. */
static bool advance_to_older(const struct scan *s, struct cursor *cursor, bool is_recent)
{
    if (!is_recent) {
        return cursor_is(cursor, ELEMENT_REFUSAL);
    }
    return (cursor_is(cursor, ELEMENT_DUE) && due_ms_of(cursor->element) <= s->time_ms + LEDGER_REFUSED_MS) ||
           (s->since_ms + LEDGER_REFUSED_MS <= s->time_ms && ledger_first(&s->ledger, ELEMENT_REFUSAL, cursor));
}

/* Replies the refusal in `element`. Returns false if the element is something else, such as a hold. */
static bool reply_refusal(struct store_call *call, const struct value *ledger, struct iovec element)
{
    char text[TIMED_ID_TEXT_MAX];
    struct record record;
    struct timed_id id;
    if (element_kind(element) == ELEMENT_DUE) {
        record_of_due(ledger, element, &record);
    } else if (refusal_parse(element, &id, &record)) {
        record.id = timed_id_format(&id, SPELLING_ULID + SPELLING_UPPER, text); /* any 128 bits are a ULID */
    } else {
        return false;
    }
    if (record.state != STATE_REFUSED) {
        return false;
    }
    reply_array(call, REFUSAL_ARGS);
    reply_bulk(call, record.id);
    ledger_reply_digits(call, record.arguments);
    ledger_reply_digits(call, record.due_ms);
    ledger_reply_digits(call, record.outcome);
    ledger_reply_digits(call, record.leg);
    return true;
}

void cmd_ledger_refusals(struct store_call *call)
{
    struct cursor cursor = {0};
    struct scan s;
    size_t n = 0;
    if (!parse_scan(call, &s) || !ledger_open_read(call, &s.ledger) || !ledger_exists(call, &s.ledger)) {
        return;
    }
    (void)ledger_find(&s.ledger, s.bytes[0], (struct iovec){s.bytes + 1, s.from.iov_len - 1}, &cursor);
    bool more = advance_to_older(&s, &cursor, s.bytes[0] == ELEMENT_DUE);
    reply_map(call, 3);
    reply_integer_field(call, "time", s.time_ms);
    reply_text(call, "refusals");
    reply_array_open(call);
    for (; more && s.count > 0 && keyspace_should_continue(call->store, 4 * KEYSPACE_WORK_KEY); s.count--) {
        const bool is_recent = cursor_is(&cursor, ELEMENT_DUE);
        n += reply_refusal(call, &s.ledger, cursor.element);
        if (!cursor_next(&cursor)) {
            cursor = (struct cursor){0};
        }
        more = advance_to_older(&s, &cursor, is_recent);
    }
    reply_array_close(call, n);
    reply_text(call, "cursor");
    if (more) {
        ledger_reply_hex(call, (struct iovec){cursor.element.iov_base, 1 + ledger_label(cursor.element).iov_len});
    } else {
        reply_text(call, "0");
    }
}

/* --- LEDGER.REFUSE ------------------------------------------------------------------------------------------------ */

#define FIRST_REFUSAL 3u

static bool parse_refusal(struct store_call *call, const struct iovec *words, struct record *refusal)
{
    int128 hash;
    *refusal = (struct record){.id = words[ARG_ID], .state = STATE_REFUSED};
    if (!amount_parse(words[ARG_HASH], &hash) || hash < 0 || hash > UINT64_MAX) {
        reply_error(call, "ERR the hash of a refusal must be a number of 64 bits, as LEDGER.REFUSALS replies it");
        return false;
    }
    refusal->arguments = (uint64_t)hash;
    return ledger_name_ok(call, refusal->id, "the id of a transfer") &&
           ledger_number_parse(call, words[ARG_DEADLINE], (struct ledger_range){"a deadline", 0, LEDGER_NEVER_MS - 1},
                               &refusal->due_ms) &&
           ledger_number_parse(call, words[ARG_REASON],
                               (struct ledger_range){"a reason", LEDGER_NO_ACCOUNT, LEDGER_FINAL_MAX},
                               &refusal->outcome) &&
           ledger_number_parse(call, words[ARG_LEG], (struct ledger_range){"a leg", 0, LEDGER_LEGS_MAX - 1},
                               &refusal->leg);
}

void cmd_ledger_refuse(struct store_call *call)
{
    const struct ledger_range past = {"the watermark", 0, (int64_t)(store_time_ms(call->store) + TIMED_ID_LAG_MS_MAX)};
    struct value_change ledger;
    struct record refusal;
    uint64_t watermark_ms;
    int64_t n = 0;
    if ((call->argc - FIRST_REFUSAL) % REFUSAL_ARGS != 0) {
        reply_syntax_error(call);
        return;
    }
    bool ok = ledger_number_parse(call, call->argv[2], past, &watermark_ms);
    for (unsigned i = FIRST_REFUSAL; ok && i < call->argc; i += REFUSAL_ARGS) {
        ok = parse_refusal(call, call->argv + i, &refusal);
    }
    if (!ok || !ledger_open_change(call, call->argv[1], &ledger) || !ledger_exists(call, &ledger.value)) {
        return;
    }
    refusals_raise_watermark(&ledger, watermark_ms);
    for (unsigned i = FIRST_REFUSAL; i < call->argc; i += REFUSAL_ARGS) {
        (void)parse_refusal(call, call->argv + i, &refusal);
        n += refusal_restore(&ledger, &refusal);
        (void)keyspace_should_continue(call->store, 64 * KEYSPACE_WORK_KEY);
    }
    value_change_end(&ledger, STORE_EVENT_LEDGER);
    reply_integer(call, n);
}
