/* Random commands on a ledger, beside a naive model of it. A history begins at an old feature level, and the ledger is
 * configured, restarted and taken to other stores on the way. */
#include "base/levels.h"
#include "tests/unit/ledger_model.h"

#define HISTORIES 12u
#define STEPS 5000u
#define NEW_COMMANDS_LEVEL 9u
#define TRIM_DELAY_MS 100u
#define BLOCK_TOMBSTONES 64u /* forgotten tombstones count until their whole block is freed */

/* What the histories must reach: errors of commands, and rare states. */
static const char *const goals[] = {
    "LEDGER.TRANSFER -NOACCOUNT",
    "LEDGER.TRANSFER -NOTSAMEUNIT",
    "LEDGER.TRANSFER -CLOSED",
    "LEDGER.TRANSFER -FROZEN",
    "LEDGER.TRANSFER -NOFUNDS",
    "LEDGER.TRANSFER -OVERFLOW",
    "LEDGER.TRANSFER -LIMIT",
    "LEDGER.TRANSFER -IDREUSED",
    "LEDGER.TRANSFER -IDEXPIRED",
    "LEDGER.TRANSFER -ERR",
    "LEDGER.TRANSFER -NOTPAID",
    "LEDGER.TRANSFER -TRIMMED",
    "LEDGER.TRANSFER -OVERPAYMENT",
    "hold is reversed",
    "LEDGER.POST -NOTPENDING",
    "LEDGER.POST -NOFUNDS",
    "LEDGER.POST -IDREUSED",
    "LEDGER.POST -FROZEN",
    "LEDGER.POST -CLOSED",
    "LEDGER.POST -OVERFLOW",
    "LEDGER.VOID -NOTPENDING",
    "LEDGER.OPEN -NOFUNDS",
    "LEDGER.STATE -INUSE",
    "LEDGER.STATE -CLOSED",
    "LEDGER.STATE -NOACCOUNT",
    "LEDGER.LIMIT -ERR",
    "LEDGER.ACK -NOENTRY",
    "LEDGER.ACK -NOCONSUMER",
    "LEDGER.STATEMENT -TRIMMED",
    "LEDGER.BALANCEAT -TRIMMED",
    "retry from a tombstone",
    "POST from a tombstone",
    "VOID from a tombstone",
    "forgotten id pays again",
    "trimmed hold is posted",
    "trimmed hold is voided",
    "trimmed hold times out",
    "leg is released",
    "largest wide balance",
    "smallest wide balance",
    "XTRIM without KEEP",
    "XTRIM forgets a timed id",
    "lower DEDUP forgets ids",
    "empty journal",
    "second page",
    "refusal outlives its record",
    "refusal is forgotten",
    "LEDGER.POST -IDEXPIRED",
    "LEDGER.GET -IDEXPIRED",
    "import with tombstones",
    "import with a trimmed hold",
};
static bool reached[sizeof goals / sizeof goals[0]];

static struct probe probe;
static uint64_t random_state;
static unsigned history, step;
static bool dedup_was_lowered;
static uint64_t cutoff_max_ms; /* how far ids may have been forgotten, but for one step */
static char line[2048];

#define ADD(...) append_text(line, sizeof line, __VA_ARGS__)
#define LINE(...) (line[0] = '\0', ADD(__VA_ARGS__))

static void reach(bool condition, const char *goal)
{
    for (size_t i = 0; condition && i < sizeof goals / sizeof goals[0]; i++) {
        reached[i] = reached[i] || strcmp(goals[i], goal) == 0;
    }
}

static void require(bool holds, const char *what)
{
    ck_assert_msg(holds, "history %u, step %u: %s: %.500s\n got <%.1500s>\nwant <%.1500s>", history, step, what, line,
                  probe.text, model.reply);
}

/* The store executes `line`, and must reply as the model did. */
static const char *compare(void)
{
    const char *reply = say(&probe, "%s", line);
    char goal[60];
    require(matches(reply, model.reply), "the replies differ");
    snprintf(goal, sizeof goal, "%.*s %.*s", (int)strcspn(line, " "), line, (int)strcspn(reply, " "), reply);
    reach(reply[0] == '-', goal);
    return reply;
}

static unsigned draw(unsigned n)
{
    return below(&random_state, n);
}

static bool has_new_commands(void)
{
    return probe.level >= NEW_COMMANDS_LEVEL;
}

