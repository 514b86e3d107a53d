/* LEDGER.CONFIG, LEDGER.CONSUMER, LEDGER.ACK and LEDGER.DROP: how long a ledger keeps what. */
#include "base/levels.h"
#include "store/commands/ledger/text.h"
#include "store/value/ledger/ledger_chain.h"
#include "store/value/ledger/ledger_consumer.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_retention.h"
#include "store/value/ledger/ledger_rewind.h"

/* Changes `head` as the options say. Returns false after replying an error. */
static bool parse_config(struct store_call *call, struct ledger_head *head, bool *resumes)
{
    const struct ledger_range keep = {"KEEP, in seconds,", 0, LEDGER_SECONDS_MAX};
    const struct ledger_range dedup = {"DEDUP, in seconds,", LEDGER_DEDUP_SECONDS_MIN, LEDGER_SECONDS_MAX};
    bool ok = true;
    for (unsigned i = 2; i < call->argc && ok; i++) {
        if (ledger_option_is(call, i, "KEEP")) {
            ok = ledger_number_parse(call, call->argv[++i], keep, &head->keep_s);
            head->flags |= LEDGER_KEEPS;
        } else if (ledger_option_is(call, i, "DEDUP")) {
            ok = ledger_number_parse(call, call->argv[++i], dedup, &head->dedup_s);
        } else if (arg_is(call->argv[i], "TIMEDIDS")) {
            head->flags |= LEDGER_TIMED_IDS;
        } else if (arg_is(call->argv[i], "WIDE")) {
            head->flags |= LEDGER_WIDE;
        } else if (arg_is(call->argv[i], "NOARCHIVE")) {
            head->flags |= LEDGER_NO_ARCHIVE;
        } else if (arg_is(call->argv[i], "ARCHIVE")) {
            head->flags &= ~(unsigned)LEDGER_NO_ARCHIVE;
        } else if (call->level >= LEVEL_TERMS &&
                   (arg_is(call->argv[i], "SUSPEND") || arg_is(call->argv[i], "RESUME"))) {
            *resumes = arg_is(call->argv[i], "RESUME");
            head->flags = *resumes ? head->flags & ~(unsigned)LEDGER_SUSPENDED : head->flags | LEDGER_SUSPENDED;
        } else {
            reply_syntax_error(call);
            ok = false;
        }
    }
    return ok;
}

void cmd_ledger_config(struct store_call *call)
{
    struct value_change ledger;
    struct ledger_head head;
    bool resumes = false;
    if (!ledger_open_change(call, call->argv[1], &ledger)) {
        return;
    }
    ledger_head_read(&ledger.value, &head);
    if (parse_config(call, &head, &resumes)) {
        head.flags |= call->level >= LEVEL_CHAIN ? LEDGER_EXTENDED : 0u;
        ledger_configure(&ledger, &head);
        if (resumes) {
            ledger_restore_deadlines(&ledger);
        }
        value_change_end(&ledger, STORE_EVENT_LEDGER);
        reply_ok(call);
    }
}

static void end_consumer_change(struct store_call *call, struct value_change *ledger)
{
    ledger_schedule(ledger);
    value_change_end(ledger, STORE_EVENT_LEDGER);
    reply_integer(call, 1);
}

void cmd_ledger_consumer(struct store_call *call)
{
    const bool creates = arg_is(call->argv[1], "CREATE");
    const struct iovec name = call->argv[3];
    struct ledger_consumer consumer = {0};
    struct value_change ledger;
    struct ledger_head head;
    if (!creates && !arg_is(call->argv[1], "DESTROY")) {
        reply_error(call, "ERR syntax error: use LEDGER.CONSUMER CREATE|DESTROY key name");
        return;
    }
    if (!ledger_name_ok(call, name, "a consumer") || !ledger_open_change(call, call->argv[2], &ledger) ||
        !ledger_exists(call, &ledger.value)) {
        return;
    }
    if (ledger_consumer_read(&ledger.value, name, &consumer) == creates) {
        reply_integer(call, 0);
    } else if (!creates) {
        (void)ledger_remove(&ledger, ELEMENT_CONSUMER, name);
        end_consumer_change(call, &ledger);
    } else if (ledger_count(&ledger.value, ELEMENT_CONSUMER) >= LEDGER_CONSUMERS_MAX) {
        reply_error(call, "ERR a ledger has at most %u consumers: destroy one first", LEDGER_CONSUMERS_MAX);
    } else {
        ledger_head_read(&ledger.value, &head);
        consumer.n = head.journal.added - stream_length(&ledger.value);
        consumer.entry = head.journal.deleted;
        ledger_consumer_write(&ledger, &consumer);
        end_consumer_change(call, &ledger);
    }
}

