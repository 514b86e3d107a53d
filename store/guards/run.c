/* Executes guarded requests when their entry is applied. First an idempotency record may answer a retry; then watched
 * keys and conditions may refuse; then the command is executed, and its idempotency record is stored. */
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "base/refusable.h"
#include "store/commands/call.h"
#include "store/guards/guarded.h"
#include "store/keyspace/plain.h"
#include "store/merge.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/state.h"
#include "store/keyspace/watch/watch.h"
#include "store/plant.h"

#define EXEC_ABORTED "EXECABORT Transaction discarded because of: "

static void reply_error_text(struct store_reply *reply, const char *text)
{
    if (reply != NULL) {
        reply->ops->error(reply, text, strlen(text));
    }
}

/* --- Which commands may be guarded -------------------------------------------------------------------------------- */

/* True if the reply is the same on all replicas. Some commands report process memory, or list keys in table order. */
static bool is_repeatable(const struct store_command *command)
{
    const bool walks = (command->flags & (COMMAND_READ | COMMAND_ALL_KEYS)) == (COMMAND_READ | COMMAND_ALL_KEYS);
    return !walks && !store_command_has(command, TRAIT_LOCAL_REPLY);
}

bool guard_accepts(const struct guard *guard, const struct store_command *command, const struct iovec *argv,
                   unsigned argc, unsigned level, struct store_reply *reply)
{
    if (command == NULL || store_command_level(command, argc) > level ||
        (command->flags & (COMMAND_INTERNAL | COMMAND_GUARD | COMMAND_NO_MULTI)) != 0 || command->exec == NULL) {
        reply_error_text(reply, "ERR IDMP and CHECK need a command on keys behind them");
        return false;
    }
    if (guard->has_idmp && !is_repeatable(command)) {
        reply_error_text(reply, "ERR IDMP can't keep the reply of this command");
        return false;
    }
    return store_command_check(command, argv, argc, reply);
}

/* --- Conditions --------------------------------------------------------------------------------------------------- */

static int shown(struct iovec text)
{
    return text.iov_len < 64 ? (int)text.iov_len : 64;
}

static void reply_fenced(const struct guard_condition *c, const struct key *key, bool in_transaction,
                         struct store_reply *reply)
{
    const struct plain plain = plain_open(NULL, key);
    const struct iovec holder = key != NULL ? plain.bytes : (struct iovec){.iov_base = "nobody", .iov_len = 6};
    char text[512];
    (void)snprintf(text, sizeof text, "%sFENCED %.*s is held by %.*s, not by %.*s; nothing was executed",
                   in_transaction ? EXEC_ABORTED : "", shown(c->key), (const char *)c->key.iov_base, shown(holder),
                   (const char *)holder.iov_base, shown(c->wanted), (const char *)c->wanted.iov_base);
    plain_close(&plain);
    reply_error_text(reply, text);
}

static void reply_other_type(const struct store *store, bool in_transaction, struct store_reply *reply)
{
    const bool aborts = in_transaction && store->running.level >= LEVEL_REFUSALS;
    reply_error_text(reply, aborts ? EXEC_ABORTED "WRONGTYPE Operation against a key holding the wrong kind of value"
                                   : "WRONGTYPE a condition compares a key that holds no string; nothing was executed");
}

static bool condition_is_met(const struct guard_condition *c, const struct key *key)
{
    int64_t revision = 0;
    switch (c->kind) {
    case GUARD_NX:
        return key == NULL;
    case GUARD_XX:
        return key != NULL;
    case GUARD_IFREV:
        (void)arg_integer(c->wanted, &revision);
        return (key != NULL ? key_revision(key) : 0) == (uint64_t)revision;
    default:
        if (STORE_PLANT(STORE_PLANT_FENCE_OF_ANYBODY) && c->kind == GUARD_FENCE) {
            return key != NULL;
        }
        return (key != NULL && plain_equals(key, c->wanted)) == (c->kind != GUARD_IFNE);
    }
}

static bool compares_value(enum guard_kind kind)
{
    return kind == GUARD_IFEQ || kind == GUARD_IFNE || kind == GUARD_FENCE;
}

