/* Commands whose keys are in several shards. Each kind of command finds all errors before it changes a key, as it does
 * within one shard. */
#include <stdlib.h>

#include "store/commands/call.h"
#include "store/merge.h"
#include "store/script/engine.h"

/* --- Probes ------------------------------------------------------------------------------------------------------- */

static size_t next_ticket(const struct cross_call *call)
{
    return call->scripts->cross.exchange.n_tickets;
}

static void probe_cb(void *ctx, struct iovec key, unsigned use)
{
    const struct cross_call *call = ctx;
    const struct iovec argv[] = {arg_of("type"), key};
    (void)use;
    cross_send(call, operation_of(OPERATION_PROBE, argv, 2, call->request.database), 0);
}

size_t cross_probe_keys(const struct cross_call *call)
{
    const struct store_request *r = &call->request;
    const size_t first = next_ticket(call);
    (void)store_command_keys(r->command, r->argv, r->argc, probe_cb, (void *)(uintptr_t)call);
    return first;
}

bool cross_all_succeed(const struct cross_call *call, size_t first, size_t end)
{
    if (!exchange_wait(call->scripts)) {
        return false;
    }
    for (size_t i = first; i < end; i++) {
        if (exchange_first(call->scripts, i).kind == REPLY_ERROR) {
            exchange_play(call->scripts, i, &call->reply->reply);
            return false;
        }
    }
    return true;
}

static bool has_type(const struct cross_call *call, size_t probe, const char *type)
{
    return arg_is(exchange_first(call->scripts, probe).text, type);
}

struct presence {
    unsigned n_keys, n_present, first_present;
};

/* Finds out which keys of a write exist. Returns false if the request was aborted, or has replied with an error. */
static bool find_keys(const struct cross_call *call, struct presence *p)
{
    const size_t first = cross_probe_keys(call);
    const bool ok = cross_all_succeed(call, first, next_ticket(call));
    *p = (struct presence){.n_keys = (unsigned)(next_ticket(call) - first)};
    for (unsigned i = 0; ok && i < p->n_keys; i++) {
        if (!has_type(call, first + i, "none") && p->n_present++ == 0) {
            p->first_present = i;
        }
    }
    exchange_release(call->scripts, first);
    return ok;
}

/* Like cross_syntax_ok, but a protected ledger refuses a write before its arguments are read, as within one shard. */
static bool is_valid(const struct cross_call *call)
{
    const size_t begin = call->reply->len;
    struct presence presence;
    if (cross_syntax_ok(call)) {
        return true;
    }
    call->reply->len = begin;
    return find_keys(call, &presence) && cross_syntax_ok(call);
}

/* --- Split, and check first --------------------------------------------------------------------------------------- */

/* Splits the request by shard. If that fails, aborts the request and returns NULL. */
static struct store_split *split_new(const struct cross_call *call)
{
    struct store_split *split = store_split_new(&call->request, cross_shard_of, call->scripts);
    if (split == NULL) {
        speculation_fail(call->scripts, STORE_FAILURE_LATER);
    }
    return split;
}

/* Sends each part to its shard, and returns the ticket of the first part. */
static size_t send_parts(const struct cross_call *call, const struct store_split *split, enum operation_kind kind)
{
    const size_t first = next_ticket(call);
    const bool writes = (call->request.command->flags & COMMAND_WRITE) != 0;
    for (unsigned i = 0; i < split->n_parts; i++) {
        const struct operation part = {.kind = kind,
                                       .flags = call->flags | (writes ? OPERATION_ESSENTIAL : 0u),
                                       .request = split->parts[i].request};
        exchange_send(call->scripts, split->parts[i].shard, &part);
    }
    return first;
}

static void run_parts(const struct cross_call *call)
{
    struct store_split *split = split_new(call);
    if (split != NULL) {
        exchange_defer(call->scripts, call->reply, send_parts(call, split, OPERATION_RUN), split);
    }
}

