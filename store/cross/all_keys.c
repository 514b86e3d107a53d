/* Commands about all keys, in transactions and scripts: every shard executes them. */
#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/commands/number.h"
#include "store/guards/guard.h"
#include "store/keyspace/state.h"
#include "store/scan_position.h"
#include "store/prepared.h"
#include "store/script/engine.h"

/* Consecutive tickets, one for each shard. */
struct tickets {
    size_t first, end;
};

static struct tickets send_to_all(struct store_scripts *s, const struct operation *operation)
{
    const size_t first = s->cross.exchange.n_tickets;
    for (uint64_t left = s->cross.all_shards; left != 0; left &= left - 1) {
        exchange_send(s, (unsigned)__builtin_ctzll(left), operation);
    }
    return (struct tickets){first, s->cross.exchange.n_tickets};
}

static uint64_t sum_of(const struct store_scripts *s, struct tickets t)
{
    uint64_t sum = 0;
    for (size_t i = t.first; i < t.end; i++) {
        sum += (uint64_t)exchange_first(s, i).integer;
    }
    return sum;
}

bool cross_accepts_request(const struct store_scripts *s, const struct store_request *request)
{
    if (s->cross.all_shards == 0 || !store_speculation_only_reads(s)) {
        return true;
    }
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        if ((one.command->flags & COMMAND_READ) == 0 && !guard_changes_nothing(one.command, one.argv, one.argc)) {
            return false;
        }
    }
    return true;
}

/* Moves the request to another batch, if writes of other requests would make its read of all keys lock all slots. */
static void leave_mixed_batch(struct store_scripts *s)
{
    if (!s->state.writes || s->state.request == 0 || s->running.has_written || s->state.has_used_variables ||
        s->speculation.level < LEVEL_RELEASE) {
        return;
    }
    if (s->cross.exchange.is_spread) {
        speculation_fail(s, STORE_FAILURE_LATER);
    } else {
        speculation_postpone(s);
    }
}

/* Checks that the shards together own all slots. Their speculations overlap in time, so no slot is counted twice. */
uint64_t cross_lock_all(struct store_scripts *s)
{
    const struct store_cross_host *host = &s->cross.exchange.host;
    if (s->cross.all_shards == 0 && s->ended == NULL) {
        leave_mixed_batch(s);
    }
    if (s->ended == NULL && store_prepared(s->store) != NULL) {
        speculation_fail(s, STORE_FAILURE_BUSY);
    }
    if (s->cross.all_shards == 0 && s->ended == NULL) {
        const struct iovec name = arg_of("dbsize");
        const struct operation count = operation_of(OPERATION_SLOTS, &name, 1, 0);
        s->cross.all_shards = host->shards(host->ctx) | UINT64_C(1) << store_shard(s->store);
        const struct tickets t = send_to_all(s, &count);
        if (exchange_wait(s) && sum_of(s, t) != KEY_SLOTS) {
            speculation_fail(s, STORE_FAILURE_BUSY);
        }
        exchange_release(s, t.first);
    }
    return s->cross.all_shards;
}

/* --- KEYS and SCAN ------------------------------------------------------------------------------------------------ */

/* Reads the cursor of a reply to SCAN, and moves on to its keys. Returns false if the reply is malformed. */
static bool take_cursor(struct reply_reader *reader, uint64_t *cursor)
{
    struct reply_element element;
    reply_next(reader, &element);
    if (element.kind != REPLY_ARRAY || element.n != 2) {
        return false;
    }
    reply_next(reader, &element);
    return element.kind == REPLY_BULK && arg_digits(element.text, cursor);
}

/* Replies with the array's names whose scan positions are from `from` up to `to`, and returns their number. */
static size_t give_names(const struct cross_call *call, struct reply_reader reader, uint64_t from, uint64_t to)
{
    struct store_reply *reply = &call->reply->reply;
    struct reply_element array, name;
    size_t n = 0;
    reply_next(&reader, &array);
    for (size_t i = 1; i <= array.n; i++) {
        reply_next(&reader, &name);
        const uint64_t position = name.kind == REPLY_BULK ? store_scan_position(call->scripts->store, name.text) : to;
        if (position >= from && position < to) {
            reply->ops->bulk(reply, name.text.iov_base, name.text.iov_len);
            n++;
        }
        if (i % 4096 == 0) {
            interpreter_poll_host(call->scripts);
        }
    }
    return n;
}