/* Below n, and mostly near it. */
static unsigned draw_recent(unsigned n)
{
    const unsigned span = 4u << draw(9);
    return n - 1 - draw(span < n ? span : n);
}

/* --- Transfers ---------------------------------------------------------------------------------------------------- */

static struct leg draw_leg(void)
{
    struct leg leg = {.from = draw(draw(8) == 0 ? ACCOUNTS : 9)};
    do {
        leg.to = draw(draw(8) == 0 ? ACCOUNTS : 9);
    } while (leg.to == leg.from || (strcmp(unit_of(leg.from), unit_of(leg.to)) != 0 && draw(100) > 0));
    leg.amount = 1 + draw(40);
    if (leg.from < 3) {
        const struct account *from = &model.accounts[leg.from], *to = &model.accounts[leg.to];
        const money spendable = from->balance - from->reserved;
        const money extremes[] = {money_max() >> draw(100), to->balance > 0 ? money_max() - to->balance : money_max(),
                                  spendable < 0 ? spendable + money_max() + 1 : spendable};
        const money extreme = extremes[draw(3)];
        leg.amount = extreme > 0 ? extreme : 1;
    }
    return leg;
}

static struct transfer *new_transfer(void)
{
    const uint64_t edges[] = {0, model.now_ms + MINUTE_MS, model.now_ms + MINUTE_MS + 1, model.watermark_ms,
                              model.watermark_ms + 1};
    ck_assert_uint_lt(model.n_transfers, TRANSFERS_MAX);
    struct transfer *t = &model.transfers[model.n_transfers++];
    t->id_ms = draw(5) == 0 ? edges[draw(5)] : model.now_ms;
    t->id = t->id_ms > 0 ? timed_id(t->id_ms, model.n_transfers) : decimal(model.n_transfers);
    t->n = draw(3) > 0 ? 1 : 1 + draw(draw(5) == 0 ? LEGS_MAX : 3);
    t->seconds = draw(3) == 0 ? 1 + draw(draw(2) == 0 ? 20 : 5000) : 0;
    t->data = draw(3) == 0 ? 1 + draw(100000) : 0;
    for (unsigned i = 0; i < t->n; i++) {
        t->legs[i] = i > 2 ? t->legs[draw(3)] : draw_leg();
    }
    return t;
}

static unsigned add_reply_options(void)
{
    const unsigned options = has_new_commands() ? draw(4) : 0;
    ADD("%s%s", options & WITH_STATUS ? " WITHSTATUS" : "", options & WITH_BALANCES ? " WITHBALANCES" : "");
    return options;
}

static void send_transfer(struct transfer *t)
{
    const bool differs = t->state != UNKNOWN && draw(8) == 0, was_forgotten = t->state == UNKNOWN && t->last > 0;
    const money other = model.wide && draw(2) == 0 ? (money)1 << 64 : 1; /* the hash must cover both halves */
    LINE("LEDGER.TRANSFER b %s", t->id.text);
    for (unsigned i = 0; i < t->n; i++) {
        const struct leg *leg = &t->legs[i];
        const money change = !differs || i + 1 < t->n ? 0 : leg->amount > other ? -other : other;
        ADD("%s a%u a%u %s", i > 0 ? " AND" : "", leg->from, leg->to, decimal(leg->amount + change).text);
    }
    if (t->seconds > 0) {
        ADD(" PENDING %u", t->seconds);
    }
    if (t->data > 0) {
        ADD(" DATA %u", t->data);
    }
    if (t->reverses != NULL) {
        ADD(" REVERSES %s", t->reverses->id.text);
    }
    model_transfer(t, add_reply_options());
    if (differs) {
        REPLY("-IDREUSED ...");
    }
    compare();
    reach(is_tombstone(t) && !differs, "retry from a tombstone");
    reach(was_forgotten && t->state == DONE, "forgotten id pays again");
    reach(model.wide && model.accounts[0].balance == money_max(), "largest wide balance");
    reach(model.wide && model.accounts[0].balance < -money_max(), "smallest wide balance");
}

