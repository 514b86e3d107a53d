/* A naive ledger, written from docs/reference/ledger.md. It keeps its whole history, and computes everything from that.
 * A function for a command changes the model, and writes the reply that the store must give to `model.reply`. */
#ifndef LOCKSTEP_TESTS_UNIT_LEDGER_MODEL_H
#define LOCKSTEP_TESTS_UNIT_LEDGER_MODEL_H

#include "tests/unit/ledger_probe.h"

#define ACCOUNTS 16u
#define LEGS_MAX 16u
#define WINDOWS 5u
#define CONSUMERS 2u
#define TRANSFERS_MAX 4000u
#define ENTRIES_MAX 12000u

__extension__ typedef __int128 money;

enum account_state { ACTIVE, NODEBIT, FROZEN, CLOSED };
enum state { UNKNOWN, REFUSED, DONE, PENDING, POSTED, VOIDED, TIMEOUT };

static const unsigned window_seconds[WINDOWS] = {1, 7, 60, 1000, 86400};

struct limit {
    money amount;   /* 0: any */
    unsigned count; /* the same */
    unsigned since; /* the first entry that counts */
};

struct account {
    bool exists, has_floor;
    enum account_state state;
    money balance, reserved, floor;
    unsigned metadata; /* 0: none */
    struct limit limits[WINDOWS];
};

struct leg {
    unsigned from, to;
    money amount;
};

struct transfer {
    struct word id;
    uint64_t id_ms; /* 0: the id has no time */
    unsigned n, seconds, data;
    struct leg legs[LEGS_MAX];
    enum state state;
    unsigned first, last; /* where its entries begin, and those of its latest change */
    bool was_posted_per_leg;
    uint64_t due_ms;
    struct word error;
    struct transfer *reverses; /* NULL: it is no reversal */
    money reversed[LEGS_MAX];
    bool is_reversed;
};

struct entry {
    uint64_t ms, seq;
    const char *kind;
    struct transfer *transfer; /* NULL: a change of an account */
    enum state state;          /* into which it brought the transfer */
    struct leg leg;
    money from_balance, to_balance;
    unsigned left;
    struct word data;
};

static struct {
    uint64_t now_ms, keep_ms, dedup_ms, watermark_ms;
    uint64_t refusals_watermark_ms;
    bool has_chain_level, has_terms, has_keep, timed_ids, wide, no_archive;
    struct account accounts[ACCOUNTS];
    struct transfer transfers[TRANSFERS_MAX];
    struct entry entries[ENTRIES_MAX];
    unsigned n_transfers, n_entries, trimmed;
    struct {
        bool exists;
        unsigned acked;
    } consumers[CONSUMERS];
    char reply[16384];
} model;

#define PUT(...) append_text(model.reply, sizeof model.reply, __VA_ARGS__)
#define REPLY(...) (model.reply[0] = '\0', PUT(__VA_ARGS__))

static money money_max(void)
{
    return model.wide ? (money)INT64_MAX << 64 | UINT64_MAX : INT64_MAX;
}

static struct word decimal(money amount)
{
    char digits[48] = "", *at = digits + sizeof digits - 1;
    struct word word = {""};
    for (money rest = amount; rest != 0 || *at == '\0'; rest /= 10) {
        *--at = (char)('0' + abs((int)(rest % 10)));
    }
    append_text(word.text, sizeof word.text, "%s%s", amount < 0 ? "-" : "", at);
    return word;
}

/* These append the name of a field, unless it is NULL, and then null or the value. True: the value applies. */
static bool put_field(const char *name, bool applies)
{
    PUT("%s%s%s", name != NULL ? " $" : "", name != NULL ? name : "", applies ? "" : " _");
    return applies;
}

static void put_money(const char *name, bool applies, money amount)
{
    if (put_field(name, applies)) {
        PUT(" %c%s", model.wide ? '$' : ':', decimal(amount).text);
    }
}

static void put_number(const char *name, bool applies, uint64_t number)
{
    if (put_field(name, applies)) {
        PUT(" :%" PRIu64, number);
    }
}

