#include "store/value/ledger/ledger_transfer.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/budgets.h"
#include "store/plant.h"
#include "store/value/ledger/ledger_limit.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_refusal.h"
#include "store/value/ledger/ledger_retention.h"
#include "store/value/ledger/ledger_reversal.h"

/* The work of one leg, which changes five elements and takes some microseconds. */
#define WORK_LEG ((uint64_t)64 * KEYSPACE_WORK_KEY)

/* --- Planning ----------------------------------------------------------------------------------------------------- */

/* A planned transfer. Nothing is written until all legs are known to be possible. */
struct plan {
    struct value_change *ledger;
    unsigned flags;
    enum ledger_entry_kind kind;
    const struct ledger_replay *replay;
    uint64_t time_ms;         /* the time of the new entries */
    struct ledger_hash chain; /* the chain's hash before the new entries */
    struct iovec terms;       /* the terms of the first new entry */
    struct stream_head head;
    struct cursor last;   /* the last element of the ledger */
    bool starts_trimming; /* the journal is empty, so no trimming is scheduled */
    bool charges_limits;
    unsigned n, n_accounts;
    struct ledger_entry entries[LEDGER_LEGS_MAX];
    struct ledger_account accounts[2 * LEDGER_LEGS_MAX]; /* their state after the legs planned so far */
    struct cursor cursors[2 * LEDGER_LEGS_MAX];          /* where each account was found */
    uint64_t marks[2 * LEDGER_LEGS_MAX];
};

static inline void plan_begin(struct plan *plan, struct value_change *ledger, unsigned flags,
                              enum ledger_entry_kind kind, const struct ledger_replay *replay)
{
    plan->ledger = ledger;
    plan->replay = replay;
    plan->time_ms = replay != NULL ? replay->ms : store_time_ms(ledger->store);
    plan->flags = flags;
    plan->kind = kind;
    plan->terms = (struct iovec){0};
    plan->n = 0;
    plan->n_accounts = 0;
    plan->charges_limits = false;
    ledger_journal_end(&ledger->value, &plan->head, &plan->last);
    plan->starts_trimming = (flags & LEDGER_KEEPS) != 0 && !cursor_is(&plan->last, ELEMENT_ENTRY);
    if ((flags & LEDGER_CHAINED) != 0 &&
        !(cursor_is(&plan->last, ELEMENT_ENTRY) && ledger_entry_hash(plan->last.element, &plan->chain))) {
        struct ledger_head head;
        ledger_head_read(&ledger->value, &head);
        plan->chain = head.chain.trimmed;
    }
}

/* Returns the plan's copy of the account, which is read on first use, or NULL if there is no such account. */
static struct ledger_account *plan_account(struct plan *plan, struct iovec name)
{
    const unsigned n = plan->n_accounts;
    if (!ledger_find_account(plan->ledger, name, &plan->marks[n], &plan->cursors[n])) {
        return NULL;
    }
    for (unsigned i = 0; i < n; i++) {
        if (plan->marks[i] == plan->marks[n] && arg_equal(plan->accounts[i].name, name)) {
            return &plan->accounts[i];
        }
    }
    struct ledger_account *account = &plan->accounts[plan->n_accounts++];
    account_take(plan->cursors[n].element, account);
    account->name = name;
    return account;
}

/* Returns the amount that the legs planned so far take from the account. */
static int128 plan_debits(const struct plan *plan, struct iovec account)
{
    int128 sum = 0;
    for (unsigned i = 0; i < plan->n; i++) {
        sum = arg_equal(plan->entries[i].leg.from, account) ? amount_sum(sum, plan->entries[i].leg.amount) : sum;
    }
    return sum;
}

static inline bool has_funds(const struct plan *plan, const struct ledger_account *account, int128 amount)
{
    struct ledger_account before;
    if (STORE_PLANT(STORE_PLANT_LEDGER_FIRST_BALANCE)) {
        before = *account;
        (void)ledger_account_read(&plan->ledger->value, account->name, &before);
        account = &before;
    }
    return account_has_funds(account, plan->flags, amount);
}

