#include "store/value/ledger/ledger_import.h"

#include "store/arg.h"
#include "store/value/ledger/ledger_chain.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_refusal.h"
#include "store/value/ledger/ledger_retention.h"

#define NO_ACCOUNT "it names an account that has no record"
#define DUPLICATE "it repeats an earlier record"

/* --- Tallies ------------------------------------------------------------------------------------------------------ */

/* The first byte of a tally's name. */
enum tally {
    TALLY_ENTRIES,  /* entries that the head announced, minus those imported */
    TALLY_HOLDS,    /* beginnings and ends of holds in the journal, less those that a record names */
    TALLY_UNIT,     /* the sum of all balances in one unit */
    TALLY_RESERVED, /* an account's reserve, less its open holds */
    TALLY_BALANCE,  /* an account's balance, less that after its newest entry */
    TALLIES
};
static const char *const tally_errors[TALLIES] = {
    [TALLY_ENTRIES] = "the journal has another number of entries than the ledger's record says",
    [TALLY_HOLDS] = "the journal has a hold without a record",
    [TALLY_UNIT] = "the balances of a unit don't add up to 0",
    [TALLY_RESERVED] = "the reserve of an account differs from its open holds",
    [TALLY_BALANCE] = "the journal does not lead to the balance of an account",
};
#define TOTAL_BYTES 24u

bool tally_valid(struct iovec element)
{
    struct reader r = read_from(element);
    const struct iovec name = take_text(&r, 1 + LEDGER_NAME_BYTES_MAX);
    return name.iov_len > 0 && *(const uint8_t *)name.iov_base < TALLIES && take_rest(&r).iov_len == TOTAL_BYTES;
}

/* Adds `plus` to a tally and subtracts `minus`. Returns the new sum. */
static struct amount_total tally_add(struct value_change *ledger, enum tally tally, struct iovec subject, int128 plus,
                                     int128 minus)
{
    char label[1 + LEDGER_NAME_BYTES_MAX] = {(char)tally};
    const struct iovec name = {label, 1 + name_copy(label + 1, subject).iov_len};
    struct amount_total total = {0};
    uint8_t bytes[TOTAL_BYTES];
    struct cursor cursor;
    const bool found = ledger_find(&ledger->value, ELEMENT_TALLY, name, &cursor);
    if (found) {
        const uint8_t *at = (const uint8_t *)cursor.element.iov_base + cursor.element.iov_len - TOTAL_BYTES;
        total.high = stream_number_read(at, 8);
        total.low = (uint128)stream_number_read(at + 8, 8) << 64 | stream_number_read(at + 16, 8);
    }
    amount_total_add(&total, plus);
    amount_total_subtract(&total, minus);
    if (total.low != 0 || total.high != 0) {
        uint8_t *to = stream_number_write(stream_number_write(bytes, total.high, 8), (uint64_t)(total.low >> 64), 8);
        (void)stream_number_write(to, (uint64_t)total.low, 8);
        if (!found || !value_overwrite(ledger, &cursor, (struct iovec){bytes, sizeof bytes})) {
            ledger_put_named(ledger, ELEMENT_TALLY, name, (struct iovec){bytes, sizeof bytes});
        }
    } else if (found) {
        value_remove(ledger, &cursor);
    }
    return total;
}

static void tally_count(struct value_change *ledger, enum tally tally, int128 by)
{
    (void)tally_add(ledger, tally, (struct iovec){0}, by, 0);
}

/* --- The head and accounts ---------------------------------------------------------------------------------------- */

void import_begin(struct ledger_import *import, struct value_change *ledger)
{
    import->ledger = ledger;
    ledger_head_read(&ledger->value, &import->head);
    tombstones_begin(&import->tombstones, &ledger->value, &import->head);
}

void import_end(struct ledger_import *import)
{
    tombstones_end(&import->tombstones, import->ledger, &import->head);
    import->head.batches++;
    ledger_head_write(import->ledger, &import->head);
}

const char *import_head(struct ledger_import *import, uint64_t entries, uint64_t watermark_ms)
{
    struct ledger_head *head = &import->head;
    const bool is_trimmed = head->journal.deleted.ms > 0 || head->journal.deleted.seq > 0;
    if (entries > head->journal.added || is_trimmed != (entries < head->journal.added)) {
        return "'added', 'entries' and 'last-trimmed' contradict each other";
    }
    head->forgotten_ms = watermark_ms > 0 ? watermark_ms - LEDGER_ID_AHEAD_MS : 0;
    if (head->forgotten_ms > head->journal.deleted.ms) {
        return "the watermark does not fit 'last-trimmed'";
    }
    if (head->chain_start > head->journal.added ||
        (head->chain_start >= head->journal.added - entries &&
         memcmp(&head->chain.start, &head->chain.trimmed, sizeof head->chain.start) != 0)) {
        return "'chain-start' does not fit the journal and the hashes";
    }
    head->cutoff_ms = head->forgotten_ms;
    head->journal.added -= entries;
    head->journal.last = head->journal.deleted;
    ledger_head_write(import->ledger, head);
    tally_count(import->ledger, TALLY_ENTRIES, entries);
    return NULL;
}

