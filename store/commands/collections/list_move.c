/* Lists: commands that take elements away from an end, for the client or for another list. */
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "store/commands/collections/collection.h"
#include "store/entry/allocate.h"

static void seek_end(const struct value *list, bool head, struct cursor *cursor)
{
    (void)value_at(list, head ? 0 : list->count - 1, cursor);
}

/* Removes up to `count` elements from one end, and replies them. */
static void pop_elements(struct store_call *call, struct value_change *list, bool head, uint64_t count)
{
    const uint64_t n = min_u64(count, list->value.count);
    struct cursor cursor;
    seek_end(&list->value, head, &cursor);
    for (uint64_t i = 0; i < n && call->reply != NULL; i++) {
        reply_bulk(call, cursor.element);
        (void)(head ? cursor_next(&cursor) : cursor_previous(&cursor));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
    value_remove_range(list, head ? 0 : list->value.count - n, n);
    value_change_end(list, head ? STORE_EVENT_LPOP : STORE_EVENT_RPOP);
}

static void pop(struct store_call *call, bool head)
{
    struct value_change list;
    int64_t count;
    if (call->argc > 3) {
        reply_error(call, "ERR wrong number of arguments for '%s' command", call->command->name);
        return;
    }
    if (!collection_take_count(call, &count) || !collection_change(call, call->argv[1], KEYSPACE_LIST, &list)) {
        return;
    }
    if (list.value.count == 0) {
        if (call->argc == 3) {
            reply_null_array(call);
        } else {
            reply_null(call);
        }
        return;
    }
    if (call->argc == 3) {
        reply_array(call, min_u64((uint64_t)count, list.value.count));
    }
    pop_elements(call, &list, head, (uint64_t)count);
}

void cmd_lpop(struct store_call *call)
{
    pop(call, true);
}

void cmd_rpop(struct store_call *call)
{
    pop(call, false);
}

/* --- From list to list -------------------------------------------------------------------------------------------- */

/* Parses LEFT or RIGHT. Returns false after replying an error. */
static bool parse_end(struct store_call *call, struct iovec arg, bool *head)
{
    *head = arg_is(arg, "LEFT");
    if (!*head && !arg_is(arg, "RIGHT")) {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

static struct iovec copy_of(struct iovec element)
{
    struct iovec copy = {.iov_base = must_malloc(element.iov_len + 1), .iov_len = element.iov_len};
    return memcpy(copy.iov_base, element.iov_base, element.iov_len), copy;
}

/* Pops an element from argv[1], and then pushes it to argv[2], which may be the same list. */
static void move_element(struct store_call *call, bool from_head, bool to_head)
{
    const struct iovec from = call->argv[1], to = call->argv[2];
    struct value_change list;
    struct value target;
    struct cursor cursor;
    if (!collection_change(call, from, KEYSPACE_LIST, &list)) {
        return;
    }
    if (list.value.count == 0) {
        reply_null(call);
        return;
    }
    if (!collection_read(call, to, KEYSPACE_LIST, &target)) {
        return;
    }
    seek_end(&list.value, from_head, &cursor);
    const struct iovec element = copy_of(cursor.element);
    value_remove(&list, &cursor);
    if (!arg_equal(from, to)) {
        value_change_end(&list, from_head ? STORE_EVENT_LPOP : STORE_EVENT_RPOP);
        (void)collection_change(call, to, KEYSPACE_LIST, &list);
    }
    (void)value_at(&list.value, to_head ? 0 : list.value.count, &cursor);
    value_insert(&list, &cursor, (struct chunks){.at = &element, .n = 1});
    value_change_end(&list, to_head ? STORE_EVENT_LPUSH : STORE_EVENT_RPUSH);
    reply_bulk(call, element);
    free(element.iov_base);
}

void cmd_lmove(struct store_call *call)
{
    bool from_head, to_head;
    if (parse_end(call, call->argv[3], &from_head) && parse_end(call, call->argv[4], &to_head)) {
        move_element(call, from_head, to_head);
    }
}

void cmd_rpoplpush(struct store_call *call)
{
    move_element(call, false, true);
}

/* --- From the first list that has elements ------------------------------------------------------------------------ */

/* Parses LEFT or RIGHT, and COUNT. Returns false after replying an error. */
static bool parse_pop_options(struct store_call *call, unsigned at, bool *head, int64_t *count)
{
    if (at >= call->argc) {
        reply_syntax_error(call);
        return false;
    }
    if (!parse_end(call, call->argv[at], head)) {
        return false;
    }
    return collection_pop_count(call, at + 1, count);
}

/* Pops from the first non-empty one of several lists. The number of keys is at argv[`at`]. */
static void pop_several(struct store_call *call, unsigned at)
{
    struct value_change list;
    struct iovec name;
    int64_t n, count;
    bool head;
    if (!arg_integer(call->argv[at], &n) || n < 1) {
        reply_error(call, "ERR numkeys should be greater than 0");
        return;
    }
    const unsigned first = at + 1, end = n < (int64_t)(call->argc - first) ? (unsigned)n + first : call->argc;
    if (parse_pop_options(call, end, &head, &count) && call_time_ok(call) &&
        collection_first(call, KEYSPACE_LIST, first, end, &list, &name)) {
        reply_array(call, 2);
        reply_bulk(call, name);
        reply_array(call, min_u64((uint64_t)count, list.value.count));
        pop_elements(call, &list, head, (uint64_t)count);
    }
}

void cmd_lmpop(struct store_call *call)
{
    pop_several(call, 1);
}

/* --- The same for clients that may wait (store/blocking.h) -------------------------------------------------------- */

void cmd_blmpop(struct store_call *call)
{
    pop_several(call, 2);
}

static void pop_or_wait(struct store_call *call, bool head)
{
    struct value_change list;
    struct iovec name;
    if (call_time_ok(call) && collection_first(call, KEYSPACE_LIST, 1, call->argc - 1, &list, &name)) {
        reply_array(call, 2);
        reply_bulk(call, name);
        pop_elements(call, &list, head, 1);
    }
}

void cmd_blpop(struct store_call *call)
{
    pop_or_wait(call, true);
}

void cmd_brpop(struct store_call *call)
{
    pop_or_wait(call, false);
}

void cmd_blmove(struct store_call *call)
{
    bool from_head, to_head;
    if (parse_end(call, call->argv[3], &from_head) && parse_end(call, call->argv[4], &to_head) && call_time_ok(call)) {
        move_element(call, from_head, to_head);
    }
}

void cmd_brpoplpush(struct store_call *call)
{
    if (call_time_ok(call)) {
        move_element(call, false, true);
    }
}