/* True if an IFREV on a speculatively written key names a revision that the log has not assigned yet. That is rare,
 * since the client must have guessed the revision. */
bool guard_names_future_revision(const struct store *speculation, const struct guard *guard)
{
    bool ahead = false;
    for (unsigned i = 0; i < guard->n_conditions && !ahead; i++) {
        const struct guard_condition *c = &guard->conditions[i];
        const struct key *key = c->kind == GUARD_IFREV ? keyspace_find_in(speculation, c->database, c->key) : NULL;
        int64_t revision = 0;
        ahead = key != NULL && keyspace_is_speculative(speculation, key) && arg_integer(c->wanted, &revision) &&
                (uint64_t)revision > speculation->base_revision;
    }
    return ahead;
}

bool guard_conditions_met(const struct store *store, const struct guard *guard, bool in_transaction,
                          struct store_reply *reply)
{
    for (unsigned i = 0; i < guard->n_conditions; i++) {
        const struct guard_condition *c = &guard->conditions[i];
        struct keyspace_loan loan = keyspace_loan_begin(store);
        const struct key *key = keyspace_find_in(store, c->database, c->key);
        if (key != NULL && !store->running.applying && keyspace_is_emptied(store, key)) {
            key = NULL;
        }
        if (key != NULL && compares_value(c->kind) && key_type(key) != KEYSPACE_STRING) {
            reply_other_type(store, in_transaction, reply);
            return false;
        }
        if (condition_is_met(c, key)) {
            keyspace_return(store, &loan);
            continue;
        }
        if (c->kind == GUARD_FENCE) {
            reply_fenced(c, key, in_transaction, reply);
        } else if (reply != NULL && in_transaction) {
            reply->ops->null_array(reply);
        } else if (reply != NULL) {
            reply->ops->null(reply);
        }
        return false;
    }
    return true;
}

/* --- One command -------------------------------------------------------------------------------------------------- */

static bool changes_nothing(const struct store_call *call)
{
    return guard_changes_nothing(call->command, call->argv, call->argc);
}

static_assert(2 * IDMP_RECORD_REPLY_MAX < REFUSABLE_BYTES_MIN, "a refusal of the record would end the node");

void idmp_read_begin(struct store *store, struct reply_record *record)
{
    reply_record_init(record);
    record->max = IDMP_RECORD_REPLY_MAX;
    store->running.enough = &record->failed;
}

void idmp_read_end(struct store *store, struct reply_record *record, struct store_reply *to)
{
    store->running.enough = NULL;
    if (record->lacks_memory) {
        memory_exhausted(IDMP_RECORD_REPLY_MAX);
    }
    if (store->running.given_up) {
        store_read_aborted(store);
    }
    if (record->failed) {
        reply_error_text(to, IDMP_RECORD_READ_TOO_LONG);
    } else if (to != NULL) {
        reply_play_bytes(record->data, record->len, to);
    }
    reply_record_fini(record);
}

static void execute_idmp_read(struct store_call *call)
{
    struct store_reply *to = call->reply;
    struct store *store = call->store;
    struct reply_record record;
    idmp_read_begin(store, &record);
    call->reply = &record.reply;
    call->command = store_command_as_read(call->command, call->argv, call->argc);
    call_execute(call);
    call->reply = to;
    idmp_read_end(store, &record, to);
}

static void execute_idmp(struct store_call *call)
{
    if (changes_nothing(call)) {
        execute_idmp_read(call);
    } else {
        call_execute(call);
    }
}

/* True for errors that IDMP does not store, since the client removes the cause and retries with the same id: a transfer
 * to a ledger that does not exist, or a decrement whose units are in other regions. */
static bool is_retryable_error(const struct store_call *call, const struct idmp_writer *writer)
{
    const bool of_ledger = call->level >= LEVEL_REFUSALS && (call->command->flags & COMMAND_LEDGER) != 0;
    struct reply_reader reader;
    struct reply_element first;
    if ((!of_ledger && call->store->merge == NULL) || writer->tee.record.failed) {
        return false;
    }
    reply_reader_init(&reader, writer->tee.record.data, writer->tee.record.len);
    reply_next(&reader, &first);
    return first.kind == REPLY_ERROR &&
           arg_begins_with(first.text, arg_of(of_ledger ? "NOLEDGER " : STORE_SHARE_SHORT));
}

