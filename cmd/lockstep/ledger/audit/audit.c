/* Replays the history, and compares the result with the ledger's accounts.
 *
 * Transfers may continue meanwhile. Each page of accounts is read in one transaction with the length of the journal,
 * and is compared when the replay has reached exactly that entry. */
#include "cmd/lockstep/ledger/audit/audit.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/ledger/archive/checkpoint.h"
#include "cmd/lockstep/ledger/ledger_reader.h"
#include "cmd/lockstep/progress.h"

#define FAULTS_SHOWN 20u
#define PROGRESS_ENTRIES 4096u

struct tally {
    struct named key;
    money_t balance, reserved;
    money_t at_start; /* its balance when the chain started */
    uint64_t first_n; /* the entry at which it was first seen */
    uint64_t stretch; /* the stretch in which the amounts were computed, or 0 if there is none */
    bool is_compared;
};

struct audit {
    struct ledger_client *client;
    struct ledger_reader reader;
    const struct ledger_options *options;
    void *accounts;            /* a tree of tallies */
    struct balances open;      /* the holds of this stretch */
    struct sorter payments;    /* the entries that have moved money, by id */
    struct matching *matching; /* matches payments between ledgers; NULL if the ledger is audited alone */
    bool has_checkpoint;       /* the replay begins with a checkpoint */
    bool has_met_head;
    struct ledger_reader journal; /* reads only the journal, to check archived entries that no hash covers */
    bool has_journal;
    uint64_t n_unverified; /* such entries that are neither in the journal nor sealed */
    uint64_t n_unchained;  /* entries that no hash covers */
    uint64_t stretch;      /* counts the runs of entries without a gap, from 1 */
    uint64_t first_n, first_ms, last_n, n_accounts;
    uint64_t listed_n;   /* the accounts that existed at this entry must be listed */
    uint64_t n_openings; /* accounts that had money before their first entry */
    money_t openings;    /* the sum of those opening balances */
    uint64_t n_faults;
    json_t *faults;
    struct progress progress;
};

/* Records client->error. */
static void note_fault(void *audit)
{
    struct audit *a = audit;
    if (a->n_faults++ < FAULTS_SHOWN) {
        (void)json_array_append_new(a->faults, json_from_text(a->client->error));
    }
}

static void expect(struct audit *a, const char *what, struct iovec name, money_t stated, money_t computed)
{
    char one[MONEY_TEXT_MAX], other[MONEY_TEXT_MAX];
    if (stated != computed) {
        ledger_client_fail(a->client, "at entry %" PRIu64 ", %s \"%.*s\" is %s, but the history gives %s", a->last_n,
                           what, RECORD_SHOWN(name), money_format(one, stated), money_format(other, computed));
        note_fault(a);
    }
}

/* Returns the account's tally. If no earlier entry gives its balance, the `stated` one has to be trusted. */
static struct tally *account_of(struct audit *a, struct iovec name, money_t stated)
{
    struct tally *account = named_add(&a->accounts, (struct named){name, 0}, sizeof *account);
    if (account->stretch == 0) {
        account->first_n = a->last_n;
        account->at_start = stated;
        a->n_accounts++;
        a->n_openings += stated != 0;
        a->openings += stated;
    }
    if (account->stretch != a->stretch) {
        account->stretch = a->stretch;
        account->balance = stated;
        account->reserved = 0;
    }
    return account;
}

static bool knows_all_holds(const struct audit *a)
{
    return (a->first_n == 1 || a->has_checkpoint) && a->stretch == 1;
}

static void replay_hold(struct audit *a, const struct journal_leg *leg, struct tally *payer)
{
    const struct named key = balances_hold_key(&a->reader.entry);
    const struct hold *hold = named_find(&a->open.holds, key);
    const money_t held = hold != NULL ? hold->amount : 0;
    if (leg->reserves) {
        payer->reserved += leg->amount;
    } else if (hold != NULL || knows_all_holds(a)) {
        if (!leg->moves || leg->amount > held) {
            expect(a, "the amount of the hold", key.name, leg->amount, held);
        }
        payer->reserved -= held;
    }
}

