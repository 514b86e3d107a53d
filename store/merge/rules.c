#include "store/merge/rules.h"

#include <assert.h>
#include <math.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/guards/guard.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/plant.h"
#include "store/rdb/types.h"

#define ONE_WINNER (RULE_REGIONAL | RULE_CONDITIONAL)
/* A value for `rule.step`: only one argument names an element. */
#define ONLY (1u << 30)

/* --- Options ------------------------------------------------------------------------------------------------------ */

/* Reads the options of SET and MSETEX, from argv[i] on. */
static void read_set_options(struct rule *rule, const struct iovec *argv, unsigned argc, uint64_t i)
{
    static const char *const times[] = {"EX", "PX", "EXAT", "PXAT"};
    static const char *const comparisons[] = {"IFEQ", "IFNE", "IFDEQ", "IFDNE"};
    bool keeps_deadline = false;
    for (; i < argc; i++) {
        if (arg_is_one_of(argv[i], times, 4)) {
            i++;
        } else if (arg_is(argv[i], "XX")) {
            rule->flags |= RULE_CONDITIONAL;
        } else if (arg_is(argv[i], "NX")) {
            rule->flags |= ONE_WINNER;
        } else if (arg_is(argv[i], "GET")) {
            rule->flags |= RULE_REGIONAL;
        } else if (arg_is_one_of(argv[i], comparisons, 4)) {
            rule->flags |= ONE_WINNER;
            i++;
        } else if (arg_is(argv[i], "IFFILL")) {
            rule->follow = FOLLOW_REFUSED;
            return;
        } else {
            keeps_deadline = keeps_deadline || arg_is(argv[i], "KEEPTTL");
        }
    }
    rule->follow = keeps_deadline ? FOLLOW_EDIT : rule->follow;
}

static void refine_set(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    read_set_options(rule, argv, argc, 3);
}

static void refine_msetex(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    int64_t n;
    if (arg_integer(argv[1], &n) && n > 0 && n < argc) {
        read_set_options(rule, argv, argc, 2 + 2 * (uint64_t)n);
    }
}

static void refine_increx(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    static const char *const words[] = {"LBOUND", "UBOUND", "NX"};
    for (unsigned i = 2; i < argc; i++) {
        rule->flags |= arg_is_one_of(argv[i], words, 3) ? RULE_REGIONAL : 0u;
    }
}

static void refine_delex(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    (void)argv;
    rule->flags |= argc > 2 ? ONE_WINNER : 0u;
}

/* Without the option REPLACE, only the first of two concurrent writes may succeed, so the command needs one winner. */
static void read_replace(struct rule *rule, const struct iovec *argv, unsigned argc, unsigned i)
{
    while (i < argc && !arg_is(argv[i], "REPLACE")) {
        i++;
    }
    rule->flags |= i == argc ? ONE_WINNER : 0u;
}

static void refine_copy(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    read_replace(rule, argv, argc, 3);
}

/* Refuses to restore lists, streams and fields with deadlines. RESTORE itself refuses a damaged payload. */
static void refine_restore(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    const uint8_t *payload = argv[3].iov_base;
    read_replace(rule, argv, argc, 4);
    if (argv[3].iov_len > RDB_FOOTER_BYTES) {
        const uint8_t *footer = payload + argv[3].iov_len - RDB_FOOTER_BYTES;
        const struct rdb_type *type = rdb_type_find(payload[0], footer[0] | (unsigned)footer[1] << 8);
        if (type != NULL &&
            (type->kind == RDB_LIST || type->kind == RDB_STREAM || type->deadlines != RDB_NO_DEADLINES)) {
            rule->follow = FOLLOW_REFUSED;
        }
    }
}

static void refine_sort(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    rule->follow = store_command_stored_key(argv, argc, 2) > 0 ? FOLLOW_REFUSED : FOLLOW_NOTHING;
}

