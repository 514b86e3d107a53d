#include "tests/sim/merge/workload.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/arg.h"
#include "store/eviction.h"

#define COUNTER_BITS 16u
#define PAIR 3u
#define LOOSE_KEYS 3u
#define CHURNED_KEYS 12u

static unsigned draw(struct merge_workload *w, unsigned n)
{
    return (unsigned)sim_random_below(&w->random, n);
}

/* Appends `pattern`, with `number` in place of each #. */
static void append(char text[MERGE_LINE_BYTES], const char *pattern, uint64_t number)
{
    size_t len = strlen(text);

    for (; *pattern != '\0'; pattern++) {
        if (*pattern == '#') {
            len += (size_t)snprintf(text + len, MERGE_LINE_BYTES - len, "%" PRIu64, number);
        } else {
            text[len++] = *pattern;
        }
    }
    text[len] = '\0';
}

static void count_in(struct merge_op *op, struct merge_count *count, uint64_t amount)
{
    op->count = count;
    op->amount = amount;
    count->possible += amount;
}

/* --- Counters ----------------------------------------------------------------------------------------------------- */

static const struct {
    const char *read, *adds[2];
} counters[MERGE_COUNTERS] = {
    {"GET u:count", {"INCRBY u:count #", "EVAL return`redis.call('incrby',KEYS[1],ARGV[1]) 1 u:count #"}},
    {"HGET d:counts n", {"HINCRBY d:counts n #", "HINCRBY d:counts n #"}},
    {"ZSCORE u:scores n", {"ZINCRBY u:scores # n", "ZADD u:scores INCR # n"}},
    [PAIR] = {"GET u:{p}left",
              {"INCRBY u:{p}right #\nINCRBY u:{p}left #",
               "EVAL redis.call('incrby',KEYS[1],ARGV[1])`return`redis.call('incrby',KEYS[2],ARGV[1]) 2 u:{p}right "
               "u:{p}left #"}},
};

static uint64_t part_of(int64_t value, unsigned region)
{
    return (uint64_t)value >> (COUNTER_BITS * region) & ((1u << COUNTER_BITS) - 1);
}

static void choose_counter(struct merge_workload *w, struct merge_op *op)
{
    op->subject = draw(w, MERGE_COUNTERS);
    memcpy(op->floor, w->counters[op->subject].shown[op->region], sizeof op->floor);
    if (draw(w, 2) == 0) {
        append(op->lines, counters[op->subject].read, 0);
        return;
    }
    append(op->lines, counters[op->subject].adds[draw(w, 2)], UINT64_C(1) << (COUNTER_BITS * op->region));
    count_in(op, &w->counters[op->subject].added[op->region], 1);
    op->floor[op->region]++;
}

static void counter_replied(struct merge_workload *w, const struct merge_op *op, const struct sim_reply *reply)
{
    const int64_t value = merge_number(reply, reply->n - 1);
    uint64_t *shown = w->counters[op->subject].shown[op->region];

    w->checked++;
    for (unsigned r = 0; r < MERGE_REGIONS; r++) {
        struct merge_count *added = &w->counters[op->subject].added[r];
        const uint64_t part = part_of(value, r);
        shown[r] = part > shown[r] ? part : shown[r];
        added->acknowledged += op->count == added;
        if (part < op->floor[r] || part > added->possible || (r == op->region && shown[r] < added->acknowledged)) {
            sim_world_violation(w->world, "linearizable in a region",
                                "%c answers \"%.60s\" with %" PRIu64 " increments of %c, not with %" PRIu64
                                " to %" PRIu64,
                                'a' + op->region, op->lines, part, 'a' + r, op->floor[r], added->possible);
        }
    }
}

static void check_counters(struct merge_workload *w, struct store *store)
{
    for (unsigned i = 0; i < MERGE_COUNTERS * MERGE_REGIONS; i++) {
        const unsigned counter = i / MERGE_REGIONS, r = i % MERGE_REGIONS;
        const struct merge_count *added = &w->counters[counter].added[r];
        const uint64_t part = part_of(merge_read_number(store, counters[counter].read), r);
        if (part < w->counters[counter].shown[r][r] || part > added->possible) {
            sim_world_violation(w->world, "exact counters",
                                "\"%s\" ends with %" PRIu64 " increments of %c, not with %" PRIu64 " to %" PRIu64,
                                counters[counter].read, part, 'a' + r, w->counters[counter].shown[r][r],
                                added->possible);
        }
    }
}

