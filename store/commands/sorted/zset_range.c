/* Sorted sets: commands on ranges of members, by rank, score or name. */
#include <math.h>

#include "store/arg.h"
#include "store/commands/collections/collection.h"
#include "store/commands/number.h"
#include "store/value/zset.h"

enum range_by { BY_ANY, BY_RANK, BY_SCORE, BY_NAME };
enum range_direction { ANY_DIRECTION, UPWARDS, DOWNWARDS };

/* One bound of a range of scores or names. */
struct border {
    struct zset_border at;
    bool by_name; /* the bound lies before `name`, or after it if `at.after` */
    struct iovec name;
};

/* The range and the options that a call asks for. */
struct range {
    enum range_by by; /* ANY: the command's name leaves it to the options */
    enum range_direction direction;
    bool with_scores;
    int64_t offset, limit; /* a negative limit selects all members */
    int64_t first, last;   /* ranks; negative ones count from the end */
    struct border from, to;
};

/* The members in a range: `n` from the rank `first` on, in the direction of the range. */
struct members {
    uint64_t first, n;
};

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

static bool parse_score(struct iovec arg, bool is_end, struct border *border)
{
    const bool exclusive = arg.iov_len > 0 && *(const char *)arg.iov_base == '(';
    const struct iovec number = {.iov_base = (char *)arg.iov_base + exclusive, .iov_len = arg.iov_len - exclusive};
    *border = (struct border){.at = {.after = exclusive != is_end}};
    return number_parse_border(number, &border->at.score);
}

static bool parse_name(struct iovec arg, bool is_end, struct border *border)
{
    const char kind = arg.iov_len > 0 ? *(const char *)arg.iov_base : '\0';
    if (kind == '-' || kind == '+') {
        *border = (struct border){.at = {.score = kind == '-' ? -INFINITY : INFINITY, .after = kind == '+'}};
        return arg.iov_len == 1;
    }
    if (kind != '(' && kind != '[') {
        return false;
    }
    *border = (struct border){
        .by_name = true,
        .name = {.iov_base = (char *)arg.iov_base + 1, .iov_len = arg.iov_len - 1},
        .at = {.after = (kind == '(') != is_end},
    };
    return true;
}

/* Parses the two bounds of a range. Returns false after replying an error. */
static bool parse_borders(struct store_call *call, struct iovec from, struct iovec to, struct range *range)
{
    if (range->by == BY_RANK) {
        if (!arg_integer(from, &range->first) || !arg_integer(to, &range->last)) {
            reply_not_integer(call);
            return false;
        }
    } else if (range->by == BY_SCORE) {
        if (!parse_score(from, false, &range->from) || !parse_score(to, true, &range->to)) {
            reply_error(call, "ERR min or max is not a float");
            return false;
        }
    } else if (!parse_name(from, false, &range->from) || !parse_name(to, true, &range->to)) {
        reply_error(call, "ERR min or max not valid string range item");
        return false;
    }
    return true;
}

