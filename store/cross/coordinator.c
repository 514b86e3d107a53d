#include "store/cross/coordinator.h"

#include <assert.h>

#include "store/arg.h"
#include "store/command.h"
#include "store/commands/number.h"
#include "store/idmp.h"
#include "store/speculation/speculation.h"

/* --- Life --------------------------------------------------------------------------------------------------------- */

void store_speculation_coordinate(struct store_scripts *s, const struct store_cross_host *host)
{
    s->cross.exchange.host = *host;
    if (host->transcript != NULL) {
        transcript_begin(s);
    }
}

void store_scripts_set_admission(struct store_scripts *s, const struct store_cross_admission *admission)
{
    s->cross.admission = admission;
}

void cross_request_begin(struct store_scripts *s)
{
    struct cross *c = &s->cross;
    assert(c->exchange.host.owner != NULL);
    c->first_gap = c->exchange.n_gaps;
    c->uses_tokens = false;
    c->uses_reserve = c->admission != NULL && c->admission->is_for_reserve(s->host.ctx, s->running.caller.request);
    c->exchange.is_spread = false;
    c->exchange.has_effects = false;
}

bool store_speculation_flush(struct store_scripts *s)
{
    assert(s->failure.kind == STORE_FAILURE_NONE);
    speculation_resume(s);
    return exchange_flush(s, false);
}

bool store_speculation_finish(struct store_scripts *s, struct reply_record *replies)
{
    if (s->failure.kind != STORE_FAILURE_NONE) {
        return false;
    }
    speculation_resume(s);
    if (exchange_flush(s, true)) {
        exchange_fill(s, 0, replies);
    }
    if (replies->failed) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
    s->cross.checks_first = s->cross.checks_first && s->ended != NULL;
    return s->ended == NULL;
}

/* --- Where keys are ----------------------------------------------------------------------------------------------- */

static unsigned shard_of_slot(struct store_scripts *s, unsigned slot)
{
    const struct store_cross_host *host = &s->cross.exchange.host;
    const unsigned own = store_shard(s->store);
    if (speculation_may_use(s, slot)) {
        return own;
    }
    const unsigned owner = speculation_is_foreign(s, slot) ? host->owner(host->ctx, slot) : own;
    if (owner == own || owner >= STORE_SHARDS_MAX) {
        speculation_fail_at(s, STORE_FAILURE_BUSY, slot);
        return own;
    }
    return owner;
}

unsigned cross_shard_of(void *scripts, struct iovec key)
{
    struct store_scripts *s = scripts;
    return shard_of_slot(s, store_key_slot(s->store, key));
}

struct route {
    struct store_scripts *scripts;
    uint64_t shards, growing; /* shard bitmaps: of all keys, and of keys that may gain data */
};

static void route_cb(void *ctx, struct iovec key, unsigned use)
{
    struct route *route = ctx;
    const uint64_t bit = UINT64_C(1) << cross_shard_of(route->scripts, key);
    route->shards |= bit;
    route->growing |= (use & (KEY_INSERT | KEY_UPDATE)) != 0 ? bit : 0;
}

/* The shard of the command's keys, or STORE_SHARDS_MAX if there are several. A command without keys runs here. */
static unsigned shard_of_command(struct store_scripts *s, const struct store_request *command)
{
    struct route route = {.scripts = s};
    (void)store_command_keys(command->command, command->argv, command->argc, route_cb, &route);
    if (route.shards == 0) {
        return store_shard(s->store);
    }
    return (route.shards & (route.shards - 1)) == 0 ? (unsigned)__builtin_ctzll(route.shards) : STORE_SHARDS_MAX;
}

