/* LEDGER.HISTORY, LEDGER.STATEMENT and LEDGER.BALANCEAT: the past of accounts. */
#include <inttypes.h>

#include "base/levels.h"
#include "store/commands/ledger/entry_reply.h"

/* The average work of ledger_walk_begin. */
#define WORK_SEARCH ((uint64_t)64 * KEYSPACE_WORK_KEY)

/* Replies the next `count` entries of the walk as an array, or as many as there are. */
static void reply_entries(struct store_call *call, struct ledger_walk *walk, uint64_t count)
{
    size_t n = 0;
    reply_array_open(call);
    for (; n < count && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY) && ledger_walk_step(walk); n++) {
        ledger_reply_entry(call, NULL, &walk->entry, 0);
    }
    reply_array_close(call, n);
}

/* --- LEDGER.HISTORY ----------------------------------------------------------------------------------------------- */

struct history_options {
    struct stream_id before;
    uint64_t count;
};

static bool parse_history(struct store_call *call, struct history_options *history)
{
    *history = (struct history_options){.before = STREAM_ID_MAX, .count = UINT64_MAX};
    for (unsigned i = 3; i < call->argc; i += 2) {
        int64_t count;
        if (i + 1 < call->argc && arg_is(call->argv[i], "COUNT")) {
            if (!arg_integer(call->argv[i + 1], &count)) {
                reply_not_integer(call);
                return false;
            }
            history->count = count > 0 ? (uint64_t)count : 0;
        } else if (i + 1 < call->argc && arg_is(call->argv[i], "BEFORE")) {
            if (!stream_id_parse(call->argv[i + 1], 0, &history->before, NULL)) {
                stream_reply_invalid_id(call);
                return false;
            }
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* Below LEVEL_RETENTION, the search for BEFORE gave up after this many entries of the account and as many of the
 * journal. IDMP stores the reply, so replicas of all versions must agree on it. */
#define OLD_STEPS_MAX 10000u

static bool old_search_fails(const struct value *ledger, const struct ledger_account *account,
                             const struct ledger_walk *found, struct stream_id before)
{
    const uint64_t trimmed = found->head.added - stream_length(ledger);
    struct ledger_walk walk;
    unsigned steps = 0;
    if (found->bound - 1 - (found->n > trimmed ? found->n : trimmed) < OLD_STEPS_MAX) {
        return false;
    }
    ledger_walk_begin(&walk, ledger, account, before);
    if (walk.n != found->n) { /* `before` is an entry of the account */
        return false;
    }
    ledger_walk_begin(&walk, ledger, account, STREAM_ID_MAX);
    while (steps < OLD_STEPS_MAX && walk.n >= found->bound && ledger_walk_step(&walk)) {
        steps++;
    }
    return steps == OLD_STEPS_MAX;
}

void cmd_ledger_history(struct store_call *call)
{
    struct ledger_account account;
    struct ledger_walk walk;
    struct history_options history;
    struct value ledger;
    if (!parse_history(call, &history) || !ledger_open_read(call, &ledger)) {
        return;
    }
    struct stream_id newest = history.before;
    if (!ledger_account_read(&ledger, call->argv[2], &account) || !stream_id_previous(&newest)) {
        reply_array(call, 0);
        return;
    }
    ledger_walk_begin(&walk, &ledger, &account, newest);
    if (call->level < LEVEL_RETENTION && old_search_fails(&ledger, &account, &walk, history.before)) {
        reply_error(call,
                    "ERR no entry of this account is near that id: give BEFORE the id of an entry of the account");
        return;
    }
    reply_entries(call, &walk, history.count);
}

/* --- Trimmed history ---------------------------------------------------------------------------------------------- */

/* True if the balance at which the walk begins may include trimmed entries after `id`. */
static bool is_trimmed_after(const struct ledger_walk *walk, struct stream_id id)
{
    return walk->n > 0 && stream_id_compare(id, walk->head.deleted) < 0;
}

static void reply_trimmed(struct store_call *call, const struct value *ledger, const struct ledger_walk *walk)
{
    struct ledger_entry oldest;
    if (!ledger_oldest_entry(ledger, &oldest)) {
        oldest.at = ledger_next_id(walk->head.deleted, 0);
    }
    reply_error(call, "TRIMMED %" PRIu64 "-%" PRIu64 " is the oldest id available: ask the archive for earlier entries",
                oldest.at.ms, oldest.at.seq);
}

/* --- LEDGER.STATEMENT --------------------------------------------------------------------------------------------- */

struct page {
    int128 opening;
    struct amount_total debits, credits;
    struct stream_id start, next; /* `next` is 0-0 on the last page */
    uint64_t count, n;
};

/* Adds up the page on a copy of the walk. Returns false if trimmed entries may belong to the page. */
static bool page_sum(struct store_call *call, struct ledger_walk walk, struct page *page)
{
    const struct ledger_entry *entry = &walk.entry;
    for (page->opening = walk.balance; ledger_walk_step(&walk); page->opening = walk.balance) {
        if (stream_id_compare(entry->at, page->start) < 0 ||
            !keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
            return true;
        }
        if (page->n == page->count) {
            page->next = entry->at;
            return true;
        }
        if (ledger_kind_moves(entry->kind)) {
            amount_total_add(walk.balance > page->opening ? &page->debits : &page->credits, entry->leg.amount);
        }
        page->n++;
    }
    if (walk.n == 0 || stream_id_compare(page->start, walk.head.deleted) > 0) {
        return true;
    }
    page->next = walk.head.deleted;
    return page->n == page->count;
}

void cmd_ledger_statement(struct store_call *call)
{
    char text[AMOUNT_TEXT_BYTES];
    struct ledger_account account;
    struct ledger_walk walk;
    struct page page = {0};
    struct stream_id end;
    struct value ledger;
    if (!stream_border_parse(call, call->argv[3], true, &page.start) ||
        !stream_border_parse(call, call->argv[4], false, &end) || !ledger_count_parse(call, 5, &page.count) ||
        !ledger_open_read(call, &ledger) || !ledger_has_account(call, &ledger, &account)) {
        return;
    }
    ledger_walk_begin(&walk, &ledger, &account, end);
    const int128 closing = walk.balance;
    if (is_trimmed_after(&walk, end) || !page_sum(call, walk, &page)) {
        reply_trimmed(call, &ledger, &walk);
        return;
    }
    reply_map(call, 6);
    reply_text(call, "entries");
    reply_entries(call, &walk, page.n);
    reply_text(call, "opening");
    ledger_reply_amount(call, ledger_flags(&ledger), page.opening);
    reply_text(call, "closing");
    ledger_reply_amount(call, ledger_flags(&ledger), closing);
    reply_text(call, "debits");
    reply_bulk(call, amount_total_format(page.debits, text));
    reply_text(call, "credits");
    reply_bulk(call, amount_total_format(page.credits, text));
    ledger_reply_id_field(call, "next", page.next);
}

/* --- LEDGER.BALANCEAT --------------------------------------------------------------------------------------------- */

/* Begins a walk over the account's entries at `id`. Returns false if there is no such account. */
static bool walk_to(struct ledger_walk *walk, const struct value *ledger, struct iovec name, struct stream_id id)
{
    struct ledger_account account;
    const bool found = ledger_account_read(ledger, name, &account);
    if (found) {
        ledger_walk_begin(walk, ledger, &account, id);
    }
    return found;
}

void cmd_ledger_balanceat(struct store_call *call)
{
    struct stream_id id = STREAM_ID_MAX;
    struct stream_head head;
    struct ledger_walk walk;
    struct value ledger;
    if (!ledger_number_parse(call, call->argv[2], (struct ledger_range){"the time in milliseconds", 0, INT64_MAX},
                             &id.ms) ||
        !ledger_open_read(call, &ledger)) {
        return;
    }
    stream_head_read(&ledger, &head);
    for (unsigned i = 3;
         id.ms < head.deleted.ms && i < call->argc && keyspace_should_continue(call->store, WORK_SEARCH); i++) {
        if (walk_to(&walk, &ledger, call->argv[i], id) && is_trimmed_after(&walk, id)) {
            reply_trimmed(call, &ledger, &walk);
            return;
        }
    }
    reply_array(call, call->argc - 3);
    for (unsigned i = 3; i < call->argc && keyspace_should_continue(call->store, WORK_SEARCH); i++) {
        if (walk_to(&walk, &ledger, call->argv[i], id)) {
            ledger_reply_amount(call, ledger_flags(&ledger), walk.balance);
        } else {
            reply_null(call);
        }
    }
}