/* Checks and books an amount that is transferred, reserved or posted. */
static inline enum ledger_outcome plan_payment(struct plan *plan, struct ledger_account *from,
                                               struct ledger_account *to, int128 amount)
{
    const bool is_new = plan->kind != LEDGER_POST;
    int128 *grows = plan->kind == LEDGER_PENDING ? &from->reserved : &to->balance;
    if (from->state >= ACCOUNT_NO_DEBIT || to->state >= ACCOUNT_FROZEN) {
        return from->state == ACCOUNT_CLOSED || to->state == ACCOUNT_CLOSED ? LEDGER_CLOSED : LEDGER_FROZEN;
    }
    if (is_new && !has_funds(plan, from, amount)) {
        return LEDGER_NO_FUNDS;
    }
    if (__builtin_add_overflow(*grows, amount, grows) || !ledger_in_range(plan->flags, *grows)) {
        return LEDGER_OVERFLOW;
    }
    if (plan->kind != LEDGER_PENDING) {
        from->balance -= amount;
    }
    if (from->has_limits && is_new) {
        plan->charges_limits = true;
        if (plan->replay == NULL &&
            !ledger_limits_allow(plan->ledger, from->name, plan_debits(plan, from->name), amount)) {
            return LEDGER_OVER_LIMIT;
        }
    }
    return LEDGER_DONE;
}

/* Plans one more leg. If it ends a hold, `held` is the amount that the hold has reserved; otherwise NULL. */
static enum ledger_outcome plan_leg(struct plan *plan, const struct ledger_leg *leg, const int128 *held)
{
    struct ledger_account *from = plan_account(plan, leg->from), *to = plan_account(plan, leg->to);
    if (from == NULL || to == NULL) {
        return LEDGER_NO_ACCOUNT;
    }
    if (!account_same_unit(from, to)) {
        return LEDGER_NOT_SAME_UNIT;
    }
    if (held != NULL) {
        from->reserved -= *held;
    }
    if (held == NULL || (plan->kind == LEDGER_POST && leg->amount > 0)) {
        const enum ledger_outcome outcome = plan_payment(plan, from, to, leg->amount);
        if (outcome != LEDGER_DONE) {
            return outcome;
        }
    }
    struct ledger_entry *entry = &plan->entries[plan->n++];
    entry->leg = *leg;
    entry->n = plan->head.added + plan->n;
    entry->from_balance = from->balance;
    entry->to_balance = to->balance;
    entry->from_before = from->last;
    entry->to_before = to->last;
    from->last = entry->n;
    to->last = entry->n;
    return LEDGER_DONE;
}

/* --- Writing a plan ----------------------------------------------------------------------------------------------- */

/* Overwrites an account in place. Returns false if it does not fit there. */
static bool account_change(const struct plan *plan, unsigned i)
{
    const struct ledger_account *account = &plan->accounts[i];
    uint8_t bytes[ACCOUNT_BYTES_MAX];
    if (plan->kind == LEDGER_TRANSFER && !account->is_extended && amount_is_narrow(account->balance)) {
        (void)account_tail(bytes, account);
        return value_overwrite(plan->ledger, &plan->cursors[i], (struct iovec){bytes, ACCOUNT_TAIL_BYTES});
    }
    const struct iovec element = account_element(bytes, account);
    return element.iov_len == plan->cursors[i].element.iov_len &&
           value_overwrite(plan->ledger, &plan->cursors[i], element);
}

/* Writes the accounts. Call this before other writes, while the accounts' cursors are valid. Returns true if all other
 * cursors are still valid. */
static bool plan_write_accounts(const struct plan *plan)
{
    bool stay = true;
    for (unsigned i = 0; i < plan->n_accounts; i++) {
        stay = stay && account_change(plan, i);
        if (!stay) {
            ledger_account_write(plan->ledger, &plan->accounts[i]);
        } else if (plan->cursors[i].run != NULL) { /* its position was not cached yet */
            ledger_note_account(plan->ledger, plan->marks[i], &plan->cursors[i]);
        }
    }
    return stay;
}