/* True if all parts pass a dry run. Otherwise the request has ended, or has replied with an error. */
static bool parts_would_succeed(const struct cross_call *call)
{
    struct store_split *split = split_new(call);
    const bool ok = split != NULL && exchange_checks_pass(call->scripts, send_parts(call, split, OPERATION_DRY_RUN),
                                                          &call->reply->reply);
    free(split);
    return ok;
}

/* A part of a valid write fails only on a protected ledger, or in JSON.MSET. That is rare, so the parts are checked in
 * advance only in the retry after such a failure (`checks_first`). */
static void run_split(const struct cross_call *call)
{
    const struct store_request *r = &call->request;
    const bool checks = call->scripts->cross.checks_first && (r->command->flags & COMMAND_WRITE) != 0;
    const unsigned step = (unsigned)r->command->keys[0].step;
    const bool lacks_value = r->command->cross == CROSS_SPLIT && step > 1 && r->argc % step != 1;
    const bool tries = checks && (r->command->categories & CATEGORY_JSON) != 0;
    struct presence presence;
    if ((!checks || find_keys(call, &presence)) && (!lacks_value || is_valid(call)) &&
        (!tries || parts_would_succeed(call))) {
        run_parts(call);
    }
}

/* True if a valid MSETEX has this option. */
static bool has_option(const struct store_request *r, const char *option)
{
    int64_t n_keys = 0;
    (void)arg_integer(r->argv[1], &n_keys);
    for (unsigned i = 2 + 2 * (unsigned)n_keys; i < r->argc; i++) {
        if (arg_is(r->argv[i], option)) {
            return true;
        }
    }
    return false;
}

/* Runs MSETNX or MSETEX. */
static void run_conditional_set(const struct cross_call *call)
{
    const struct store_request *r = &call->request;
    struct presence p;
    if (!is_valid(call)) {
        return;
    }
    const bool wants_none = r->command->keys[0].last != KEYS_COUNTED || has_option(r, "nx");
    if (!wants_none && !has_option(r, "xx")) {
        run_split(call);
    } else if (find_keys(call, &p)) {
        if (p.n_present == (wants_none ? 0 : p.n_keys)) {
            run_parts(call);
        } else {
            call->reply->reply.ops->integer(&call->reply->reply, 0);
        }
    }
}

/* Removes the option CLAIM from a valid XREADGROUP. */
static void drop_claim(struct store_request *part)
{
    struct iovec *argv = (struct iovec *)(uintptr_t)part->argv;
    for (unsigned at = 1; at + 3 < part->argc;) {
        if (arg_is(argv[at], "claim")) {
            part->argc -= 2;
            memmove(argv + at, argv + at + 2, (part->argc - at) * sizeof *argv);
        } else {
            at += arg_is(argv[at], "group") ? 3 : arg_is(argv[at], "noack") ? 1 : 2;
        }
    }
}

static void run_group_read(const struct cross_call *call)
{
    struct store_split *split = split_new(call);
    bool claims = true; /* as in Redis, CLAIM applies until the first stream whose history is read */
    if (split == NULL) {
        return;
    }
    const bool has_group = store_command_arity_ok(call->request.command, split->parts[0].request.argc);
    if ((!has_group && !is_valid(call)) ||
        !exchange_checks_pass(call->scripts, send_parts(call, split, OPERATION_DRY_RUN), &call->reply->reply)) {
        free(split);
        return;
    }
    for (unsigned i = 0; i < split->n_parts; i++) {
        struct store_request *part = &split->parts[i].request;
        claims = claims && arg_is(part->argv[part->argc - 1], ">");
        if (!claims) {
            drop_claim(part);
        }
    }
    exchange_defer(call->scripts, call->reply, send_parts(call, split, OPERATION_RUN), split);
}

/* --- First match -------------------------------------------------------------------------------------------------- */