const char *import_account(struct ledger_import *import, const struct ledger_account *account, struct iovec metadata)
{
    struct ledger_account other;
    if (ledger_account_read(&import->ledger->value, account->name, &other)) {
        return DUPLICATE;
    }
    if (account->balance < AMOUNT_MIN + account->reserved || !account_has_funds(account, import->head.flags, 0)) {
        return "the account is below its floor";
    }
    if (account->state == ACCOUNT_CLOSED && (account->balance != 0 || account->reserved != 0)) {
        return "the account is closed, but has money";
    }
    if (account->last > import->head.journal.added) {
        return "'archived' is not the number of a trimmed entry";
    }
    ledger_account_write(import->ledger, account);
    ledger_metadata_write(import->ledger, account->name, metadata);
    (void)tally_add(import->ledger, TALLY_UNIT, account_unit(account), account->balance, 0);
    (void)tally_add(import->ledger, TALLY_RESERVED, account->name, account->reserved, 0);
    return NULL;
}

const char *import_limit(struct ledger_import *import, struct iovec name, const struct ledger_limit *limit)
{
    struct ledger_account account;
    struct ledger_limits limits;
    if (!ledger_account_read(&import->ledger->value, name, &account)) {
        return NO_ACCOUNT;
    }
    ledger_limits_read(&import->ledger->value, name, 0, &limits);
    for (unsigned i = 0; i < limits.n; i++) {
        if (limits.at[i].seconds == limit->seconds) {
            return DUPLICATE;
        }
    }
    const enum limit_change change = ledger_limit_set(import->ledger, &account, limit);
    return change == LIMIT_CHANGED    ? NULL
           : change == LIMIT_TOO_MANY ? "the account has too many limits"
                                      : "a limit needs 'amount' or 'count'";
}

/* --- The journal -------------------------------------------------------------------------------------------------- */

/* Reads the accounts of a leg. */
static const char *check_leg(const struct value *ledger, const struct ledger_leg *leg,
                             struct ledger_account accounts[2])
{
    if (!ledger_account_read(ledger, leg->from, &accounts[0]) || !ledger_account_read(ledger, leg->to, &accounts[1])) {
        return NO_ACCOUNT;
    }
    return arg_equal(leg->from, leg->to) || !account_same_unit(&accounts[0], &accounts[1])
               ? "a leg needs two different accounts of one unit"
               : NULL;
}

/* True if entry `n` is in the journal, and more entries of its change follow. */
static bool is_continued(const struct value *ledger, const struct stream_head *head, uint64_t n,
                         struct ledger_entry *entry)
{
    struct cursor cursor;
    if (!ledger_entry_at(ledger, head, n, &cursor)) {
        return false;
    }
    ledger_entry_read(entry, cursor.element);
    return entry->left > 0;
}

static const char *check_sequence(struct ledger_import *import, const struct ledger_entry *entry)
{
    const struct stream_head *head = &import->head.journal;
    struct ledger_entry last;
    struct record record;
    if (entry->n != head->added + 1 || stream_id_compare(entry->at, head->last) <= 0) {
        return "an entry before it is missing, or the entries are out of order";
    }
    if (is_continued(&import->ledger->value, head, head->added, &last)) {
        const bool fits = entry->left == last.left - 1 && entry->kind == last.kind && arg_equal(entry->id, last.id) &&
                          entry->at.ms == last.at.ms && entry->at.seq == last.at.seq + 1 && entry->data.iov_len == 0 &&
                          arg_equal(entry->terms, ledger_entry_reverses(&last));
        return fits ? NULL : "it does not continue the transfer of the entry before it";
    }
    if (entry->kind == LEDGER_TRANSFER) {
        return record_find(&import->ledger->value, 0, entry->id, &record) ? "another transfer has the same id" : NULL;
    }
    tally_count(import->ledger, TALLY_HOLDS, entry->kind < LEDGER_OPENED);
    return NULL;
}

/* Records that the next entry changes the account's balance by `change` to `after`. Returns false if that contradicts
 * the account's previous entry. */