static struct word entry_id(unsigned i)
{
    struct word id = {""};
    append_text(id.text, sizeof id.text, "%" PRIu64 "-%" PRIu64, model.entries[i].ms, model.entries[i].seq);
    return id;
}

static void put_id(const char *name, bool applies, unsigned entry)
{
    if (put_field(name, applies)) {
        PUT(" $%s", entry_id(entry).text);
    }
}

/* --- The journal -------------------------------------------------------------------------------------------------- */

static struct entry *add_entry(const char *kind, struct leg leg)
{
    ck_assert_uint_lt(model.n_entries, ENTRIES_MAX);
    struct entry *e = &model.entries[model.n_entries++];
    *e = (struct entry){.ms = model.now_ms,
                        .seq = e > model.entries && e[-1].ms == model.now_ms ? e[-1].seq + 1 : 0,
                        .kind = kind,
                        .leg = leg,
                        .from_balance = model.accounts[leg.from].balance,
                        .to_balance = model.accounts[leg.to].balance};
    return e;
}

static void add_setting(const char *kind, unsigned account, const char *setting)
{
    if (model.has_keep) {
        struct word *data = &add_entry(kind, (struct leg){account, account, 0})->data;
        append_text(data->text, sizeof data->text, "%s", setting);
        replace_all(data->text, strlen(data->text), ' ', '~');
    }
}

static void put_entry(unsigned i)
{
    const struct entry *e = &model.entries[i];
    const bool has_data = e->data.text[0] != '\0';
    const struct transfer *payment = e->transfer != NULL ? e->transfer->reverses : NULL;
    PUT(" *2 $%s *%d $n $%u $kind $%s $id $%s $from $a%u $to $a%u $amount $%s $from-balance $%s $to-balance $%s "
        "$left $%u%s%s",
        entry_id(i).text, 18 + 2 * has_data + 2 * (payment != NULL), i + 1, e->kind,
        e->transfer != NULL ? e->transfer->id.text : "", e->leg.from, e->leg.to, decimal(e->leg.amount).text,
        decimal(e->from_balance).text, decimal(e->to_balance).text, e->left, has_data ? " $data $" : "", e->data.text);
    if (payment != NULL) {
        PUT(" $reverses $%s", payment->id.text);
    }
}

static bool is_about(unsigned i, unsigned account)
{
    const struct entry *e = &model.entries[i];
    return e->transfer != NULL && (e->leg.from == account || e->leg.to == account);
}

static money balance_before(unsigned i, unsigned account)
{
    while (i-- > 0) {
        if (is_about(i, account)) {
            return model.entries[i].leg.from == account ? model.entries[i].from_balance : model.entries[i].to_balance;
        }
    }
    return 0;
}

static unsigned entries_until(uint64_t ms)
{
    unsigned n = model.n_entries;
    while (n > 0 && model.entries[n - 1].ms > ms) {
        n--;
    }
    return n;
}

/* How many entries may be trimmed at this time, by KEEP or by XTRIM. */
static unsigned trimmable(uint64_t time_ms)
{
    unsigned most = entries_until(time_ms - (model.has_keep ? model.keep_ms : DAY_MS)), n = model.trimmed;
    bool is_allowed = !model.has_keep || model.no_archive;
    for (unsigned i = 0; i < CONSUMERS; i++) {
        if (model.consumers[i].exists) {
            is_allowed = true;
            most = model.consumers[i].acked < most ? model.consumers[i].acked : most;
        }
    }
    while (is_allowed && n + model.entries[n].left < most &&
           (model.has_keep || model.entries[n].transfer->state != PENDING)) {
        n += model.entries[n].left + 1;
    }
    return n;
}

static bool is_tombstone(const struct transfer *t)
{
    return t->state >= DONE && t->state != PENDING && t->last < model.trimmed;
}

/* --- Accounts ----------------------------------------------------------------------------------------------------- */

/* The first three accounts deal in extreme amounts. */
static const char *unit_of(unsigned account)
{
    return account < 3 ? "WEI" : account % 2 == 0 ? "EUR" : "USD";
}

static bool limit_exists(const struct limit *limit)
{
    return limit->amount > 0 || limit->count > 0;
}