static void plan_charge_limits(const struct plan *plan)
{
    const uint64_t now_ms = store_time_ms(plan->ledger->store);
    for (const struct ledger_account *account = plan->accounts; account < plan->accounts + plan->n_accounts;
         account++) {
        const int128 debits = account->has_limits ? plan_debits(plan, account->name) : 0;
        if (debits > 0) {
            ledger_limits_charge(plan->ledger, account->name, debits, plan->time_ms < now_ms ? plan->time_ms : now_ms);
        }
    }
}

/* Writes the planned accounts and entries. Returns the id of the first entry. */
static struct stream_id plan_write(struct plan *plan, struct iovec id, struct iovec data, bool alone)
{
    struct value_change *ledger = plan->ledger;
    const struct stream_id first = ledger_next_id(plan->head.last, plan->time_ms);
    const struct cursor *last = plan_write_accounts(plan) ? &plan->last : NULL;
    for (unsigned i = 0; i < plan->n; i++) {
        struct ledger_entry *entry = &plan->entries[i];
        entry->at = (struct stream_id){first.ms, first.seq + i};
        entry->kind = plan->kind;
        entry->left = plan->n - 1 - i;
        entry->alone = alone;
        entry->id = id;
        entry->data = data;
        entry->terms = i == 0 || alone ? plan->terms : (struct iovec){0};
        ledger_entry_append(ledger, last, entry, (plan->flags & LEDGER_CHAINED) != 0 ? &plan->chain : NULL);
        last = NULL;
        data.iov_len = 0;
        (void)keyspace_should_continue(ledger->store, WORK_LEG);
    }
    if (plan->charges_limits) {
        plan_charge_limits(plan);
    }
    if (plan->starts_trimming) {
        ledger_schedule(ledger);
    }
    return first;
}

void ledger_journal_setting(struct value_change *ledger, const struct ledger_account *account,
                            const struct ledger_setting *setting)
{
    const unsigned flags = ledger_flags(&ledger->value);
    struct plan plan;
    assert(setting->kind >= LEDGER_OPENED);
    if ((flags & LEDGER_KEEPS) == 0) {
        return;
    }
    plan_begin(&plan, ledger, flags, setting->kind, setting->replay);
    plan.terms = setting->metadata;
    plan.entries[plan.n++] = (struct ledger_entry){.leg = {account->name, account->name, 0},
                                                   .n = plan.head.added + 1,
                                                   .from_balance = account->balance,
                                                   .to_balance = account->balance};
    (void)plan_write(&plan, (struct iovec){0}, setting->text, false);
}

/* --- Ids ---------------------------------------------------------------------------------------------------------- */

/* A hold without terms is replayed with this duration in its record, which matches any duration. */
#define ANY_PENDING_MS 1u
/* A replayed hold stays open at least this long, or until the replay ends, since a later entry may capture it. */
#define REPLAYED_HOLD_MS (UINT64_C(7) * 24 * 60 * 60 * 1000)

static void repeat(const struct record *record, uint64_t arguments, struct ledger_result *result)
{
    if (record->arguments != arguments) {
        *result = (struct ledger_result){.outcome = LEDGER_ID_REUSED};
    } else if (record->state == STATE_REFUSED) {
        *result = (struct ledger_result){.outcome = (enum ledger_outcome)record->outcome, .leg = (uint8_t)record->leg};
    } else {
        *result = (struct ledger_result){.id = record->first, .replayed = true};
    }
}