static void merge_keys(const struct cross_call *call, struct tickets t)
{
    struct store_reply *reply = &call->reply->reply;
    size_t n = 0;
    reply->ops->open(reply);
    for (size_t i = t.first; i < t.end; i++) {
        n += give_names(call, exchange_reply(call->scripts, i), 0, STORE_SCAN_END);
    }
    reply->ops->close(reply, STORE_ARRAY, n);
}

/* Merges the shards' replies to SCAN. The lowest cursor is returned: keys beyond it are left to a later call. */
static void merge_scan(const struct cross_call *call, struct tickets t)
{
    struct store_reply *reply = &call->reply->reply;
    struct reply_reader names[STORE_SHARDS_MAX];
    const size_t n_shards = t.end - t.first;
    uint64_t from, to = STORE_SCAN_END, cursor;
    char text[24];
    size_t n = 0;
    if (!arg_digits(call->request.argv[1], &from) || from >= STORE_SCAN_END) {
        from = 0;
    }
    for (size_t i = 0; i < n_shards; i++) {
        names[i] = exchange_reply(call->scripts, t.first + i);
        if (!take_cursor(&names[i], &cursor)) {
            speculation_fail(call->scripts, STORE_FAILURE_BROKEN);
            return;
        }
        to = cursor != 0 && cursor < to ? cursor : to;
    }
    reply->ops->aggregate(reply, STORE_ARRAY, 2);
    reply->ops->bulk(reply, text, number_format_integer((int64_t)(to % STORE_SCAN_END), text));
    reply->ops->open(reply);
    for (size_t i = 0; i < n_shards; i++) {
        n += give_names(call, names[i], from, to);
    }
    reply->ops->close(reply, STORE_ARRAY, n);
}

/* --- The others --------------------------------------------------------------------------------------------------- */

/* Picks one shard's reply to RANDOMKEY, weighted by the shard's number of keys, and returns its ticket (exchange.h).
 * `t` covers the RANDOMKEY replies; the DBSIZE replies follow in the same order. */
static size_t choose_key(struct store_scripts *s, struct tickets t)
{
    size_t chosen = t.first;
    uint64_t total = 0;
    for (size_t i = t.first; i < t.end; i++) {
        const uint64_t size = (uint64_t)exchange_first(s, i + t.end - t.first).integer;
        if (exchange_first(s, i).kind == REPLY_BULK) {
            total += size;
            chosen = total == 0 || keyspace_read_random(s->overlay.store) % total < size ? i : chosen;
        }
    }
    return chosen;
}

/* Checks that no shard has a protected ledger, which forbids the flush in all shards. */
static bool may_flush(const struct cross_call *call)
{
    const struct iovec argv[] = {arg_of("lockstep.flushable"), arg_of(call->request.command->name)};
    const struct operation check = operation_of(OPERATION_RUN, argv, 2, call->request.database);
    const struct tickets t = send_to_all(call->scripts, &check);
    const bool may = cross_all_succeed(call, t.first, t.end);
    exchange_release(call->scripts, t.first);
    return may;
}

static void merge(const struct cross_call *call, struct iovec name, struct tickets t)
{
    struct store_scripts *s = call->scripts;
    struct store_reply *reply = &call->reply->reply;
    if (arg_is(name, "keys")) {
        merge_keys(call, t);
    } else if (arg_is(name, "scan")) {
        merge_scan(call, t);
    } else if (arg_is(name, "dbsize")) {
        reply->ops->integer(reply, (int64_t)sum_of(s, t));
    } else {
        exchange_play(s, arg_is(name, "randomkey") ? choose_key(s, t) : t.first, reply);
    }
}

void cross_all_keys(const struct cross_call *call)
{
    struct store_scripts *s = call->scripts;
    const struct iovec name = arg_of(call->request.command->name), dbsize = arg_of("dbsize");
    if (s->store->prefixes.n > 0) {
        s->ended = s->speculation.all_groups;
        return;
    }
    (void)cross_lock_all(s);
    if (call->request.command->cross == CROSS_CHECK_FIRST && (!cross_syntax_ok(call) || !may_flush(call))) {
        return;
    }
    const struct tickets t = send_to_all(s, &(struct operation){.kind = OPERATION_RUN, .request = call->request});
    if (arg_is(name, "randomkey")) {
        const struct operation size = operation_of(OPERATION_RUN, &dbsize, 1, call->request.database);
        (void)send_to_all(s, &size);
    }
    if (cross_all_succeed(call, t.first, t.end)) {
        merge(call, name, t);
    }
    exchange_release(s, t.first);
}