static unsigned count_limits(const struct account *a)
{
    unsigned n = 0;
    for (unsigned i = 0; i < WINDOWS; i++) {
        n += limit_exists(&a->limits[i]);
    }
    return n;
}

/* False: the amount is beyond all limits. */
static bool limit_usage(unsigned account, unsigned window, struct limit *used)
{
    const uint64_t bucket_ms = (window_seconds[window] * 1000 + 11) / 12;
    unsigned counted = UINT32_MAX; /* the last entry of the transfer */
    *used = (struct limit){0};
    for (unsigned i = entries_until((model.now_ms / bucket_ms - 12) * bucket_ms - 1); i < model.n_entries; i++) {
        const struct entry *e = &model.entries[i];
        if (i >= model.accounts[account].limits[window].since && e->leg.from == account &&
            (e->state == DONE || e->state == PENDING)) {
            if (__builtin_add_overflow(used->amount, e->leg.amount, &used->amount)) {
                return false;
            }
            used->count += counted != i + e->left;
            counted = i + e->left;
        }
    }
    return true;
}

static bool exceeds_limit(unsigned account)
{
    for (unsigned i = 0; i < WINDOWS; i++) {
        const struct limit *limit = &model.accounts[account].limits[i];
        struct limit used;
        if (limit_exists(limit) &&
            (!limit_usage(account, i, &used) || (limit->count > 0 && used.count > limit->count) ||
             (limit->amount > 0 && used.amount > limit->amount))) {
            return true;
        }
    }
    return false;
}

static struct word floor_option(bool has_floor, money floor)
{
    struct word option = {""};
    append_text(option.text, sizeof option.text, "%s%s", has_floor ? "FLOOR " : "NOFLOOR",
                has_floor ? decimal(floor).text : "");
    return option;
}

static void model_open(unsigned account, bool has_floor, money floor, unsigned metadata)
{
    struct account *a = &model.accounts[account];
    struct word setting = floor_option(has_floor, floor);
    const bool differs = strcmp(setting.text, floor_option(a->has_floor, a->floor).text) != 0;
    if (differs && a->state == CLOSED) {
        REPLY("-CLOSED ...");
        return;
    }
    if (has_floor && a->balance - a->reserved < floor) {
        REPLY("-NOFUNDS ...");
        return;
    }
    REPLY(":%d", !a->exists);
    if (!a->exists) {
        append_text(setting.text, sizeof setting.text, " UNIT %s", unit_of(account));
        add_setting("open", account, setting.text);
    } else if (differs || (model.has_terms && metadata != a->metadata)) {
        add_setting("floor", account, setting.text);
    }
    a->exists = true;
    a->has_floor = has_floor;
    a->floor = floor;
    a->metadata = metadata;
}

static const char *const state_options[] = {"ACTIVE", "NODEBIT", "FROZEN", "CLOSED"};

static void model_state(unsigned account, enum account_state state)
{
    struct account *a = &model.accounts[account];
    REPLY("+OK");
    if (!a->exists) {
        REPLY("-NOACCOUNT ...");
    } else if (a->state == CLOSED && state != CLOSED) {
        REPLY("-CLOSED ...");
    } else if (state == CLOSED && (a->balance != 0 || a->reserved != 0)) {
        REPLY("-INUSE ...");
    } else if (state != a->state) {
        a->state = state;
        add_setting("state", account, state_options[state]);
    }
}

static struct word limit_options(unsigned window, struct limit limit)
{
    struct word options = decimal(window_seconds[window]);
    if (limit.amount > 0) {
        append_text(options.text, sizeof options.text, " AMOUNT %s", decimal(limit.amount).text);
    }
    if (limit.count > 0) {
        append_text(options.text, sizeof options.text, " COUNT %u", limit.count);
    }
    return options;
}

