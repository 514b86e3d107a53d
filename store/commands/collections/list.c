/* Lists: commands on one element or a range of them. list_move.c has those that take elements away. */
#include "store/commands/collections/collection.h"

static bool list_read(struct store_call *call, struct value *list)
{
    return collection_read(call, call->argv[1], KEYSPACE_LIST, list);
}

void cmd_llen(struct store_call *call)
{
    struct value list;
    if (list_read(call, &list)) {
        reply_integer(call, (int64_t)list.count);
    }
}

/* --- Adding ------------------------------------------------------------------------------------------------------- */

static void push(struct store_call *call, bool head, bool only_if_it_exists)
{
    struct value_change list;
    struct cursor cursor;
    if (!collection_change(call, call->argv[1], KEYSPACE_LIST, &list)) {
        return;
    }
    for (unsigned i = 2; i < call->argc && (list.value.count > 0 || !only_if_it_exists); i++) {
        (void)value_at(&list.value, head ? 0 : list.value.count, &cursor);
        value_insert(&list, &cursor, (struct chunks){.at = &call->argv[i], .n = 1});
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    const int64_t count = (int64_t)list.value.count;
    value_change_end(&list, head ? STORE_EVENT_LPUSH : STORE_EVENT_RPUSH);
    reply_integer(call, count);
}

void cmd_lpush(struct store_call *call)
{
    push(call, true, false);
}

void cmd_rpush(struct store_call *call)
{
    push(call, false, false);
}

void cmd_lpushx(struct store_call *call)
{
    push(call, true, true);
}

void cmd_rpushx(struct store_call *call)
{
    push(call, false, true);
}

void cmd_linsert(struct store_call *call)
{
    const bool after = arg_is(call->argv[2], "AFTER");
    struct value_change list;
    struct cursor cursor;
    if (!after && !arg_is(call->argv[2], "BEFORE")) {
        reply_syntax_error(call);
        return;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_LIST, &list)) {
        return;
    }
    if (list.value.count == 0) {
        reply_integer(call, 0);
        return;
    }
    for (bool more = value_at(&list.value, 0, &cursor); more; more = cursor_next(&cursor)) {
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
        if (arg_equal(cursor.element, call->argv[3])) {
            (void)value_at(&list.value, cursor_rank(&cursor) + after, &cursor);
            value_insert(&list, &cursor, (struct chunks){.at = &call->argv[4], .n = 1});
            const int64_t count = (int64_t)list.value.count;
            value_change_end(&list, STORE_EVENT_LINSERT);
            reply_integer(call, count);
            return;
        }
    }
    reply_integer(call, -1);
}

/* --- By index ----------------------------------------------------------------------------------------------------- */

/* Puts `cursor` on the element with the index argv[2]; a negative one counts from the end. Returns false if there is
 * none, or after replying an error, which also sets *failed. */
static bool find_index(struct store_call *call, const struct value *list, struct cursor *cursor, bool *failed)
{
    int64_t index;
    *failed = !arg_integer(call->argv[2], &index);
    if (*failed) {
        reply_not_integer(call);
        return false;
    }
    index += index < 0 ? (int64_t)list->count : 0;
    return index >= 0 && value_at(list, (uint64_t)index, cursor);
}

void cmd_lindex(struct store_call *call)
{
    struct value list;
    struct cursor cursor;
    bool failed = false;
    if (!list_read(call, &list)) {
        return;
    }
    if (list.count > 0 && find_index(call, &list, &cursor, &failed)) {
        reply_bulk(call, cursor.element);
    } else if (!failed) {
        reply_null(call);
    }
}

void cmd_lset(struct store_call *call)
{
    struct value_change list;
    struct cursor cursor;
    bool failed;
    if (!collection_change(call, call->argv[1], KEYSPACE_LIST, &list)) {
        return;
    }
    if (list.value.count == 0) {
        reply_error(call, "ERR no such key");
    } else if (find_index(call, &list.value, &cursor, &failed)) {
        value_replace(&list, &cursor, (struct chunks){.at = &call->argv[3], .n = 1});
        value_change_end(&list, STORE_EVENT_LSET);
        reply_ok(call);
    } else if (!failed) {
        reply_error(call, "ERR index out of range");
    }
}

/* Converts the indexes argv[2] and argv[3] to the ranks from `first` up to, but not including, `end`. Returns false
 * after replying an error. */
static bool parse_range(struct store_call *call, uint64_t *first, uint64_t *end, uint64_t count)
{
    int64_t from, to;
    const int64_t n = (int64_t)count;
    if (!arg_integer(call->argv[2], &from) || !arg_integer(call->argv[3], &to)) {
        reply_not_integer(call);
        return false;
    }
    from += from < 0 ? n : 0;
    to += to < 0 ? n : 0;
    from = from < 0 ? 0 : from;
    to = to >= n ? n - 1 : to;
    *first = from > to ? 0 : (uint64_t)from;
    *end = from > to ? 0 : (uint64_t)to + 1;
    return true;
}

