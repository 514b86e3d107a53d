/* The settings and statistics of a ledger: LEDGER.INFO for clients, and store/ledger.h for the node. */
#include "base/levels.h"
#include "store/commands/ledger/text.h"
#include "store/ledger.h"
#include "store/value/ledger/ledger_chain.h"
#include "store/value/ledger/ledger_consumer.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_retention.h"

/* The id of the entry after number `n`; 0-0 if there is none. */
static struct stream_id id_after(const struct value *ledger, const struct ledger_head *head, uint64_t n)
{
    struct stream_id id;
    return ledger_entry_id(ledger, &head->journal, n + 1, &id) ? id : (struct stream_id){0};
}

static void reply_consumers(struct store_call *call, const struct value *ledger, const struct ledger_head *head)
{
    struct ledger_consumer consumer;
    struct cursor cursor;
    reply_array(call, ledger_count(ledger, ELEMENT_CONSUMER));
    for (bool more = ledger_first(ledger, ELEMENT_CONSUMER, &cursor); more; more = ledger_next(&cursor)) {
        (void)consumer_parse(cursor.element, &consumer);
        reply_map(call, call->level >= LEVEL_CHAIN ? 6 : 5);
        reply_text(call, "name");
        reply_bulk(call, consumer.name);
        reply_integer_field(call, "n", consumer.n);
        ledger_reply_id_field(call, "entry", consumer.entry);
        reply_integer_field(call, "lag", head->journal.added - consumer.n);
        ledger_reply_id_field(call, "oldest", id_after(ledger, head, consumer.n));
        if (call->level >= LEVEL_CHAIN && ledger_reply_field(call, "seal", consumer.seal.iov_len > 0)) {
            reply_bulk(call, consumer.seal);
        }
    }
}

#define CHAIN_FIELDS 5u

static void reply_chain(struct store_call *call, const struct value *ledger, struct ledger_head *head, uint64_t n)
{
    const bool is_chained = (head->flags & LEDGER_CHAINED) != 0;
    struct ledger_hash hash;
    ledger_reply_hex_field(call, "id", LEDGER_BYTES_OF(head->chain.identity), is_chained);
    if (ledger_reply_field(call, "chain-start", is_chained)) {
        reply_integer(call, (int64_t)head->chain_start);
    }
    ledger_reply_hex_field(call, "start-hash", LEDGER_BYTES_OF(head->chain.start), is_chained);
    ledger_reply_hex_field(call, "trimmed-hash", LEDGER_BYTES_OF(head->chain.trimmed), is_chained);
    ledger_reply_hex_field(call, "hash", LEDGER_BYTES_OF(hash), ledger_chain_at(ledger, head, n, &hash));
}

static bool parse_at(struct store_call *call, uint64_t *n)
{
    if (call->argc != 4 || call->level < LEVEL_CHAIN || !arg_is(call->argv[2], "AT")) {
        reply_error(call, "ERR wrong number of arguments for 'ledger.info' command");
        return false;
    }
    return ledger_number_parse(call, call->argv[3], (struct ledger_range){"the number of an entry", 0, INT64_MAX}, n);
}

void cmd_ledger_info(struct store_call *call)
{
    struct ledger_head head;
    struct value ledger;
    uint64_t n = 0;
    if ((call->argc > 2 && !parse_at(call, &n)) || !ledger_open_read(call, &ledger) || !ledger_exists(call, &ledger)) {
        return;
    }
    const uint64_t entries = stream_length(&ledger);
    ledger_head_read(&ledger, &head);
    reply_map(call, 15 + (call->level >= LEVEL_CHAIN ? CHAIN_FIELDS : 0) + (call->level >= LEVEL_TERMS));
    if (ledger_reply_field(call, "keep", (head.flags & LEDGER_KEEPS) != 0)) {
        reply_integer(call, (int64_t)head.keep_s);
    }
    reply_integer_field(call, "dedup", head.dedup_s);
    reply_integer_field(call, "timedids", (head.flags & LEDGER_TIMED_IDS) != 0);
    reply_integer_field(call, "wide", (head.flags & LEDGER_WIDE) != 0);
    reply_integer_field(call, "noarchive", (head.flags & LEDGER_NO_ARCHIVE) != 0);
    reply_integer_field(call, "accounts", ledger_count(&ledger, ELEMENT_ACCOUNT));
    reply_integer_field(call, "entries", entries);
    reply_integer_field(call, "added", head.journal.added);
    ledger_reply_id_field(call, "first-entry", id_after(&ledger, &head, head.journal.added - entries));
    ledger_reply_id_field(call, "last-entry", head.journal.last);
    ledger_reply_id_field(call, "last-trimmed", head.journal.deleted);
    reply_integer_field(call, "tombstones", head.tombstones);
    reply_integer_field(call, "watermark", ledger_watermark_ms(&ledger));
    reply_integer_field(call, "bytes", value_bytes(&ledger));
    reply_text(call, "consumers");
    reply_consumers(call, &ledger, &head);
    if (call->level >= LEVEL_CHAIN) {
        reply_chain(call, &ledger, &head, call->argc > 2 ? n : head.journal.added);
    }
    if (call->level >= LEVEL_TERMS) {
        reply_integer_field(call, "suspended", (head.flags & LEDGER_SUSPENDED) != 0);
    }
}

bool store_ledger_stats(const struct store *store, unsigned database, struct iovec name,
                        struct store_ledger_stats *stats)
{
    const struct key *key = keyspace_find_header(store, database, name);
    struct ledger_consumer slowest;
    struct ledger_head head;
    struct value ledger;
    if (key == NULL || key_type(key) != KEYSPACE_LEDGER) {
        return false;
    }
    value_open(&ledger, key, KEYSPACE_LEDGER);
    ledger_head_read(&ledger, &head);
    *stats = (struct store_ledger_stats){.bytes = value_bytes(&ledger),
                                         .entries = stream_length(&ledger),
                                         .tombstones = head.tombstones,
                                         .consumers = ledger_count(&ledger, ELEMENT_CONSUMER),
                                         .keeps = (head.flags & LEDGER_KEEPS) != 0,
                                         .no_archive = (head.flags & LEDGER_NO_ARCHIVE) != 0,
                                         .is_suspended = (head.flags & LEDGER_SUSPENDED) != 0};
    if (ledger_slowest_consumer(&ledger, &slowest)) {
        stats->slowest = slowest.name;
        stats->lag_entries = head.journal.added - slowest.n;
        stats->lag_since_ms = id_after(&ledger, &head, slowest.n).ms;
    }
    return (head.flags & LEDGER_IMPORTING) == 0;
}