static void model_limit(unsigned account, unsigned window, struct limit limit)
{
    struct account *a = &model.accounts[account];
    struct limit *old = &a->limits[window];
    REPLY("+OK");
    if (!a->exists) {
        REPLY("-NOACCOUNT ...");
    } else if (a->state == CLOSED) {
        REPLY("-CLOSED ...");
    } else if (limit_exists(&limit) && !limit_exists(old) && count_limits(a) == 4) {
        REPLY("-ERR ...");
    } else if (limit.amount != old->amount || limit.count != old->count) {
        limit.since = limit_exists(old) ? old->since : model.n_entries;
        *old = limit;
        add_setting("limit", account, limit_options(window, limit).text);
    }
}

static void put_balance(unsigned account)
{
    if (put_field(NULL, model.accounts[account].exists)) {
        PUT(" *2");
        put_money(NULL, true, model.accounts[account].balance);
        put_money(NULL, true, model.accounts[account].reserved);
    }
}

static void model_account(unsigned account)
{
    static const char *const states[] = {"active", "nodebit", "frozen", "closed"};
    const struct account *a = &model.accounts[account];
    if (!a->exists) {
        REPLY("_");
        return;
    }
    REPLY("%%7");
    put_money("balance", true, a->balance);
    put_money("reserved", true, a->reserved);
    PUT(" $unit $%s", unit_of(account));
    put_money("floor", a->has_floor, a->floor);
    PUT(" $state $%s $limits *%u", states[a->state], count_limits(a));
    for (unsigned i = 0; i < WINDOWS; i++) {
        struct limit used;
        if (limit_exists(&a->limits[i])) {
            ck_assert(limit_usage(account, i, &used));
            PUT(" %%5 $seconds :%u", window_seconds[i]);
            put_money("amount", a->limits[i].amount > 0, a->limits[i].amount);
            put_number("count", a->limits[i].count > 0, a->limits[i].count);
            put_money("used-amount", true, used.amount);
            put_number("used-count", true, used.count);
        }
    }
    if (put_field("metadata", a->metadata > 0)) {
        PUT(" $%0*u", (int)a->metadata, a->metadata);
    }
}

/* --- Transfers ---------------------------------------------------------------------------------------------------- */

/* Gives the error code, or NULL. */
static const char *apply_leg(struct transfer *t, unsigned i, enum state state, money amount)
{
    static const char *const kinds[] = {[DONE] = "transfer", "pending", "post", "void", "timeout"};
    const struct leg leg = {t->legs[i].from, t->legs[i].to, amount};
    struct account *from = &model.accounts[leg.from], *to = &model.accounts[leg.to];
    const bool is_new = state <= PENDING, releases = state >= VOIDED || amount == 0;
    const money moved = state == DONE || state == POSTED ? amount : 0;
    money rest;
    if (!from->exists || !to->exists) {
        return "NOACCOUNT";
    }
    if (strcmp(unit_of(leg.from), unit_of(leg.to)) != 0) {
        return "NOTSAMEUNIT";
    }
    if (!releases && (from->state != ACTIVE || to->state >= FROZEN)) {
        return from->state == CLOSED || to->state == CLOSED ? "CLOSED" : "FROZEN";
    }
    if (is_new && (__builtin_sub_overflow(from->balance - from->reserved, amount, &rest) ||
                   rest < (from->has_floor ? from->floor : -money_max() - 1))) {
        return "NOFUNDS";
    }
    if (to->balance > money_max() - moved || (state == PENDING && from->reserved > money_max() - amount)) {
        return "OVERFLOW";
    }
    from->balance -= moved;
    to->balance += moved;
    from->reserved += state == PENDING ? amount : is_new ? 0 : -t->legs[i].amount;
    struct entry *e = add_entry(kinds[state], leg);
    e->transfer = t;
    e->state = state;
    e->left = t->n - 1 - i;
    e->data = is_new && i == 0 && t->data > 0 ? decimal(t->data) : e->data;
    return is_new && exceeds_limit(leg.from) ? "LIMIT" : NULL;
}