static void checkpoint_balance_cb(void *audit, void *item)
{
    const struct balance *stated = item;
    expect(audit, "the checkpoint's balance of", stated->key.name, stated->amount,
           account_of(audit, stated->key.name, stated->amount)->balance);
}

static void checkpoint_hold_cb(void *audit, void *item)
{
    struct audit *a = audit;
    const struct hold *hold = item;
    account_of(a, hold->payer, 0)->reserved += hold->amount;
    balances_hold(&a->open, hold);
}

static bool take_checkpoint(struct audit *a)
{
    struct ledger_reader *h = &a->reader;
    struct balances stated = {0};
    const bool ok = checkpoint_read_accounts(&h->segments, h->checkpoint, &stated) &&
                    checkpoint_read_holds(&h->segments, h->checkpoint, &stated);
    if (ok) {
        named_each(stated.accounts, checkpoint_balance_cb, a);
    } else if (!a->client->is_transient) {
        note_fault(a);
    }
    if (ok && a->first_n == 0 && a->options->from != NULL && h->known_ms <= a->options->period.first_ms) {
        named_each(stated.holds, checkpoint_hold_cb, a);
        a->has_checkpoint = true;
    }
    balances_fini(&stated);
    return ok || !a->client->is_transient;
}

static void compare_head(struct audit *a, const struct chain *chain)
{
    const struct chain *head = &a->options->head;
    if (a->has_met_head || !head->exists || !chain->exists || chain->n != head->n) {
        return;
    }
    a->has_met_head = true;
    if (!chain_is_same_point(chain, head)) {
        ledger_client_fail(a->client,
                           "the hash at entry %" PRIu64
                           " is not that of --head: the history has changed, or is of another ledger",
                           head->n);
        note_fault(a);
    }
}

/* Compares the current archived entry, which no hash covers, with the same entry of the journal. */
static void compare_with_journal(struct audit *a)
{
    const struct ledger_reader *h = &a->reader;
    struct journal_position archived, live;
    while (a->has_journal && h->n > h->info.trimmed.n && a->journal.n < h->n) {
        a->has_journal = ledger_reader_next(&a->journal) == LEDGER_READER_ENTRY;
    }
    if (a->journal.n != h->n) {
        a->n_unverified += !h->is_sealed;
        return;
    }
    journal_position_set(&archived, &h->entry);
    journal_position_set(&live, &a->journal.entry);
    if (archived.hash != live.hash) {
        ledger_client_fail(a->client, "entry %" PRIu64 " differs between archive and journal", h->n);
        note_fault(a);
    }
}

static bool replay_entry(struct audit *a)
{
    const struct ledger_reader *h = &a->reader;
    char text[TIMED_ID_TEXT_MAX];
    struct journal_leg leg;
    if (a->last_n > 0 && h->n != a->last_n + 1) {
        a->stretch++;
        balances_fini(&a->open);
    }
    a->last_n = h->n;
    if (h->checkpoint != NULL && !take_checkpoint(a)) {
        return false;
    }
    a->first_ms = a->first_n > 0 ? a->first_ms : h->ms;
    a->first_n = a->first_n > 0 ? a->first_n : a->last_n;
    if (h->before.n + 1 != h->chain.n && h->n != h->journal_n) {
        a->n_unchained++;
        compare_with_journal(a);
    }
    compare_head(a, &h->before);
    compare_head(a, &h->chain);
    if (!journal_leg_of(a->client, &h->entry, &leg)) {
        note_fault(a);
        return true;
    }
    for (unsigned side = 0; side < JOURNAL_SIDES; side++) {
        struct tally *account = account_of(a, leg.accounts[side], leg.before[side]);
        expect(a, "the balance of", account->key.name, leg.after[side],
               account->balance + leg.after[side] - leg.before[side]);
        account->balance = leg.after[side];
        account->at_start = h->n <= h->info.start.n ? account->balance : account->at_start;
        if (side == JOURNAL_FROM && (leg.reserves || leg.releases)) {
            replay_hold(a, &leg, account);
        }
    }
    const bool pays = leg.moves && !a->open.is_within;
    balances_follow_holds(&a->open, &h->entry, &leg);
    const struct sorter_item payment = {.key = journal_canonical_id(record_get(&h->entry, "id"), text), .n = h->n};
    return (!pays || sorter_add(&a->payments, a->client, &payment)) &&
           (a->matching == NULL || matching_add(a->matching, h, &leg));
}

