/* Union, intersection and difference of sorted sets. Sets take part too: their members have the score 1. The result is
 * always made as a sorted set. Whatever the keys are, the work grows with the number of their members, and not with its
 * product with the number of keys. */
#include <math.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/merge_sort.h"
#include "store/commands/number.h"
#include "store/commands/repeats.h"
#include "store/entry/allocate.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/keyspace.h"
#include "store/value/set.h"
#include "store/value/zset.h"

enum operation { UNION, INTERSECTION, DIFFERENCE };
enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX, AGGREGATE_COUNT /* the sum of the weights */ };

struct source {
    struct value value;
    unsigned number; /* its position among the key arguments */
    bool has_scores;
    double weight;
};

struct algebra {
    struct store_call *call;
    enum operation operation;
    enum aggregate aggregate;
    bool with_scores;
    bool stores;    /* the result is stored, not replied */
    bool counts;    /* only the result's members are counted */
    uint64_t limit; /* stop counting at this number */
    struct source *sources;
    unsigned n;
    struct value_change result;
    uint64_t bytes_max; /* size limit of the result */
    uint64_t found;     /* members of the result so far */
};

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

/* Parses the number of keys at argv[`at`]. Returns false after replying an error. */
static bool parse_count(struct algebra *algebra, unsigned at)
{
    struct store_call *call = algebra->call;
    int64_t n;
    if (!arg_integer(call->argv[at], &n)) {
        reply_not_integer(call);
    } else if (n < 1) {
        reply_error(call, "ERR at least 1 input key is needed for '%s' command", call->command->name);
    } else if (n > (int64_t)(call->argc - at - 1)) {
        reply_syntax_error(call);
    } else {
        algebra->n = (unsigned)n;
        return true;
    }
    return false;
}