/* All legs or none. `amounts` NULL: those of the legs. False: the reply is the error. */
static bool apply_legs(struct transfer *t, enum state state, const money *amounts)
{
    const unsigned first = model.n_entries;
    struct account before[ACCOUNTS];
    memcpy(before, model.accounts, sizeof before);
    for (unsigned i = 0; i < t->n; i++) {
        const char *error = apply_leg(t, i, state, amounts != NULL ? amounts[i] : t->legs[i].amount);
        if (error != NULL) {
            memcpy(model.accounts, before, sizeof before);
            model.n_entries = first;
            REPLY("-%s...%u", error, i + 1);
            return false;
        }
    }
    t->state = state;
    t->first = state <= PENDING ? first : t->first;
    t->last = first;
    t->is_reversed = false;
    memset(t->reversed, 0, sizeof t->reversed);
    return true;
}

enum { WITH_STATUS = 1, WITH_BALANCES = 2 };

static void reply_success(const struct transfer *t, unsigned entry, bool replayed, unsigned options)
{
    unsigned accounts[2 * LEGS_MAX], n = 0, seen = 0;
    if (options == 0) {
        REPLY("$%s", entry_id(entry).text);
        return;
    }
    REPLY("%%%d $entry $%s $replayed :%d", options & WITH_BALANCES ? 3 : 2, entry_id(entry).text, replayed);
    if ((options & WITH_BALANCES) == 0 || !put_field("balances", entry >= model.trimmed)) {
        return;
    }
    for (unsigned i = 0; i < 2 * t->n; i++) {
        accounts[n] = i % 2 == 0 ? t->legs[i / 2].from : t->legs[i / 2].to;
        if ((seen >> accounts[n] & 1) == 0) {
            seen |= 1u << accounts[n++];
        }
    }
    PUT(" %%%u", n);
    for (unsigned i = 0; i < n; i++) {
        PUT(" $a%u", accounts[i]);
        put_money(NULL, true, balance_before(entry + t->n, accounts[i]));
    }
}

static bool is_expired(const struct transfer *t)
{
    return model.timed_ids && t->state == UNKNOWN && t->id_ms > 0 &&
           (t->id_ms <= model.watermark_ms || t->id_ms <= model.refusals_watermark_ms);
}

static void reply_not_pending(const struct transfer *t)
{
    REPLY("%s", model.has_chain_level && is_expired(t) ? "-IDEXPIRED ..." : "-NOTPENDING ...");
}

/* Gives the payment's sums after the reversal `t`. False: the reply is the error. */
static bool may_reverse(const struct transfer *t, money sums[LEGS_MAX])
{
    const struct transfer *payment = t->reverses;
    const bool has_paid = payment->state == DONE || payment->state == POSTED;
    if (!has_paid || payment->last < model.trimmed) {
        REPLY(has_paid || is_expired(payment) ? "-TRIMMED ..." : "-NOTPAID ...");
        return false;
    }
    memcpy(sums, payment->reversed, sizeof payment->reversed);
    for (const struct leg *leg = t->legs; leg < t->legs + t->n; leg++) {
        money rest = leg->amount;
        for (unsigned i = 0; i < payment->n; i++) {
            const struct leg paid = model.entries[payment->last + i].leg;
            const money most = paid.from == leg->to && paid.to == leg->from ? paid.amount - sums[i] : 0;
            sums[i] += most < rest ? most : rest;
            rest -= most < rest ? most : rest;
        }
        if (rest > 0) {
            REPLY("-OVERPAYMENT ...");
            return false;
        }
    }
    return true;
}

static void model_transfer(struct transfer *t, unsigned options)
{
    money sums[LEGS_MAX];
    if (t->state == REFUSED) {
        REPLY("%s", t->error.text);
    } else if (t->state != UNKNOWN) {
        reply_success(t, t->first, true, options);
    } else if (model.timed_ids && (t->id_ms == 0 || t->id_ms > model.now_ms + MINUTE_MS)) {
        REPLY("-ERR ...");
    } else if (is_expired(t)) {
        REPLY("-IDEXPIRED ...");
    } else if (t->reverses != NULL && !may_reverse(t, sums)) {
        return;
    } else if (apply_legs(t, t->seconds > 0 ? PENDING : DONE, NULL)) {
        if (t->reverses != NULL) {
            t->reverses->is_reversed = true;
            memcpy(t->reverses->reversed, sums, sizeof sums);
        }
        t->due_ms = model.now_ms + t->seconds * UINT64_C(1000);
        reply_success(t, t->first, false, options);
    } else {
        t->state = REFUSED;
        t->due_ms = model.now_ms + 10 * MINUTE_MS;
        memcpy(t->error.text, model.reply, sizeof t->error.text);
    }
}