static void check_paid_once_cb(void *audit, const struct sorter_item *payments, size_t n)
{
    struct audit *a = audit;
    for (size_t i = 1; i < n; i++) {
        ledger_client_fail(a->client, "the id \"%.*s\" has paid twice, at the entries %" PRIu64 " and %" PRIu64,
                           RECORD_SHOWN(payments[i].key), payments[i - 1].n, payments[i].n);
        note_fault(a);
    }
}

/* Replays up to entry `n`, or to the end of the archive's files if `n` is UINT64_MAX. */
static bool replay_until(struct audit *a, uint64_t n)
{
    enum ledger_reader_status status = LEDGER_READER_ENTRY;
    while ((n != UINT64_MAX ? a->last_n < n : ledger_reader_has_more_files(&a->reader)) &&
           (status = ledger_reader_next(&a->reader)) != LEDGER_READER_END && status != LEDGER_READER_FAILED) {
        if (status == LEDGER_READER_FAULT) {
            note_fault(a);
            continue;
        }
        if (!replay_entry(a)) {
            return false;
        }
        if (++a->progress.n % PROGRESS_ENTRIES == 0 && !a->options->quiet && n != UINT64_MAX) {
            a->progress.done = a->last_n;
            a->progress.of = n;
            progress_bar(&a->progress);
        }
    }
    return status != LEDGER_READER_FAILED;
}

/* Compares the replayed amounts with a page that shows the ledger's accounts as they were after entry `n`. */
static bool compare_page(struct audit *a, struct reply_cursor page, uint64_t n)
{
    while (page.at < page.end) {
        struct iovec name;
        money_t balance, reserved;
        if (!balances_take(&page, &name, &balance, &reserved)) {
            return ledger_client_malformed(a->client);
        }
        struct tally *account = account_of(a, name, balance);
        account->is_compared = true;
        if (a->last_n == n) { /* otherwise that entry is missing, which the report says */
            expect(a, "the ledger's balance of", name, balance, account->balance);
        }
        if (a->last_n == n && (knows_all_holds(a) || reserved < account->reserved)) {
            expect(a, "the ledger's reserve of", name, reserved, account->reserved);
        }
    }
    return true;
}

static void check_listed_cb(void *ctx, void *item)
{
    const struct tally *account = item;
    struct audit *a = ctx;
    if (!account->is_compared && account->first_n <= a->listed_n) {
        ledger_client_fail(a->client, "entry %" PRIu64 " names the account \"%.*s\", which the ledger lacks",
                           account->first_n, RECORD_SHOWN(account->key.name));
        note_fault(a);
    }
}

static bool compare_accounts(struct audit *a)
{
    char cursor[LEDGER_CLIENT_CURSOR_MAX] = "0";
    struct lines copy = {0}; /* the page is copied, since the replay uses the same connection */
    bool ok;
    a->listed_n = UINT64_MAX;
    do {
        struct record info = {0};
        struct reply_cursor page;
        struct iovec replies[2] = {0};
        ok = ledger_client_call_both(
                 a->client, LEDGER_ARGS("LEDGER.INFO", ledger_key_arg),
                 LEDGER_ARGS("LEDGER.SCAN", ledger_key_arg, cursor, "COUNT", "1000", "WITHBALANCES"), replies) &&
             (record_append_reply(&info, replies[0]) || ledger_client_malformed(a->client));
        const uint64_t n = record_number(&info, "added");
        a->listed_n = n < a->listed_n ? n : a->listed_n;
        copy.len = 0;
        lines_add(&copy, replies[1].iov_base, replies[1].iov_len);
        ok = ok && ledger_client_page(a->client, (struct iovec){copy.data, copy.len}, cursor, &page) &&
             (n >= a->last_n ||
              ledger_client_fail(a->client, "the ledger was replaced during the audit: run it again")) &&
             replay_until(a, n) && compare_page(a, page, n);
    } while (ok && strcmp(cursor, "0") != 0);
    free(copy.data);
    if (!ok) {
        return false;
    }
    named_each(a->accounts, check_listed_cb, a);
    if (a->n_faults == 0 && a->first_n > 0) {
        expect(a, "the sum of all balances of", a->client->key, a->openings, 0);
    }
    return true;
}