static void step_transfer(void)
{
    struct transfer *payment = model.has_terms && model.n_transfers > 0 && draw(5) == 0
                                   ? &model.transfers[draw_recent(model.n_transfers)]
                                   : NULL;
    struct transfer *t = new_transfer();
    t->reverses = payment;
    t->seconds = payment != NULL ? 0 : t->seconds;
    for (unsigned i = 0; payment != NULL && i < t->n; i++) {
        const struct leg paid = payment->legs[draw(payment->n)];
        t->legs[i] = (struct leg){paid.to, paid.from, draw(3) == 0 ? paid.amount : paid.amount / 3 + 1};
    }
    send_transfer(t);
    reach(payment != NULL && t->state == DONE && payment->state == POSTED, "hold is reversed");
}

static void step_retry(void)
{
    send_transfer(&model.transfers[draw_recent(model.n_transfers)]);
}

static struct transfer *draw_hold(void)
{
    struct transfer *t;
    do {
        t = &model.transfers[draw_recent(model.n_transfers)];
    } while (t->state < PENDING && draw(30) > 0);
    return t;
}

static void step_post(void)
{
    struct transfer *t = draw_hold();
    const bool was_trimmed = t->state == PENDING && t->first < model.trimmed;
    const bool per_leg = has_new_commands() && draw(2) == 0, has_amounts = per_leg || (t->n == 1 && draw(2) == 0);
    const bool repeats = t->state == POSTED && draw(3) > 0;
    money amounts[LEGS_MAX] = {0};
    LINE("LEDGER.POST b %s", t->id.text);
    if (per_leg) {
        ADD(" AMOUNTS %u", t->n);
    }
    for (unsigned i = 0; i < t->n; i++) {
        const money held = t->legs[i].amount, choices[] = {held, held, held / 2, held - 1, 0, held | 1};
        amounts[i] = !has_amounts ? held : repeats ? model.entries[t->last + i].leg.amount : choices[draw(6)];
        amounts[i] += amounts[i] == 0 && !per_leg;
        if (has_amounts) {
            ADD(" %s", decimal(amounts[i]).text);
        }
    }
    model_post(t, amounts, per_leg, add_reply_options());
    if (compare()[0] != '-') {
        reach(is_tombstone(t), "POST from a tombstone");
        reach(was_trimmed, "trimmed hold is posted");
        reach(amounts[0] == 0 && amounts[1] > 0, "leg is released");
    }
}

static void step_void(void)
{
    struct transfer *t = draw_hold();
    reach(t->state == PENDING && t->first < model.trimmed, "trimmed hold is voided");
    reach(t->state == VOIDED && is_tombstone(t), "VOID from a tombstone");
    LINE("LEDGER.VOID b %s", t->id.text);
    model_void(t, add_reply_options());
    compare();
}

static void step_time(void)
{
    const unsigned spans[] = {2, 200, 5000, 5000, 100000, 100000};
    const uint64_t ms = draw(draw(model.has_keep ? 1000 : 30) == 0 ? (unsigned)DAY_MS : spans[draw(6)]);
    const unsigned before = model.n_entries;
    model_advance(ms);
    cutoff_max_ms += 2 * MINUTE_MS;
    probe_advance(&probe, ms);
    reach(model.n_entries > before && model.entries[before].transfer->first < model.trimmed, "trimmed hold times out");
}

/* --- Accounts ----------------------------------------------------------------------------------------------------- */

static void open_account(unsigned account)
{
    const struct account *a = &model.accounts[account];
    bool has_floor = !a->exists || a->has_floor;
    money floor = a->floor;
    unsigned metadata = a->metadata;
    LINE("LEDGER.OPEN b a%u UNIT %s", account, unit_of(account));
    if (draw(4) > 0) {
        has_floor = draw(3) == 0;
        floor = account < 3 ? -(money_max() >> draw(3)) : 10 - (money)draw(300);
        ADD(" %s", floor_option(has_floor, floor).text);
    }
    if (has_new_commands() && draw(2) == 0) {
        metadata = 1 + draw(600);
        ADD(" META %0*u", (int)metadata, metadata);
    }
    model_open(account, has_floor, floor, metadata);
    compare();
}

static void step_open(void)
{
    const unsigned account = draw(9 + (ACCOUNTS - 8) * step / STEPS);
    if (has_new_commands() && model.accounts[account].exists && draw(4) == 0) {
        LINE("LEDGER.OPEN b a%u META ''", account);
        model_open(account, model.accounts[account].has_floor, model.accounts[account].floor, 0);
        expect_reply(probe_ask(&probe, line), ":0");
    } else {
        open_account(account);
    }
}