static bool parse_option(struct store_call *call, unsigned *at, bool stores, struct range *range)
{
    const struct iovec option = call->argv[*at];
    if (!stores && arg_is(option, "WITHSCORES")) {
        range->with_scores = true;
    } else if (arg_is(option, "LIMIT") && *at + 2 < call->argc) {
        if (!arg_integer(call->argv[*at + 1], &range->offset) || !arg_integer(call->argv[*at + 2], &range->limit)) {
            reply_not_integer(call);
            return false;
        }
        *at += 2;
    } else if (range->direction == ANY_DIRECTION && arg_is(option, "REV")) {
        range->direction = DOWNWARDS;
    } else if (range->by == BY_ANY && arg_is(option, "BYLEX")) {
        range->by = BY_NAME;
    } else if (range->by == BY_ANY && arg_is(option, "BYSCORE")) {
        range->by = BY_SCORE;
    } else {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

/* Parses the two bounds at argv[`at`], and the options after them. On entry, `range` has what the command's name
 * implies. Returns false after replying an error. */
static bool parse_range(struct store_call *call, unsigned at, bool stores, struct range *range)
{
    range->limit = -1;
    for (unsigned i = at + 2; i < call->argc; i++) {
        if (!parse_option(call, &i, stores, range)) {
            return false;
        }
    }
    range->by = range->by == BY_ANY ? BY_RANK : range->by;
    if (range->limit != -1 && range->by == BY_RANK) {
        reply_error(call, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
        return false;
    }
    if (range->with_scores && range->by == BY_NAME) {
        reply_error(call, "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        return false;
    }
    const bool swapped = range->direction == DOWNWARDS && range->by != BY_RANK;
    return parse_borders(call, call->argv[at + swapped], call->argv[at + !swapped], range);
}

/* --- Finding ------------------------------------------------------------------------------------------------------ */

static struct members members_by_rank(const struct range *range, uint64_t count)
{
    const int64_t n = (int64_t)count;
    const int64_t first = range->first < 0 ? range->first + n : range->first;
    const int64_t last = range->last < 0 ? range->last + n : range->last;
    const int64_t from = first < 0 ? 0 : first, to = last >= n ? n - 1 : last;
    if (from > to) {
        return (struct members){0};
    }
    return (struct members){.first = (uint64_t)(range->direction == DOWNWARDS ? n - 1 - from : from),
                            .n = (uint64_t)(to - from + 1)};
}

static bool comes_before(const struct zset_member *member, const struct border *border)
{
    const int order = arg_compare(member->name, border->name);
    return order < 0 || (order == 0 && border->at.after);
}

/* Returns the rank of a bound by name. Such ranges are meant for members of equal score, but like Redis, this searches
 * any set as if it were ordered by name. */
static uint64_t name_rank(const struct value *zset, const struct border *border)
{
    uint64_t low = 0, high = zset->count;
    while (low < high) {
        const uint64_t middle = low + (high - low) / 2;
        struct cursor cursor;
        struct zset_member member;
        (void)value_at(zset, middle, &cursor);
        zset_member_read(&member, cursor.element);
        if (comes_before(&member, border)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static uint64_t border_rank(const struct value *zset, const struct border *border)
{
    struct cursor cursor;
    return border->by_name ? name_rank(zset, border) : zset_seek(zset, &border->at, &cursor);
}

static struct members members_of(const struct range *range, const struct value *zset)
{
    if (range->by == BY_RANK) {
        return members_by_rank(range, zset->count);
    }
    const uint64_t from = border_rank(zset, &range->from), to = border_rank(zset, &range->to);
    const uint64_t all = to > from ? to - from : 0, offset = (uint64_t)range->offset;
    if (range->offset < 0 || offset >= all) {
        return (struct members){0};
    }
    const uint64_t rest = all - offset, limit = (uint64_t)range->limit;
    return (struct members){.first = range->direction == DOWNWARDS ? to - 1 - offset : from + offset,
                            .n = range->limit < 0 || limit > rest ? rest : limit};
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void reply_member(struct store_call *call, struct iovec element, bool with_score)
{
    struct zset_member member;
    zset_member_read(&member, element);
    if (with_score) {
        reply_pair(call);
    }
    reply_bulk(call, member.name);
    if (with_score) {
        reply_real(call, member.score);
    }
}

static void reply_range(struct store_call *call, struct range range)
{
    struct value zset;
    struct cursor cursor;
    if (!parse_range(call, 2, false, &range) || !collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    const struct members members = members_of(&range, &zset);
    if (range.with_scores) {
        reply_pairs(call, members.n);
    } else {
        reply_array(call, members.n);
    }
    (void)value_at(&zset, members.first, &cursor);
    for (uint64_t i = 0; i < members.n && keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT); i++) {
        reply_member(call, cursor.element, range.with_scores);
        (void)(range.direction == DOWNWARDS ? cursor_previous(&cursor) : cursor_next(&cursor));
    }
}

void cmd_zrange(struct store_call *call)
{
    reply_range(call, (struct range){0});
}

void cmd_zrevrange(struct store_call *call)
{
    reply_range(call, (struct range){.by = BY_RANK, .direction = DOWNWARDS});
}

void cmd_zrangebyscore(struct store_call *call)
{
    reply_range(call, (struct range){.by = BY_SCORE, .direction = UPWARDS});
}

void cmd_zrevrangebyscore(struct store_call *call)
{
    reply_range(call, (struct range){.by = BY_SCORE, .direction = DOWNWARDS});
}

void cmd_zrangebylex(struct store_call *call)
{
    reply_range(call, (struct range){.by = BY_NAME, .direction = UPWARDS});
}

void cmd_zrevrangebylex(struct store_call *call)
{
    reply_range(call, (struct range){.by = BY_NAME, .direction = DOWNWARDS});
}

void cmd_zrangestore(struct store_call *call)
{
    struct range range = {0};
    struct value_change result;
    struct value zset;
    struct cursor cursor;
    if (!parse_range(call, 3, true, &range) || !collection_read(call, call->argv[2], KEYSPACE_ZSET, &zset)) {
        return;
    }
    const struct members members = members_of(&range, &zset);
    value_change_begin_new(&result, call->store, call->argv[1], KEYSPACE_ZSET);
    (void)value_at(&zset, members.first, &cursor);
    for (uint64_t i = 0;
         i < members.n && keyspace_admits(call->store, value_bytes(&result.value) + cursor.element.iov_len, 0); i++) {
        struct zset_member member;
        zset_member_read(&member, cursor.element);
        zset_insert(&result, member.name, member.score);
        (void)(range.direction == DOWNWARDS ? cursor_previous(&cursor) : cursor_next(&cursor));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    zset_forget_signs(&result);
    value_change_end(&result, STORE_EVENT_ZRANGESTORE);
    reply_integer(call, (int64_t)members.n);
}

static void count(struct store_call *call, enum range_by by)
{
    struct range range = {.by = by, .limit = -1};
    struct value zset;
    if (parse_borders(call, call->argv[2], call->argv[3], &range) &&
        collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        reply_integer(call, (int64_t)members_of(&range, &zset).n);
    }
}

void cmd_zcount(struct store_call *call)
{
    count(call, BY_SCORE);
}

void cmd_zlexcount(struct store_call *call)
{
    count(call, BY_NAME);
}

static void remove_range(struct store_call *call, enum range_by by, enum store_event event)
{
    struct range range = {.by = by, .limit = -1};
    struct value_change zset;
    if (!parse_borders(call, call->argv[2], call->argv[3], &range) ||
        !collection_change(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    const struct members members = members_of(&range, &zset.value);
    if (members.n > 0) {
        value_remove_range(&zset, members.first, members.n);
    }
    value_change_end(&zset, event);
    reply_integer(call, (int64_t)members.n);
}

void cmd_zremrangebyrank(struct store_call *call)
{
    remove_range(call, BY_RANK, STORE_EVENT_ZREMRANGEBYRANK);
}

void cmd_zremrangebyscore(struct store_call *call)
{
    remove_range(call, BY_SCORE, STORE_EVENT_ZREMRANGEBYSCORE);
}

void cmd_zremrangebylex(struct store_call *call)
{
    remove_range(call, BY_NAME, STORE_EVENT_ZREMRANGEBYLEX);
}