bool ledger_idmp_lookup(const struct value *ledger, unsigned flags, struct iovec id, uint64_t hash,
                        struct ledger_result *result)
{
    struct record record;
    struct ledger_id found;
    if ((flags & LEDGER_IMPORTING) != 0) {
        return false;
    }
    *result = (struct ledger_result){.outcome = ledger_id_find(ledger, flags, id, &found, &record)};
    if (result->outcome == LEDGER_DONE) {
        repeat(&record, hash, result);
        return true;
    }
    return result->outcome == LEDGER_ID_EXPIRED;
}

static void repeat_transfer(const struct record *record, const struct ledger_transfer *transfer,
                            struct ledger_result *result)
{
    repeat(record, ledger_arguments_hash(&transfer->legs, transfer->pending_ms), result);
    if (result->outcome == LEDGER_ID_REUSED && transfer->pending_ms > 0) {
        repeat(record, ledger_arguments_hash(&transfer->legs, ANY_PENDING_MS), result);
    }
}

struct id_check {
    struct ledger_id id;
    uint64_t time_ms;
    bool is_known;
};

/* True if the id is new. Otherwise sets `result`: that of the original transfer for a retry, or an error. */
static inline bool check_id(const struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                            struct id_check *a, struct ledger_result *result)
{
    struct record record;
    *result = (struct ledger_result){.outcome = ledger_id_find(&ledger->value, flags, transfer->id, &a->id, &record)};
    a->is_known = result->outcome == LEDGER_DONE;
    if (a->is_known) {
        repeat_transfer(&record, transfer, result);
    } else if (!ledger_id_time(ledger->store, flags, &a->id, &a->time_ms)) {
        result->outcome = LEDGER_ID_AHEAD;
    }
    return result->outcome == LEDGER_ID_NEW;
}

static void forget_refusal(struct value_change *ledger, const struct ledger_id *id, struct record *refusal)
{
    record_close(ledger, refusal);
    (void)ledger_remove(ledger, ELEMENT_RECORD, refusal->id);
    if (id->is_timed) {
        refusal_remove(ledger, &id->timed);
    }
}

/* Checks the id of a replayed transfer. The archive overrules a refusal, and in an exact replay also a tombstone, which
 * the lost ledger had forgotten. With terms, the refusal stays until the transfer is known to pay. */
static bool check_replayed_id(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                              struct id_check *a, struct ledger_result *result)
{
    struct ledger_legs held;
    struct record record;
    *result = (struct ledger_result){.outcome = LEDGER_ID_REUSED};
    a->time_ms = transfer->replay->ms;
    a->is_known = ledger_id_find(&ledger->value, flags, transfer->id, &a->id, &record) == LEDGER_DONE;
    if (transfer->replay->follows_id && a->id.is_timed && timed_id_ms(&a->id.timed) > a->time_ms + LEDGER_ID_AHEAD_MS &&
        ledger_id_time(ledger->store, flags, &a->id, &(uint64_t){0})) {
        a->time_ms = timed_id_ms(&a->id.timed) - LEDGER_ID_AHEAD_MS;
    }
    if (a->is_known && record.state == STATE_REFUSED && transfer->has_terms) {
        a->id.text = transfer->id;
        result->overrules = true;
        return true;
    }
    if (a->is_known && record.state == STATE_REFUSED) {
        forget_refusal(ledger, &a->id, &record);
    } else if (a->is_known && !transfer->replay->is_exact) {
        if (record.state != STATE_DONE && record_legs(&ledger->value, &record, &held)) {
            record.arguments = ledger_arguments_hash(&held, ANY_PENDING_MS);
        }
        repeat_transfer(&record, transfer, result);
        return false;
    }
    a->id.text = transfer->id;
    return !record_find(&ledger->value, 0, transfer->id, &record);
}

/* --- Transfers ---------------------------------------------------------------------------------------------------- */

/* True if the leg lacks funds only because of what is reserved. */
static bool lacks_reserved(struct plan *plan, const struct ledger_leg *leg)
{
    for (unsigned i = 0; i < plan->n_accounts; i++) {
        if (arg_equal(plan->accounts[i].name, leg->from)) {
            plan->accounts[i].reserved = 0;
            return has_funds(plan, &plan->accounts[i], leg->amount);
        }
    }
    return false;
}