static void follow_retention(void);

static void step_state(void)
{
    const unsigned account = draw(ACCOUNTS);
    const enum account_state state = account >= 9 && draw(2) == 0 ? CLOSED
                                     : draw(5) > 0                ? ACTIVE
                                                                  : (enum account_state)draw(3);
    if (state == CLOSED) { /* a hold that pays to the account does not keep it open */
        struct transfer *t = new_transfer();
        t->n = 1;
        t->seconds = 1000;
        t->legs[0] = (struct leg){4 + account % 2, account, 1};
        send_transfer(t);
        follow_retention();
    }
    LINE("LEDGER.STATE b a%u %s", account, state_options[state]);
    model_state(account, state);
    compare();
}

static void step_limit(void)
{
    const unsigned account = draw(4) == 0 ? draw(ACCOUNTS) : 4, window = draw(WINDOWS);
    struct limit limit = {.amount = draw(2) == 0 ? 1 + draw(60u << 2 * window) : 0};
    limit.count = draw(2) == 0 ? 1 + draw(2u << 2 * window) : 0;
    if (account < 3 && limit_exists(&limit)) {
        limit.amount = money_max() >> draw(2);
    }
    LINE("LEDGER.LIMIT b a%u %s", account, limit_options(window, limit).text);
    model_limit(account, window, limit);
    compare();
}

/* --- Retention ---------------------------------------------------------------------------------------------------- */

static void step_config(void)
{
    const uint64_t dedup_ms = model.dedup_ms;
    model.no_archive = draw(3) > 0;
    LINE("LEDGER.CONFIG b %s", model.no_archive ? "NOARCHIVE" : "ARCHIVE");
    if (draw(3) == 0 && (history % 3 > 0 || step > STEPS * 3 / 4)) {
        model.has_keep = true;
        model.keep_ms = UINT64_C(1000) * draw(draw(2) == 0 ? 3 : 1000);
        ADD(" KEEP %" PRIu64, model.keep_ms / 1000);
    }
    if (draw(3) == 0) {
        model.dedup_ms = UINT64_C(1000) * (600 + draw(900));
        ADD(" DEDUP %" PRIu64, model.dedup_ms / 1000);
    }
    if (draw(5) == 0 && history % 2 == 0) {
        model.timed_ids = true;
        ADD(" TIMEDIDS");
    }
    if (draw(5) == 0 && history % 4 < 2) {
        model.wide = true;
        ADD(" WIDE");
    }
    dedup_was_lowered = model.dedup_ms < dedup_ms;
    REPLY("+OK");
    compare();
}

static void step_consumer(void)
{
    const unsigned i = draw(CONSUMERS);
    const bool creates = draw(2) == 0;
    LINE("LEDGER.CONSUMER %s b c%u", creates ? "CREATE" : "DESTROY", i);
    REPLY(":%d", creates != model.consumers[i].exists);
    model.consumers[i].acked = model.consumers[i].exists ? model.consumers[i].acked : model.trimmed;
    model.consumers[i].exists = creates;
    compare();
}

static void step_ack(void)
{
    const unsigned i = draw(CONSUMERS), entry = draw_recent(model.n_entries), n = entry + 1 + (draw(10) == 0);
    LINE("LEDGER.ACK b c%u %u %s", i, n, entry_id(entry).text);
    if (!model.consumers[i].exists) {
        REPLY("-NOCONSUMER ...");
    } else if (n <= model.consumers[i].acked) {
        REPLY(":0");
    } else if (n != entry + 1) {
        REPLY("-NOENTRY ...");
    } else {
        model.consumers[i].acked = n;
        REPLY(":1");
    }
    compare();
}

static void step_trim(void)
{
    const uint64_t minid = model.now_ms - draw(3) * DAY_MS;
    const unsigned allowed = trimmable(model.now_ms), asked = entries_until(minid - 1);
    const unsigned end = asked < model.trimmed ? model.trimmed : asked < allowed ? asked : allowed;
    LINE("XTRIM b MINID %" PRIu64, minid);
    REPLY(":%u", end - model.trimmed);
    compare();
    reach(end > model.trimmed && !model.has_keep, "XTRIM without KEEP");
    model.trimmed = end;
}

