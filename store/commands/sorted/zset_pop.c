/* Sorted sets: commands that pop members from either end, or pick them at random. */
#include "store/commands/collections/collection.h"
#include "store/commands/collections/picks.h"
#include "store/value/zset.h"

/* --- From the ends ------------------------------------------------------------------------------------------------ */

/* How members and scores are replied. */
enum pop_form {
    POP_FLAT,  /* one after the other */
    POP_PAIRS, /* as reply_pairs */
    POP_ARRAYS /* each in an array of two, also in RESP2 */
};

static void reply_pop_begin(struct store_call *call, enum pop_form form, uint64_t n)
{
    if (form == POP_PAIRS) {
        reply_pairs(call, n);
    } else {
        reply_array(call, form == POP_FLAT ? 2 * n : n);
    }
}

static void reply_popped(struct store_call *call, enum pop_form form, const struct zset_member *member)
{
    if (form == POP_PAIRS) {
        reply_pair(call);
    } else if (form == POP_ARRAYS) {
        reply_array(call, 2);
    }
    reply_bulk(call, member->name);
    reply_real(call, member->score);
}

/* Removes `n` members from one end, and replies them one after the other. */
static void pop_members(struct store_call *call, struct value_change *zset, uint64_t n, bool highest,
                        enum pop_form form)
{
    const uint64_t count = zset->value.count;
    struct cursor cursor;
    bool more = n > 0 && call->reply != NULL && value_at(&zset->value, highest ? count - 1 : 0, &cursor);
    for (uint64_t i = 0; i < n && more; i++) {
        struct zset_member member;
        zset_member_read(&member, cursor.element);
        reply_popped(call, form, &member);
        more = highest ? cursor_previous(&cursor) : cursor_next(&cursor);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
    value_remove_range(zset, highest ? count - n : 0, n);
    value_change_end(zset, highest ? STORE_EVENT_ZPOPMAX : STORE_EVENT_ZPOPMIN);
}

/* Pops up to `count` members, and makes the whole reply. */
static void pop(struct store_call *call, struct value_change *zset, uint64_t count, bool highest, enum pop_form form)
{
    const uint64_t n = count < zset->value.count ? count : zset->value.count;
    reply_pop_begin(call, form, n);
    pop_members(call, zset, n, highest, form);
}

static void pop_from_key(struct store_call *call, bool highest)
{
    struct value_change zset;
    int64_t count;
    if (call->argc > 3) {
        reply_syntax_error(call);
        return;
    }
    if (collection_take_count(call, &count) && collection_change(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        pop(call, &zset, (uint64_t)count, highest, call->argc == 3 ? POP_PAIRS : POP_FLAT);
    }
}

void cmd_zpopmin(struct store_call *call)
{
    pop_from_key(call, false);
}

void cmd_zpopmax(struct store_call *call)
{
    pop_from_key(call, true);
}

/* Parses MIN or MAX at argv[`at`], and COUNT. Returns false after replying an error. */
static bool parse_pop_options(struct store_call *call, unsigned at, bool *highest, int64_t *count)
{
    *highest = at < call->argc && arg_is(call->argv[at], "MAX");
    if (!*highest && !(at < call->argc && arg_is(call->argv[at], "MIN"))) {
        reply_syntax_error(call);
        return false;
    }
    return collection_pop_count(call, at + 1, count);
}

/* Pops from the first non-empty one of several sorted sets. The number of keys is at argv[`at`]. */
static void pop_several(struct store_call *call, unsigned at)
{
    struct value_change zset;
    struct iovec name;
    int64_t n, count;
    bool highest;
    if (!arg_integer(call->argv[at], &n) || n < 1) {
        reply_error(call, "ERR numkeys should be greater than 0");
        return;
    }
    const unsigned first = at + 1, end = n < (int64_t)(call->argc - first) ? (unsigned)n + first : call->argc;
    if (parse_pop_options(call, end, &highest, &count) && call_time_ok(call) &&
        collection_first(call, KEYSPACE_ZSET, first, end, &zset, &name)) {
        reply_array(call, 2);
        reply_bulk(call, name);
        pop(call, &zset, (uint64_t)count, highest, POP_ARRAYS);
    }
}

void cmd_zmpop(struct store_call *call)
{
    pop_several(call, 1);
}

/* --- The same for clients that may wait (store/blocking.h) -------------------------------------------------------- */

void cmd_bzmpop(struct store_call *call)
{
    pop_several(call, 2);
}

static void pop_or_wait(struct store_call *call, bool highest)
{
    struct value_change zset;
    struct iovec name;
    if (call_time_ok(call) && collection_first(call, KEYSPACE_ZSET, 1, call->argc - 1, &zset, &name)) {
        reply_array(call, 3);
        reply_bulk(call, name);
        pop_members(call, &zset, 1, highest, POP_FLAT);
    }
}

void cmd_bzpopmin(struct store_call *call)
{
    pop_or_wait(call, false);
}

void cmd_bzpopmax(struct store_call *call)
{
    pop_or_wait(call, true);
}

/* --- At random ---------------------------------------------------------------------------------------------------- */

static void reply_ranked(struct store_call *call, const struct value *zset, uint64_t rank, bool with_score)
{
    struct cursor cursor;
    struct zset_member member;
    (void)value_at(zset, rank, &cursor);
    zset_member_read(&member, cursor.element);
    if (with_score) {
        reply_popped(call, POP_PAIRS, &member);
    } else {
        reply_bulk(call, member.name);
    }
}

/* Replies up to `count` different random members; if `count` is negative, -`count` members with repetition. */
static void reply_random(struct store_call *call, const struct value *zset, int64_t count, bool with_scores)
{
    const bool different = count > 0;
    uint64_t random = keyspace_read_random(call->store);
    uint64_t n = (uint64_t)(different ? count : -count);
    struct picks picks = {0};
    n = different && n > zset->count ? zset->count : n;
    if (different && !picks_init(&picks, zset->count, n, random)) {
        reply_error(call, "OOM not enough memory to pick that many members");
        return;
    }
    if (with_scores) {
        reply_pairs(call, n);
    } else {
        reply_array(call, n);
    }
    for (; n > 0 && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); n--) {
        reply_ranked(call, zset, different ? picks_next(&picks) : picks_draw(&random, zset->count), with_scores);
    }
    picks_fini(&picks);
}

void cmd_zrandmember(struct store_call *call)
{
    struct value zset;
    int64_t count = 0;
    const bool with_scores = call->argc == 4 && arg_is(call->argv[3], "WITHSCORES");
    if (call->argc > 2 && !collection_count(call, call->argv[2], &count)) {
        return;
    }
    if (call->argc > 4 || (call->argc == 4 && !with_scores)) {
        reply_syntax_error(call);
        return;
    }
    if (with_scores && (count < -INT64_MAX / 2 || count > INT64_MAX / 2)) {
        reply_error(call, "ERR value is out of range");
        return;
    }
    if (!collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    if (call->argc == 2 && zset.count > 0) {
        uint64_t random = keyspace_read_random(call->store);
        reply_ranked(call, &zset, picks_draw(&random, zset.count), false);
    } else if (call->argc == 2) {
        reply_null(call);
    } else if (count == 0 || zset.count == 0) {
        reply_array(call, 0);
    } else {
        reply_random(call, &zset, count, with_scores);
    }
}