static bool chain(struct ledger_import *import, struct ledger_account *account, int128 change, int128 after)
{
    struct cursor cursor;
    int128 before;
    if (__builtin_sub_overflow(after, change, &before) || !ledger_in_range(import->head.flags, before)) {
        return false;
    }
    const bool is_first = !ledger_entry_at(&import->ledger->value, &import->head.journal, account->last, &cursor);
    const struct amount_total left =
        tally_add(import->ledger, TALLY_BALANCE, account->name, is_first ? account->balance : before, after);
    account->last = import->head.journal.added + 1;
    ledger_account_write(import->ledger, account);
    return left.low == (uint128)account->balance - (uint128)after;
}

static const char *chain_leg(struct ledger_import *import, struct ledger_entry *entry)
{
    const int128 moved = ledger_kind_moves(entry->kind) ? entry->leg.amount : 0;
    struct ledger_account accounts[2];
    const char *error = check_leg(&import->ledger->value, &entry->leg, accounts);
    if (error != NULL) {
        return error;
    }
    if (entry->id.iov_len == 0 || (entry->leg.amount == 0 && entry->kind != LEDGER_POST)) {
        return "a leg needs an id and an amount";
    }
    entry->from_before = accounts[0].last;
    entry->to_before = accounts[1].last;
    const bool follows = chain(import, &accounts[0], -moved, entry->from_balance) &&
                         chain(import, &accounts[1], moved, entry->to_balance);
    return follows ? NULL : "its balances don't follow from the entries before it";
}

static const char *check_setting(const struct value *ledger, const struct ledger_entry *entry)
{
    struct ledger_account account;
    if (entry->id.iov_len > 0 || entry->leg.amount != 0 || entry->left > 0 ||
        !arg_equal(entry->leg.from, entry->leg.to)) {
        return "an entry of this kind has one account, and no id, amount or further legs";
    }
    return ledger_account_read(ledger, entry->leg.from, &account) ? NULL : NO_ACCOUNT;
}

const char *import_entry(struct ledger_import *import, struct ledger_entry *entry, struct iovec unit)
{
    struct ledger_account payer;
    if (unit.iov_len > 0 && ledger_account_read(&import->ledger->value, entry->leg.from, &payer) &&
        !arg_equal(unit, account_unit(&payer))) {
        return "its unit is not that of its accounts";
    }
    const char *error = check_sequence(import, entry);
    if (error == NULL) {
        error = entry->kind < LEDGER_OPENED ? chain_leg(import, entry) : check_setting(&import->ledger->value, entry);
    }
    if (error != NULL) {
        return error;
    }
    entry->alone = entry->kind == LEDGER_TRANSFER;
    struct ledger_hash chain;
    const bool is_chained = ledger_chain_at(&import->ledger->value, &import->head, entry->n - 1, &chain);
    ledger_entry_append(import->ledger, NULL, entry, is_chained ? &chain : NULL);
    import->head.journal.added = entry->n;
    import->head.journal.last = entry->at;
    tally_count(import->ledger, TALLY_ENTRIES, -1);
    return NULL;
}

/* --- Ids ---------------------------------------------------------------------------------------------------------- */

/* Accounts for a hold's beginning or end. Returns false unless a change of this kind, id and number of legs begins at
 * entry `at`. */
static bool claim_change(struct ledger_import *import, const struct record *hold, struct stream_id at,
                         enum ledger_entry_kind kind)
{
    struct ledger_entry entry, before;
    struct cursor cursor;
    tally_count(import->ledger, TALLY_HOLDS, -1);
    if (!stream_seek(&import->ledger->value, at, &cursor)) {
        return false;
    }
    ledger_entry_read(&entry, cursor.element);
    return entry.kind == kind && entry.left + 1 == hold->legs && arg_equal(entry.id, hold->id) &&
           !is_continued(&import->ledger->value, &import->head.journal, entry.n - 1, &before);
}

static bool claim_entries(struct ledger_import *import, const struct record *hold)
{
    const bool is_trimmed = stream_id_compare(hold->first, import->head.journal.deleted) <= 0;
    const enum ledger_entry_kind end = record_is_posted(hold)        ? LEDGER_POST
                                       : hold->state == STATE_VOIDED ? LEDGER_VOID
                                                                     : LEDGER_TIMEOUT;
    return (is_trimmed || claim_change(import, hold, hold->first, LEDGER_PENDING)) &&
           (hold->state == STATE_PENDING || claim_change(import, hold, hold->end, end));
}

static const char *open_hold(struct ledger_import *import, const struct record *hold)
{
    char payers[LEDGER_LEGS_MAX][LEDGER_NAME_BYTES_MAX];
    struct ledger_account accounts[2];
    struct ledger_legs legs;
    if (!record_legs(&import->ledger->value, hold, &legs)) {
        return "the hold has no legs";
    }
    for (unsigned i = 0; i < legs.n; i++) {
        const char *error = check_leg(&import->ledger->value, &legs.at[i], accounts);
        if (error != NULL) {
            return error;
        }
        legs.at[i].from = name_copy(payers[i], legs.at[i].from);
    }
    record_write(import->ledger, hold, &legs);
    for (unsigned i = 0; i < legs.n; i++) {
        (void)tally_add(import->ledger, TALLY_RESERVED, legs.at[i].from, 0, legs.at[i].amount);
    }
    return NULL;
}