/* Reports lost files if the archive ends before the acknowledged entry. The journal would otherwise hide the loss. */
static void check_acknowledged(struct audit *a)
{
    const struct ledger_reader *h = &a->reader;
    const uint64_t n = h->info.acknowledged.n;
    if (h->segments.last == 0 ? n > h->info.trimmed.n : h->segment.digest[0] != '\0' && n > h->segment.last.n) {
        ledger_client_fail(a->client,
                           "the archive ends at entry %" PRIu64 ", but has acknowledged %" PRIu64
                           ": its newest files are missing",
                           h->segment.last.n, n);
        note_fault(a);
    }
}

static void rank_cb(void *ranked, void *item)
{
    const struct tally *account = item;
    if (account->at_start != 0) {
        struct balance *balance =
            named_add((void **)ranked, (struct named){account->key.name, store_ledger_account_rank(account->key.name)},
                      sizeof *balance);
        balance->amount = account->at_start;
    }
}

static void hash_cb(void *hash, void *item)
{
    const struct balance *balance = item;
    char text[MONEY_TEXT_MAX];
    (void)store_ledger_hash_balance(hash, balance->key.name, request_arg(money_format(text, balance->amount)));
}

static void check_start(struct audit *a)
{
    struct chain computed = a->reader.info.start;
    void *ranked = NULL;
    if (!computed.exists || a->n_faults > 0 || (a->first_n > 0 ? a->first_n - 1 : a->reader.info.added) > computed.n) {
        return;
    }
    computed.hash = store_ledger_hash_start(&computed.identity, computed.n);
    named_each(a->accounts, rank_cb, (void *)&ranked);
    named_each(ranked, hash_cb, &computed.hash);
    tdestroy(ranked, free);
    if (!chain_is_same_point(&computed, &a->reader.info.start)) {
        ledger_client_fail(
            a->client, "the balances at entry %" PRIu64 " are not those with which the hash chain started", computed.n);
        note_fault(a);
    }
}

static const struct chain *last_chain(const struct audit *a)
{
    return a->first_n > 0 ? &a->reader.chain : &a->reader.info.after_trimmed;
}

static void check_head(struct audit *a)
{
    const struct chain *head = &a->options->head, *last = last_chain(a);
    compare_head(a, last);
    if (head->exists && !a->has_met_head &&
        (!last->exists || head->n < last->start || (head->n > last->n && head->n > a->last_n))) {
        ledger_client_fail(a->client, "the hash chain does not have entry %" PRIu64 " of --head", head->n);
        note_fault(a);
    }
}

/* Describes in `text` what could not be checked. Returns false if everything was checked. */
static bool describe_unchecked(const struct audit *a, bool has_archive, char *text, size_t size)
{
    const struct chain *head = &a->options->head;
    const uint64_t missing = a->first_n > 0 ? a->first_n - 1 : a->listed_n;
    if (missing > 0 && !a->has_checkpoint) {
        snprintf(text, size,
                 "the entries 1 to %" PRIu64 " are %s. The balances and holds that they left were not checked", missing,
                 has_archive ? "from before the archive's first file" : "trimmed, and no --archive was given");
    } else if (a->n_openings > 0 && a->stretch == 1 && !a->has_checkpoint) {
        snprintf(text, size,
                 "%" PRIu64
                 " accounts began with a balance that no entry explains, as after an import without a journal",
                 a->n_openings);
    } else if (head->exists && !a->has_met_head) {
        snprintf(text, size, "--head was not compared: entry %" PRIu64 " was not read", head->n);
    } else if (a->client->target == NULL && (!a->has_met_head || head->n < a->last_n || a->n_unchained > 0)) {
        snprintf(text, size, "the archive was not compared with the ledger%s",
                 head->exists ? ", and --head covers only a part of it" : "");
    } else {
        return false;
    }
    return true;
}