/* "An expired key comes back if another region had extended it, unless it was evicted meanwhile"
 * (docs/reference/merge.md).
 * During a cut, expired keys are evicted under any policy. */
static void wrote_cb(void *ctx, const struct iovec *argv, unsigned argc)
{
    static const char brief[] = ":brief"; /* between the prefix's letter and the item's number */
    struct merge_workload *w = ((struct merge_watch *)ctx)->owner;
    uint64_t i;

    if (argc < 2 || !arg_is(argv[0], STORE_EVICT_COMMAND) || argv[1].iov_len <= sizeof brief) {
        return;
    }
    char *name = argv[1].iov_base;
    if (memcmp(name + 1, brief, sizeof brief - 1) == 0 &&
        arg_digits((struct iovec){name + sizeof brief, argv[1].iov_len - sizeof brief}, &i) && i < w->n_items) {
        w->items[i].deleted.possible++;
    }
}

/* The bound has room for the grace, and for writes in flight. Eviction may lag by more than these small limits. */
static void check_memory(const struct merge_watch *watch)
{
    const struct merge_workload *w = watch->owner;
    const uint64_t bytes = store_memory(watch->witness->store), limit = w->config.memory_bytes;

    if (limit != 0 && w->config.ballast != MERGE_BALLAST_EVICTED && bytes > limit + limit / 2) {
        sim_world_violation(w->world, "memory", "%c holds %" PRIu64 " bytes, and maxmemory is %" PRIu64,
                            'a' + watch->region, bytes, limit);
    }
}

static void count_moves(struct merge_watch *watch)
{
    const struct store *store = watch->witness->store;
    const enum store_move_stage stage = store_is_sharded(store) ? store_move(store)->stage : STORE_MOVE_NONE;

    watch->owner->moves_given += stage != watch->stage && stage == STORE_MOVE_GIVEN;
    watch->owner->moves_aborted += stage != watch->stage && stage == STORE_MOVE_ABORTED;
    watch->stage = stage;
}

static void settled_cb(void *ctx)
{
    struct merge_watch *watch = ctx;
    struct store *store = watch->witness->store;
    const int64_t left = merge_read_number(store, "GET u:{p}left"), right = merge_read_number(store, "GET u:{p}right");
    struct store_merge_info info;

    check_memory(watch);
    count_moves(watch);
    if (left == right || (store_is_sharded(store) && store_slot_state(store, key_slot("p", 1)) != STORE_SLOT_OPEN)) {
        return;
    }
    store_merge_info(store, &info);
    if (info.n_contexts == 0) {
        sim_world_violation(watch->owner->world, "whole transactions",
                            "%c has half of a transaction outside of a comparison: %" PRIx64 " and %" PRIx64,
                            'a' + watch->region, (uint64_t)left, (uint64_t)right);
    }
}

void merge_workload_watch(struct merge_workload *w, unsigned region, struct sim_witness *witness)
{
    struct merge_watch *watch = &w->watches[w->n_watches++];

    *watch = (struct merge_watch){w, witness, region, STORE_MOVE_NONE};
    witness->hooks = (struct sim_witness_hooks){watch, wrote_cb, settled_cb};
}

/* --- Items -------------------------------------------------------------------------------------------------------- */

/* `exists`, `remove` and `touch` reply 1 or 0. Shapes that expire come last. */
static const struct shape {
    const char *create, *exists, *remove, *touch;
    bool expires;
} shapes[] = {
    {"SET u:key# v", "EXISTS u:key#", "DEL u:key#", "EXPIRE u:key# 9000000", false},
    {"HSET u:hash f# v", "HEXISTS u:hash f#", "HDEL u:hash f#", NULL, false},
    {"SADD u:set m#", "SISMEMBER u:set m#", "SREM u:set m#", NULL, false},
    {"ZADD u:zset # m#", "ZCOUNT u:zset # #", "ZREM u:zset m#", NULL, false},
    {"HSET d:session# user #", "EXISTS d:session#", "DEL d:session#",
     "EVAL if`redis.call('exists',KEYS[1])==0`then`return`0`end`redis.call('hset',KEYS[1],'seen',1)`return`1 1 "
     "d:session#",
     false},
    {"SET u:brief# v PX 300", "EXISTS u:brief#", "DEL u:brief#", "EXPIRE u:brief# 9000", true},
    {"SADD d:brief# m\nPEXPIRE d:brief# 600", "EXISTS d:brief#", "DEL d:brief#", "PERSIST d:brief#", true},
};
#define SHAPES (sizeof shapes / sizeof shapes[0])
#define LASTING_SHAPES 5u