struct acknowledgement {
    struct ledger_consumer position;
    struct ledger_hash hash;
    bool has_hash;
};

static bool parse_ack(struct store_call *call, struct acknowledgement *ack)
{
    *ack = (struct acknowledgement){.position.name = call->argv[2]};
    for (unsigned i = 5; i < call->argc; i += 2) {
        if (ledger_option_is(call, i, "HASH") && ledger_hex_parse(call->argv[i + 1], LEDGER_BYTES_OF(ack->hash))) {
            ack->has_hash = true;
        } else if (ledger_option_is(call, i, "SEAL") && call->argv[i + 1].iov_len <= LEDGER_SEAL_BYTES_MAX) {
            ack->position.seal = call->argv[i + 1];
        } else {
            reply_error(call, "ERR syntax error: HASH takes 64 hexadecimal digits, and SEAL up to %u bytes",
                        LEDGER_SEAL_BYTES_MAX);
            return false;
        }
    }
    if (!stream_id_parse(call->argv[4], 0, &ack->position.entry, NULL)) {
        stream_reply_invalid_id(call);
        return false;
    }
    return ledger_number_parse(call, call->argv[3], (struct ledger_range){"the number of an entry", 0, INT64_MAX},
                               &ack->position.n);
}

/* Checks the acknowledged entry's number, id and hash against the journal. Returns false after replying an error. */
static bool ack_fits(struct store_call *call, const struct value *ledger, const struct acknowledgement *ack)
{
    struct ledger_head head;
    struct ledger_hash hash;
    struct stream_id id;
    ledger_head_read(ledger, &head);
    if (!ledger_entry_id(ledger, &head.journal, ack->position.n, &id) ||
        stream_id_compare(id, ack->position.entry) != 0) {
        reply_error(call,
                    "NOENTRY the journal has no entry with this number and id: was the ledger restored from a backup?");
        return false;
    }
    if (ack->has_hash &&
        (!ledger_chain_at(ledger, &head, ack->position.n, &hash) || memcmp(&hash, &ack->hash, sizeof hash) != 0)) {
        reply_error(call,
                    "NOENTRY the ledger has another hash at this entry: the copy differs, or is of another ledger");
        return false;
    }
    return true;
}

void cmd_ledger_ack(struct store_call *call)
{
    struct acknowledgement ack;
    struct ledger_consumer old, *new = &ack.position;
    struct value_change ledger;
    if (call->argc > 5 && call->level < LEVEL_CHAIN) {
        reply_error(call, "ERR wrong number of arguments for 'ledger.ack' command");
        return;
    }
    if (!parse_ack(call, &ack) || !ledger_open_change(call, call->argv[1], &ledger) ||
        !ledger_exists(call, &ledger.value)) {
        return;
    }
    if (!ledger_consumer_read(&ledger.value, new->name, &old)) {
        reply_error(call, "NOCONSUMER there is no such consumer: create it with LEDGER.CONSUMER CREATE");
        return;
    }
    new->seal = new->seal.iov_len > 0 ? new->seal : old.seal;
    const bool is_news = new->n > old.n || (new->n == old.n && !arg_equal(new->seal, old.seal));
    if ((is_news || (ack.has_hash && new->n == old.n)) && !ack_fits(call, &ledger.value, &ack)) {
        return;
    }
    if (is_news) {
        ledger_consumer_write(&ledger, new);
        end_consumer_change(call, &ledger);
    } else {
        reply_integer(call, 0);
    }
}

void cmd_ledger_drop(struct store_call *call)
{
    const bool is_forced = call->argc == 3 && arg_is(call->argv[2], "FORCE");
    struct value_change ledger;
    if (call->argc > 2 && !is_forced) {
        reply_syntax_error(call);
        return;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_LEDGER, &ledger)) {
        return;
    }
    if (ledger.value.count == 0) {
        reply_integer(call, 0);
        return;
    }
    if (!is_forced) {
        ledger_release_overdue(call, &ledger);
    }
    if (!is_forced && ledger_has_money(&ledger.value)) {
        reply_error(call,
                    "INUSE the ledger holds money: settle all accounts first, or add FORCE to destroy their balances");
    } else {
        keyspace_delete(call->store, keyspace_find(call->store, call->argv[1]), STORE_EVENT_DEL);
        reply_integer(call, 1);
    }
}
