#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/commands/call.h"
#include "store/commands/growth.h"
#include "store/commands/ledger/idmp_lookup.h"
#include "store/entry/checksum.h"
#include "store/entry/format.h"
#include "store/growth.h"
#include "store/guards/guarded.h"
#include "store/keyspace/state.h"
#include "store/merge.h"
#include "store/parts.h"
#include "store/prefixes.h"
#include "store/script/engine.h"
#include "store/script/ranges.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"

/* Commands that are allowed when memory is full, such as EXPIRE, may pass store_speculation.memory_max by so much. */
#define MEMORY_SLACK ((uint64_t)1024 * 1024)
/* A script that has begun to write may pass a database's limit by this part of it, or by MEMORY_SLACK if that is more.
 */
#define DATABASE_GRACE_PART 8u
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

const char speculation_reads_too_much[] = "ERR the script reads too much data: not executed";

static void check_early(struct store_scripts *s)
{
    if (s->speculation.is_early && (s->overlay.conflicts || s->ended == s->speculation.no_memory)) {
        speculation_postpone(s);
    }
}

/* Asks the host for memory. False: it has none, and the request is aborted. */
static bool reserve_cb(void *ctx, uint64_t bytes)
{
    struct store_scripts *s = ctx;
    const char *error = s->host.reserve != NULL ? s->host.reserve(s->host.ctx, bytes) : NULL;
    if (error != NULL && s->ended == NULL && !s->runs_plain) {
        s->ended = s->serves ? speculation_reads_too_much : error;
    }
    return error == NULL;
}

static bool reserve_mapping_cb(void *ctx, uint64_t bytes)
{
    struct store_scripts *s = ctx;
    const bool fits = reserve_cb(s, bytes / 2); /* the host reserves memory for a copy, which a mapping does not need */
    s->spoiled = s->spoiled || !fits;
    return fits;
}

static void check_overlay(struct store_scripts *s)
{
    check_early(s);
    if (s->ended != NULL || overlay_bytes(&s->overlay) < s->overlay_reserved + SCRIPT_RESERVE_BYTES_MIN) {
        return;
    }
    s->overlay_reserved = overlay_bytes(&s->overlay);
    (void)reserve_cb(s, SCRIPT_RESERVE_BYTES_MIN);
}

static void check_growth(struct store_scripts *s, const struct store_command *command, uint64_t before)
{
    const uint64_t growth = store_speculation_growth(s);
    const uint64_t slack =
        (command->flags & (COMMAND_DENYOOM | COMMAND_INTERNAL)) == COMMAND_DENYOOM ? 0 : MEMORY_SLACK;
    if (growth > before && growth > slack && growth - slack > s->speculation.memory_max) {
        s->ended = s->speculation.no_memory;
    }
}

static void note_end_cb(void *ctx, uint64_t first, uint64_t last)
{
    uint64_t *end = ctx;
    (void)first;
    *end = last > *end ? last : *end;
}

static uint64_t growth_in(const struct store *store, const struct store_request *request)
{
    struct store_growth *growth = store_growth_new(store);
    const uint64_t bytes = growth != NULL ? store_growth_bound(growth, request, 1) : UINT64_MAX;
    store_growth_free(growth);
    return bytes;
}

/* The highest offset that the request writes in a string, if it may pad the string up to there. Else 0. */
static uint64_t padded_end(const struct store_request *request)
{
    const struct store_command *command = request->command;
    uint64_t end = 0;
    if (command->growth == growth_setrange || command->growth == growth_setbit || command->growth == growth_bitfield) {
        (void)ranges_of_command(&(struct ranges){STORE_VALUE_BYTES_MAX, note_end_cb, &end}, command, request->argv,
                                request->argc);
    }
    return end;
}