static void choose_item(struct merge_workload *w, struct merge_op *op)
{
    const unsigned choice = draw(w, 10);

    if (w->n_items == 0 || (choice < 2 && w->n_items < MERGE_ITEMS_MAX)) {
        struct merge_item *item = &w->items[op->subject = w->n_items++];
        item->shape = draw(w, w->config.has_deadlines ? SHAPES : LASTING_SHAPES);
        append(op->lines, shapes[item->shape].create, op->subject);
        count_in(op, &item->created, 1);
        return;
    }
    op->subject = w->n_items - 1 - draw(w, w->n_items > 6 && draw(w, 2) == 0 ? 6 : w->n_items);
    struct merge_item *item = &w->items[op->subject];
    const struct shape *shape = &shapes[item->shape];
    op->was_seen = item->was_seen[op->region];
    op->was_gone = item->is_gone[op->region];
    if (choice < 4) {
        append(op->lines, shape->remove, op->subject);
        count_in(op, &item->deleted, 1);
    } else if (choice < 7 && shape->touch != NULL) {
        append(op->lines, shape->touch, op->subject);
        count_in(op, &item->extended, 1);
        item->deleted.possible += w->config.ballast == MERGE_BALLAST_EVICTED && (item->shape == 0 || shape->expires);
    } else {
        append(op->lines, shape->exists, op->subject);
    }
}

static void item_replied(struct merge_workload *w, const struct merge_op *op, const struct sim_reply *reply)
{
    struct merge_item *item = &w->items[op->subject];
    const bool exists = op->count == &item->created || merge_number(reply, 0) != 0;
    const bool is_missed = !exists && op->was_seen && !shapes[item->shape].expires;

    w->checked++;
    if (exists && op->was_gone) {
        sim_world_violation(w->world, "deleted stays deleted", "%c finds a deleted item: %.60s", 'a' + op->region,
                            op->lines);
    }
    if (is_missed && item->deleted.possible == 0) {
        sim_world_violation(w->world, "no write is lost", "%c misses an item that it had: %.60s", 'a' + op->region,
                            op->lines);
    }
    if (op->count != NULL) {
        op->count->acknowledged += exists;
    }
    item->was_seen[op->region] |= exists;
    item->is_gone[op->region] |= is_missed || (exists && op->count == &item->deleted);
}

static void check_items(struct merge_workload *w, struct store *store)
{
    for (unsigned i = 0; i < w->n_items; i++) {
        const struct merge_item *item = &w->items[i];
        const bool expires = shapes[item->shape].expires;
        const bool is_kept = !expires || (item->extended.acknowledged > 0 && w->config.waits_for_regions);
        char line[MERGE_LINE_BYTES] = "";
        append(line, shapes[item->shape].exists, i);
        if (merge_read_number(store, line) == 0) {
            if (item->created.acknowledged > 0 && item->deleted.possible == 0 && is_kept) {
                sim_world_violation(w->world, "no write is lost", "\"%s\" ends with 0", line);
            }
        } else if (item->created.possible == 0 || item->deleted.acknowledged > 0 ||
                   (expires && item->extended.possible == 0)) {
            sim_world_violation(w->world, "deleted stays deleted", "\"%s\" ends with 1", line);
        }
    }
}

/* --- Stocks ------------------------------------------------------------------------------------------------------- */

/* More is asked for than there is. */
static void choose_stock(struct merge_workload *w, struct merge_op *op)
{
    const bool adds = draw(w, 6) == 0;
    const unsigned amount = 1 + draw(w, adds ? 12 : 3);

    op->subject = draw(w, MERGE_STOCKS);
    op->refusals = adds ? "" : "NOFUNDS TRYAGAIN";
    append(op->lines, adds ? "INCRBY b:stock#" : "DECRBY b:stock#", op->subject);
    append(op->lines, " #", amount);
    count_in(op, adds ? &w->stocks[op->subject].added : &w->stocks[op->subject].spent, amount);
}

static void stock_replied(struct merge_workload *w, const struct merge_op *op, const struct sim_reply *reply)
{
    const struct merge_count *added = &w->stocks[op->subject].added, *spent = &w->stocks[op->subject].spent;

    op->count->acknowledged += op->amount;
    w->sold += op->count == spent ? op->amount : 0;
    if (spent->acknowledged > added->possible || merge_number(reply, 0) < 0) {
        sim_world_violation(w->world, "never oversold",
                            "%c answers \"%s\" with %" PRId64 ": %" PRIu64 " of %" PRIu64 " units are spent",
                            'a' + op->region, op->lines, merge_number(reply, 0), spent->acknowledged, added->possible);
    }
}

