/* Sorted sets: commands on single members. zset_range.c has those on ranges. */
#include "store/value/zset.h"

#include <math.h>

#include "store/commands/collections/collection.h"
#include "store/commands/number.h"

/* --- Adding ------------------------------------------------------------------------------------------------------- */

enum { ADD_NX = 1, ADD_XX = 2, ADD_GT = 4, ADD_LT = 8, ADD_CH = 16, ADD_INCR = 32 };

/* Counts what ZADD did to the members. */
struct added {
    unsigned flags;
    int64_t n_new, n_changed;
    bool done;    /* the last member was added or found, and met the conditions */
    double score; /* the last member's score afterwards */
};

/* Reads the options from argv[2] on. Returns the index of the argument after them. */
static unsigned parse_add_options(const struct store_call *call, unsigned *flags)
{
    static const struct {
        const char *word;
        unsigned flag;
    } options[] = {{"NX", ADD_NX}, {"XX", ADD_XX}, {"GT", ADD_GT}, {"LT", ADD_LT}, {"CH", ADD_CH}, {"INCR", ADD_INCR}};
    for (unsigned i = 2; i < call->argc; i++) {
        unsigned o = 0;
        while (o < sizeof options / sizeof options[0] && !arg_is(call->argv[i], options[o].word)) {
            o++;
        }
        if (o == sizeof options / sizeof options[0]) {
            return i;
        }
        *flags |= options[o].flag;
    }
    return call->argc;
}

/* Makes Redis's checks of everything but the key, in the same order. Returns false after replying an error. */
static bool check_add(struct store_call *call, unsigned first, unsigned flags)
{
    const unsigned n = call->argc - first;
    const unsigned order = flags & (ADD_NX | ADD_GT | ADD_LT);
    double score;
    if (n == 0 || n % 2 != 0) {
        reply_syntax_error(call);
        return false;
    }
    if ((flags & ADD_NX) && (flags & ADD_XX)) {
        reply_error(call, "ERR XX and NX options at the same time are not compatible");
        return false;
    }
    if ((order & (order - 1)) != 0) {
        reply_error(call, "ERR GT, LT, and/or NX options at the same time are not compatible");
        return false;
    }
    if ((flags & ADD_INCR) && n > 2) {
        reply_error(call, "ERR INCR option supports a single increment-element pair");
        return false;
    }
    for (unsigned i = first; i < call->argc; i += 2) {
        if (!number_parse_double(call->argv[i], &score)) {
            reply_error(call, "ERR value is not a valid float");
            return false;
        }
    }
    return true;
}

/* Adds or updates one member as ZADD's flags say. Returns false if the score would be NaN. */
static bool add_member(struct value_change *zset, struct iovec name, double score, struct added *added)
{
    const unsigned flags = added->flags;
    struct cursor cursor, index;
    struct zset_member member;
    added->done = false;
    if (!zset_find_to_move(&zset->value, name, &cursor, &index)) {
        if (!(flags & ADD_XX)) {
            added->score = score;
            added->done = true;
            added->n_new++;
            zset_insert(zset, name, zset_stored_score(&zset->value, name, score));
        }
        return true;
    }
    if (flags & ADD_NX) {
        return true;
    }
    zset_member_read(&member, cursor.element);
    score += flags & ADD_INCR ? member.score : 0;
    if (isnan(score)) {
        return false;
    }
    if (((flags & ADD_LT) && score >= member.score) || ((flags & ADD_GT) && score <= member.score)) {
        return true;
    }
    added->score = score;
    added->done = true;
    if (score != member.score) {
        added->n_changed++;
        zset_move(zset, &cursor, &index, name, zset_stored_score(&zset->value, name, score));
    }
    return true;
}

static void add_reply(struct store_call *call, const struct added *added)
{
    if (!(added->flags & ADD_INCR)) {
        reply_integer(call, added->n_new + (added->flags & ADD_CH ? added->n_changed : 0));
    } else if (added->done) {
        reply_real(call, added->score);
    } else {
        reply_null(call);
    }
}

static void add(struct store_call *call, unsigned flags)
{
    struct value_change zset;
    const unsigned first = parse_add_options(call, &flags);
    struct added added = {.flags = flags};
    bool numbers = true;
    if (!check_add(call, first, flags) || !collection_change(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    for (unsigned i = first; i < call->argc && numbers; i += 2) {
        double score = 0;
        (void)number_parse_double(call->argv[i], &score);
        numbers = add_member(&zset, call->argv[i + 1], score, &added);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&zset, flags & ADD_INCR ? STORE_EVENT_ZINCR : STORE_EVENT_ZADD);
    if (numbers) {
        add_reply(call, &added);
    } else {
        reply_error(call, "ERR resulting score is not a number (NaN)");
    }
}

void cmd_zadd(struct store_call *call)
{
    add(call, 0);
}

void cmd_zincrby(struct store_call *call)
{
    add(call, ADD_INCR);
}

/* --- Removing ----------------------------------------------------------------------------------------------------- */

void cmd_zrem(struct store_call *call)
{
    struct value_change zset;
    struct cursor cursor;
    int64_t removed = 0;
    if (!collection_change(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        if (zset_find(&zset.value, call->argv[i], &cursor)) {
            value_remove(&zset, &cursor);
            removed++;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&zset, STORE_EVENT_ZREM);
    reply_integer(call, removed);
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

void cmd_zcard(struct store_call *call)
{
    struct value zset;
    if (collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        reply_integer(call, (int64_t)zset.count);
    }
}

static void reply_score(struct store_call *call, const struct value *zset, struct iovec name)
{
    struct cursor cursor;
    struct zset_member member;
    if (zset_find(zset, name, &cursor)) {
        zset_member_read(&member, cursor.element);
        reply_real(call, member.score);
    } else {
        reply_null(call);
    }
}

void cmd_zscore(struct store_call *call)
{
    struct value zset;
    if (collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        reply_score(call, &zset, call->argv[2]);
    }
}

void cmd_zmscore(struct store_call *call)
{
    struct value zset;
    if (!collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    reply_array(call, call->argc - 2);
    for (unsigned i = 2; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        reply_score(call, &zset, call->argv[i]);
    }
}

static void rank(struct store_call *call, bool reversed)
{
    struct value zset;
    struct cursor cursor;
    struct zset_member member;
    const bool with_score = call->argc == 4;
    if (call->argc > 4) {
        reply_error(call, "ERR wrong number of arguments for '%s' command", call->command->name);
        return;
    }
    if (with_score && !arg_is(call->argv[3], "WITHSCORE")) {
        reply_syntax_error(call);
        return;
    }
    if (!collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    if (!zset_find(&zset, call->argv[2], &cursor)) {
        if (with_score) {
            reply_null_array(call);
        } else {
            reply_null(call);
        }
        return;
    }
    if (with_score) {
        reply_array(call, 2);
    }
    const uint64_t at = cursor_rank(&cursor);
    reply_integer(call, (int64_t)(reversed ? zset.count - 1 - at : at));
    if (with_score) {
        zset_member_read(&member, cursor.element);
        reply_real(call, member.score);
    }
}

void cmd_zrank(struct store_call *call)
{
    rank(call, false);
}

void cmd_zrevrank(struct store_call *call)
{
    rank(call, true);
}