static json_t *report(const struct audit *a, bool has_archive)
{
    const struct segment *last = &a->reader.segment;
    const struct chain *chain = last_chain(a);
    const struct chain_text text = chain_format(chain);
    char unchecked[200], name[SEGMENT_NAME_MAX], head[RECORD_DIGITS_MAX + CHAIN_HASH_MAX];
    const bool is_partial = describe_unchecked(a, has_archive, unchecked, sizeof unchecked),
               has_file = last->digest[0] != '\0',
               has_head = chain->exists && chain->n >= a->last_n && a->n_faults == 0;
    snprintf(head, sizeof head, "%" PRIu64 ":%s", chain->n, text.hash);
    return record_allocated(json_pack(
        "{s:b, s:I, s:I, s:I, s:O, s:s?, s:s?, s:s?, s:I, s:s?, s:s?, s:I}", "ok", a->n_faults == 0 && !is_partial,
        "entries", (json_int_t)a->progress.n, "accounts", (json_int_t)a->n_accounts, "faults", (json_int_t)a->n_faults,
        "messages", a->faults, "incomplete", is_partial ? unchecked : NULL, "file",
        has_file ? segment_name(last->number, name) : NULL, "sha256", has_file ? last->digest : NULL, "first",
        (json_int_t)a->first_n, "id", chain->exists ? text.identity : NULL, "head", has_head ? head : NULL, "unhashed",
        (json_int_t)a->n_unverified));
}

static bool seek(struct audit *a)
{
    bool found = false;
    return (a->options->from == NULL ||
            ledger_reader_seek_checkpoint(&a->reader, a->options->period.first_ms, &found)) &&
           (found || ledger_reader_seek(&a->reader, 0));
}

/* The time from which on the audit has seen all entries. Opening balances, as from an import, imply earlier ones. */
static uint64_t known_ms_of(const struct audit *a)
{
    if (a->reader.known_ms == 0 && a->n_openings > 0) {
        return a->first_n > 0 ? a->first_ms : UINT64_MAX;
    }
    return a->reader.known_ms;
}

json_t *audit_ledger(struct ledger_client *client, const struct ledger_options *options, const char *archive,
                     struct matching *matching)
{
    struct audit a = {.client = client,
                      .matching = matching,
                      .options = options,
                      .stretch = 1,
                      .faults = json_array(),
                      .progress = {.begun_ms = now_ms(), .things = "entries"}};
    json_t *result = NULL;
    a.has_journal = client->target != NULL && archive != NULL;
    if (ledger_reader_init(&a.reader, client, archive, true) &&
        (!a.has_journal || ledger_reader_init(&a.journal, client, NULL, false)) && seek(&a) &&
        (client->target == NULL || compare_accounts(&a)) && replay_until(&a, UINT64_MAX)) {
        check_acknowledged(&a);
        check_start(&a);
        check_head(&a);
        result = sorter_drain(&a.payments, client, check_paid_once_cb, &a) ? report(&a, archive != NULL) : NULL;
    }
    if (matching != NULL) {
        matching_end_ledger(matching, known_ms_of(&a));
    }
    progress_clear();
    ledger_reader_fini(&a.reader);
    ledger_reader_fini(&a.journal);
    tdestroy(a.accounts, free);
    balances_fini(&a.open);
    sorter_fini(&a.payments);
    json_decref(a.faults);
    return result;
}