/* A few bytes at a high offset make a huge string. check_growth would notice that only after its allocation. */
static bool pads_too_much(const struct store_scripts *s, const struct store_request *request)
{
    const uint64_t room = s->speculation.memory_max > MEMORY_SLACK ? s->speculation.memory_max : MEMORY_SLACK;
    const uint64_t end = padded_end(request);
    return end > room && growth_in(s->store, request) > room && growth_in(s->overlay.store, request) > room;
}

static bool admits_cb(void *ctx, uint64_t bytes)
{
    struct store_scripts *s = ctx;
    const uint64_t all = store_speculation_growth(s) + bytes;
    if (s->overlay.reads || all <= STORE_GROWTH_WORKING_BYTES ||
        all - STORE_GROWTH_WORKING_BYTES <= s->speculation.memory_max) {
        return true;
    }
    s->ended = s->speculation.no_memory;
    return false;
}

void speculation_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                         struct store_reply *reply)
{
    const struct store_request request = {
        .command = command, .argv = words->argv, .argc = words->argc, .database = words->database};
    const uint64_t changes = s->overlay.changes, growth = store_speculation_growth(s);
    const struct store_command *sub = store_subcommand_find(command, words->argv, words->argc);
    const struct store_command *row = sub != NULL ? sub : command;
    if (pads_too_much(s, &request)) {
        s->ended = s->speculation.no_memory;
        check_early(s);
        if (reply != NULL) {
            reply->ops->error(reply, s->ended, strlen(s->ended));
        }
        return;
    }
    s->overlay.view.admits = admits_cb;
    s->overlay.reserve = reserve_cb;
    struct reply_hash hash;
    reply_hash_init(&hash, reply);
    overlay_run(&s->overlay, command, words, s->speculation.level,
                (row->flags & COMMAND_READ) != 0 ? reply : &hash.reply);
    s->overlay.view.admits = NULL;
    s->overlay.reserve = NULL;
    if (s->overlay.is_refused && reply != NULL) {
        reply->ops->error(reply, s->ended, strlen(s->ended));
    }
    if (s->overlay.changes != changes) {
        effects_log(s, &request, hash.value);
        if (store_has_indexes(s->store) && store_speculation_growth(s) > growth) {
            s->overlay.postings += search_growth(s->store, &request, store_speculation_growth(s) - growth);
        }
    }
    s->n_incidental += s->overlay.has_only_demanded;
    if ((row->flags & (COMMAND_WRITE | COMMAND_LOGGED)) != 0 && (row->flags & COMMAND_INTERNAL) == 0) {
        s->has_written = true;
    }
    check_growth(s, row, growth);
    check_overlay(s);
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
           (s->reach != STORE_REACH_CLUSTER || (exchange_flush(s, false) && !s->cross.exchange.has_effects));
}

/* A script that fails because a bounded counter's share is short must not invite a retry, unless it had no effects. */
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
    if (is_kept && reply->len - begin > IDMP_RECORD_REPLY_MAX && !store_request_has_script(s->caller.request)) {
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
    } else if (s->reach == STORE_REACH_CLUSTER) {
        run_across(s, command, words, has_idmp, reply);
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
    if (!store_request_has_script(s->caller.request)) {
        return arg_begins_with(first.text, arg_of("NOLEDGER "));
    }
    return is_without_effect_anywhere(s);
}