static void check_stocks(struct merge_workload *w, struct store *store)
{
    for (unsigned i = 0; i < MERGE_STOCKS; i++) {
        const int64_t least = (int64_t)w->stocks[i].added.acknowledged - (int64_t)w->stocks[i].spent.possible;
        const int64_t most = (int64_t)w->stocks[i].added.possible - (int64_t)w->stocks[i].spent.acknowledged;
        char line[MERGE_LINE_BYTES] = "";
        append(line, "GET b:stock#", i);
        const int64_t value = merge_read_number(store, line);
        if (value < 0 || value < least || value > most) {
            sim_world_violation(w->world, "exact counters",
                                "\"%s\" ends with %" PRId64 ", not with %" PRId64 " to %" PRId64, line, value, least,
                                most);
        }
    }
}

/* --- Shops and ballast -------------------------------------------------------------------------------------------- */

static void choose_shop(struct merge_workload *w, struct merge_op *op)
{
    w->shop_is_busy[op->region] = true;
    op->refusals = "TRYAGAIN";
    restock_choose(&w->shops[op->region], &w->random, op->lines);
}

static void shop_replied(struct merge_workload *w, const struct merge_op *op, const struct sim_reply *reply)
{
    w->checked++;
    restock_replied(&w->shops[op->region], w->world, op->lines, merge_number(reply, reply->n - 1));
}

static void choose_ballast(struct merge_workload *w, struct merge_op *op)
{
    const bool churns = w->config.ballast == MERGE_BALLAST_CHURNS;
    const unsigned key = churns ? draw(w, CHURNED_KEYS) : w->n_ballast++;

    if (churns && draw(w, 6) == 0) {
        append(op->lines, "DEL u:ballast#", key);
        return;
    }
    append(op->lines, "SETRANGE u:ballast#", key);
    append(op->lines, " # x", MERGE_BALLAST_BYTES / (w->config.ballast == MERGE_BALLAST_GROWS ? 3 : 1));
    append(op->lines, w->config.ballast == MERGE_BALLAST_EVICTED ? "\nEXPIRE u:ballast# 9000000" : "", key);
}

/* --- The rest ----------------------------------------------------------------------------------------------------- */

static void append_loose_key(char text[MERGE_LINE_BYTES], unsigned key)
{
    append(text, key % 2 == 0 ? " u:loose# " : " d:loose# ", key);
}

/* A final ~ stands for a value that is larger than small commands of the merger, and than small queues. */
static void append_loose(struct merge_workload *w, struct merge_op *op, bool may_be_large)
{
    static const char *const writes[][2] = {{"SET", "#"},          {"SET", "text# PX 400"}, {"SET", "~"},
                                            {"INCRBY", "#"},       {"DECRBY", "#"},         {"INCRBYFLOAT", "0.#"},
                                            {"APPEND", "#"},       {"HSET", "f# 7 f0 x"},   {"HSET", "f# ~"},
                                            {"HINCRBY", "f# 1"},   {"HDEL", "f# f0"},       {"SADD", "m# m0"},
                                            {"SREM", "m# m0"},     {"ZADD", "# m1 1 m#"},   {"ZADD", "GT # m1"},
                                            {"ZINCRBY", "1.5 m#"}, {"ZREM", "m# m1"},       {"PEXPIRE", "2#0"},
                                            {"EXPIRE", "900#"},    {"PERSIST", ""},         {"DEL", ""},
                                            {"DEL", ""},           {"UNLINK", ""}};
    const char *const *write = writes[draw(w, sizeof writes / sizeof writes[0])];

    append(op->lines, write[0], 0);
    append_loose_key(op->lines, draw(w, LOOSE_KEYS));
    append(op->lines, write[1], draw(w, 4));
    char *last = op->lines + strlen(op->lines) - 1;
    if (*last == '~' && may_be_large) {
        const unsigned len = 200 + draw(w, 500);
        memset(last, 'A' + (int)op->region, len);
        last[len] = '\0';
    } else if (*last == ' ') {
        *last = '\0';
    }
}

static void choose_loose(struct merge_workload *w, struct merge_op *op)
{
    op->refusals = "WRONGTYPE ERR";
    append_loose(w, op, true);
    for (unsigned more = draw(w, 4) == 0 ? 2 : 0; more > 0; more--) {
        append(op->lines, "\n", 0);
        append_loose(w, op, false);
    }
}