void cmd_lrange(struct store_call *call)
{
    struct value list = {0};
    struct cursor cursor;
    uint64_t first, end;
    /* Like Redis, validate the numbers before the key. */
    if (!parse_range(call, &first, &end, 0) || !list_read(call, &list) ||
        !parse_range(call, &first, &end, list.count)) {
        return;
    }
    reply_array(call, end - first);
    for (bool more = first < end && value_at(&list, first, &cursor); more && first < end; more = cursor_next(&cursor)) {
        reply_bulk(call, cursor.element);
        first++;
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT)) {
            return;
        }
    }
}

void cmd_ltrim(struct store_call *call)
{
    struct value_change list;
    uint64_t first, end;
    if (!parse_range(call, &first, &end, 0) || !collection_change(call, call->argv[1], KEYSPACE_LIST, &list) ||
        !parse_range(call, &first, &end, list.value.count)) {
        return;
    }
    value_remove_range(&list, end, list.value.count - end);
    value_remove_range(&list, 0, first);
    value_change_end(&list, STORE_EVENT_LTRIM);
    reply_ok(call);
}

/* --- By content --------------------------------------------------------------------------------------------------- */

void cmd_lrem(struct store_call *call)
{
    struct value_change list;
    struct cursor cursor;
    int64_t count, removed = 0;
    if (!arg_integer(call->argv[2], &count)) {
        reply_not_integer(call);
        return;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_LIST, &list)) {
        return;
    }
    const bool backward = count < 0;
    const uint64_t most = count == 0 ? UINT64_MAX : backward ? 0 - (uint64_t)count : (uint64_t)count;
    uint64_t rank = backward ? list.value.count : 0; /* if backward, this is one above the next element's rank */
    bool more = list.value.count > 0;
    while (more && (uint64_t)removed < most && (backward ? rank > 0 : rank < list.value.count)) {
        (void)value_at(&list.value, backward ? rank - 1 : rank, &cursor);
        while (more && !arg_equal(cursor.element, call->argv[3])) {
            more = backward ? cursor_previous(&cursor) : cursor_next(&cursor);
            (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
        }
        if (more) {
            rank = cursor_rank(&cursor);
            value_remove(&list, &cursor);
            removed++;
            (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
        }
    }
    value_change_end(&list, STORE_EVENT_LREM);
    reply_integer(call, removed);
}

struct positions {
    int64_t rank;  /* RANK: the first match to return, from 1; negative: from the end */
    int64_t count; /* COUNT; 0: all matches; -1: not given, so the reply is one number, not an array */
    int64_t most;  /* MAXLEN: most elements to compare; 0: all */
};

static bool parse_positions(struct store_call *call, struct positions *wanted)
{
    *wanted = (struct positions){.rank = 1, .count = -1};
    for (unsigned i = 3; i < call->argc; i += 2) {
        const struct iovec option = call->argv[i];
        const bool rank = arg_is(option, "RANK"), count = arg_is(option, "COUNT"), most = arg_is(option, "MAXLEN");
        int64_t value;
        if ((!rank && !count && !most) || i + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        }
        const bool number = arg_integer(call->argv[i + 1], &value);
        if (rank && !number) {
            reply_not_integer(call);
            return false;
        }
        if (rank && value == 0) {
            reply_error(call, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or "
                              "use negative to start from the end of the list");
            return false;
        }
        if (!rank && (!number || value < 0)) {
            reply_error(call, "ERR %s can't be negative", count ? "COUNT" : "MAXLEN");
            return false;
        }
        *(rank ? &wanted->rank : count ? &wanted->count : &wanted->most) = value;
    }
    return true;
}

void cmd_lpos(struct store_call *call)
{
    struct positions wanted;
    struct value list;
    struct cursor cursor;
    size_t found = 0;
    if (!parse_positions(call, &wanted) || !list_read(call, &list)) {
        return;
    }
    const bool backward = wanted.rank < 0, one = wanted.count < 0;
    uint64_t skip = (backward ? 0 - (uint64_t)wanted.rank : (uint64_t)wanted.rank) - 1;
    uint64_t left = wanted.most > 0 ? (uint64_t)wanted.most : UINT64_MAX;
    const uint64_t most = one ? 1 : wanted.count == 0 ? UINT64_MAX : (uint64_t)wanted.count;
    if (!one) {
        reply_array_open(call);
    }
    bool more = list.count > 0 && value_at(&list, backward ? list.count - 1 : 0, &cursor);
    while (more && left > 0 && found < most) {
        if (arg_equal(cursor.element, call->argv[2]) && skip-- == 0) {
            skip = 0;
            found++;
            reply_integer(call, (int64_t)cursor_rank(&cursor));
        }
        left--;
        more = (backward ? cursor_previous(&cursor) : cursor_next(&cursor)) &&
               keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
    if (!one) {
        reply_array_close(call, found);
    } else if (found == 0) {
        reply_null(call);
    }
}