/* Adds the idempotency record to the effects of an executed request, whose reply begins at `begin`. */
static void write_idmp_record(struct store_scripts *s, const struct idmp_record *receipt, struct reply_record *reply,
                              size_t begin)
{
    char keep_ms[24], hash[24];
    if (s->reach == STORE_REACH_CLUSTER) {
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
    const struct store_queued words = {.argv = argv, .argc = len <= IDMP_RECORD_REPLY_MAX ? 7 : 6};
    const struct store_request request = {
        .command = store_command_find(IDMP_RECORD_COMMAND, argv[0].iov_len), .argv = argv, .argc = words.argc};
    if (s->reach == STORE_REACH_CLUSTER) {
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
    const struct store_request *request = s->caller.request;
    if (s->reach == STORE_REACH_CLUSTER) {
        return cross_guards_pass(s, guard, receipt, reply);
    }
    overlay_touch_guard(&s->overlay, guard);
    if (s->overlay.ahead || s->overlay.conflicts || s->ended != NULL ||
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

/* A script, or a command across shards, wrapped in IDMP or CHECK. */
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

static void forget_effects(struct store_scripts *s)
{
    s->spoiled = s->spoiled || s->effects.count > 0 || s->effects_lost;
    effects_clear(s);
}

/* Discards the request's effects and reply, and replies with this error instead. */
static void refuse(struct store_scripts *s, struct reply_record *replies, size_t begin, const char *error)
{
    replies->len = begin;
    replies->max = 0;
    replies->failed = false;
    replies->reply.ops->error(&replies->reply, error, strlen(error));
    forget_effects(s);
}

static bool is_here(const struct store_scripts *s, const struct store_request *request)
{
    struct store_prefix row;
    struct iovec key;
    return store_is_here(s->store, request, &row, &key) &&
           (s->reach == STORE_REACH_CLUSTER || slots_allow(s->store, request));
}

/* True if the command's only key has a write in flight. No script of this speculation can then observe its result. */
static bool has_only_pending_key(const struct store_scripts *s, const struct store_request *request)
{
    const struct store_command *command = request->command;
    return s->speculation.is_early && command->keys[0].first == 1 && command->keys[0].last == 1 &&
           command->keys[1].use == 0 && s->host.is_pending(s->host.ctx, store_key_hash(s->store, request->argv[1]));
}

/* Runs a command that is logged as it is on the overlay, for later scripts to see. False: the host has no memory. */
static bool try_plain(struct store_scripts *s, const struct store_request *request)
{
    const struct store_queued words = {.argv = request->argv, .argc = request->argc, .database = request->database};
    const uint64_t end = padded_end(request);
    s->runs_plain = true;
    const bool fits = end < SCRIPT_RESERVE_BYTES_MIN || reserve_cb(s, end);
    if (fits) {
        s->overlay.reserve = reserve_cb;
        overlay_run(&s->overlay, request->command, &words, s->speculation.level, NULL);
        s->overlay.reserve = NULL;
    }
    s->runs_plain = false;
    return fits && !s->overlay.is_refused;
}

/* Logs a command without scripts as it is, and runs it on the overlay for later scripts. Internal commands, such as
 * evictions, can't run there, so later scripts wait until these are applied. */
static enum store_speculation_result run_plain(struct store_scripts *s, const struct store_request *request,
                                               struct store_batch *to)
{
    if (store_batch_add_request(to, request) != STORE_OK) {
        return STORE_SPECULATION_LATER;
    }
    s->writes = true;
    if (s->spoiled || s->overlay.conflicts || has_only_pending_key(s, request)) {
        return STORE_SPECULATION_LOGGED; /* no script will read its result */
    }
    if ((request->command->flags & COMMAND_INTERNAL) == 0 && is_here(s, request)) {
        const bool has_run = try_plain(s, request);
        /* Expiry may release the last hold of a ledger for which the overlay has refused a flush. */
        s->spoiled =
            s->spoiled || !has_run || s->overlay.ahead ||
            ((request->command->flags & COMMAND_ALL_KEYS) != 0 && keyspace_protected(s->store, STORE_DATABASES) > 0);
    } else {
        s->spoiled = request->command->keys[0].use != 0 ||
                     ((request->command->flags & (COMMAND_ALL_KEYS | COMMAND_WRITE)) != 0 &&
                      !slots_command_is_quiet(request->command, request->argv));
    }
    return STORE_SPECULATION_LOGGED;
}

/* True for a request without scripts that uses search indexes. The overlay has none, so later scripts must wait. */
static bool needs_indexes(const struct store_request *request)
{
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_command *command = store_request_at(request, i).command;
        if (command != NULL && (command->categories & CATEGORY_SEARCH) != 0) {
            return !store_request_has_script(request);
        }
    }
    return false;
}

/* Runs a request with scripts on the overlay. */
static void run_request(struct store_scripts *s, const struct store_request *request, struct reply_record *replies)
{
    const struct store_queued words = {.argv = request->argv, .argc = request->argc, .database = request->database};
    const char *refusal = store_merge_refusal(s->store, request);
    s->caller = (struct store_script_caller){.request = request};
    s->slot = s->reach == STORE_REACH_SLOT && store_is_sharded(s->store) ? store_request_slot(s->store, request)
                                                                         : STORE_NO_SLOT;
    if (s->reach == STORE_REACH_CLUSTER) {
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
    check_overlay(s);
    return s->ended == NULL || !s->overlay.reads;
}

/* The error for which the request's effects must be discarded, or NULL. */
static const char *error_of_run(const struct store_scripts *s, const struct reply_record *replies)
{
    return s->ended != NULL  ? s->ended
           : replies->failed ? "ERR the reply of the script is too large: not executed"
           : s->effects_lost ? "ERR the script changes too much at once: not executed"
                             : NULL;
}

/* If the request must be refused after all, `error` is set, and nothing is added. */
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
    if (s->has_read_time) {
        overlay_depends_on(&s->overlay, 0);
    }
    const bool is_logged = error_of_run(s, replies) == NULL && add_effects(s, to, &error) == STORE_OK && error == NULL;
    if (!is_logged) {
        speculation_fail(s, s->ended != NULL ? STORE_FAILURE_REFUSED : STORE_FAILURE_LATER);
    }
    return is_logged ? STORE_SPECULATION_ANSWERED : STORE_SPECULATION_FAILED;
}

/* Logs the effects of the request that has run. Its reply begins at `begin`. */
static enum store_speculation_result end_request(struct store_scripts *s, struct store_batch *to,
                                                 struct reply_record *replies, size_t begin)
{
    const char *error = error_of_run(s, replies);
    enum store_status status = error == NULL ? add_effects(s, to, &error) : STORE_OK;
    if (error != NULL) {
        refuse(s, replies, begin, error);
        status = error != store_speculation_postponed ? effects_add_to(s, to, NULL) : STORE_FULL;
    }
    if (status != STORE_OK) {
        replies->len = begin;
        return STORE_SPECULATION_LATER;
    }
    return STORE_SPECULATION_ANSWERED;
}

static enum store_speculation_result run_next(struct store_scripts *s, const struct store_request *request,
                                              struct store_batch *to, struct reply_record *replies, bool measures)
{
    const size_t begin = replies->len;
    if (s->speculation.data != NULL && prefetch_is_due(&s->ahead)) {
        prefetch_next(&s->ahead, s->store, false);
    }
    assert(s->failure.kind == STORE_FAILURE_NONE);
    speculation_resume(s);
    s->request = s->n_requests++;
    if (!cross_accepts_request(s, request)) {
        return STORE_SPECULATION_LATER;
    }
    if (s->reach != STORE_REACH_CLUSTER && needs_indexes(request)) {
        s->spoiled = s->writes = true;
        return store_batch_add_request(to, request) == STORE_OK ? STORE_SPECULATION_LOGGED : STORE_SPECULATION_LATER;
    }
    if (s->reach != STORE_REACH_CLUSTER && request->command != NULL && !measures &&
        !store_request_has_script(request)) {
        return run_plain(s, request, to);
    }
    if (s->spoiled || s->overlay.conflicts || begin > REPLIES_BYTES_MAX) {
        return STORE_SPECULATION_LATER;
    }
    effects_clear(s);
    speculation_note_databases(s);
    const uint64_t growth = s->limited != 0 ? store_speculation_growth(s) : 0;
    s->has_written = s->has_read_time = false;
    replies->max = begin + REPLY_BYTES_MAX;
    run_request(s, request, replies);
    replies->max = 0;
    if (s->failure.kind != STORE_FAILURE_NONE) {
        return STORE_SPECULATION_FAILED;
    }
    if (s->ended != NULL && store_full_database_of(arg_of(s->ended)) < STORE_DATABASES &&
        store_speculation_growth(s) > growth) {
        s->discarded += store_speculation_growth(s) - growth; /* no key must be evicted for it */
    }
    check_early(s);
    if (s->cross.exchange.host.exchange != NULL && !s->writes) {
        s->writes = !is_without_effect(s);
    }
    if (s->reach == STORE_REACH_CLUSTER && s->ended != store_speculation_postponed &&
        (s->cross.exchange.is_spread || !store_request_has_script(request))) {
        return end_across(s, to, replies);
    }
    return s->overlay.ahead ? STORE_SPECULATION_LATER : end_request(s, to, replies, begin);
}

enum store_speculation_result store_speculation_run(struct store_scripts *s, const struct store_request *request,
                                                    struct store_batch *to, struct reply_record *replies)
{
    return run_next(s, request, to, replies, false);
}

enum store_speculation_result store_speculation_measure(struct store_scripts *s, const struct store_request *request,
                                                        struct store_batch *to, struct reply_record *replies)
{
    const uint64_t memory_max = s->speculation.memory_max;
    const size_t begin = replies->len, len = to->len;
    const unsigned count = to->count;
    assert(s->reach != STORE_REACH_CLUSTER);
    s->speculation.memory_max = s->speculation.memory_left;
    const enum store_speculation_result result = run_next(s, request, to, replies, true);
    s->speculation.memory_max = memory_max;
    if (result != STORE_SPECULATION_ANSWERED || s->ended != s->speculation.no_memory || s->request == 0) {
        return result;
    }
    /* Memory may be free once the earlier requests are applied, and keys are evicted for them. */
    store_batch_truncate(to, count, len);
    replies->len = begin;
    return STORE_SPECULATION_LATER;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void begin_overlay(struct store_scripts *s)
{
    overlay_begin(&s->overlay, s->speculation.time_ms, s->speculation.level);
    s->overlay.view.speculation = s;
    s->overlay_reserved = s->discarded = 0;
    s->overlay.reserve_mapping =
        memory_limit(s->store->memory) != 0 || s->store->tier != NULL ? reserve_mapping_cb : NULL;
    s->overlay.expire_due = effects_expire_due_cb;
    s->overlay.expire_due_ctx = s;
    s->overlay.is_pending = s->speculation.is_early ? s->host.is_pending : NULL;
    s->overlay.pending_ctx = s->host.ctx;
    s->overlay.store->origin_ms =
        s->speculation.origin_ms != store_time_ms(s->overlay.store) ? s->speculation.origin_ms : 0;
    speculation_note_databases(s);
}

void store_speculation_begin(struct store_scripts *s, const struct store_speculation *speculation)
{
    s->speculation = *speculation;
    if (speculation->is_early && speculation->memory_max > EARLY_GROWTH_MAX) {
        s->speculation.memory_max = EARLY_GROWTH_MAX;
    }
    speculation_resume(s);
    s->reach = STORE_REACH_SLOT;
    s->request = s->n_requests = 0;
    s->failure.kind = STORE_FAILURE_NONE;
    s->serves = s->writes = s->has_used_variables = false;
    s->cross.all_shards = 0;
    s->spoiled = false;
    s->texts_flushed = false;
    s->libraries_copied = false;
    s->limited = 0;
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        s->limited |= s->store->rules.limit_bytes[i] != 0 ? 1u << i : 0;
    }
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

size_t speculation_argument_bytes(const struct iovec *argv, unsigned argc)
{
    size_t bytes = 0;
    for (unsigned i = 1; i < argc; i++) {
        bytes += argv[i].iov_len;
    }
    return bytes;
}

bool speculation_is_full(struct store_scripts *s, uint64_t bytes)
{
    const bool is_full = !s->has_written && store_speculation_growth(s) + bytes >= s->speculation.memory_left;
    if (is_full && s->speculation.is_early) { /* memory_left assumes the worst for entries in flight */
        speculation_postpone(s);
    }
    return is_full;
}

/* True if the database has a limit, is more than `grace` bytes above it, and eviction will not change that. */
static bool exceeds_limit(const struct store_scripts *s, unsigned database, uint64_t grace)
{
    return (s->limited >> database & 1) != 0 &&
           (s->store->policy == STORE_NOEVICTION || database_is_protected(s->store, database) ||
            (s->speculation.full_databases >> database & 1) != 0) &&
           overlay_database_bytes(&s->overlay, database) > s->store->rules.limit_bytes[database] + grace;
}

void speculation_note_databases(struct store_scripts *s)
{
    for (unsigned left = s->limited; left != 0; left &= left - 1) {
        const unsigned database = (unsigned)__builtin_ctz(left);
        s->bytes_before[database] = overlay_database_bytes(&s->overlay, database);
    }
}

void speculation_check_database(struct store_scripts *s, const struct store_request *r)
{
    const unsigned database = s->limited != 0 ? store_growing_database(r) : STORE_DATABASES;
    if ((s->limited >> database & 1) == 0 || s->ended != NULL) {
        return;
    }
    const uint64_t limit = s->store->rules.limit_bytes[database], before = s->bytes_before[database];
    const uint64_t grace = limit / DATABASE_GRACE_PART > MEMORY_SLACK ? limit / DATABASE_GRACE_PART : MEMORY_SLACK;
    const uint64_t bytes = overlay_database_bytes(&s->overlay, database);
    if (bytes > before && (bytes - before > limit || exceeds_limit(s, database, grace))) {
        s->ended = store_full_database_error(database, false);
    }
}

const char *speculation_database_refusal(const struct store_scripts *s, const struct store_request *r)
{
    const unsigned database = s->limited != 0 ? store_growing_database(r) : STORE_DATABASES;
    if (!exceeds_limit(s, database, 0) || ledger_repeats(s->overlay.store, r->database, r->command, r->argv, r->argc) ||
        ledger_repeats(s->store, s->overlay.origins[r->database], r->command, r->argv, r->argc)) {
        return NULL;
    }
    return store_full_database_error(database, false);
}

uint64_t store_speculation_growth(const struct store_scripts *s)
{
    const uint64_t bytes = store_memory(s->overlay.store) + s->overlay.postings;
    const uint64_t not_added = s->overlay.copied + s->discarded;
    return bytes > not_added ? bytes - not_added : 0;
}

/* A TTL that is over by the participant's time ends 1 ms after it (keyspace_deadline_after), and so is too long. */
struct lifespan store_speculation_lifespan(const struct store_scripts *s)
{
    const struct lifespan span = s->overlay.lifespan;
    const bool is_late = s->speculation.origin_ms != 0 && s->speculation.origin_ms < span.from_ms;
    return is_late && span.until_ms == span.from_ms + 1 ? (struct lifespan){span.from_ms, span.from_ms} : span;
}

bool store_speculation_only_reads(const struct store_scripts *s)
{
    return !s->writes && s->speculation.level >= STORE_LEVEL_RELEASE;
}

bool store_speculation_is_repeatable(const struct store_scripts *s)
{
    return !s->has_used_variables;
}

bool store_speculation_expired_early(const struct store_scripts *s)
{
    return s->overlay.anticipates;
}

void store_speculation_end(struct store_scripts *s)
{
    reply_record_clear(&s->reply);
    effects_clear(s);
    overlay_end(&s->overlay);
    if (s->cross.exchange.host.exchange != NULL) {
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
    return s;
}

void store_scripts_free(struct store_scripts *s)
{
    if (s != NULL) {
        s->closing = true;
        interpreter_close(s);
        overlay_fini(&s->overlay);
        if (s->cross.scratch != NULL) {
            store_free(s->cross.scratch);
        }
        store_batch_fini(&s->effects);
        reply_record_fini(&s->reply);
        free(s);
    }
}