/* Returns how many tombstones are left. */
static unsigned forget_ids(void)
{
    const uint64_t ripe_ms = model.now_ms - model.dedup_ms;
    uint64_t oldest_ms = UINT64_MAX;
    unsigned left = 0;
    for (struct transfer *t = model.transfers; t < model.transfers + model.n_transfers; t++) {
        if (!is_tombstone(t)) {
            continue;
        }
        const uint64_t ms = model.entries[t->last].ms;
        oldest_ms = ms < oldest_ms ? ms : oldest_ms;
        if (ms + MINUTE_MS <= model.watermark_ms) {
            reach(!model.has_keep && model.timed_ids, "XTRIM forgets a timed id");
            t->state = UNKNOWN;
        } else if (!model.has_keep) {
            require(!model.timed_ids, "a timed id can pay again");
            t->state = UNKNOWN;
        } else {
            left++;
        }
    }
    if (oldest_ms != UINT64_MAX && cutoff_max_ms < oldest_ms - model.dedup_ms + 2 * MINUTE_MS) {
        cutoff_max_ms = oldest_ms - model.dedup_ms + 2 * MINUTE_MS;
    }
    cutoff_max_ms = dedup_was_lowered || cutoff_max_ms > ripe_ms ? ripe_ms : cutoff_max_ms;
    return left;
}

/* INFO has only the higher of the two watermarks. Gives that of the tombstones. */
static uint64_t follow_refusals(void)
{
    const char *head = inside(after(inside(say(&probe, "LEDGER.EXPORT b 0 COUNT 1"))));
    const uint64_t ms =
        strstr(head, "refusals-watermark") != NULL ? number_at(field_of(head, "refusals-watermark")) : 0;
    require(ms == model.refusals_watermark_ms ||
                (ms > model.refusals_watermark_ms && ms + model.dedup_ms <= model.now_ms),
            "refusals are forgotten before DEDUP");
    model.refusals_watermark_ms = ms;
    for (struct transfer *t = model.transfers; t < model.transfers + model.n_transfers; t++) {
        if (t->state == REFUSED && t->due_ms == 0) {
            reach(true, t->id_ms <= ms ? "refusal is forgotten" : "refusal outlives its record");
            t->state = t->id_ms <= ms ? UNKNOWN : REFUSED;
            if (t->state == REFUSED && t->id_ms + model.dedup_ms + MINUTE_MS <= model.now_ms) {
                require(false, "a refusal is kept for too long");
            }
        }
    }
    return number_at(field_of(head, "watermark"));
}

static const char *chain_fields(void)
{
    return strstr(say(&probe, "LEDGER.INFO b"), " $id ");
}

/* The store may choose when it trims and forgets, within bounds. The model checks these, and follows. */
static void follow_retention(void)
{
    settle(&probe);
    if (!has_new_commands()) {
        (void)forget_ids();
        return;
    }
    const uint64_t watermark_ms = follow_refusals();
    const char *info = say(&probe, "LEDGER.INFO b");
    const unsigned trimmed = model.n_entries - (unsigned)number_at(field_of(info, "entries"));
    const uint64_t old_watermark_ms = model.watermark_ms;
    require(number_at(field_of(info, "added")) == model.n_entries, "the journals differ in length");
    require(trimmed <= (model.has_keep ? trimmable(model.now_ms) : model.trimmed), "trimmed early");
    require(trimmed >= (model.has_keep ? trimmable(model.now_ms - TRIM_DELAY_MS) : model.trimmed), "trimmed late");
    require(trimmed == 0 || model.entries[trimmed - 1].left == 0, "trimmed a part of a transfer");
    reach(trimmed == model.n_entries, "empty journal");
    model.watermark_ms = watermark_ms;
    require(number_at(field_of(info, "watermark")) ==
                (watermark_ms > model.refusals_watermark_ms ? watermark_ms : model.refusals_watermark_ms),
            "the watermarks differ");
    for (unsigned i = 0; dedup_was_lowered && i < model.trimmed; i++) {
        const struct entry *e = &model.entries[i];
        if (e->transfer != NULL && e->transfer->last == i && is_tombstone(e->transfer) &&
            e->ms + model.dedup_ms < model.now_ms && e->ms != model.entries[model.trimmed].ms) {
            require(e->ms + MINUTE_MS <= model.watermark_ms, "a lower DEDUP acts late");
            reach(true, "lower DEDUP forgets ids");
        }
    }
    model.trimmed = trimmed;
    require(number_at(field_of(info, "tombstones")) - forget_ids() < BLOCK_TOMBSTONES, "the tombstones differ");
    require(model.watermark_ms >= old_watermark_ms, "the watermark fell");
    if (model.has_keep && model.watermark_ms > old_watermark_ms) {
        require(model.watermark_ms - MINUTE_MS + model.dedup_ms <= model.now_ms, "ids are forgotten before DEDUP");
        require(model.watermark_ms - MINUTE_MS <= cutoff_max_ms + 2 * MINUTE_MS, "the cutoff jumped");
    }
    dedup_was_lowered = false;
}

