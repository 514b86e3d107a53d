#include "cmd/lockstep/ledger/journal.h"

#include <xxhash.h>

#include "cmd/lockstep/ledger/period.h"

void journal_position_set(struct journal_position *position, const struct record *entry)
{
    const struct iovec id = record_get(entry, "entry");
    *position = (struct journal_position){.n = record_number(entry, "n")};
    snprintf(position->id, sizeof position->id, "%.*s", RECORD_SHOWN(id));
    for (unsigned i = 0; i < entry->n; i++) {
        if (!chain_omits(entry->names[i])) {
            position->hash = XXH3_64bits_withSeed(entry->values[i].iov_base, entry->values[i].iov_len, position->hash);
        }
    }
}

uint64_t journal_id_ms(struct iovec id)
{
    const char *digits = id.iov_base;
    uint64_t ms = 0;
    for (size_t i = 0; i < id.iov_len && digits[i] >= '0' && digits[i] <= '9'; i++) {
        ms = 10 * ms + (uint64_t)(digits[i] - '0');
    }
    return ms;
}

struct iovec journal_canonical_id(struct iovec id, char text[TIMED_ID_TEXT_MAX])
{
    struct timed_id timed;
    if (!timed_id_parse(id, &timed)) {
        return id;
    }
    id = timed_id_format(&timed, SPELLING_UUID, text);
    return timed_id_parse(id, &(struct timed_id){0}) ? id
                                                     : timed_id_format(&timed, SPELLING_ULID + SPELLING_UPPER, text);
}

static bool find_consumer(const struct record *info, const char *name, struct record *consumer)
{
    struct reply_cursor all = record_inside(record_get(info, "consumers"));
    struct iovec one;
    for (consumer->n = 0; record_take_value(&all, &one); consumer->n = 0) {
        if (record_append_reply(consumer, one) && record_has(consumer, "name", name)) {
            return true;
        }
    }
    return false;
}

bool journal_info(struct ledger_client *client, const char *consumer, struct journal_info *info)
{
    struct record all, own;
    if (!ledger_client_info(client, &all)) {
        return false;
    }
    *info =
        (struct journal_info){.added = record_number(&all, "added"),
                              .watermark_ms = record_number(&all, "watermark"),
                              .keep_s = record_get(&all, "keep").iov_len > 0 ? record_number(&all, "keep") : UINT64_MAX,
                              .bytes = record_number(&all, "bytes"),
                              .is_suspended = record_number(&all, "suspended") == 1,
                              .has_timed_ids = record_number(&all, "timedids") == 1,
                              .start = chain_of(&all, "start-hash", 0),
                              .has_consumer = find_consumer(&all, consumer, &own)};
    info->trimmed.n = info->added - record_number(&all, "entries");
    snprintf(info->trimmed.id, sizeof info->trimmed.id, "%.*s", RECORD_SHOWN(record_get(&all, "last-trimmed")));
    info->after_trimmed = chain_of(&all, "trimmed-hash", info->trimmed.n);
    journal_position_set(&info->acknowledged, &own);
    snprintf(info->seal, sizeof info->seal, "%.*s", RECORD_SHOWN(record_get(&own, "seal")));
    return true;
}

bool journal_chain_at(struct ledger_client *client, uint64_t n, struct chain *chain)
{
    char digits[RECORD_DIGITS_MAX];
    struct record info = {0};
    struct iovec reply;
    (void)record_digits(digits, n);
    const bool ok = ledger_client_call(client, LEDGER_ARGS("LEDGER.INFO", ledger_key_arg, "AT", digits), &reply) &&
                    (record_append_reply(&info, reply) || ledger_client_malformed(client));
    *chain = chain_of(&info, "hash", n);
    return ok;
}

bool journal_acknowledge(struct ledger_client *client, const char *consumer, const struct journal_position *position,
                         const struct chain *chain, const char *seal)
{
    char n[RECORD_DIGITS_MAX];
    const char *words[10] = {"LEDGER.ACK", ledger_key_arg, consumer, n, position->id}, **more = words + 5;
    struct chain_text text;
    (void)record_digits(n, position->n);
    if (chain != NULL && position->n >= chain->start) {
        text = chain_format(chain);
        *more++ = "HASH";
        *more++ = text.hash;
    }
    if (seal != NULL) {
        *more++ = "SEAL";
        *more = seal;
    }
    return ledger_client_call(client, words, NULL);
}

bool journal_take(struct reply_cursor *reply, struct record *entry)
{
    struct reply_item pair, fields;
    struct iovec id;
    if (!reply_read(reply, &pair) || !record_take_value(reply, &id) || !reply_read(reply, &fields) ||
        fields.type != '*') {
        return false;
    }
    entry->n = 0;
    record_append(entry, "type", request_arg("entry"));
    record_append(entry, "entry", id);
    for (int64_t left = fields.integer / 2; left > 0; left--) {
        if (!record_take_field(reply, entry)) {
            return false;
        }
    }
    return true;
}