static bool open_source(struct store_call *call, struct iovec name, struct source *source)
{
    const struct key *key = keyspace_find_read(call->store, name);
    const enum keyspace_type type = key != NULL ? key_type(key) : KEYSPACE_ZSET;
    if (type != KEYSPACE_ZSET && type != KEYSPACE_SET) {
        reply_wrong_type(call);
        return false;
    }
    value_open(&source->value, key, type);
    source->has_scores = type == KEYSPACE_ZSET;
    source->weight = 1;
    (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    return true;
}

/* Opens the keys from argv[`at`] on. Returns false after replying an error. */
static bool open_sources(struct algebra *algebra, unsigned at)
{
    struct store_call *call = algebra->call;
    algebra->sources = malloc(algebra->n * sizeof *algebra->sources);
    if (algebra->sources == NULL && algebra->stores) {
        memory_exhausted(algebra->n * sizeof *algebra->sources);
    }
    if (algebra->sources == NULL) {
        reply_error(call, "OOM not enough memory for that many keys");
        return false;
    }
    if (!repeats_ok(call, at, algebra->n)) {
        return false;
    }
    for (unsigned i = 0; i < algebra->n; i++) {
        algebra->sources[i].number = i;
        if (!open_source(call, call->argv[at + i], &algebra->sources[i])) {
            return false;
        }
    }
    return true;
}

static bool parse_weights(struct algebra *algebra, unsigned at)
{
    for (unsigned i = 0; i < algebra->n; i++) {
        if (!number_parse_double(algebra->call->argv[at + i], &algebra->sources[i].weight)) {
            reply_error(algebra->call, "ERR weight value is not a float");
            return false;
        }
    }
    return true;
}

static bool parse_aggregate(struct algebra *algebra, struct iovec word)
{
    static const char *const words[] = {
        [AGGREGATE_SUM] = "SUM", [AGGREGATE_MIN] = "MIN", [AGGREGATE_MAX] = "MAX", [AGGREGATE_COUNT] = "COUNT"};
    const unsigned last = algebra->call->level >= LEVEL_OPTIONS ? AGGREGATE_COUNT : AGGREGATE_MAX;
    for (unsigned i = 0; i <= last; i++) {
        if (arg_is(word, words[i])) {
            algebra->aggregate = (enum aggregate)i;
            return true;
        }
    }
    reply_syntax_error(algebra->call);
    return false;
}

static bool parse_limit(struct algebra *algebra, struct iovec arg)
{
    int64_t limit;
    if (!arg_integer(arg, &limit) || limit < 0) {
        reply_error(algebra->call, "ERR LIMIT can't be negative");
        return false;
    }
    algebra->limit = limit == 0 ? UINT64_MAX : (uint64_t)limit;
    return true;
}

/* Parses the options from argv[`at`] on. Returns false after replying an error. */
static bool parse_options(struct algebra *algebra, unsigned at)
{
    struct store_call *call = algebra->call;
    const bool combines = algebra->operation != DIFFERENCE && !algebra->counts;
    algebra->limit = UINT64_MAX;
    while (at < call->argc) {
        const struct iovec option = call->argv[at];
        const unsigned left = call->argc - at;
        bool ok = true;
        if (combines && left > algebra->n && arg_is(option, "WEIGHTS")) {
            ok = parse_weights(algebra, at + 1);
            at += 1 + algebra->n;
        } else if (combines && left > 1 && arg_is(option, "AGGREGATE")) {
            ok = parse_aggregate(algebra, call->argv[at + 1]);
            at += 2;
        } else if (!algebra->stores && !algebra->counts && arg_is(option, "WITHSCORES")) {
            algebra->with_scores = true;
            at++;
        } else if (algebra->counts && left > 1 && arg_is(option, "LIMIT")) {
            ok = parse_limit(algebra, call->argv[at + 1]);
            at += 2;
        } else {
            reply_syntax_error(call);
            ok = false;
        }
        if (!ok) {
            return false;
        }
    }
    return true;
}

/* --- Scores ------------------------------------------------------------------------------------------------------- */

static void source_read(const struct source *source, struct iovec element, struct zset_member *member)
{
    if (source->has_scores) {
        zset_member_read(member, element);
    } else {
        *member = (struct zset_member){.score = 1, .name = element};
    }
}

static bool source_find(const struct source *source, struct iovec name, double *score)
{
    struct cursor cursor;
    struct zset_member member;
    *score = 1;
    if (!source->has_scores) {
        return set_has(&source->value, name);
    }
    if (!zset_find(&source->value, name, &cursor)) {
        return false;
    }
    zset_member_read(&member, cursor.element);
    *score = member.score;
    return true;
}

static double no_nan(double score)
{
    return isnan(score) ? 0 : score;
}

static double weigh(const struct algebra *algebra, const struct source *source, double score)
{
    return algebra->aggregate == AGGREGATE_COUNT ? source->weight : source->weight * score;
}

static double combine(enum aggregate aggregate, double a, double b)
{
    if (aggregate == AGGREGATE_SUM || aggregate == AGGREGATE_COUNT) {
        return no_nan(a + b);
    }
    return aggregate == AGGREGATE_MIN ? (b < a ? b : a) : (b > a ? b : a);
}

/* --- Making the result -------------------------------------------------------------------------------------------- */

/* Handles one member in the walk over a source. Returns false to end the walk. */
typedef bool (*member_step)(struct algebra *algebra, const struct source *source, const struct zset_member *member);

static bool walk(struct algebra *algebra, const struct source *source, member_step step)
{
    struct cursor cursor;
    bool more = value_at(&source->value, 0, &cursor);
    while (more) {
        struct zset_member member;
        source_read(source, cursor.element, &member);
        if (!step(algebra, source, &member)) {
            return false;
        }
        more = cursor_next(&cursor) && keyspace_should_continue(algebra->call->store, KEYSPACE_WORK_KEY);
    }
    return true;
}

/* Adds a member to the result. Returns false if the result has reached a limit on its members or memory. */
static bool add(struct algebra *algebra, struct iovec name, double score)
{
    if (!keyspace_admits(algebra->call->store, value_bytes(&algebra->result.value) + name.iov_len, 0)) {
        return false;
    }
    algebra->found++;
    if (!algebra->counts) {
        zset_insert(&algebra->result, name, score);
    }
    return algebra->found < algebra->limit && value_bytes(&algebra->result.value) <= algebra->bytes_max;
}

/* Adds a member to the union. If earlier sources had it too, its scores are aggregated. */
static bool step_union(struct algebra *algebra, const struct source *source, const struct zset_member *member)
{
    const double weighted = no_nan(weigh(algebra, source, member->score));
    struct cursor cursor;
    struct zset_member old;
    if (!zset_find(&algebra->result.value, member->name, &cursor)) {
        return add(algebra, member->name, weighted);
    }
    zset_member_read(&old, cursor.element);
    const double score = combine(algebra->aggregate, old.score, weighted);
    if (score != old.score || signbit(score) != signbit(old.score)) {
        zset_move(&algebra->result, &cursor, NULL, member->name, score);
    }
    return true;
}

/* Adds a member to the intersection if all other sources have it. */
static bool step_intersection(struct algebra *algebra, const struct source *source, const struct zset_member *member)
{
    double score, result = no_nan(weigh(algebra, source, member->score));
    for (unsigned i = 1; i < algebra->n; i++) {
        const struct source *other = &algebra->sources[i];
        if (!source_find(other, member->name, &score)) {
            return true;
        }
        result = combine(algebra->aggregate, result, weigh(algebra, other, score));
        (void)keyspace_should_continue(algebra->call->store, KEYSPACE_WORK_ELEMENT);
    }
    return add(algebra, member->name, result);
}

static bool step_difference(struct algebra *algebra, const struct source *source, const struct zset_member *member)
{
    double score;
    (void)source;
    for (unsigned i = 1; i < algebra->n; i++) {
        if (source_find(&algebra->sources[i], member->name, &score)) {
            return true;
        }
        (void)keyspace_should_continue(algebra->call->store, KEYSPACE_WORK_ELEMENT);
    }
    return add(algebra, member->name, member->score);
}

static bool step_add(struct algebra *algebra, const struct source *source, const struct zset_member *member)
{
    (void)source;
    return add(algebra, member->name, member->score);
}

static bool step_remove(struct algebra *algebra, const struct source *source, const struct zset_member *member)
{
    struct cursor cursor;
    (void)source;
    if (zset_find(&algebra->result.value, member->name, &cursor)) {
        value_remove(&algebra->result, &cursor);
    }
    return true;
}

/* True if removing the other sources' members is cheaper than looking up each member in those sources. */
static bool removes_others(const struct algebra *algebra)
{
    const uint64_t first = algebra->sources[0].value.count;
    uint64_t others = 0;
    for (unsigned i = 1; i < algebra->n; i++) {
        others += algebra->sources[i].value.count;
    }
    return algebra->operation == DIFFERENCE && first * (algebra->n - 1) > first + others;
}

static void make_result(struct algebra *algebra)
{
    const bool removes = removes_others(algebra);
    if (algebra->operation == INTERSECTION) {
        (void)walk(algebra, &algebra->sources[0], step_intersection);
        return;
    }
    if (algebra->operation == DIFFERENCE && !removes) {
        (void)walk(algebra, &algebra->sources[0], step_difference);
        return;
    }
    const struct source *largest = &algebra->sources[removes ? 0 : algebra->n - 1];
    bool goes_on = keyspace_admits(algebra->call->store, value_bytes(&largest->value), 0) &&
                   walk(algebra, &algebra->sources[0], removes ? step_add : step_union);
    for (unsigned i = 1; i < algebra->n && goes_on; i++) {
        goes_on = walk(algebra, &algebra->sources[i], removes ? step_remove : step_union);
    }
}

static int compare_sources(void *ctx, const void *a, const void *b)
{
    const struct source *left = a, *right = b;
    (void)ctx;
    if (left->value.count != right->value.count) {
        return left->value.count < right->value.count ? -1 : 1;
    }
    return left->number < right->number ? -1 : 1;
}

/* Sorts the sources, the smallest first. Returns false if the read was cancelled. */
static bool sort_sources(struct algebra *algebra)
{
    const struct merge_sort by = {.item_bytes = sizeof *algebra->sources, .compare = compare_sources};
    const size_t bytes = algebra->n * sizeof *algebra->sources;
    void *arrays[2] = {algebra->sources, must_malloc(bytes)};
    const bool goes_on = merge_sort(algebra->call->store, arrays, algebra->n, &by);
    algebra->sources = arrays[0];
    free(arrays[1]);
    return goes_on;
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void reply_members(const struct algebra *algebra)
{
    struct store_call *call = algebra->call;
    const struct value *result = &algebra->result.value;
    struct cursor cursor;
    if (algebra->with_scores) {
        reply_pairs(call, result->count);
    } else {
        reply_array(call, result->count);
    }
    bool more = value_at(result, 0, &cursor);
    while (more) {
        struct zset_member member;
        zset_member_read(&member, cursor.element);
        if (algebra->with_scores) {
            reply_pair(call);
        }
        reply_bulk(call, member.name);
        if (algebra->with_scores) {
            reply_real(call, member.score);
        }
        more = cursor_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
}

/* Stores or replies the result. `event` is used only if the result is stored. */
static void finish(struct algebra *algebra, enum store_event event)
{
    if (algebra->stores) {
        zset_forget_signs(&algebra->result);
        const uint64_t n = algebra->result.value.count;
        value_change_end(&algebra->result, event);
        reply_integer(algebra->call, (int64_t)n);
        return;
    }
    if (algebra->counts) {
        reply_integer(algebra->call, (int64_t)algebra->found);
    } else if (value_bytes(&algebra->result.value) > algebra->bytes_max) {
        collection_reply_too_large(algebra->call);
    } else {
        reply_members(algebra);
    }
    value_change_forget(&algebra->result);
}

static void run(struct algebra algebra, enum store_event event)
{
    struct store_call *call = algebra.call;
    const unsigned at = algebra.stores ? 2 : 1; /* index of the argument numkeys */
    if (!parse_count(&algebra, at)) {
        return;
    }
    if (open_sources(&algebra, at + 1) && parse_options(&algebra, at + 1 + algebra.n)) {
        algebra.bytes_max = algebra.stores ? UINT64_MAX : COLLECTION_RESULT_BYTES_MAX;
        if (algebra.operation == DIFFERENCE || sort_sources(&algebra)) {
            value_change_begin_new(&algebra.result, call->store, call->argv[1], KEYSPACE_ZSET);
            make_result(&algebra);
            finish(&algebra, event);
        }
    }
    free(algebra.sources);
}

static void reply_result(struct store_call *call, enum operation operation)
{
    run((struct algebra){.call = call, .operation = operation}, STORE_EVENT_ZADD);
}

static void store_result(struct store_call *call, enum operation operation, enum store_event event)
{
    run((struct algebra){.call = call, .operation = operation, .stores = true}, event);
}

void cmd_zunion(struct store_call *call)
{
    reply_result(call, UNION);
}

void cmd_zinter(struct store_call *call)
{
    reply_result(call, INTERSECTION);
}

void cmd_zdiff(struct store_call *call)
{
    reply_result(call, DIFFERENCE);
}

void cmd_zintercard(struct store_call *call)
{
    run((struct algebra){.call = call, .operation = INTERSECTION, .counts = true}, STORE_EVENT_ZADD);
}

void cmd_zunionstore(struct store_call *call)
{
    store_result(call, UNION, STORE_EVENT_ZUNIONSTORE);
}

void cmd_zinterstore(struct store_call *call)
{
    store_result(call, INTERSECTION, STORE_EVENT_ZINTERSTORE);
}

void cmd_zdiffstore(struct store_call *call)
{
    store_result(call, DIFFERENCE, STORE_EVENT_ZDIFFSTORE);
}