/* --- Reads -------------------------------------------------------------------------------------------------------- */

static void step_balances(void)
{
    LINE("LEDGER.BALANCE b");
    REPLY("*%u", ACCOUNTS);
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        ADD(" a%u", i);
        put_balance(i);
    }
    compare();
}

static void step_incoming(void)
{
    const unsigned account = 3 + draw(6);
    money sum = 0;
    for (const struct transfer *t = model.transfers; t < model.transfers + model.n_transfers; t++) {
        for (unsigned i = 0; t->state == PENDING && i < t->n; i++) {
            sum += t->legs[i].to == account ? t->legs[i].amount : 0;
        }
    }
    LINE("LEDGER.INCOMING b a%u", account);
    REPLY(model.accounts[account].exists ? "%c%s" : "_", model.wide ? '$' : ':', decimal(sum).text);
    compare();
}

static void step_lookups(void)
{
    step_incoming();
    const struct transfer *t = &model.transfers[draw_recent(model.n_transfers)];
    const unsigned account = draw(ACCOUNTS);
    LINE("LEDGER.GET b %s", t->id.text);
    model_get(t);
    compare();
    LINE("LEDGER.ACCOUNT b a%u", account);
    model_account(account);
    compare();
    LINE("LEDGER.INFO b");
    model_info(chain_fields());
    compare();
}

static void step_scan(void)
{
    const bool with_balances = draw(2) == 0, filters = draw(2) == 0;
    struct word cursor = {"0"};
    bool seen[ACCOUNTS] = {false};
    do {
        LINE("LEDGER.SCAN b %s%s COUNT %u%s", cursor.text, filters ? " MATCH a1?" : "", 1 + draw(8),
             with_balances ? " WITHBALANCES" : "");
        REPLY("*2 ...");
        const char *at = inside(compare());
        cursor = word_at(at);
        for (at = inside(after(at)); *at != '\0'; at = with_balances ? after(after(at)) : after(at)) {
            const unsigned account = (unsigned)number_at(at + 1) % ACCOUNTS;
            seen[account] = true;
            REPLY("$a%u", account);
            if (with_balances) {
                put_balance(account);
            }
            PUT("...");
            require(matches(at, model.reply), "an account differs");
        }
    } while (strcmp(cursor.text, "0") != 0);
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        require(seen[i] == (model.accounts[i].exists && (!filters || i >= 10)), "the scan has other accounts");
    }
}

static void step_holds(void)
{
    const unsigned account = draw(2) == 0 ? ACCOUNTS : draw(9);
    unsigned holds[TRANSFERS_MAX], n = 0, seen = 0;
    struct word cursor = {"0"};
    for (unsigned i = 0, all = list_holds(holds); i < all; i++) {
        const struct transfer *t = &model.transfers[holds[i]];
        bool is_wanted = account == ACCOUNTS;
        for (unsigned k = 0; k < t->n; k++) {
            is_wanted = is_wanted || is_about(t->first + k, account);
        }
        holds[n] = holds[i];
        n += is_wanted;
    }
    do {
        LINE("LEDGER.HOLDS b %s COUNT %u", cursor.text, 1 + draw(20));
        if (account < ACCOUNTS) {
            ADD(" ACCOUNT a%u", account);
        }
        REPLY("*2 ...");
        const char *at = inside(compare());
        cursor = word_at(at);
        for (at = inside(after(at)); *at != '\0'; at = after(at)) {
            ck_assert_uint_lt(seen, n);
            model_get(&model.transfers[holds[seen++]]);
            PUT("...");
            require(matches(at, model.reply), "a hold differs");
        }
    } while (strcmp(cursor.text, "0") != 0);
    require(seen == n, "a hold is missing");
}