/* Reads the options of ZADD, ZINCRBY and GEOADD. A member is the last of `step` arguments. */
static void refine_zadd(struct rule *rule, const struct iovec *argv, unsigned argc)
{
    unsigned i = 2;
    double by;
    for (; i < argc; i++) {
        if (arg_is(argv[i], "NX")) {
            rule->flags |= ONE_WINNER;
        } else if (arg_is(argv[i], "XX")) {
            rule->flags |= RULE_CONDITIONAL;
        } else if (arg_is(argv[i], "GT") || arg_is(argv[i], "LT")) {
            rule->flags |= RULE_CONDITIONAL;
            rule->order = arg_is(argv[i], "GT") ? ORDER_HIGHEST : ORDER_LOWEST;
        } else if (arg_is(argv[i], "INCR")) {
            rule->follow = FOLLOW_COUNT;
        } else if (!arg_is(argv[i], "CH")) {
            break;
        }
    }
    rule->first = i + rule->step - 1;
    if (rule->follow == FOLLOW_COUNT && i < argc && number_parse_double(argv[i], &by) && isinf(by)) {
        rule->follow = FOLLOW_REFUSED; /* no later increment or reset could undo an infinite increment */
    }
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

/* A write without a row is refused, unless it is an internal command. */
static const struct row {
    const char *names; /* command names, each followed by a space */
    struct rule rule;
    void (*refine)(struct rule *rule, const struct iovec *argv, unsigned argc);
} rows[] = {
    {"", {.follow = FOLLOW_REFUSED}, NULL},
    {"cancelfills ", {.follow = FOLLOW_NOTHING}, NULL},
    /* Strings */
    {"set ", {.follow = FOLLOW_REPLACE}, refine_set},
    {"msetex ", {.follow = FOLLOW_REPLACE}, refine_msetex},
    {"setex psetex mset ", {.follow = FOLLOW_REPLACE}, NULL},
    {"setnx msetnx getset ", {.follow = FOLLOW_REPLACE, .flags = ONE_WINNER}, NULL},
    {"append setrange ", {.follow = FOLLOW_EDIT, .flags = RULE_CONDITIONAL}, NULL},
    {"incr decr incrby decrby ", {.follow = FOLLOW_COUNT, .flags = RULE_CONDITIONAL | RULE_BOUNDED}, NULL},
    {"incrbyfloat ", {.follow = FOLLOW_COUNT, .flags = RULE_CONDITIONAL}, NULL},
    {"increx ", {.follow = FOLLOW_COUNT, .flags = RULE_CONDITIONAL}, refine_increx},
    /* Keys */
    {"del unlink ", {.follow = FOLLOW_DELETE, .flags = RULE_BOUNDED}, NULL},
    {"delex ", {.follow = FOLLOW_DELETE, .flags = RULE_BOUNDED}, refine_delex},
    {"getdel ", {.follow = FOLLOW_DELETE, .flags = RULE_BOUNDED | RULE_REGIONAL}, NULL},
    {"delifeq ", {.follow = FOLLOW_DELETE, .flags = RULE_BOUNDED | ONE_WINNER}, NULL},
    {"lockstep.evict ", {.follow = FOLLOW_EVICT, .flags = RULE_BOUNDED | RULE_CONDITIONAL}, NULL},
    {"flushdb flushall ", {.follow = FOLLOW_FLUSH}, NULL},
    {"expire pexpire expireat pexpireat persist getex ",
     {.follow = FOLLOW_DEADLINE, .flags = RULE_BOUNDED | RULE_CONDITIONAL},
     NULL},
    {"copy ", {.follow = FOLLOW_REPLACE, .flags = RULE_CONDITIONAL}, refine_copy},
    {"restore ", {.follow = FOLLOW_REPLACE}, refine_restore},
    {"sort ", {.follow = FOLLOW_NOTHING}, refine_sort},
    {"sdiffstore sinterstore sunionstore zdiffstore zinterstore zunionstore zrangestore geosearchstore georadius "
     "georadiusbymember lockstep.put ",
     {.follow = FOLLOW_REPLACE},
     NULL},
    /* Hashes */
    {"hset hmset ", {FOLLOW_PUT, 0, KEYSPACE_HASH, 2, 2, ORDER_LAST}, NULL},
    {"hsetnx ", {FOLLOW_PUT, ONE_WINNER, KEYSPACE_HASH, 2, ONLY, ORDER_LAST}, NULL},
    {"hincrby hincrbyfloat ", {FOLLOW_COUNT, 0, KEYSPACE_HASH, 2, ONLY, ORDER_LAST}, NULL},
    {"hdel ", {FOLLOW_REMOVE, RULE_CONDITIONAL, KEYSPACE_HASH, 2, 1, ORDER_LAST}, NULL},
    {"hgetdel ", {FOLLOW_REMOVE, ONE_WINNER, KEYSPACE_HASH, 4, 1, ORDER_LAST}, NULL},
    /* Sets */
    {"sadd ", {FOLLOW_PUT, 0, KEYSPACE_SET, 2, 1, ORDER_LAST}, NULL},
    {"srem ", {FOLLOW_REMOVE, RULE_CONDITIONAL, KEYSPACE_SET, 2, 1, ORDER_LAST}, NULL},
    {"smove ", {FOLLOW_MOVE, ONE_WINNER, KEYSPACE_SET, 3, ONLY, ORDER_LAST}, NULL},
    {"spop ", {.follow = FOLLOW_POP, .flags = ONE_WINNER, .type = KEYSPACE_SET}, NULL},
    /* Sorted sets */
    {"zadd ", {FOLLOW_PUT, 0, KEYSPACE_ZSET, 0, 2, ORDER_LAST}, refine_zadd},
    {"zincrby ", {FOLLOW_COUNT, 0, KEYSPACE_ZSET, 0, 2, ORDER_LAST}, refine_zadd},
    {"geoadd ", {FOLLOW_PUT, 0, KEYSPACE_ZSET, 0, 3, ORDER_LAST}, refine_zadd},
    {"zrem ", {FOLLOW_REMOVE, RULE_CONDITIONAL, KEYSPACE_ZSET, 2, 1, ORDER_LAST}, NULL},
    {"zremrangebyrank zremrangebyscore zremrangebylex ",
     {.follow = FOLLOW_POP, .flags = RULE_CONDITIONAL, .type = KEYSPACE_ZSET},
     NULL},
    {"zpopmin zpopmax zmpop bzpopmin bzpopmax bzmpop ",
     {.follow = FOLLOW_POP, .flags = ONE_WINNER, .type = KEYSPACE_ZSET},
     NULL},
};
enum { ROW_REFUSED, ROW_NOTHING };

void rules_index(uint8_t index[COMMAND_NUMBERS])
{
    for (unsigned number = 0; number < COMMAND_NUMBERS; number++) {
        const struct store_command *command = command_by_number(number);
        const unsigned flags = command != NULL ? command->flags : 0;
        const bool writes_keys = (flags & (COMMAND_WRITE | COMMAND_INTERNAL | COMMAND_SCRIPT)) == COMMAND_WRITE;
        index[number] = writes_keys ? ROW_REFUSED : ROW_NOTHING;
    }
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (const char *name = rows[i].names; *name != '\0'; name = strchr(name, ' ') + 1) {
            const struct store_command *command = store_command_find(name, strcspn(name, " "));
            assert(command != NULL);
            index[command->number] = (uint8_t)i;
        }
    }
}