static void run_first_match(const struct cross_call *call)
{
    const size_t ticket = next_ticket(call);
    struct presence p;
    if (!is_valid(call) || !find_keys(call, &p)) {
        return;
    }
    if (p.n_present == 0) {
        call->reply->reply.ops->null_array(&call->reply->reply);
        return;
    }
    struct store_split *split = split_new(call);
    if (split != NULL) {
        const struct store_split_part *part = &split->parts[p.first_present];
        exchange_send(call->scripts, part->shard, &(struct operation){.kind = OPERATION_RUN, .request = part->request});
        exchange_defer(call->scripts, call->reply, ticket, NULL);
        free(split);
    }
}

/* --- Element ------------------------------------------------------------------------------------------------------ */

/* Sends a command on one key. The argument `word` is left out if its base is NULL. */
static void send_key_command(const struct cross_call *call, const char *command, unsigned key, struct iovec word,
                             unsigned flags)
{
    const struct iovec argv[] = {arg_of(command), call->request.argv[key], word};
    cross_send(call, operation_of(OPERATION_RUN, argv, word.iov_base != NULL ? 3 : 2, call->request.database), flags);
}

/* Checks the types of source and destination. The three tickets from `first` on are the probes of both keys, and the
 * read of the element. Returns false if the request has ended, or has replied with an error. */
static bool types_fit(const struct cross_call *call, size_t first, const char *type)
{
    if (!cross_all_succeed(call, first, first + 3)) {
        return false;
    }
    if (has_type(call, first, "none") || has_type(call, first + 1, "none") || has_type(call, first + 1, type)) {
        return true;
    }
    reply_wrong_type(&(struct store_call){.reply = &call->reply->reply});
    return false;
}

static void run_element(const struct cross_call *call)
{
    const struct store_request *r = &call->request;
    const bool of_set = (r->command->categories & CATEGORY_SET) != 0, names_ends = r->argc >= 5;
    const bool from_head = names_ends && arg_is(r->argv[3], "left"),
               to_head = !names_ends || arg_is(r->argv[4], "left");
    const unsigned quiet = OPERATION_QUIET | OPERATION_ESSENTIAL;
    if (!is_valid(call)) {
        return;
    }
    const size_t first = cross_probe_keys(call);
    send_key_command(call, of_set ? "sismember" : "lindex", 1, of_set ? r->argv[3] : arg_of(from_head ? "0" : "-1"), 0);
    if (types_fit(call, first, of_set ? "set" : "list")) {
        const struct reply_element found = exchange_first(call->scripts, first + 2);
        if (of_set && found.integer == 1) {
            send_key_command(call, "srem", 1, r->argv[3], quiet);
            send_key_command(call, "sadd", 2, r->argv[3], quiet);
        } else if (!of_set && found.kind == REPLY_BULK) {
            send_key_command(call, from_head ? "lpop" : "rpop", 1, (struct iovec){0}, quiet);
            send_key_command(call, to_head ? "lpush" : "rpush", 2, found.text, quiet);
        }
        exchange_play(call->scripts, first + 2, &call->reply->reply);
    }
    exchange_release(call->scripts, first);
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

void cross_spread(const struct cross_call *call)
{
    const struct store_command *command = call->request.command;
    const char *refusal = store_merge_refusal(call->scripts->store, &call->request);
    if (refusal != NULL) { /* checked here: a shard sees only its part, which alone may be allowed */
        eval_reply_error(call->reply, refusal);
        return;
    }
    switch (command->cross) {
    case CROSS_SPLIT:
        run_split(call);
        break;
    case CROSS_CHECK_FIRST:
        (command->keys[0].last == KEYS_AFTER_STREAMS ? run_group_read : run_conditional_set)(call);
        break;
    case CROSS_FIRST_MATCH:
        run_first_match(call);
        break;
    case CROSS_ELEMENT:
        ((command->flags & COMMAND_LEDGER) != 0 ? cross_ledger_send : run_element)(call);
        break;
    case CROSS_COPY:
        cross_copy(call);
        break;
    default:
        call->scripts->ended = call->scripts->speculation.other_group;
        break;
    }
}