static void step_history(void)
{
    const unsigned account = draw(ACCOUNTS), end = draw_recent(model.n_entries + 1), count = 1 + draw(5);
    LINE("LEDGER.HISTORY b a%u COUNT %u", account, count);
    if (end < model.n_entries) {
        ADD(" BEFORE %s", entry_id(end).text);
    }
    model.reply[0] = '\0';
    put_history(account, model.trimmed, end, count);
    compare();
}

static bool has_entries(unsigned account, unsigned first, unsigned end)
{
    while (first < end && !is_about(first, account)) {
        first++;
    }
    return first < end;
}

/* The model answers from all of history. The store must agree, but may decline if trimmed entries can matter. */
static const char *compare_past(bool may_decline)
{
    if (may_decline && matches(say(&probe, "%s", line), "-TRIMMED ...")) {
        REPLY("-TRIMMED %s...", model.trimmed < model.n_entries ? entry_id(model.trimmed).text : "");
    }
    return compare();
}

static uint64_t draw_time(void)
{
    const unsigned entry = model.trimmed > 0 && draw(5) == 0 ? model.trimmed - 1 : draw_recent(model.n_entries);
    const uint64_t ms = model.entries[entry].ms + 1 - draw(3);
    return ms < model.now_ms ? ms : model.now_ms;
}

static void step_balance_at(void)
{
    const uint64_t ms = draw_time();
    bool has_trimmed = false;
    LINE("LEDGER.BALANCEAT b %" PRIu64, ms);
    REPLY("*2");
    for (unsigned i = 0; i < 2; i++) {
        const unsigned account = draw(ACCOUNTS);
        ADD(" a%u", account);
        put_money(NULL, model.accounts[account].exists, balance_before(entries_until(ms), account));
        has_trimmed = has_trimmed || has_entries(account, 0, model.trimmed);
    }
    compare_past(has_trimmed && entries_until(ms) < model.trimmed);
}

static void step_statement(void)
{
    const uint64_t a = draw_time(), b = draw_time(), start_ms = a < b ? a : b, end_ms = a < b ? b : a;
    const unsigned account = draw(9), count = 1 + draw(8);
    unsigned first = entries_until(start_ms - 1), end = entries_until(end_ms);
    struct word start = decimal(start_ms), next = decimal(end_ms);
    if (draw(4) == 0) {
        first = 0;
        start = (struct word){"-"};
    } else if (first + 1 < end && draw(3) == 0) {
        snprintf(start.text, sizeof start.text, "(%.60s", entry_id(first++).text);
    }
    if (draw(4) == 0) {
        end = model.n_entries;
        next = (struct word){"+"};
    }
    for (unsigned page = 0; page < 4; page++) {
        LINE("LEDGER.STATEMENT b a%u %s %s COUNT %u", account, start.text, next.text, count);
        end = model_statement(account, first, end, count);
        const char *reply = compare_past(first < model.trimmed && has_entries(account, 0, model.trimmed) &&
                                         !has_entries(account, model.trimmed, end));
        if (reply[0] == '-' || field_of(reply, "next")[0] == '_') {
            require(reply[0] == '-' || !has_entries(account, first, end), "the statement ends early");
            return;
        }
        reach(page > 0, "second page");
        next = word_at(field_of(reply, "next"));
    }
}

static void compare_journal(unsigned first)
{
    for (unsigned i = first > model.trimmed ? first : model.trimmed; i < model.n_entries; i++) {
        LINE("XRANGE b %s + COUNT 1", entry_id(i).text);
        REPLY("*1");
        put_entry(i);
        compare();
    }
}

/* --- Other stores ------------------------------------------------------------------------------------------------- */

static void step_restart(void)
{
    struct bytes snapshot = snapshot_all(probe.store);
    struct store *loaded = load_ok(&snapshot, PROBE_SEED);
    ck_assert_same(probe.store, loaded);
    store_free(probe.store);
    probe.store = loaded;
    bytes_fini(&snapshot);
}