static void run_idmp(struct store_call *call, const struct idmp_record *receipt)
{
    struct idmp_writer writer;
    struct store_reply *to = call->reply;
    idmp_writer_begin(&writer, call->store, to);
    call->reply = &writer.tee.reply;
    execute_idmp(call);
    call->reply = to;
    idmp_writer_end(&writer, is_retryable_error(call, &writer) ? NULL : receipt);
}

/* Entries from older nodes contain reads wrapped in CHECK. A replica skips them if no client waits for the reply. */
static void run_checked(struct store_call *call, const struct guard *guard)
{
    if (changes_nothing(call)) {
        call->command = store_command_as_read(call->command, call->argv, call->argc);
        if (call->reply == NULL) {
            return;
        }
    }
    if (guard_conditions_met(call->store, guard, false, call->reply)) {
        call_execute(call);
    }
}

bool guard_unwrap(struct guard *guard, struct store_call *call)
{
    unsigned at;
    const char *error = guard_read(guard, call->argv, call->argc, keyspace_selected(call->store), &at);
    if (error != NULL) {
        reply_error(call, "%s", error);
        return false;
    }
    call->argv += at;
    call->argc -= at;
    call->command = call->argc > 0 ? store_command_find(call->argv[0].iov_base, call->argv[0].iov_len) : NULL;
    if (!guard_accepts(guard, call->command, call->argv, call->argc, call->level, call->reply)) {
        return false;
    }
    if ((call->command->flags & COMMAND_ALL_KEYS) != 0) {
        reply_error(call, "ERR IDMP and CHECK need a command that names its keys");
        return false;
    }
    return true;
}

void cmd_guard(struct store_call *call)
{
    struct guard guard;
    if (!guard_unwrap(&guard, call)) {
        return;
    }
    if (!guard.has_idmp) {
        run_checked(call, &guard);
        return;
    }
    const struct store_queued words = {
        .argv = call->argv, .argc = call->argc, .database = keyspace_selected(call->store)};
    const struct idmp_record receipt = idmp_record_of_command(&guard, call->command, &words);
    if (!idmp_record_answers(call->store, &receipt, call->reply) &&
        guard_conditions_met(call->store, &guard, false, call->reply)) {
        run_idmp(call, &receipt);
    }
}

void cmd_guard_read(struct store_call *call)
{
    if (store_guard_reads(call->argv, call->argc)) {
        cmd_guard(call);
    } else {
        reply_syntax_error(call); /* no client can send this */
    }
}

/* --- Transactions ------------------------------------------------------------------------------------------------- */

static void call_begin_hook(const struct store_apply_hooks *hooks, const struct store_command *command)
{
    if (hooks != NULL && hooks->executes != NULL) {
        hooks->executes(hooks->ctx, command);
    }
}

static void call_end_hook(const struct store_apply_hooks *hooks, const struct store_command *command,
                          const struct store_queued *queued)
{
    if (hooks != NULL && hooks->executes != NULL) {
        hooks->executed(hooks->ctx, command, queued->argv, queued->argc);
    }
}

static bool is_unchanged(const struct store *store, const struct store_request *transaction, unsigned level)
{
    bool unchanged = true;
    for (unsigned i = 0; i < transaction->n_watches && unchanged; i++) {
        unchanged = watch_is_unchanged(store, &transaction->watches[i], level);
    }
    return unchanged;
}

static void run_queued(struct store *store, const struct store_command *command, const struct store_queued *queued,
                       unsigned level, bool once, struct store_reply *reply)
{
    struct store_call call = {
        .store = store, .command = command, .argv = queued->argv, .argc = queued->argc, .level = level, .reply = reply};
    if (reply == NULL && changes_nothing(&call)) {
        return;
    }
    database_select(store, queued->database);
    if (once) {
        execute_idmp(&call);
    } else if ((command->flags & COMMAND_READ) == 0) {
        call_execute(&call);
    } else if (pause_read_begins(store, reply)) {
        call_execute(&call);
        pause_read_ends(store);
    }
    (void)pause_after(store, KEYSPACE_WORK_KEY);
}