struct rule rule_of(const struct merge *merge, const struct store_request *request)
{
    const struct row *row = &rows[merge->rules[request->command->number]];
    struct rule rule = row->rule;
    if (row->refine != NULL) {
        row->refine(&rule, request->argv, request->argc);
    }
    return rule;
}

/* --- Refusals ----------------------------------------------------------------------------------------------------- */

struct check {
    const struct merge *merge;
    unsigned flags;
    const char *error;
    struct written written;
    bool has_bounded; /* among the keys that check_regional_cb has seen */
};

static void check_regional_cb(void *ctx, struct iovec name, unsigned use)
{
    struct check *check = ctx;
    const unsigned rules = merge_rules(check->merge, name);
    (void)use;
    check->has_bounded = check->has_bounded || (rules & STORE_MERGE_BOUNDED) != 0;
    if (check->error == NULL && (rules & STORE_MERGE_REGIONAL) == 0) {
        check->error = STORE_REGIONAL;
    }
}

static void check_written_cb(void *ctx, struct iovec name, unsigned use)
{
    struct check *check = ctx;
    if (!key_is_written(use) || check->error != NULL) {
        return;
    }
    const unsigned rules = merge_rules(check->merge, name);
    check->written = (struct written){.n = check->written.n + 1, .name = name, .rules = rules};
    if (name.iov_len > MERGED_NAME_BYTES_MAX) {
        check->error = "ERR the key is too long for a merge prefix";
    } else if ((check->flags & RULE_BOUNDED) == 0 && (rules & STORE_MERGE_BOUNDED) != 0) {
        check->error = STORE_NOMERGE_BOUNDED;
    } else if ((check->flags & RULE_REGIONAL) != 0 && (rules & STORE_MERGE_REGIONAL) == 0 &&
               !STORE_PLANT(STORE_PLANT_MERGE_ONE_WINNER)) {
        check->error = STORE_REGIONAL;
    }
}

const char *rule_refusal(const struct merge *merge, const struct rule *rule, const struct store_request *request,
                         struct written *written)
{
    struct check check = {.merge = merge, .flags = rule->flags};
    if (rule->follow == FOLLOW_REFUSED) {
        return STORE_NOMERGE;
    }
    if (rule->follow != FOLLOW_NOTHING) {
        (void)store_command_keys(request->command, request->argv, request->argc, check_written_cb, &check);
    }
    *written = check.written;
    return check.error;
}

static bool is_guard(const struct store_request *one)
{
    return one->command != NULL &&
           (one->command->flags & (COMMAND_GUARD | COMMAND_WRITE)) == (COMMAND_GUARD | COMMAND_WRITE);
}