const char *import_record(struct ledger_import *import, const struct record *record, const struct ledger_legs *detached)
{
    struct record other;
    if (record_find(&import->ledger->value, 0, record->id, &other)) {
        return "another transfer has the same id";
    }
    if (record->state != STATE_REFUSED && !claim_entries(import, record)) {
        return "the hold does not match its entries in the journal";
    }
    if (detached != NULL) {
        record_detach(import->ledger, record->id, detached);
    }
    if (record->state == STATE_PENDING) {
        return open_hold(import, record);
    }
    record_write(import->ledger, record, NULL);
    return NULL;
}

const char *import_refusal(struct ledger_import *import, const struct record *refusal)
{
    struct timed_id id;
    if (!timed_id_parse(refusal->id, &id)) {
        return "a refusal without a deadline needs a timed id";
    }
    refusal_add(import->ledger, &import->head, &id, refusal);
    return NULL;
}

const char *import_reversed(struct ledger_import *import, const struct ledger_reversed *reversed)
{
    const struct value *ledger = &import->ledger->value;
    struct ledger_reversed other;
    struct ledger_entry entry;
    struct cursor cursor;
    bool fits = stream_seek(ledger, reversed->payment, &cursor);
    for (unsigned i = 0; fits && i < reversed->n; i++) {
        ledger_entry_read(&entry, cursor.element);
        fits = ledger_kind_moves(entry.kind) && entry.left == reversed->n - 1 - i &&
               reversed->amounts[i] <= entry.leg.amount && (entry.left == 0 || cursor_next(&cursor));
    }
    if (!fits) {
        return "it does not match the legs of a payment in the journal";
    }
    if (reversed_find(ledger, reversed->payment, &other)) {
        return DUPLICATE;
    }
    reversed_write(import->ledger, reversed);
    return NULL;
}

const char *import_tombstone(struct ledger_import *import, const uint8_t fingerprint[FINGERPRINT_BYTES],
                             const struct record *record)
{
    struct tombstone_writer *writer = &import->tombstones;
    const struct stream_id at = tombstone_entry(record);
    if ((import->head.flags & LEDGER_KEEPS) == 0) {
        return "only a ledger with 'keep' has tombstones";
    }
    if (at.ms < writer->block.newest_ms || stream_id_compare(at, import->head.journal.deleted) > 0) {
        return "tombstones must be in the order of time, and before the journal";
    }
    if (writer->block.n == BLOCK_TOMBSTONES_MAX) {
        tombstones_end(writer, import->ledger, &import->head);
        tombstones_begin(writer, &import->ledger->value, &import->head);
    }
    tombstones_add(writer, fingerprint, record);
    return NULL;
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

const char *import_consumer(struct ledger_import *import, const struct ledger_consumer *consumer)
{
    const struct value *ledger = &import->ledger->value;
    struct ledger_consumer other;
    struct stream_id id;
    if (ledger_consumer_read(ledger, consumer->name, &other)) {
        return DUPLICATE;
    }
    if (ledger_count(ledger, ELEMENT_CONSUMER) >= LEDGER_CONSUMERS_MAX) {
        return "the ledger has too many consumers";
    }
    if (!ledger_entry_id(ledger, &import->head.journal, consumer->n, &id) ||
        stream_id_compare(id, consumer->entry) != 0) {
        return "the consumer's position is not in the journal";
    }
    ledger_consumer_write(import->ledger, consumer);
    return NULL;
}

const char *import_commit(struct value_change *ledger, struct iovec *subject)
{
    struct ledger_entry last;
    struct ledger_head head;
    struct cursor cursor;
    *subject = arg_of("");
    ledger_head_read(&ledger->value, &head);
    if (head.batches == 0) {
        return "no record was added";
    }
    if (is_continued(&ledger->value, &head.journal, head.journal.added, &last)) {
        return "the journal ends in the middle of a transfer";
    }
    if (ledger_first(&ledger->value, ELEMENT_TALLY, &cursor)) {
        const struct iovec name = ledger_label(cursor.element);
        *subject = (struct iovec){(uint8_t *)name.iov_base + 1, name.iov_len - 1};
        return tally_errors[*(const uint8_t *)name.iov_base];
    }
    head.flags &= ~(unsigned)LEDGER_IMPORTING;
    ledger_configure(ledger, &head);
    return NULL;
}