/* True if the guards accept all commands of the transaction. */
static bool accepts_all(const struct guarded *guarded, const struct store_request *transaction, unsigned level,
                        struct store_reply *reply)
{
    for (unsigned i = guarded->n_guards; i < transaction->n_commands; i++) {
        const struct store_queued *queued = &transaction->commands[i];
        if (!guard_accepts(&guarded->guard, queued_command(queued), queued->argv, queued->argc, level, reply)) {
            return false;
        }
    }
    return true;
}

bool guarded_read(struct guarded *guarded, const struct store_request *transaction, unsigned level,
                  struct store_reply *reply)
{
    const char *error = guard_read_transaction(&guarded->guard, transaction, &guarded->n_guards, &guarded->n_silent);
    if (error != NULL) {
        reply_error_text(reply, error);
        return false;
    }
    if (!guarded->guard.has_idmp) {
        return true;
    }
    if (!accepts_all(guarded, transaction, level, reply)) {
        return false;
    }
    guarded->receipt = idmp_record_of_transaction(&guarded->guard, transaction, guarded->n_guards, guarded->n_silent);
    return true;
}

void guarded_reply_begin(const struct guarded *guarded, const struct store_request *transaction,
                         struct store_reply *reply)
{
    if (reply == NULL) {
        return;
    }
    reply->ops->aggregate(reply, STORE_ARRAY, transaction->n_commands - guarded->n_silent);
    for (unsigned i = guarded->n_silent; i < guarded->n_guards; i++) {
        reply->ops->status(reply, "OK");
    }
}

static void run_all(struct store *store, const struct guarded *guarded, const struct store_request *transaction,
                    unsigned level, struct store_reply *reply, const struct store_apply_hooks *hooks)
{
    guarded_reply_begin(guarded, transaction, reply);
    for (unsigned i = guarded->n_guards; i < transaction->n_commands; i++) {
        const struct store_queued *queued = &transaction->commands[i];
        const struct store_command *command = queued_command(queued);
        call_begin_hook(hooks, command);
        run_queued(store, command, queued, level, guarded->guard.has_idmp, reply);
        call_end_hook(hooks, command, queued);
    }
}

/* True if the transaction may run. It may not if an idempotency record has answered it, or a guard has refused it. */
static bool guards_let_pass(struct store *store, struct guarded *guarded, const struct store_request *transaction,
                            unsigned level, struct store_reply *reply)
{
    if (!guarded_read(guarded, transaction, level, reply) ||
        (guarded->guard.has_idmp && idmp_record_answers(store, &guarded->receipt, reply))) {
        return false;
    }
    if (!is_unchanged(store, transaction, level)) {
        if (reply != NULL) {
            reply->ops->null_array(reply);
        }
        return false;
    }
    return guard_conditions_met(store, &guarded->guard, true, reply);
}

/* The hooks are called for the first guard only, not for the other guards. */
void guarded_run(struct store *store, const struct store_request *transaction, unsigned level,
                 struct store_reply *reply, const struct store_apply_hooks *hooks)
{
    const struct store_command *first = queued_command(&transaction->commands[0]);
    struct guarded guarded;
    struct idmp_writer writer;
    call_begin_hook(hooks, first);
    const bool runs = guards_let_pass(store, &guarded, transaction, level, reply);
    call_end_hook(hooks, first, &transaction->commands[0]);
    if (!runs) {
        return;
    }
    if (!guarded.guard.has_idmp) {
        run_all(store, &guarded, transaction, level, reply, hooks);
        return;
    }
    idmp_writer_begin(&writer, store, reply);
    run_all(store, &guarded, transaction, level, &writer.tee.reply, hooks);
    idmp_writer_end(&writer, &guarded.receipt);
}