/* Checks that the page begins with the entry at `position`, and skips that entry. If it is the last one that was
 * trimmed, only its id is compared. */
static enum journal_status check_position(const struct journal_position *position, const struct record *info,
                                          struct reply_cursor *page)
{
    const uint64_t trimmed = record_number(info, "added") - record_number(info, "entries");
    struct journal_position found = {0};
    struct record entry;
    if (position->n < trimmed) {
        return JOURNAL_TRIMMED;
    }
    if (position->n == trimmed) {
        return record_has(info, "last-trimmed", position->id) ? JOURNAL_OK : JOURNAL_DIVERGED;
    }
    if (journal_take(page, &entry)) {
        journal_position_set(&found, &entry);
    }
    return found.n == position->n && found.hash == position->hash ? JOURNAL_OK : JOURNAL_DIVERGED;
}

static bool append_transfers(struct reply_cursor *page, struct journal_position *position, struct lines *to,
                             struct journal_month *month)
{
    struct reply_cursor last = {0};
    struct record entry;
    size_t whole = to->len;
    for (uint64_t n = position->n; page->at < page->end; n = record_number(&entry, "n")) {
        const struct reply_cursor at = *page;
        if (!journal_take(page, &entry) || (n > 0 && record_number(&entry, "n") != n + 1)) {
            return false;
        }
        if (month != NULL) {
            const uint64_t ms = journal_id_ms(record_get(&entry, "entry"));
            month->end_ms = month->end_ms > 0 ? month->end_ms : period_month_end_ms(ms);
            month->is_over = ms > month->end_ms;
            if (month->is_over) {
                break;
            }
        }
        record_to_json(to, &entry);
        if (record_has(&entry, "left", "0")) {
            whole = to->len;
            last = at;
        }
    }
    to->len = whole;
    if (last.at != NULL && journal_take(&last, &entry)) {
        journal_position_set(position, &entry);
    }
    return true;
}

enum journal_status journal_fetch(struct ledger_client *client, struct journal_position *position, struct lines *to,
                                  struct journal_month *month)
{
    const char *start = position->n > 0 ? position->id : "-";
    struct record info = {0};
    struct iovec replies[2];
    char count[RECORD_DIGITS_MAX];
    (void)record_digits(count, JOURNAL_PAGE_ENTRIES);
    for (bool asks_terms = false, is_first = true; is_first || asks_terms != client->has_terms; is_first = false) {
        asks_terms = client->has_terms;
        info.n = 0;
        if (!ledger_client_call_both(
                client, LEDGER_ARGS("LEDGER.INFO", ledger_key_arg),
                LEDGER_ARGS("XRANGE", ledger_key_arg, start, "+", "COUNT", count, asks_terms ? "WITHTERMS" : NULL),
                replies) ||
            !(record_append_reply(&info, replies[0]) || ledger_client_malformed(client))) {
            return JOURNAL_FAILED;
        }
        ledger_client_note_level(client, &info);
    }
    struct reply_cursor page = record_inside(replies[1]);
    const enum journal_status status = position->n > 0 ? check_position(position, &info, &page) : JOURNAL_OK;
    return status != JOURNAL_OK || append_transfers(&page, position, to, month) || ledger_client_malformed(client)
               ? status
               : JOURNAL_FAILED;
}

bool journal_leg_of(struct ledger_client *client, const struct record *entry, struct journal_leg *leg)
{
    static const struct {
        const char *name;
        bool moves, reserves, releases;
    } kinds[] = {{"transfer", true, false, false},
                 {"pending", false, true, false},
                 {"post", true, false, true},
                 {"void", false, false, true},
                 {"timeout", false, false, true}};
    *leg = (struct journal_leg){.accounts = {record_get(entry, "from"), record_get(entry, "to")}};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (record_has(entry, "kind", kinds[i].name)) {
            leg->moves = kinds[i].moves;
            leg->reserves = kinds[i].reserves;
            leg->releases = kinds[i].releases;
            break;
        }
    }
    if (!money_parse(record_get(entry, "amount"), &leg->amount) ||
        !money_parse(record_get(entry, "from-balance"), &leg->after[JOURNAL_FROM]) ||
        !money_parse(record_get(entry, "to-balance"), &leg->after[JOURNAL_TO])) {
        return ledger_client_fail(client, "entry %.*s has an invalid amount or balance",
                                  RECORD_SHOWN(record_get(entry, "n")));
    }
    leg->before[JOURNAL_FROM] = leg->after[JOURNAL_FROM] + (leg->moves ? leg->amount : 0);
    leg->before[JOURNAL_TO] = leg->after[JOURNAL_TO] - (leg->moves ? leg->amount : 0);
    return true;
}