/* Makes the record of a refusal or a hold, or of any transfer below LEVEL_JOURNAL. */
static void remember(struct value_change *ledger, struct iovec id, const struct ledger_transfer *transfer,
                     const struct ledger_result *result)
{
    const uint64_t time_ms = store_time_ms(ledger->store);
    const bool is_exact = transfer->replay == NULL || transfer->deadline_ms != 0;
    struct record record = {
        .id = id,
        .arguments = ledger_arguments_hash(&transfer->legs, is_exact ? transfer->pending_ms : ANY_PENDING_MS),
        .first = result->id};
    if (result->outcome != LEDGER_DONE) {
        record.state = STATE_REFUSED;
        record.outcome = result->outcome;
        record.leg = result->leg;
        record.due_ms = time_ms + LEDGER_REFUSED_MS;
    } else if (transfer->pending_ms > 0) {
        record.state = STATE_PENDING;
        record.legs = transfer->legs.n;
        record.true_due_ms = transfer->deadline_ms;
        record.due_ms = keyspace_deadline_after(ledger->store,
                                                transfer->deadline_ms != 0 ? REPLAYED_HOLD_MS : transfer->pending_ms);
    }
    record_write(ledger, &record, record.state == STATE_PENDING ? &transfer->legs : NULL);
}

static inline void plan_transfer(struct plan *plan, struct value_change *ledger, unsigned flags,
                                 const struct ledger_transfer *transfer, struct ledger_result *result)
{
    plan_begin(plan, ledger, flags, transfer->pending_ms > 0 ? LEDGER_PENDING : LEDGER_TRANSFER, transfer->replay);
    do {
        result->leg = (uint8_t)plan->n;
        result->outcome = plan_leg(plan, &transfer->legs.at[plan->n], NULL);
    } while (result->outcome == LEDGER_DONE && plan->n < transfer->legs.n);
}

/* An exact replay repeats what the lost ledger has allowed, although the payment may have been trimmed since. Then
 * after->n is 0. */
static bool check_reversal(const struct value_change *ledger, const struct ledger_transfer *transfer,
                           struct ledger_reversed *after, struct ledger_result *result)
{
    const bool is_exact = transfer->replay != NULL && transfer->replay->is_exact;
    const enum ledger_outcome outcome = ledger_reversal_plan(ledger, &transfer->legs, is_exact, after);
    if (outcome != LEDGER_DONE) {
        after->n = 0;
        result->outcome = outcome;
    }
    return outcome == LEDGER_DONE || is_exact;
}

static void overrule_refusal(struct value_change *ledger, unsigned flags, struct iovec text)
{
    struct ledger_id id;
    struct record refusal;
    if (ledger_id_find(&ledger->value, flags, text, &id, &refusal) == LEDGER_DONE) { /* it may just have lapsed */
        forget_refusal(ledger, &id, &refusal);
    }
}

static struct iovec terms_of(struct store *store, const struct ledger_transfer *transfer,
                             uint8_t bytes[HOLD_TERMS_BYTES_MAX])
{
    if (transfer->pending_ms == 0 || !transfer->has_terms || (transfer->replay != NULL && transfer->deadline_ms == 0)) {
        return transfer->legs.reverses;
    }
    return hold_terms_encode(bytes, (struct hold_terms){transfer->pending_ms / 1000,
                                                        transfer->replay != NULL
                                                            ? transfer->deadline_ms
                                                            : keyspace_deadline_after(store, transfer->pending_ms)});
}

bool ledger_transfer_try(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                         struct ledger_result *result)
{
    struct id_check a;
    struct ledger_reversed reversed;
    struct plan plan;
    if (check_id(ledger, flags, transfer, &a, result) &&
        (transfer->legs.reverses.iov_len == 0 || check_reversal(ledger, transfer, &reversed, result))) {
        plan_transfer(&plan, ledger, flags, transfer, result);
    }
    return a.is_known;
}