static void model_post(struct transfer *t, const money *amounts, bool per_leg, unsigned options)
{
    if (t->state != PENDING && t->state != POSTED) {
        reply_not_pending(t);
        return;
    }
    const bool replayed = t->state == POSTED;
    t->was_posted_per_leg = replayed ? t->was_posted_per_leg : per_leg;
    if (per_leg && !t->was_posted_per_leg && t->n > 1) {
        REPLY("-IDREUSED ...");
        return;
    }
    for (unsigned i = 0; i < t->n; i++) {
        if (replayed ? amounts[i] != model.entries[t->last + i].leg.amount : amounts[i] > t->legs[i].amount) {
            REPLY(replayed ? "-IDREUSED ..." : "-NOFUNDS ...");
            return;
        }
    }
    if (replayed || apply_legs(t, POSTED, amounts)) {
        reply_success(t, t->last, replayed, options);
    }
}

static void model_void(struct transfer *t, unsigned options)
{
    const bool replayed = t->state >= VOIDED;
    reply_not_pending(t);
    if (replayed || (t->state == PENDING && apply_legs(t, VOIDED, NULL))) {
        reply_success(t, t->last, replayed, options);
    }
}

static int compare_deadlines(const void *a, const void *b)
{
    const struct transfer *x = &model.transfers[*(const unsigned *)a], *y = &model.transfers[*(const unsigned *)b];
    return x->due_ms == y->due_ms ? strcmp(x->id.text, y->id.text) : x->due_ms < y->due_ms ? -1 : 1;
}

/* By deadline. Returns how many there are. */
static unsigned list_holds(unsigned holds[TRANSFERS_MAX])
{
    unsigned n = 0;
    for (unsigned i = 0; i < model.n_transfers; i++) {
        if (model.transfers[i].state == PENDING) {
            holds[n++] = i;
        }
    }
    qsort(holds, n, sizeof *holds, compare_deadlines);
    return n;
}

static void model_advance(uint64_t ms)
{
    unsigned holds[TRANSFERS_MAX];
    model.now_ms += ms;
    for (unsigned i = 0, n = list_holds(holds); i < n && model.transfers[holds[i]].due_ms <= model.now_ms; i++) {
        ck_assert(apply_legs(&model.transfers[holds[i]], TIMEOUT, NULL));
    }
    for (struct transfer *t = model.transfers; t < model.transfers + model.n_transfers; t++) {
        if (t->state == REFUSED && t->due_ms <= model.now_ms) {
            t->state = model.has_chain_level && model.timed_ids && t->id_ms > 0 ? REFUSED : UNKNOWN;
            t->due_ms = 0;
        }
    }
}

static void model_get(const struct transfer *t)
{
    static const char *const states[] = {[REFUSED] = "refused", "done", "pending", "posted", "voided", "timeout"};
    const bool has_legs = t->state == PENDING || (t->state != REFUSED && t->first >= model.trimmed);
    if (t->state == UNKNOWN) {
        REPLY(is_expired(t) ? "-IDEXPIRED ..." : "_");
        return;
    }
    const bool reverses = has_legs && t->reverses != NULL, is_reversed = t->is_reversed && t->last >= model.trimmed;
    REPLY("%%%d $id $%s $state $%s", 9 + reverses + is_reversed, t->id.text, states[t->state]);
    put_id("entry", t->state != REFUSED, t->first);
    put_id("end", t->state >= POSTED, t->last);
    put_number("deadline", (t->state == REFUSED && t->due_ms > 0) || t->state == PENDING, t->due_ms);
    if (put_field("legs", has_legs)) {
        PUT(" *%u", t->n);
        for (unsigned i = 0; i < t->n; i++) {
            PUT(" *3 $a%u $a%u", t->legs[i].from, t->legs[i].to);
            put_money(NULL, true, t->legs[i].amount);
        }
    }
    if (put_field("data", has_legs && t->data > 0)) {
        PUT(" $%u", t->data);
    }
    if (put_field("posted", t->state == POSTED && t->last >= model.trimmed)) {
        PUT(" *%u", t->n);
        for (unsigned i = 0; i < t->n; i++) {
            put_money(NULL, true, model.entries[t->last + i].leg.amount);
        }
    }
    if (put_field("error", t->state == REFUSED)) {
        PUT(" $%s", t->error.text + 1);
    }
    if (reverses) {
        PUT(" $reverses $%s", t->reverses->id.text);
    }
    if (is_reversed) {
        PUT(" $reversed *%u", t->n);
        for (unsigned i = 0; i < t->n; i++) {
            put_money(NULL, true, t->reversed[i]);
        }
    }
}

