/* Intersection, union and difference of sets. Whatever the keys are, the work grows with the number of their members,
 * and not with its product with the number of keys. */
#include <stdlib.h>

#include "base/number.h"
#include "store/commands/collections/collection.h"
#include "store/commands/repeats.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/value/set.h"

enum algebra { INTERSECTION, UNION, DIFFERENCE };

/* The union or difference of up to this many sets is replied while it is computed. */
#define SENT_SETS 16u

struct algebra_walk {
    struct store_call *call;
    enum algebra algebra;
    struct value *sets;
    unsigned n;
    uint64_t limit;     /* stop after this many members of the result */
    uint64_t bytes_max; /* size limit of a result that is built in memory */
    void (*each)(void *ctx, struct iovec member);
    void *ctx;
};

/* Returns the sets from argv[first] on in an array that the caller frees, or NULL after replying an error. */
static struct value *open_sets(struct store_call *call, unsigned first, unsigned n)
{
    struct value *sets = malloc(n * sizeof *sets);
    if (sets == NULL && call->command->flags & COMMAND_WRITE) {
        memory_exhausted(n * sizeof *sets);
    }
    if (sets == NULL) {
        reply_error(call, "OOM not enough memory for that many keys");
        return NULL;
    }
    bool ok = repeats_ok(call, first, n);
    for (unsigned i = 0; i < n && ok; i++) {
        ok = collection_read(call, call->argv[first + i], KEYSPACE_SET, &sets[i]);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    if (!ok) {
        free(sets);
        return NULL;
    }
    return sets;
}

/* --- Looking members up ------------------------------------------------------------------------------------------- */

/* Returns the set whose members are looked up in the others. That is the first set, or for an intersection the first of
 * the smallest ones. The order of the result depends on this choice. */
static unsigned base_of(const struct algebra_walk *walk)
{
    unsigned base = 0;
    for (unsigned i = 1; i < walk->n && walk->algebra == INTERSECTION; i++) {
        base = walk->sets[i].count < walk->sets[base].count ? i : base;
    }
    return base;
}

/* True if this member of set `at` belongs to the result. In a union, the first set that has it replies it. */
static bool walk_wants(const struct algebra_walk *walk, unsigned at, struct iovec member)
{
    const unsigned to = walk->algebra == UNION ? at : walk->n;
    for (unsigned i = 0; i < to; i++) {
        if (i != at && set_has(&walk->sets[i], member) != (walk->algebra == INTERSECTION)) {
            return false;
        }
        (void)keyspace_should_continue(walk->call->store, KEYSPACE_WORK_ELEMENT);
    }
    return true;
}

/* Calls `walk->each`, if set, for each member of the result. Returns the number of members. */
static uint64_t walk_run(const struct algebra_walk *walk)
{
    const unsigned base = base_of(walk), end = walk->algebra == UNION ? walk->n : base + 1;
    uint64_t found = 0;
    struct cursor cursor;
    for (unsigned i = base; i < end; i++) {
        for (bool more = value_at(&walk->sets[i], 0, &cursor); more && found < walk->limit;
             more = cursor_next(&cursor)) {
            if (walk_wants(walk, i, cursor.element)) {
                found++;
                if (walk->each != NULL) {
                    walk->each(walk->ctx, cursor.element);
                }
            }
            if (!keyspace_should_continue(walk->call->store, KEYSPACE_WORK_ELEMENT)) {
                return found;
            }
        }
    }
    return found;
}

/* --- Making a set ------------------------------------------------------------------------------------------------- */

static void add_member(void *ctx, struct iovec member)
{
    struct value_change *result = ctx;
    (void)(keyspace_admits(result->store, max_u64(value_bytes(&result->value), member.iov_len), 0) &&
           set_add(result, member));
}

static void remove_member(void *ctx, struct iovec member)
{
    (void)set_remove(ctx, member);
}

/* Calls `each` for the members of the sets [from, to). Returns false if the result exceeds `bytes_max`. */
static bool for_members(const struct algebra_walk *walk, unsigned from, unsigned to,
                        void (*each)(void *ctx, struct iovec member))
{
    const struct value_change *result = walk->ctx;
    struct cursor cursor;
    for (unsigned i = from; i < to; i++) {
        bool more = value_at(&walk->sets[i], 0, &cursor) &&
                    keyspace_admits(result->store, each == add_member ? value_bytes(&walk->sets[i]) : 0, 0);
        while (more) {
            each(walk->ctx, cursor.element);
            more = cursor_next(&cursor) && keyspace_should_continue(walk->call->store, KEYSPACE_WORK_KEY);
            if (value_bytes(&result->value) > walk->bytes_max) {
                return false;
            }
        }
    }
    return true;
}

/* True if removing the other sets' members is cheaper than looking up each member in those sets. */
static bool removes_others(const struct algebra_walk *walk)
{
    uint64_t others = 0;
    for (unsigned i = 1; i < walk->n; i++) {
        others += walk->sets[i].count;
    }
    return walk->algebra == DIFFERENCE && walk->sets[0].count * (walk->n - 1) > walk->sets[0].count + others;
}

/* Builds the result in `walk->ctx`, a value_change. Returns false if it exceeds `bytes_max`. */
static bool make_result(struct algebra_walk *walk)
{
    if (walk->algebra == UNION) {
        return for_members(walk, 0, walk->n, add_member);
    }
    if (removes_others(walk)) {
        return for_members(walk, 0, 1, add_member) && for_members(walk, 1, walk->n, remove_member);
    }
    walk->each = add_member;
    (void)walk_run(walk);
    return true;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void reply_member(void *ctx, struct iovec member)
{
    reply_bulk(ctx, member);
}

/* Builds the result in memory, and then replies it. Used if there are many sets. */
static void reply_made(struct algebra_walk *walk)
{
    struct store_call *call = walk->call;
    struct value_change result;
    struct cursor cursor;
    value_change_begin_new(&result, call->store, call->argv[0], KEYSPACE_SET);
    walk->ctx = &result;
    if (make_result(walk)) {
        reply_set(call, result.value.count);
        for (bool more = value_at(&result.value, 0, &cursor); more; more = cursor_next(&cursor)) {
            reply_bulk(call, cursor.element);
            (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
        }
    } else {
        collection_reply_too_large(call);
    }
    value_change_forget(&result);
}

static void reply_result(struct store_call *call, enum algebra algebra)
{
    struct algebra_walk walk = {.call = call,
                                .algebra = algebra,
                                .sets = open_sets(call, 1, call->argc - 1),
                                .n = call->argc - 1,
                                .limit = UINT64_MAX,
                                .bytes_max = COLLECTION_RESULT_BYTES_MAX,
                                .each = reply_member,
                                .ctx = call};
    if (walk.sets == NULL) {
        return;
    }
    if (walk.n > SENT_SETS && algebra != INTERSECTION) {
        reply_made(&walk);
    } else {
        reply_array_open(call);
        reply_set_close(call, walk_run(&walk));
    }
    free(walk.sets);
}

void cmd_sinter(struct store_call *call)
{
    reply_result(call, INTERSECTION);
}

void cmd_sunion(struct store_call *call)
{
    reply_result(call, UNION);
}

void cmd_sdiff(struct store_call *call)
{
    reply_result(call, DIFFERENCE);
}

/* Parses the number of keys in argv[1]. Returns false after replying an error. */
static bool parse_key_count(struct store_call *call, unsigned *n)
{
    int64_t number;
    if (!arg_integer(call->argv[1], &number) || number < 1) {
        reply_error(call, "ERR numkeys should be greater than 0");
    } else if (number > (int64_t)call->argc - 2) {
        reply_error(call, "ERR Number of keys can't be greater than number of args");
    } else {
        *n = (unsigned)number;
        return true;
    }
    return false;
}

void cmd_sintercard(struct store_call *call)
{
    struct algebra_walk walk = {.call = call, .algebra = INTERSECTION, .limit = UINT64_MAX};
    int64_t limit = 0;
    if (!parse_key_count(call, &walk.n)) {
        return;
    }
    for (unsigned i = walk.n + 2; i < call->argc; i += 2) {
        if (!arg_is(call->argv[i], "LIMIT") || i + 1 == call->argc) {
            reply_syntax_error(call);
            return;
        }
        if (!arg_integer(call->argv[i + 1], &limit) || limit < 0) {
            reply_error(call, "ERR LIMIT can't be negative");
            return;
        }
    }
    walk.limit = limit > 0 ? (uint64_t)limit : UINT64_MAX;
    walk.sets = open_sets(call, 2, walk.n);
    if (walk.sets != NULL) {
        reply_integer(call, (int64_t)walk_run(&walk));
        free(walk.sets);
    }
}

/* --- Stored results ----------------------------------------------------------------------------------------------- */

static void store_result(struct store_call *call, enum algebra algebra, enum store_event event)
{
    struct value_change result;
    struct algebra_walk walk = {.call = call,
                                .algebra = algebra,
                                .sets = open_sets(call, 2, call->argc - 2),
                                .n = call->argc - 2,
                                .limit = UINT64_MAX,
                                .bytes_max = UINT64_MAX,
                                .ctx = &result};
    if (walk.sets == NULL) {
        return;
    }
    value_change_begin_new(&result, call->store, call->argv[1], KEYSPACE_SET);
    (void)make_result(&walk);
    free(walk.sets);
    const uint64_t n = result.value.count;
    value_change_end(&result, event);
    reply_integer(call, (int64_t)n);
}

void cmd_sinterstore(struct store_call *call)
{
    store_result(call, INTERSECTION, STORE_EVENT_SINTERSTORE);
}

void cmd_sunionstore(struct store_call *call)
{
    store_result(call, UNION, STORE_EVENT_SUNIONSTORE);
}

void cmd_sdiffstore(struct store_call *call)
{
    store_result(call, DIFFERENCE, STORE_EVENT_SDIFFSTORE);
}