void ledger_transfer(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                     struct ledger_result *result)
{
    const bool alone = transfer->pending_ms == 0 && !transfer->recorded;
    const bool reverses = transfer->legs.reverses.iov_len > 0;
    uint8_t terms[HOLD_TERMS_BYTES_MAX];
    struct ledger_reversed reversed;
    struct id_check a;
    struct plan plan;
    if (transfer->replay != NULL ? !check_replayed_id(ledger, flags, transfer, &a, result)
                                 : !check_id(ledger, flags, transfer, &a, result)) {
        return;
    }
    if (reverses && !check_reversal(ledger, transfer, &reversed, result)) {
        return;
    }
    ledger_id_note(ledger, flags, &a.id);
    /* A refusal is final, so it must not rest on holds that have timed out and wait for their release. */
    do {
        plan_transfer(&plan, ledger, flags, transfer, result);
    } while (result->outcome == LEDGER_NO_FUNDS && lacks_reserved(&plan, &transfer->legs.at[result->leg]) &&
             ledger_end_overdue(ledger, store_budgets()->step_legs) > 0);
    if (transfer->replay != NULL && transfer->replay->is_dry_run) {
        return;
    }
    if (result->outcome == LEDGER_DONE) {
        if (result->overrules) {
            overrule_refusal(ledger, flags, transfer->id);
            plan_transfer(&plan, ledger, flags, transfer, result);
        }
        plan.time_ms = a.time_ms;
        plan.terms = terms_of(ledger->store, transfer, terms);
        result->id = plan_write(&plan, a.id.text, transfer->legs.data, alone);
        if (reverses && reversed.n > 0) {
            reversed_write(ledger, &reversed);
        }
    }
    if (result->outcome == LEDGER_DONE ? !alone : transfer->replay == NULL) {
        remember(ledger, a.id.text, transfer, result);
    }
}

/* --- The ends of holds -------------------------------------------------------------------------------------------- */

static const struct ledger_ending timeout = {.kind = LEDGER_TIMEOUT};

/* The hash by which the retry of a post is recognised. Never 0. Part of the format. */
static uint64_t capture_hash(const int128 *amounts, unsigned n)
{
    if (n == 1 && amounts[0] > 0 && amount_is_narrow(amounts[0])) {
        return (uint64_t)amounts[0];
    }
    return XXH3_64bits(amounts, n * sizeof *amounts) | UINT64_C(1) << 63;
}

static enum ledger_outcome check_capture(const struct ledger_legs *held, const struct ledger_ending *ending)
{
    if (ending->n != 0 && ending->n != held->n) {
        return LEDGER_OTHER_LEGS;
    }
    for (unsigned i = 0; i < ending->n; i++) {
        if (ending->amounts[i] > held->at[i].amount) {
            return LEDGER_NOT_RESERVED;
        }
    }
    return LEDGER_DONE;
}

static void finish(struct value_change *ledger, struct record *record, const struct ledger_ending *ending,
                   struct ledger_result *result)
{
    char names[LEDGER_LEGS_MAX][2][LEDGER_NAME_BYTES_MAX];
    struct ledger_legs held;
    struct plan plan;
    bool in_part = false;
    const bool has_legs = record_legs(&ledger->value, record, &held);
    assert(has_legs);
    (void)has_legs;
    plan_begin(&plan, ledger, ledger_flags(&ledger->value), ending->kind, ending->replay);
    *result = (struct ledger_result){.outcome = check_capture(&held, ending)};
    for (unsigned i = 0; i < held.n && result->outcome == LEDGER_DONE; i++) {
        const struct ledger_leg leg = {name_copy(names[i][0], held.at[i].from), name_copy(names[i][1], held.at[i].to),
                                       ending->n > 0 ? ending->amounts[i] : held.at[i].amount};
        in_part = in_part || leg.amount < held.at[i].amount;
        *result = (struct ledger_result){.outcome = plan_leg(&plan, &leg, &held.at[i].amount), .leg = (uint8_t)i};
    }
    if (result->outcome != LEDGER_DONE) {
        return;
    }
    record->end = result->id = plan_write(&plan, record->id, (struct iovec){0}, false);
    record_close(ledger, record);
    result->overrules = record->is_reopened != 0 && ending->replay != NULL && ending->kind != LEDGER_TIMEOUT;
    record->is_reopened = record->true_due_ms = 0;
    record->state = ending->kind != LEDGER_POST ? STATE_VOIDED : in_part ? STATE_POSTED_PART : STATE_POSTED;
    if (ending->n > 0) {
        record->capture = capture_hash(ending->amounts, ending->n);
    } else if (held.n == 1) {
        record->capture = capture_hash(&held.at[0].amount, 1);
    }
    record_write(ledger, record, NULL);
}

