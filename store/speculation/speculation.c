#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/commands/call.h"
#include "store/entry/checksum.h"
#include "store/entry/format.h"
#include "store/guards/guarded.h"
#include "store/keyspace/state.h"
#include "store/merge.h"
#include "store/parts.h"
#include "store/prefixes.h"
#include "store/script/engine.h"
#include "store/slots/table.h"

/* The most memory that a pipelined speculation may add. More could take long, and delay the entries in flight. */
#define EARLY_GROWTH_MAX ((uint64_t)4 * 1024 * 1024)
/* The size limit of one request's reply, and of all replies of a speculation, which ends when it has more. */
#define REPLY_BYTES_MAX SCRIPT_MEMORY_MAX
#define REPLIES_BYTES_MAX ((size_t)16 * 1024 * 1024)

bool store_request_has_script(const struct store_request *request)
{
    if (request->command != NULL) {
        const struct iovec *argv = request->argv;
        unsigned argc = request->argc;
        const struct store_command *command = store_command_guarded(request->command, &argv, &argc);
        return command != NULL && (command->flags & COMMAND_SCRIPT) != 0;
    }
    for (unsigned i = 0; i < request->n_commands; i++) {
        const struct iovec name = request->commands[i].argv[0];
        const struct store_command *command = store_command_find(name.iov_base, name.iov_len);
        if (command != NULL && (command->flags & COMMAND_SCRIPT) != 0) {
            return true;
        }
    }
    return false;
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void check_early(struct store_scripts *s)
{
    if (s->speculation.is_early && (s->overlay.state.conflicts || s->ended == s->speculation.no_memory)) {
        speculation_postpone(s);
    }
}

void speculation_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                         struct store_reply *reply)
{
    const struct store_request request = {
        .command = command, .argv = words->argv, .argc = words->argc, .database = words->database};
    const uint64_t changes = s->overlay.state.changes;
    const struct store_command *sub = store_subcommand_find(command, words->argv, words->argc);
    const struct store_command *row = sub != NULL ? sub : command;
    struct reply_hash hash;
    reply_hash_init(&hash, reply);
    budget_run(s, &request, row, (row->flags & COMMAND_READ) != 0 || s->measure != NULL ? reply : &hash.reply);
    if (s->overlay.is_refused && reply != NULL) {
        reply->ops->error(reply, s->ended, strlen(s->ended));
    }
    if (s->overlay.state.changes != changes && s->measure == NULL) {
        effects_log(s, &request, hash.value);
    }
    s->n_incidental += s->overlay.has_only_demanded;
    if ((row->flags & (COMMAND_WRITE | COMMAND_LOGGED)) != 0 && (row->flags & COMMAND_INTERNAL) == 0) {
        s->running.has_written = true;
    }
    check_early(s);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* True if nothing has changed except by expiry, in the script cache, or in demands of bounded counters. */
static bool is_without_effect(const struct store_scripts *s)
{
    const uint8_t *at = s->effects.data + ENTRY_HEADER_BYTES;
    const struct store_command *texts = store_command_find(SCRIPT_TEXT_COMMAND, sizeof SCRIPT_TEXT_COMMAND - 1);
    unsigned n_others = 0;
    for (unsigned i = 0; i < s->effects.count && n_others <= s->n_incidental; i++) {
        const struct record_header header = record_header_load(at);
        n_others += header.number != texts->number;
        at += header.bytes;
    }
    return !s->effects_lost && n_others <= s->n_incidental;
}

/* As is_without_effect, over all shards. */
static bool is_without_effect_anywhere(struct store_scripts *s)
{
    return is_without_effect(s) &&
           (s->state.reach != STORE_REACH_CLUSTER || (exchange_flush(s, false) && !s->cross.exchange.has_effects));
}

/* A script that fails because a bounded counter's share is too small may invite a retry only if it had no effects. */
static void forbid_retry(struct store_scripts *s, struct reply_record *reply, size_t begin)
{
    struct reply_reader reader;
    struct reply_element error;
    if (reply->failed || reply->len == begin || reply->data[begin] != REPLY_ERROR) {
        return;
    }
    reply_reader_init(&reader, reply->data + begin, reply->len - begin);
    reply_next(&reader, &error);
    if (arg_begins_with(error.text, arg_of(STORE_SHARE_SHORT)) && !is_without_effect_anywhere(s)) {
        reply->len = begin;
        eval_reply_error(reply, "ERR other regions hold the rest of the bounded counter, and the writes before the "
                                "decrement stay: decrement first, or catch the error with redis.pcall and undo them");
    }
}

/* Runs a command across shards. As in apply, a read wrapped in IDMP fails if its reply is too long to store. */
static void run_across(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                       bool has_idmp, struct reply_record *reply)
{
    const bool is_kept = has_idmp && guard_changes_nothing(command, words->argv, words->argc);
    const size_t begin = reply->len;
    struct cross_call call = {
        .scripts = s,
        .request = {.command = command, .argv = words->argv, .argc = words->argc, .database = words->database},
        .flags = guard_changes_nothing(command, words->argv, words->argc) ? 0 : OPERATION_CHECKS_MEMORY,
        .reply = reply};
    cross_command(&call, !is_kept);
    if (is_kept && reply->len - begin > IDMP_RECORD_REPLY_MAX && !store_request_has_script(s->running.caller.request)) {
        reply->len = begin;
        eval_reply_error(reply, IDMP_RECORD_READ_TOO_LONG);
    }
}

static void run_one(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                    bool has_idmp, struct reply_record *reply)
{
    if (s->speculation.is_early && (command->flags & COMMAND_ALL_KEYS) != 0) {
        speculation_postpone(s);
    } else if ((command->flags & COMMAND_SCRIPT) != 0) {
        const size_t begin = reply->len;
        eval_command(s, command, words, reply);
        forbid_retry(s, reply, begin);
    } else if (s->state.reach == STORE_REACH_CLUSTER) {
        run_across(s, command, words, has_idmp, reply);
    } else if (s->measure != NULL) {
        measure_command(s, command, words, has_idmp, reply);
    } else {
        speculation_command(s, command, words, &reply->reply);
        speculation_check_database(
            s, &(struct store_request){
                   .command = command, .argv = words->argv, .argc = words->argc, .database = words->database});
    }
}

/* True if the reply is an error that IDMP does not record. A script without effects may report that it was not
 * executed, because it is unknown or memory is full. After -NOLEDGER the client creates the ledger, and retries. */
static bool is_forgotten(struct store_scripts *s, const struct reply_record *reply, size_t begin)
{
    struct reply_element first;
    reply_next(&(struct reply_reader){reply->data + begin, reply->len - begin}, &first);
    if (first.kind != REPLY_ERROR) {
        return false;
    }
    if (store_request_has_script(s->running.caller.request)) {
        return is_without_effect_anywhere(s);
    }
    struct store_request in = *s->running.caller.request;
    in.command = in.command != NULL ? store_command_guarded(in.command, &in.argv, &in.argc) : NULL;
    return in.command != NULL && (in.command->flags & COMMAND_LEDGER) != 0 &&
           arg_begins_with(first.text, arg_of("NOLEDGER "));
}

/* Adds the idempotency record to the effects of an executed request, whose reply begins at `begin`. */
static void write_idmp_record(struct store_scripts *s, const struct idmp_record *receipt, struct reply_record *reply,
                              size_t begin)
{
    char keep_ms[24], hash[24];
    if (s->state.reach == STORE_REACH_CLUSTER) {
        exchange_fill(s, s->cross.first_gap, reply);
    }
    if (s->ended != NULL || reply->failed || is_forgotten(s, reply, begin)) {
        return;
    }
    const size_t len = reply->len - begin;
    const int keep_len = snprintf(keep_ms, sizeof keep_ms, "%" PRIu64, receipt->keep_ms);
    const int hash_len = snprintf(hash, sizeof hash, "%" PRId64, (int64_t)receipt->hash);
    const struct iovec argv[7] = {{.iov_base = IDMP_RECORD_COMMAND, .iov_len = sizeof IDMP_RECORD_COMMAND - 1},
                                  receipt->producer,
                                  receipt->id,
                                  {.iov_base = keep_ms, .iov_len = (size_t)keep_len},
                                  {.iov_base = hash, .iov_len = (size_t)hash_len},
                                  receipt->subject,
                                  {.iov_base = reply->data + begin, .iov_len = len}};
    const struct store_queued words = {
        .argv = argv, .argc = len <= IDMP_RECORD_REPLY_MAX ? 7 : 6, .database = receipt->database};
    const struct store_request request = {.command = store_command_find(IDMP_RECORD_COMMAND, argv[0].iov_len),
                                          .argv = argv,
                                          .argc = words.argc,
                                          .database = words.database};
    if (s->state.reach == STORE_REACH_CLUSTER) {
        cross_write_idmp_record(s, receipt, &request);
    } else {
        overlay_run(&s->overlay, request.command, &words, s->speculation.level, NULL);
        effects_log_ok(s, &request);
    }
}

/* True if the request may run. Otherwise it has been answered with a refusal, or with the reply of its first run. */
static bool admits(struct store_scripts *s, const struct guard *guard, const struct idmp_record *receipt,
                   struct store_reply *reply)
{
    const struct store_request *request = s->running.caller.request;
    if (s->state.reach == STORE_REACH_CLUSTER) {
        return cross_guards_pass(s, guard, receipt, reply);
    }
    overlay_touch_guard(&s->overlay, guard);
    if (s->overlay.state.ahead || s->overlay.state.conflicts || s->ended != NULL ||
        (guard->has_idmp && idmp_record_answers(s->overlay.store, receipt, reply))) {
        return false;
    }
    for (unsigned i = 0; i < request->n_watches; i++) {
        if (!overlay_is_unchanged(&s->overlay, &request->watches[i], s->speculation.level)) {
            reply->ops->null_array(reply);
            return false;
        }
    }
    return guard_conditions_met(s->overlay.store, guard, request->command == NULL, reply);
}

/* Runs a script, or a command across shards, that is wrapped in IDMP or CHECK. */
static void run_guarded(struct store_scripts *s, const struct store_queued *words, struct reply_record *reply)
{
    struct guard guard;
    struct store_call call = {.store = s->overlay.store,
                              .argv = words->argv,
                              .argc = words->argc,
                              .level = s->speculation.level,
                              .reply = &reply->reply};
    const size_t begin = reply->len;
    if (!guard_unwrap(&guard, &call)) {
        return;
    }
    const struct store_queued behind = {.argv = call.argv, .argc = call.argc, .database = words->database};
    const struct idmp_record receipt = idmp_record_of_command(&guard, call.command, &behind);
    for (unsigned i = 0; i < guard.n_conditions; i++) {
        guard.conditions[i].database = words->database;
    }
    if (!admits(s, &guard, &receipt, &reply->reply)) {
        return;
    }
    run_one(s, call.command, &behind, guard.has_idmp, reply);
    if (guard.has_idmp) {
        write_idmp_record(s, &receipt, reply, begin);
    }
}

static void run_transaction(struct store_scripts *s, const struct store_request *request, struct reply_record *reply)
{
    struct guarded guarded;
    const size_t begin = reply->len;
    if (!guarded_read(&guarded, request, s->speculation.level, &reply->reply) ||
        !admits(s, &guarded.guard, &guarded.receipt, &reply->reply)) {
        return;
    }
    guarded_reply_begin(&guarded, request, &reply->reply);
    for (unsigned i = guarded.n_guards; i < request->n_commands && s->ended == NULL; i++) {
        const struct store_queued *queued = &request->commands[i];
        const struct iovec name = queued->argv[0];
        run_one(s, store_command_find(name.iov_base, name.iov_len), queued, guarded.guard.has_idmp, reply);
    }
    if (guarded.guard.has_idmp) {
        write_idmp_record(s, &guarded.receipt, reply, begin);
    }
}

/* Discards the request's effects and reply, and replies with this error instead. */
static void refuse(struct store_scripts *s, struct reply_record *replies, size_t begin, const char *error)
{
    replies->len = begin;
    replies->max = 0;
    replies->failed = replies->lacks_memory = false;
    replies->reply.ops->error(&replies->reply, error, strlen(error));
    if (s->effects.count > 0 || s->effects_lost) {
        budget_discard(s);
    }
    effects_clear(s);
}

static bool is_here(const struct store_scripts *s, const struct store_request *request)
{
    struct store_prefix row;
    struct iovec key;
    return store_is_here(s->store, request, &row, &key) &&
           (s->state.reach == STORE_REACH_CLUSTER || slots_allow(s->store, request));
}

/* True if the command's only key has a write in flight. No script of this speculation can then observe its result. */
static bool has_only_pending_key(const struct store_scripts *s, const struct store_request *request)
{
    const struct store_command *command = request->command;
    return s->speculation.is_early && command->keys[0].first == 1 && command->keys[0].last == 1 &&
           command->keys[1].use == 0 && s->host.is_pending(s->host.ctx, store_key_hash(s->store, request->argv[1]));
}

/* Search writes may differ, since the overlay has no postings. So may a flush, since expiry may release the last hold
 * of a ledger for which the overlay has refused it. */
bool speculation_may_differ(const struct store_scripts *s, const struct store_request *r)
{
    const struct store_command *row = store_command_measured(r->command, r->argv, r->argc);
    return (row->flags & COMMAND_READ) == 0 &&
           ((row->categories & CATEGORY_SEARCH) != 0 ||
            ((row->flags & COMMAND_ALL_KEYS) != 0 && keyspace_protected(s->store, STORE_DATABASES) > 0));
}

/* Logs a command without scripts as it is, and runs it on the overlay for later scripts. Internal commands, such as
 * evictions, can't run there, so later scripts wait until these are applied. */
static enum store_speculation_result run_plain(struct store_scripts *s, const struct store_request *request,
                                               struct store_batch *to)
{
    if (store_batch_add_request(to, request) != STORE_OK) {
        return STORE_SPECULATION_LATER;
    }
    s->state.writes = true;
    if (s->state.spoiled || s->overlay.state.conflicts || has_only_pending_key(s, request)) {
        return STORE_SPECULATION_LOGGED; /* no script will read its result */
    }
    if ((request->command->flags & COMMAND_INTERNAL) == 0 && is_here(s, request)) {
        s->runs_plain = true;
        budget_run(s, request, request->command, NULL);
        s->runs_plain = false;
        s->state.spoiled =
            s->state.spoiled || s->ended != NULL || s->overlay.state.ahead || speculation_may_differ(s, request);
    } else {
        s->state.spoiled = request->command->keys[0].use != 0 ||
                           ((request->command->flags & (COMMAND_ALL_KEYS | COMMAND_WRITE)) != 0 &&
                            !slots_command_is_quiet(request->command, request->argv));
    }
    return STORE_SPECULATION_LOGGED;
}

/* Runs a request with scripts on the overlay. */
static void run_request(struct store_scripts *s, const struct store_request *request, struct reply_record *replies)
{
    const struct store_queued words = {.argv = request->argv, .argc = request->argc, .database = request->database};
    const char *refusal = store_merge_refusal(s->store, request);
    const bool has_slot = s->state.reach == STORE_REACH_SLOT && store_is_sharded(s->store);
    s->running = (struct request_state){.caller.request = request,
                                        .slot = has_slot ? store_request_slot(s->store, request) : STORE_NO_SLOT};
    if (s->state.reach == STORE_REACH_CLUSTER) {
        cross_request_begin(s);
    }
    if (!is_here(s, request)) {
        refuse(s, replies, replies->len, s->speculation.not_here);
    } else if (refusal != NULL) {
        refuse(s, replies, replies->len, refusal);
    } else if (request->command == NULL) {
        run_transaction(s, request, replies);
    } else if ((request->command->flags & COMMAND_GUARD) != 0) {
        run_guarded(s, &words, replies);
    } else {
        run_one(s, request->command, &words, false, replies);
    }
}

/* Polls the host while a command on the overlay, or the copy of the effects, takes long. */
static bool ask_cb(void *ctx)
{
    struct store_scripts *s = ctx;
    interpreter_poll_host(s);
    budget_check_copies(s);
    check_early(s);
    return s->ended == NULL || !s->overlay.reads;
}

/* The error for which the request's effects must be discarded, or NULL. */
static const char *error_of_run(const struct store_scripts *s, const struct reply_record *replies)
{
    return s->ended != NULL        ? s->ended
           : replies->lacks_memory ? STORE_REPLY_NO_MEMORY
           : replies->failed       ? "ERR the reply of the script is too large: not executed"
           : s->effects_lost       ? "ERR the script changes too much at once: not executed"
                                   : NULL;
}

/* Adds the request's effects to the batch. If the request must be refused after all, sets `error` and adds nothing. */
static enum store_status add_effects(struct store_scripts *s, struct store_batch *to, const char **error)
{
    const unsigned count = to->count;
    const size_t len = to->len;
    const enum store_status status = effects_add_to(s, to, &(struct store_pause){.ask = ask_cb, .ctx = s});
    if (status != STORE_OK && status != STORE_FULL) {
        *error = "ERR the effects of the script are larger than max-entry-size: not executed";
    } else if (s->ended != NULL) { /* aborted while the effects were copied */
        store_batch_truncate(to, count, len);
        *error = s->ended;
    }
    return status;
}

void speculation_resume(struct store_scripts *s)
{
    if (s->ended != NULL && s->ended != store_speculation_postponed) {
        interpreter_close(s); /* an abort outside of a script has left the Lua state open */
    }
    s->ended = NULL;
}

/* Other shards can't undo their parts of a request. So the whole speculation fails, unless the request is logged. */
static enum store_speculation_result end_across(struct store_scripts *s, struct store_batch *to,
                                                const struct reply_record *replies)
{
    const char *error = NULL;
    if (s->running.has_read_time) {
        overlay_depends_on(&s->overlay, 0);
    }
    const bool is_logged = error_of_run(s, replies) == NULL && add_effects(s, to, &error) == STORE_OK && error == NULL;
    if (!is_logged) {
        speculation_fail(s, s->ended != NULL ? STORE_FAILURE_REFUSED : STORE_FAILURE_LATER);
    }
    return is_logged ? STORE_SPECULATION_ANSWERED : STORE_SPECULATION_FAILED;
}

enum store_speculation_result speculation_answer(struct store_scripts *s, struct store_batch *to,
                                                 struct reply_record *replies, size_t begin)
{
    const char *error = error_of_run(s, replies);
    enum store_status status = s->overlay.state.ahead ? STORE_FULL
                               : error == NULL        ? add_effects(s, to, &error)
                                                      : STORE_OK;
    if (error != NULL && !s->overlay.state.ahead) {
        refuse(s, replies, begin, error);
        status = error != store_speculation_postponed ? effects_add_to(s, to, NULL) : STORE_FULL;
    }
    if (status != STORE_OK) {
        budget_discard(s);
        replies->len = begin;
        return STORE_SPECULATION_LATER;
    }
    return STORE_SPECULATION_ANSWERED;
}

bool speculation_next(struct store_scripts *s, const struct store_request *request)
{
    if (s->speculation.data != NULL && prefetch_is_due(&s->ahead)) {
        prefetch_next(&s->ahead, s->store, false);
    }
    assert(s->failure.kind == STORE_FAILURE_NONE);
    speculation_resume(s);
    s->state.request = s->state.n_requests++;
    return cross_accepts_request(s, request);
}

bool speculation_execute(struct store_scripts *s, const struct store_request *request, struct reply_record *replies)
{
    if (s->state.spoiled || s->overlay.state.conflicts || replies->len > REPLIES_BYTES_MAX) {
        return false;
    }
    effects_clear(s);
    budget_begin_request(s);
    replies->max = replies->len + REPLY_BYTES_MAX;
    run_request(s, request, replies);
    replies->max = 0;
    check_early(s);
    if (s->cross.exchange.host.owner != NULL && !s->state.writes) {
        s->state.writes = !is_without_effect(s);
    }
    return true;
}

enum store_speculation_result store_speculation_run(struct store_scripts *s, const struct store_request *request,
                                                    struct store_batch *to, struct reply_record *replies)
{
    const size_t begin = replies->len;
    if (!speculation_next(s, request)) {
        return STORE_SPECULATION_LATER;
    }
    if (s->state.reach != STORE_REACH_CLUSTER && request->command != NULL && !store_request_has_script(request)) {
        return run_plain(s, request, to);
    }
    if (!speculation_execute(s, request, replies)) {
        return STORE_SPECULATION_LATER;
    }
    if (s->failure.kind != STORE_FAILURE_NONE) {
        return STORE_SPECULATION_FAILED;
    }
    if (s->state.reach == STORE_REACH_CLUSTER && s->ended != store_speculation_postponed &&
        (s->cross.exchange.is_spread || !store_request_has_script(request))) {
        return end_across(s, to, replies);
    }
    return speculation_answer(s, to, replies, begin);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void begin_overlay(struct store_scripts *s)
{
    overlay_begin(&s->overlay, s->speculation.time_ms, s->speculation.level);
    s->overlay.view.speculation = s;
    s->overlay.state.expire_due = effects_expire_due_cb;
    s->overlay.state.is_pending = s->speculation.is_early ? s->host.is_pending : NULL;
    s->overlay.pending_ctx = s->host.ctx;
    s->overlay.store->running.origin_ms =
        s->speculation.origin_ms != store_time_ms(s->overlay.store) ? s->speculation.origin_ms : 0;
    budget_begin(s);
}

void speculation_restart(struct store_scripts *s)
{
    assert(s->state.request == 0);
    overlay_end(&s->overlay);
    speculation_resume(s);
    s->state.spoiled = false;
    begin_overlay(s);
}

void store_speculation_begin(struct store_scripts *s, const struct store_speculation *speculation)
{
    s->speculation = *speculation;
    if (speculation->is_early && speculation->memory_max > EARLY_GROWTH_MAX) {
        s->speculation.memory_max = EARLY_GROWTH_MAX;
    }
    speculation_resume(s);
    s->state = (struct speculation_state){.reach = STORE_REACH_SLOT};
    s->failure.kind = STORE_FAILURE_NONE;
    s->cross.all_shards = 0;
    if (speculation->data != NULL) {
        prefetch_begin(&s->ahead, (const uint8_t *)speculation->data + ENTRY_HEADER_BYTES,
                       speculation->len - ENTRY_HEADER_BYTES);
    }
    begin_overlay(s);
}

void store_speculation_set_time(struct store_scripts *s, uint64_t time_ms, uint64_t origin_ms)
{
    assert(s->overlay.n_names == 0);
    assert(time_ms >= s->speculation.time_ms);
    s->speculation.time_ms = time_ms;
    s->speculation.origin_ms = origin_ms;
    overlay_end(&s->overlay);
    begin_overlay(s);
}

/* A TTL that has already run out at the participant's time is set to end 1 ms later (keyspace_deadline_after). The key
 * then lives too long, so this returns an empty span. */
struct lifespan store_speculation_lifespan(const struct store_scripts *s)
{
    const struct lifespan span = s->overlay.lifespan;
    const bool is_late = s->speculation.origin_ms != 0 && s->speculation.origin_ms < span.from_ms;
    return is_late && span.until_ms == span.from_ms + 1 ? (struct lifespan){span.from_ms, span.from_ms} : span;
}

bool store_speculation_only_reads(const struct store_scripts *s)
{
    return !s->state.writes && s->speculation.level >= LEVEL_RELEASE;
}

bool store_speculation_is_repeatable(const struct store_scripts *s)
{
    return !s->state.has_used_variables;
}

bool store_speculation_expired_early(const struct store_scripts *s)
{
    return s->overlay.state.anticipates;
}

void store_speculation_end(struct store_scripts *s)
{
    reply_record_clear(&s->reply);
    effects_clear(s);
    overlay_end(&s->overlay);
    if (s->cross.exchange.host.owner != NULL) {
        exchange_fini(&s->cross.exchange);
    }
}

struct store_scripts *store_scripts_new(struct store *store, const struct store_script_host *host)
{
    struct store_scripts *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    s->store = store;
    s->host = *host;
    store_batch_init(&s->effects, STORE_WHOLE_BYTES_MAX);
    reply_record_init(&s->reply);
    if (!overlay_init(&s->overlay, store)) {
        free(s);
        return NULL;
    }
    const struct store_pause pause = {.ask = ask_cb, .ctx = s};
    store_set_pause(s->overlay.store, &pause);
    loans_init(s);
    return s;
}

void store_scripts_free(struct store_scripts *s)
{
    if (s != NULL) {
        loans_fini(s);
        overlay_fini(&s->overlay);
        if (s->cross.scratch != NULL) {
            store_free(s->cross.scratch);
        }
        store_batch_fini(&s->effects);
        reply_record_fini(&s->reply);
        free(s);
    }
}