static uint64_t loose_hash(struct store *store, unsigned key)
{
    static const char *const reads[][2] = {{"MGET", "u:none"},
                                           {"HMGET", "f0 f1 f2 f3"},
                                           {"SMISMEMBER", "m0 m1 m2 m3"},
                                           {"ZRANGE", "0 -1 WITHSCORES"},
                                           {"PEXPIRETIME", ""}};
    struct sim_reply reply;
    uint64_t hash = 0;

    sim_reply_init(&reply);
    for (unsigned i = 0; i < sizeof reads / sizeof reads[0]; i++) {
        char line[MERGE_LINE_BYTES] = "";
        append(line, reads[i][0], 0);
        append_loose_key(line, key);
        append(line, reads[i][1], 0);
        line[strlen(line) - (reads[i][1][0] == '\0')] = '\0';
        merge_read(store, line, &reply);
        hash = hash * 31 + reply.hash;
    }
    sim_reply_fini(&reply);
    return hash;
}

/* --- All of them -------------------------------------------------------------------------------------------------- */

enum { KIND_SHOP = 4, KIND_BALLAST };

static const struct {
    unsigned share;
    void (*choose)(struct merge_workload *w, struct merge_op *op);
    void (*replied)(struct merge_workload *w, const struct merge_op *op, const struct sim_reply *reply);
} kinds[] = {{30, choose_counter, counter_replied},
             {38, choose_item, item_replied},
             {10, choose_stock, stock_replied},
             {22, choose_loose, NULL},
             [KIND_SHOP] = {0, choose_shop, shop_replied},
             [KIND_BALLAST] = {0, choose_ballast, NULL}};

static bool only_deletes(const char *lines)
{
    static const char *const words[] = {"DEL ", "UNLINK ", "HDEL ", "SREM ", "ZREM "};
    bool deletes = false;

    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        deletes = deletes || strncmp(lines, words[i], strlen(words[i])) == 0;
    }
    return deletes && strchr(lines, '\n') == NULL;
}

void merge_workload_init(struct merge_workload *w, struct sim_world *world)
{
    *w = (struct merge_workload){.config = {.has_deadlines = true, .waits_for_regions = true},
                                 .world = world,
                                 .random = sim_random_fork(&world->random, 501)};
    for (unsigned r = 0; r < MERGE_REGIONS; r++) {
        w->shops[r] = (struct restock){.region = r, .resets = true, .separator = "\n"};
    }
}

void merge_workload_choose(struct merge_workload *w, struct merge_op *op)
{
    *op = (struct merge_op){.region = op->region, .refusals = ""};
    for (unsigned left = draw(w, 100); left >= kinds[op->kind].share; op->kind++) {
        left -= kinds[op->kind].share;
    }
    if (w->config.ballast != MERGE_BALLAST_NONE && draw(w, 2) == 0) {
        op->kind = KIND_BALLAST;
    } else if (w->config.has_shops && !w->shop_is_busy[op->region] && draw(w, 3) == 0) {
        op->kind = KIND_SHOP;
    }
    kinds[op->kind].choose(w, op);
    op->may_lack_memory = w->config.ballast != MERGE_BALLAST_NONE && !only_deletes(op->lines);
}

void merge_workload_ended(struct merge_workload *w, const struct merge_op *op, enum merge_outcome outcome,
                          const struct sim_reply *reply)
{
    if (op->kind == KIND_SHOP) {
        w->shop_is_busy[op->region] = false;
        if (outcome == MERGE_UNKNOWN) {
            restock_forget(&w->shops[op->region]);
        }
    }
    if (outcome == MERGE_FAILED && op->count != NULL) {
        op->count->possible -= op->amount;
    } else if (outcome == MERGE_OK && kinds[op->kind].replied != NULL) {
        kinds[op->kind].replied(w, op, reply);
    }
}

void merge_workload_check(struct merge_workload *w, struct store *const stores[MERGE_REGIONS])
{
    for (unsigned r = 0; r < MERGE_REGIONS; r++) {
        check_counters(w, stores[r]);
        check_items(w, stores[r]);
        check_stocks(w, stores[r]);
        for (unsigned key = 0; key < LOOSE_KEYS && r > 0 && w->config.has_deadlines; key++) {
            if (loose_hash(stores[r], key) != loose_hash(stores[0], key)) {
                sim_world_violation(w->world, "convergence", "a and %c show other values of the key loose%u", 'a' + r,
                                    key);
            }
        }
    }
}