bool cross_is_local(struct store_scripts *s, const struct store_request *command)
{
    return shard_of_command(s, command) == store_shard(s->store);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

void cross_send(const struct cross_call *call, struct operation operation, unsigned flags)
{
    operation.flags = call->flags | flags;
    exchange_send(call->scripts, cross_shard_of(call->scripts, operation.request.argv[1]), &operation);
}

/* True if the command issues or checks a token. Tokens and fills belong to a whole shard, so they may change between
 * the speculation and the commit. */
static bool uses_tokens(const struct store_request *r)
{
    if ((r->command->flags & COMMAND_BLOCKING) != 0) {
        return store_command_has(r->command, TRAIT_ISSUES_TOKEN);
    }
    for (unsigned i = 3; i + 1 < r->argc && store_command_has(r->command, TRAIT_ACCEPTS_TOKEN); i++) {
        if (arg_is(r->argv[i], "iffill")) {
            return true;
        }
    }
    return false;
}

static bool is_idmp_lookup(const struct store_command *row)
{
    return store_command_has(row, TRAIT_IDMP_LOOKUP);
}

/* Checks memory in advance, since a command over several shards can't be refused once one has done its part. Returns
 * false if the request was aborted, or the refusal has been replied. */
static bool has_free_memory(const struct cross_call *call)
{
    struct store_scripts *s = call->scripts;
    const struct store_request *r = &call->request;
    const struct operation check = {.kind = OPERATION_CHECK_MEMORY, .flags = call->flags, .request = *r};
    const size_t first = s->cross.exchange.n_tickets;
    struct route route = {.scripts = s};
    if (call->may_refuse && (call->flags & OPERATION_CHECKS_MEMORY) != 0 &&
        (r->command->flags & COMMAND_DENYOOM) != 0) {
        (void)store_command_keys(r->command, r->argv, r->argc, route_cb, &route);
    }
    for (uint64_t left = route.growing; left != 0; left &= left - 1) {
        exchange_send(s, (unsigned)__builtin_ctzll(left), &check);
    }
    return exchange_checks_pass(s, first, &call->reply->reply);
}

/* True if the reply that begins at offset `begin` is a refusal. */
static bool is_refused(const struct cross_call *call, size_t begin)
{
    const struct store_cross_host *host = &call->scripts->cross.exchange.host;
    const struct reply_record *reply = call->reply;
    struct reply_element error;
    if (!call->may_refuse || reply->failed || reply->len == begin || reply->data[begin] != REPLY_ERROR) {
        return false;
    }
    reply_next(&(struct reply_reader){reply->data + begin, reply->len - begin}, &error);
    return arg_equal(error.text, arg_of(host->no_memory)) || arg_equal(error.text, arg_of(host->no_space)) ||
           store_full_database_of(error.text) < STORE_DATABASES;
}

static void execute(const struct cross_call *call, const struct store_command *row, unsigned shard)
{
    struct store_scripts *s = call->scripts;
    const struct operation whole = {.kind = OPERATION_RUN,
                                    .flags = call->flags | (call->may_refuse ? OPERATION_MAY_REFUSE : 0u),
                                    .request = call->request};
    const size_t ticket = s->cross.exchange.n_tickets;
    if (row->cross == CROSS_REFUSED) {
        s->ended = STORE_CROSS_SWAPDB;
    } else if ((row->flags & COMMAND_GUARD) != 0) {
        s->ended = "ERR IDMP and CHECK must come first in a transaction: not executed";
    } else if ((row->flags & COMMAND_ALL_KEYS) != 0 && row->cross != CROSS_NONE) {
        cross_all_keys(call);
    } else if (is_idmp_lookup(row) && row->keys[0].first < (int)call->request.argc) {
        cross_lookup_transfers(s, &call->request, &call->reply->reply);
    } else if (shard == STORE_SHARDS_MAX) {
        if (has_free_memory(call)) {
            cross_spread(call);
        }
    } else if (shard == store_shard(s->store)) {
        operation_execute(s, &whole, call->reply);
    } else {
        exchange_send(s, shard, &whole);
        exchange_defer(s, call->reply, ticket, NULL);
    }
}

void cross_command(struct cross_call *call, bool may_defer)
{
    struct store_scripts *s = call->scripts;
    const struct store_request *r = &call->request;
    const struct store_command *sub =
        r->command->keys[0].use == 0 ? store_subcommand_find(r->command, r->argv, r->argc) : NULL;
    const struct store_command *row = sub != NULL ? sub : r->command;
    const size_t first_gap = s->cross.exchange.n_gaps, begin = call->reply->len;
    const unsigned shard = shard_of_command(s, r);
    if (s->ended != NULL) {
        return;
    }
    call->flags |= s->cross.uses_reserve ? OPERATION_USES_RESERVE : 0u;
    s->cross.uses_tokens = s->cross.uses_tokens || uses_tokens(r);
    execute(call, row, shard);
    if (s->cross.uses_tokens && s->cross.exchange.is_spread && s->ended == NULL) {
        s->ended = STORE_CROSS_TOKENS;
    }
    if (!may_defer) {
        exchange_fill(s, first_gap, call->reply);
    }
    s->running.has_written =
        s->running.has_written || ((row->flags & (COMMAND_WRITE | COMMAND_LOGGED)) != 0 && !is_refused(call, begin));
}

void cross_share_texts(struct store_scripts *s, const struct store_queued *words)
{
    if (s->state.reach != STORE_REACH_CLUSTER || s->running.caller.request->command != NULL) {
        return;
    }
    struct operation operation = operation_of(OPERATION_TEXTS, words->argv, words->argc, 0);
    operation.flags = OPERATION_QUIET;
    for (uint64_t left = cross_lock_all(s) & ~(UINT64_C(1) << store_shard(s->store)); left != 0; left &= left - 1) {
        exchange_send(s, (unsigned)__builtin_ctzll(left), &operation);
    }
}

/* --- Guards ------------------------------------------------------------------------------------------------------- */

/* The slot of the idempotency record: where a single-shard request would write it, and a move would take it. */
static unsigned slot_of_idmp_record(const struct store_scripts *s, const struct idmp_record *receipt)
{
    const struct store_request *request = s->running.caller.request;
    if (receipt->first_key.iov_base != NULL) {
        return store_key_slot(s->store, receipt->first_key);
    }
    return request->n_watches > 0 ? store_key_slot(s->store, request->watches[0].key) : 0;
}

/* True if a second idempotency record is needed in slot 0, where a retry without the WATCH would search. */
static bool has_second_record(struct store_scripts *s, const struct idmp_record *receipt)
{
    return receipt->first_key.iov_base == NULL && slot_of_idmp_record(s, receipt) != 0;
}

static void send_idmp_lookup(struct store_scripts *s, const struct idmp_record *receipt, unsigned slot, bool needs_room)
{
    char hash[24], n_behind[24], n_ok[24];
    const struct iovec argv[] = {
        arg_of(IDMP_LOOKUP_COMMAND),
        receipt->producer,
        receipt->id,
        {hash, number_format_integer((int64_t)receipt->hash, hash)},
        arg_of(""),
        {n_behind, number_format_integer(receipt->is_transaction ? (int64_t)receipt->n_behind : -1, n_behind)},
        {n_ok, number_format_integer(receipt->n_ok, n_ok)}};
    struct operation operation =
        operation_of(OPERATION_IDMP_LOOKUP, argv, sizeof argv / sizeof argv[0], receipt->database);
    operation.flags =
        (needs_room ? OPERATION_CHECKS_MEMORY : 0u) | (s->cross.uses_reserve ? OPERATION_USES_RESERVE : 0u);
    operation.operand = slot;
    exchange_send(s, shard_of_slot(s, operation.operand), &operation);
}

static void send_condition(struct store_scripts *s, const struct guard_condition *condition)
{
    struct iovec argv[GUARD_CONDITION_ARGS];
    const unsigned argc = guard_condition_args(condition, argv);
    struct operation operation = operation_of(OPERATION_CONDITION, argv, argc, condition->database);
    operation.flags = s->running.caller.request->command == NULL ? OPERATION_IN_TRANSACTION : 0;
    exchange_send(s, cross_shard_of(s, condition->key), &operation);
}

bool cross_guards_pass(struct store_scripts *s, const struct guard *guard, const struct idmp_record *receipt,
                       struct store_reply *reply)
{
    const struct store_request *request = s->running.caller.request;
    const size_t first = s->cross.exchange.n_tickets;
    if (guard->has_idmp) {
        const unsigned slot = slot_of_idmp_record(s, receipt);
        if (has_second_record(s, receipt)) {
            send_idmp_lookup(s, receipt, 0, false);
        }
        send_idmp_lookup(s, receipt, slot, receipt->keep_ms > STORE_IDMP_KEEP_MS);
    }
    for (unsigned i = 0; i < request->n_watches; i++) {
        const struct operation watch = {.kind = OPERATION_WATCH,
                                        .request = {.watches = &request->watches[i], .n_watches = 1}};
        exchange_send(s, cross_shard_of(s, request->watches[i].key), &watch);
    }
    for (unsigned i = 0; i < guard->n_conditions; i++) {
        send_condition(s, &guard->conditions[i]);
    }
    if (guard->has_idmp && exchange_wait(s) && cross_idmp_lookup_refused(s, first, reply)) {
        exchange_release(s, first);
        return false;
    }
    return exchange_checks_pass(s, first, reply);
}

void cross_write_idmp_record(struct store_scripts *s, const struct idmp_record *receipt,
                             const struct store_request *command)
{
    const struct operation operation = {.kind = OPERATION_RUN, .flags = OPERATION_QUIET, .request = *command};
    const unsigned shard = shard_of_slot(s, slot_of_idmp_record(s, receipt));
    exchange_send(s, shard, &operation);
    if (has_second_record(s, receipt) && shard_of_slot(s, 0) != shard) {
        exchange_send(s, shard_of_slot(s, 0), &operation);
    }
}