/* True if a retried post captures the same amounts. A replay always names them, even if the original post did not. */
static bool captures_same(const struct value *ledger, const struct record *record, const struct ledger_ending *ending)
{
    struct ledger_entry first;
    struct ledger_legs posted;
    struct cursor end;
    if (ending->replay == NULL || !stream_seek(ledger, record->end, &end)) {
        return ending->n > 0 ? capture_hash(ending->amounts, ending->n) == record->capture
                             : record->state == STATE_POSTED;
    }
    ledger_legs_read(&end, &first, &posted);
    bool is_same = posted.n == ending->n;
    for (unsigned i = 0; is_same && i < posted.n; i++) {
        is_same = posted.at[i].amount == ending->amounts[i];
    }
    return is_same;
}

void ledger_end_hold(struct value_change *ledger, struct iovec id, const struct ledger_ending *ending,
                     struct ledger_result *result)
{
    const unsigned flags = ledger_flags(&ledger->value);
    const bool posts = ending->kind == LEDGER_POST;
    struct ledger_id found;
    struct record record;
    const enum ledger_outcome outcome = ledger_id_find(&ledger->value, flags, id, &found, &record);
    if (outcome != LEDGER_DONE) {
        const bool is_expired = outcome == LEDGER_ID_EXPIRED && (flags & LEDGER_EXTENDED) != 0;
        *result = (struct ledger_result){.outcome = is_expired ? outcome : LEDGER_NOT_PENDING};
    } else if (record.state == STATE_PENDING) {
        finish(ledger, &record, ending, result);
    } else if (record.state < STATE_POSTED || posts != record_is_posted(&record)) {
        *result = (struct ledger_result){.outcome = LEDGER_NOT_PENDING};
    } else if (posts && !captures_same(&ledger->value, &record, ending)) {
        *result = (struct ledger_result){.outcome = LEDGER_ID_REUSED};
    } else {
        *result = (struct ledger_result){.id = record.end, .replayed = true};
    }
}

/* Each leg and each refusal counts as one against `budget`, since it takes as long as removing a key. */
unsigned ledger_end_overdue(struct value_change *ledger, unsigned budget)
{
    struct cursor cursor;
    unsigned n = 0;
    while (n < budget && ledger_first(&ledger->value, ELEMENT_DUE, &cursor) &&
           due_ms_of(cursor.element) <= store_time_ms(ledger->store) &&
           (ledger_flags(&ledger->value) & LEDGER_SUSPENDED) == 0) {
        char id[LEDGER_NAME_BYTES_MAX];
        struct record record;
        struct ledger_result result;
        record_of_due(&ledger->value, cursor.element, &record);
        record.id = name_copy(id, record.id);
        if (record.state == STATE_PENDING) {
            n += (unsigned)record.legs;
            finish(ledger, &record, &timeout, &result);
        } else {
            n++;
            value_remove(ledger, &cursor);
            (void)ledger_remove(ledger, ELEMENT_RECORD, record.id);
            refusal_keep(ledger, &record);
            (void)keyspace_should_continue(ledger->store, WORK_LEG);
        }
    }
    return n;
}