static void step_import(void)
{
    struct probe target;
    ledger_probe_init(&target);
    store_free(target.store);
    target.store = probe_store(step); /* another cluster has another seed */
    target.time_ms = probe.time_ms;
    target.level = probe.level;
    if (draw(4) == 0) {
        import_from(&target, &probe, "b", 100);
        expect(&target, "+OK", "LEDGER.IMPORT b ABORT");
        ck_assert_uint_eq(store_memory(target.store), 0);
    }
    import_from(&target, &probe, "b", 1 + draw(50));
    expect(&target, "-NOLEDGER ...", "LEDGER.TRANSFER b t a4 a6 1");
    expect(&target, "+OK", "LEDGER.IMPORT b COMMIT");
    expect(&target, "+OK", "LEDGER.IMPORT b COMMIT");
    expect(&target, "-BUSYKEY ...", "LEDGER.IMPORT b BEGIN");
    const bool has_trimmed_more = /* the source waits for the end of its interval */
        number_at(field_of(say(&target, "LEDGER.INFO b"), "entries")) < model.n_entries - model.trimmed;
    const char *compared = has_trimmed_more ? " $hash " : " $id ";
    ck_assert_str_eq(strstr(target.text, compared), strstr(chain_fields(), compared));
    expect(&probe, "-INUSE ...", "DEL b");
    expect(&probe, "-INUSE ...", "LEDGER.DROP b");
    expect(&probe, ":1", "LEDGER.DROP b FORCE");
    expect(&probe, ":0", "LEDGER.DROP b");
    probe_fini(&probe);
    probe = target;
    follow_retention();
    compare_journal(0);
    for (const struct transfer *t = model.transfers; t < model.transfers + model.n_transfers; t++) {
        reach(is_tombstone(t), "import with tombstones");
        reach(t->state == PENDING && t->first < model.trimmed, "import with a trimmed hold");
        LINE("LEDGER.GET b %s", t->id.text);
        model_get(t);
        compare();
    }
}

static const struct {
    void (*run)(void);
    unsigned per_mille;
    bool is_new;
} kinds[] = {
    {step_transfer, 270, false}, {step_retry, 90, false},  {step_post, 90, false},      {step_void, 25, false},
    {step_time, 120, false},     {step_open, 25, false},   {step_trim, 10, false},      {step_balances, 30, false},
    {step_history, 25, false},   {step_restart, 4, false}, {step_state, 40, true},      {step_limit, 15, true},
    {step_config, 8, true},      {step_consumer, 7, true}, {step_ack, 60, true},        {step_lookups, 90, true},
    {step_scan, 10, true},       {step_holds, 10, true},   {step_balance_at, 35, true}, {step_statement, 35, true},
    {step_import, 1, true},
};

static void run_history(void)
{
    memset(&model, 0, sizeof model);
    ledger_probe_init(&probe);
    probe.level = LEVEL_JOURNAL - 1;
    model.now_ms = probe.time_ms;
    model.dedup_ms = DAY_MS;
    random_state = history;
    cutoff_max_ms = 0;
    for (unsigned i = 0; i < 9; i += model.accounts[i].exists) {
        open_account(i);
    }
    while (model.n_entries == 0) {
        step_transfer();
    }
    for (step = 0; step < STEPS; step++) {
        const unsigned before = model.n_entries;
        unsigned kind = 0;
        probe.level = step < 300                        ? probe.level
                      : step < 500                      ? NEW_COMMANDS_LEVEL - 1
                      : step < 500 + history % 3 * 1500 ? NEW_COMMANDS_LEVEL
                                                        : STORE_LEVEL_MAX;
        if (probe.level == STORE_LEVEL_MAX && !model.has_chain_level) { /* any write extends the ledger */
            expect(&probe, ":0", "LEDGER.CONSUMER DESTROY b nobody");
            model.has_chain_level = true;
            model.has_terms = probe.level >= LEVEL_TERMS;
        }
        for (unsigned rest = draw(1000); rest >= kinds[kind].per_mille; kind++) {
            rest -= kinds[kind].per_mille;
        }
        if (!kinds[kind].is_new || has_new_commands()) {
            kinds[kind].run();
            follow_retention();
            compare_journal(before);
        }
    }
    probe_fini(&probe);
}

START_TEST(ledger_is_as_its_model)
{
    for (history = 0; history < HISTORIES; history++) {
        run_history();
    }
    for (size_t i = 0; i < sizeof goals / sizeof goals[0]; i++) {
        ck_assert_msg(reached[i], "no history reached: %s", goals[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_model");
    TCase *tcase = tcase_create("ledger_model");
    tcase_set_timeout(tcase, 30);
    tcase_add_test(tcase, ledger_is_as_its_model);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