/* Returns the error that refuses one command, or NULL. The rule flags in `waived` are ignored. */
static const char *command_refusal(const struct merge *merge, struct store_request one, unsigned waived)
{
    if (one.command != NULL) {
        one.command = store_command_guarded(one.command, &one.argv, &one.argc);
    }
    if (one.command == NULL || (one.command->flags & COMMAND_GUARD) != 0 ||
        !store_command_arity_ok(one.command, one.argc)) {
        return NULL; /* the command fails anyway, or is the guard of a transaction */
    }
    struct rule rule = rule_of(merge, &one);
    rule.flags &= ~waived;
    return rule_refusal(merge, &rule, &one, &(struct written){0});
}

static bool is_only_idmp(const struct store_request *one)
{
    struct guard guard;
    unsigned at;
    return guard_read(&guard, one->argv, one->argc, 0, &at) == NULL && guard.has_idmp && guard.n_conditions == 0;
}

/* One region decides a decrement, out of its own share. So IDMP makes it safe to retry there, together with whatever
 * else the request writes. */
static const char *guards_refusal(const struct merge *merge, const struct store_request *request)
{
    struct check check = {.merge = merge};
    bool has_conditions = false;
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        has_conditions = has_conditions || (is_guard(&one) && !is_only_idmp(&one));
        if (one.command != NULL) {
            (void)store_command_keys(one.command, one.argv, one.argc, check_regional_cb, &check);
        }
    }
    return check.has_bounded && !has_conditions && merge->store->running.level >= LEVEL_BOUNDED_IDMP ? NULL
                                                                                                     : check.error;
}

const char *rules_refusal(const struct merge *merge, const struct store_request *request)
{
    struct check check = {.merge = merge};
    const unsigned n = store_request_count(request);
    bool is_guarded = false;
    for (unsigned i = 0; i < n && check.error == NULL; i++) {
        const struct store_request one = store_request_at(request, i);
        is_guarded =
            is_guarded || (is_guard(&one) && (request->command == NULL || !store_guard_reads(one.argv, one.argc)));
        check.error = command_refusal(merge, one, 0);
    }
    if (is_guarded && check.error == NULL) {
        check.error = guards_refusal(merge, request);
    }
    for (unsigned i = 0; i < request->n_watches; i++) {
        check_regional_cb(&check, request->watches[i].key, 0);
    }
    return check.error;
}

const char *store_merge_refusal(const struct store *store, const struct store_request *request)
{
    return store->merge != NULL ? rules_refusal(store->merge, request) : NULL;
}

const char *store_merge_regional_refusal(const struct store *store, const struct store_request *command)
{
    return store->merge != NULL ? command_refusal(store->merge, *command, RULE_REGIONAL) : NULL;
}

/* --- Growth ------------------------------------------------------------------------------------------------------- */

/* The size of the versions that one write adds to a cell, with the number that a counter's assignment then stores. */
#define CELL_BYTES 96u
/* How much a copied collection may grow by its cells: an element of 2 bytes gets a cell of 15, and its name again. */
#define COPIED_TIMES 9u

static void count_written_cb(void *ctx, struct iovec name, unsigned use)
{
    uint64_t *bytes = ctx;
    *bytes += key_is_written(use) ? 2 * (KEYSPACE_KEY_BYTES + 1 + name.iov_len) + CELL_BYTES : 0;
}

uint64_t merge_growth(const struct store *store, const struct store_request *request, uint64_t growth)
{
    if (store->merge == NULL || growth == 0 || (request->command->flags & COMMAND_GUARD) != 0 ||
        !store_command_arity_ok(request->command, request->argc)) {
        return 0;
    }
    const struct rule rule = rule_of(store->merge, request);
    const bool copies = request->command->keys[1].use != 0 || request->command->id == COMMAND_ID_RESTORE;
    uint64_t bytes = rule.follow == FOLLOW_REPLACE && copies ? COPIED_TIMES * growth : 0;
    if (rule.follow == FOLLOW_REFUSED || rule.follow == FOLLOW_NOTHING) {
        return 0;
    }
    (void)store_command_keys(request->command, request->argv, request->argc, count_written_cb, &bytes);
    for (unsigned i = rule.first; rule.step > 0 && i < request->argc; i += rule.step) {
        bytes += request->argv[i].iov_len + CELL_BYTES / 4;
    }
    /* A float that is incremented may be stored three times: as the assignment, as the hint, and in the body. */
    return bytes + (rule.follow == FOLLOW_COUNT ? CELL_BYTES + 2 * growth : 0);
}