/* --- Reports ------------------------------------------------------------------------------------------------------ */

/* The newest `count` entries of the account in [first, end). Returns the oldest of them, or `end`. */
static unsigned put_history(unsigned account, unsigned first, unsigned end, unsigned count)
{
    unsigned oldest = end, n = 0;
    for (unsigned i = end; i-- > first && n < count;) {
        if (is_about(i, account)) {
            oldest = i;
            n++;
        }
    }
    PUT("*%u", n);
    for (unsigned i = end; i-- > oldest;) {
        if (is_about(i, account)) {
            put_entry(i);
        }
    }
    return oldest;
}

/* A total can exceed 128 bits, so its last digit is added up separately. */
static void put_total(unsigned account, unsigned first, unsigned end, bool of_debits)
{
    money tens = 0, ones = 0;
    for (const struct entry *e = model.entries + first; e < model.entries + end; e++) {
        if ((e->state == DONE || e->state == POSTED) && (of_debits ? e->leg.from : e->leg.to) == account) {
            tens += e->leg.amount / 10;
            ones += e->leg.amount % 10;
        }
    }
    tens += ones / 10;
    PUT(" $%s $%s%d", of_debits ? "debits" : "credits", tens > 0 ? decimal(tens).text : "", (int)(ones % 10));
}

/* A page of fewer than ten entries, as if nothing was trimmed. Returns what put_history does. */
static unsigned model_statement(unsigned account, unsigned first, unsigned end, unsigned count)
{
    REPLY("%%6 $entries ");
    const unsigned oldest = put_history(account, first, end, count);
    put_money("opening", true, balance_before(oldest, account));
    put_money("closing", true, balance_before(end, account));
    put_total(account, oldest, end, true);
    put_total(account, oldest, end, false);
    PUT(" $next ...");
    return oldest;
}

/* `chain`: the fields from "id" on, which the model does not compute. */
static void model_info(const char *chain)
{
    unsigned accounts = 0;
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        accounts += model.accounts[i].exists;
    }
    REPLY("%%21");
    put_number("keep", model.has_keep, model.keep_ms / 1000);
    PUT(" $dedup :%" PRIu64 " $timedids :%d $wide :%d $noarchive :%d $accounts :%u $entries :%u $added :%u",
        model.dedup_ms / 1000, model.timed_ids, model.wide, model.no_archive, accounts, model.n_entries - model.trimmed,
        model.n_entries);
    put_id("first-entry", model.trimmed < model.n_entries, model.trimmed);
    put_id("last-entry", model.n_entries > 0, model.n_entries - 1);
    put_id("last-trimmed", model.trimmed > 0, model.trimmed - 1);
    PUT(" $tombstones :... $consumers *%d", model.consumers[0].exists + model.consumers[1].exists);
    for (unsigned i = 0; i < CONSUMERS; i++) {
        const unsigned acked = model.consumers[i].acked;
        if (model.consumers[i].exists) {
            PUT(" %%6 $name $c%u $n :%u", i, acked);
            put_id("entry", acked > 0, acked - 1);
            put_number("lag", true, model.n_entries - acked);
            put_id("oldest", acked < model.n_entries, acked);
            PUT(" $seal _");
        }
    }
    PUT("%s", chain);
}

#endif
