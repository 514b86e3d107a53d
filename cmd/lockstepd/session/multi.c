#include "base/array.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/multi.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/sample.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/watch.h"
#include "store/libraries.h"

#define COMMANDS_MAX 65536u
#define TIME_SLICE_US 5000u  /* how long the node runs its own commands of one EXEC before it yields */
#define COUNTED_PER_CHECK 8u /* commands whose receivers are counted between two checks of that time */

struct queued {
    const struct command_entry *entry; /* if it is not `stored`, the node runs it by itself */
    struct store_queued words;         /* argv is owned: one block with its bytes */
    const char *refusal;               /* set at EXEC if the user may no longer run the command; otherwise NULL */
};

struct multi {
    struct group *group; /* the group of the queued commands' keys; NULL if they have none */
    struct queued *commands;
    unsigned n, capacity;
    unsigned n_stored; /* commands that the store executes */
    unsigned n_guards; /* IDMP and CHECK among those; they come first */
    bool is_once;      /* there is an IDMP, or a transfer of a ledger */
    size_t bytes;      /* the size of all arguments, at most max-entry-size */
    unsigned database; /* the next command's database, which is the session's until a SELECT is queued */
    bool aborted;
    bool lacks_memory; /* a command got -OOM, so EXEC executes nothing, and only looks up earlier ledger transfers */
    /* EXEC uses these fields if the node must run commands itself. Those stay in `commands` until all have run. */
    struct wait wait; /* each try runs more of those commands */
    unsigned n_answered;
    struct resp_buffer out;     /* the replies to all commands so far */
    struct reply_reader stored; /* the store's replies that are still to be copied */
    struct reply_record record; /* holds the store's replies after the first iteration */
    struct resp_buffer behind; /* push messages held until the reply is whole: they may invalidate what EXEC has read */
};

static void clear(struct multi *m)
{
    for (unsigned i = 0; i < m->n; i++) {
        free((void *)(uintptr_t)m->commands[i].words.argv);
    }
    free(m->commands);
    m->group = NULL;
    m->commands = NULL;
    m->n = 0;
    m->capacity = 0;
    m->n_stored = 0;
    m->n_guards = 0;
    m->is_once = false;
    m->bytes = 0;
    m->aborted = false;
    m->lacks_memory = false;
}

/* Frees the replies, after EXEC has been answered or the connection has closed. */
static void forget_replies(struct multi *m)
{
    resp_buffer_fini(&m->out);
    reply_record_fini(&m->record);
    m->n_answered = 0;
}

void multi_free(struct multi *m)
{
    if (m != NULL) {
        clear(m);
        forget_replies(m);
        free(m);
    }
}

unsigned multi_count(const struct session *s)
{
    return s->multi != NULL ? s->multi->n : 0;
}

unsigned multi_database(const struct session *s)
{
    return s->multi->database;
}

struct store_queued multi_command(const struct session *s, unsigned i)
{
    assert(i < multi_count(s));
    return s->multi->commands[i].words;
}

size_t multi_bytes(const struct session *s)
{
    const struct multi *m = s->multi;

    return m == NULL ? 0
                     : m->bytes + (size_t)m->n * CLIENT_BLOCK_BYTES + m->capacity * sizeof *m->commands +
                           m->out.capacity + m->behind.capacity;
}

void multi_drop_reply(struct session *s)
{
    if (s->multi != NULL) {
        resp_buffer_fini(&s->multi->out);
        s->multi->out.failed = true;
    }
}

struct group *multi_group(const struct session *s)
{
    struct group *watched = watch_group(s);
    struct group *used = s->multi != NULL ? s->multi->group : NULL;

    return watched != NULL ? watched : used != NULL ? used : s->owner->first_group;
}

static void multi_abort(struct session *s)
{
    if (s->in_multi) {
        clear(s->multi); /* EXEC will refuse, so nobody needs the commands */
        s->multi->aborted = true;
    }
}

void multi_discard(struct session *s)
{
    s->in_multi = false;
    session_update_conditions(s);
    if (s->multi != NULL) {
        clear(s->multi);
    }
    watch_clear(s);
}

void multi_reject(struct session *s, struct iovec name)
{
    if (s->in_multi && arg_is(name, "exec")) {
        multi_discard(s);
    } else {
        multi_abort(s);
    }
}

void multi_refuse_exec(struct session *s, const char *why, struct resp_buffer *out)
{
    struct call call = {.session = s, .out = out, .proto = s->settings.proto};

    multi_discard(s);
    call_error(&call, "EXECABORT Transaction discarded because of: %s", why);
}

/* --- Queueing ----------------------------------------------------------------------------------------------------- */

/* True if the node can't run this command inside a transaction. The error is then in call->out. */
static bool local_is_refused(const struct command_entry *entry, struct call *call)
{
    const bool container = entry->is_container;
    const struct command_entry *sub = container ? command_find_sub(entry, call->argv[1]) : NULL;
    const bool help = container && sub == NULL && call->argc == 2 && arg_is(call->argv[1], "help");

    if (((entry->row->flags | (sub != NULL ? sub->row->flags : 0u)) & COMMAND_NO_MULTI) != 0) {
        call_error(call, "ERR Command not allowed inside a transaction");
        return true;
    }
    if (container && !help && (sub == NULL || !store_command_arity_ok(sub->row, call->argc))) {
        command_run(entry, call); /* only replies the error */
        return true;
    }
    return false;
}

/* Returns the text of an error, or NULL when the command is queued. */
static const char *append(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    struct multi *m = s->multi;
    const size_t bytes_max = s->owner->config->entry_bytes_max;
    const size_t bytes = args_bytes(argv, argc);

    if (m->n == COMMANDS_MAX) {
        return "ERR Transaction too large: too many commands queued";
    }
    if (bytes > bytes_max || m->bytes > bytes_max - bytes) {
        return "ERR Transaction too large: its commands exceed max-entry-size";
    }
    struct queued *commands = array_reserve(m->commands, m->n, &m->capacity, sizeof *commands);
    m->commands = commands != NULL ? commands : m->commands;
    struct iovec *copy = commands != NULL ? args_copy(argv, argc) : NULL;
    if (copy == NULL) {
        return ERROR_NO_MEMORY;
    }
    m->commands[m->n++] = (struct queued){.entry = entry, .words = {copy, argc, m->database}};
    m->n_stored += entry->stored;
    m->bytes += bytes;
    return NULL;
}

/* True if the command has no key of another group. */
static bool is_within(const struct session *s, const struct store_command *command, const struct iovec *argv,
                      unsigned argc, const struct group *group)
{
    const struct destination_keys keys =
        keys_locate(s, &(struct store_request){.command = command, .argv = argv, .argc = argc});

    return !keys.are_spread && (keys.group == NULL || keys.group == group);
}

/* True if the watched keys and those of all queued commands have since migrated to this group. */
static bool has_moved(struct session *s, const struct group *to)
{
    const struct multi *m = s->multi;
    bool all = watch_group(s) == NULL || watch_has_moved(s, to);

    for (unsigned i = 0; i < m->n && all; i++) {
        const struct queued *q = &m->commands[i];
        all = !q->entry->stored || is_within(s, q->entry->row, q->words.argv, q->words.argc, to);
    }
    return all;
}

/* A transaction is executed in one group. Returns the text of an error, or NULL if the command belongs to that group.
 */
static const char *check_group(struct session *s, const struct command_entry *entry, const struct iovec *argv,
                               unsigned argc)
{
    struct group *group;

    if (!entry->stored) {
        return NULL;
    }
    if ((entry->row->flags & COMMAND_ALL_KEYS) != 0 && session_forwards(s)) {
        return scatter_gather_shards_refusal(
            s, &(struct store_request){.command = entry->row, .argv = argv, .argc = argc});
    }
    if (node_groups(s->owner->node) == 1) {
        return NULL;
    }
    if ((entry->row->flags & COMMAND_ALL_KEYS) != 0) {
        return ERROR_ALL_GROUPS;
    }
    const struct client_request request = {.entry = entry, .argv = argv, .argc = argc};
    const char *refusal = keys_check(s, &request, &group);
    const bool first = s->multi->group == NULL && watch_group(s) == NULL;
    group = group == NULL && first ? keys_channel_group(s, &request) : group; /* until a command names keys */
    if (refusal != NULL || group == NULL) {
        return refusal;
    }
    if (!first && group != multi_group(s) && !has_moved(s, group)) {
        return destination_spread_error(s->owner->node);
    }
    s->multi->group = group;
    return NULL;
}

/* IDMP and CHECK come before the commands that they are for. Returns the text of an error, or NULL. */
static const char *check_guard(struct multi *m, const struct iovec *argv, unsigned argc)
{
    const char *error = store_guard_refusal(argv, argc);

    if (error == NULL && m->n_guards < m->n_stored) {
        error = "ERR IDMP and CHECK come before the other commands of a transaction";
    }
    if (error == NULL && !m->aborted) {
        m->n_guards++;
        m->is_once = m->is_once || arg_is(argv[0], "idmp");
    }
    return error;
}

/* True if the command must get -OOM instead of being queued. Of another shard this node knows only the memory limit, so
 * if the command could fit there, EXEC finds out whether it does. */
static bool lacks_memory_for(struct session *s, const struct store_command *command, const struct iovec *argv,
                             unsigned argc)
{
    const struct store_request in = {.command = command, .argv = argv, .argc = argc};
    const uint64_t limit = s->owner->config->maxmemory;
    struct group *group = multi_group(s);

    if (session_forwards(s)) {
        const struct destination to = {group, forward_slot_of(s, &in), shards_own(s->owner->shards), 0};
        if (router_shard_of(s->owner->forwarding->router, &to, &in) != to.shard &&
            (limit == 0 || args_bytes(argv, argc) <= limit)) {
            return false;
        }
    }
    return executor_is_full_for(group_executor(group), command, argv, argc);
}

/* Returns the text of an error, or NULL when the command is queued. */
static const char *queue(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    const bool is_guard = (entry->row->flags & COMMAND_GUARD) != 0;
    const char *error = is_guard ? check_guard(s->multi, argv, argc) : NULL;

    error = error == NULL ? check_group(s, entry, argv, argc) : error;
    error = error == NULL ? multi_shards_refusal(s, argv, argc) : error;
    if (error != NULL) {
        return error;
    }
    /* A transaction with an idempotency id may have been executed before. Only the leader knows. */
    s->multi->is_once = s->multi->is_once || (entry->row->traits & TRAIT_TRANSFER) != 0;
    if (entry->stored && !s->multi->is_once && lacks_memory_for(s, entry->row, argv, argc)) {
        return ERROR_OOM;
    }
    return s->multi->aborted ? NULL : append(s, entry, argv, argc);
}

/* The transaction may be a retry that contains a ledger transfer further on. So the queued commands are kept until
 * EXEC, and of the refused command only the name. */
static void refuse_for_memory(struct session *s, const struct command_entry *entry, const struct iovec *argv)
{
    s->multi->lacks_memory = true;
    if (!s->multi->aborted && append(s, entry, argv, 1) != NULL) {
        multi_abort(s);
    }
}

void multi_queue(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc,
                 struct resp_buffer *out)
{
    struct call call = {.session = s, .out = out, .proto = s->settings.proto, .argv = argv, .argc = argc};
    const bool is_plain = entry->stored && (entry->row->flags & COMMAND_NO_MULTI) == 0;

    if (is_plain ? redirect_refuses(s, entry->row, argv, argc, out) : local_is_refused(entry, &call)) {
        multi_abort(s);
        return;
    }
    const char *error = queue(s, entry, argv, argc);
    if (error != NULL) {
        if (error == ERROR_OOM) {
            refuse_for_memory(s, entry, argv);
        } else {
            multi_abort(s);
        }
        resp_write_error(out, error, strlen(error));
        return;
    }
    unsigned database;
    if ((entry->row->traits & TRAIT_SELECT) != 0 && arg_database(argv[1], s->owner->config->databases, &database)) {
        s->multi->database = database;
    }
    resp_write_status(out, "QUEUED");
}

void run_discard(struct call *call)
{
    if (!call->session->in_multi) {
        call_error(call, "ERR DISCARD without MULTI");
        return;
    }
    multi_discard(call->session);
    call_ok(call);
}

/* --- EXEC --------------------------------------------------------------------------------------------------------- */

/* Returns the number of receivers of a queued PUBLISH or SPUBLISH. The store does not know them, and replies 0. */
static unsigned receivers_of(const struct session *s, const struct queued *q)
{
    const bool publishes =
        q->words.argc == 3 && (arg_is(q->words.argv[0], "publish") || arg_is(q->words.argv[0], "spublish"));

    return publishes ? subscriptions_receivers(s->owner->subscriptions, q->words.argv) : 0;
}

static void write_stored(const struct session *s, struct reply_reader *stored, unsigned receivers,
                         struct resp_buffer *out)
{
    if (receivers > 0) {
        reply_skip(stored);
        resp_write_integer(out, receivers);
    } else {
        replies_render(stored, out, s->settings.proto);
    }
}

static void write_reply(struct session *s, const struct queued *q)
{
    struct multi *m = s->multi;
    struct call call = {.session = s,
                        .out = &m->out,
                        .proto = s->settings.proto,
                        .argv = q->words.argv,
                        .argc = q->words.argc,
                        .in_exec = true};

    if (q->refusal != NULL) {
        call_error(&call, "%s", q->refusal);
    } else if (!q->entry->stored) {
        dispatch_run(q->entry, &call);
    } else {
        write_stored(s, &m->stored, receivers_of(s, q), &m->out);
    }
}

/* Continues the reply to EXEC: runs the node's own commands in their positions, and copies the other replies from
 * `stored`. Returns false if there is more to do in the next loop iteration. */
static bool write_replies(struct session *s)
{
    struct multi *m = s->multi;
    const uint64_t end_us = group_now_us(s->first.group) + TIME_SLICE_US;

    if (m->out.len == 0) {
        m->out.max = s->owner->config->client_output_bytes;
        resp_write_array(&m->out, m->n);
    }
    while (m->n_answered < m->n && !m->out.failed) {
        const bool is_late = group_now_us(s->first.group) > end_us;
        if (is_late && !s->closes) {
            return false;
        }
        if (is_late) { /* the client has killed its own connection, so there is no next iteration */
            m->out.failed = true;
            break;
        }
        write_reply(s, &m->commands[m->n_answered++]);
        client_memory_check(s->owner);
    }
    return true;
}

/* Sends the reply to EXEC. If it exceeds the client's output limit, the connection closes. */
static void give_reply(struct multi *m, struct resp_buffer *out)
{
    if (m->out.failed) {
        out->failed = true;
        out->full = m->out.full;
    } else {
        resp_buffer_append(out, m->out.data, m->out.len);
    }
    forget_replies(m);
    clear(m);
}

static void go_on_cb(struct wait *wait)
{
    if (write_replies(wait->session)) {
        give_reply(wait->session->multi, wait_call(wait).out);
        wait_end(wait);
    } else {
        wait_go(wait);
    }
}

static void begin_cb(struct wait *wait)
{
    replies_wait(wait->session, &wait->session->multi->behind);
}

static void release_cb(struct wait *wait)
{
    forget_replies(wait->session->multi);
    replies_resume(wait->session);
}

void run_multi(struct call *call)
{
    struct session *s = call->session;

    if (s->in_multi) {
        call_error(call, "ERR MULTI calls can not be nested");
        return;
    }
    if (s->multi == NULL) {
        s->multi = calloc(1, sizeof *s->multi);
    }
    if (s->multi == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    s->in_multi = true;
    s->multi->database = s->settings.database;
    session_update_conditions(s);
    call_ok(call);
}

/* True if `reply` has the replies to the `n` commands of a transaction. If the store has not executed them, or their
 * replies are lost, this writes the reply to EXEC. */
static bool has_replies(const struct session *s, struct reply_view *reply, unsigned n, struct resp_buffer *out)
{
    if (reply == NULL) {
        resp_write_error(out, ERROR_REPLIES_LOST, sizeof ERROR_REPLIES_LOST - 1);
        return false;
    }
    if (reply->first.kind != REPLY_ARRAY ||
        reply->first.n != n) { /* an error, or null since a watched key has changed */
        replies_render(&reply->whole, out, s->settings.proto);
        return false;
    }
    return true;
}

static void read_reply(struct session *s, struct reply_view *reply, void *data, struct resp_buffer *out)
{
    struct multi *m = s->multi;

    (void)data;
    if (has_replies(s, reply, m->n_stored, out)) {
        m->stored = reply->rest;
        if (!write_replies(s)) {
            m->record = s->replies.record;
            reply_record_init(&s->replies.record);
            replies_wait(s, &m->behind);
            m->wait.run = go_on_cb;
            wait_go(&m->wait);
            return;
        }
        give_reply(m, out);
    } else if (reply == NULL || reply->first.kind == REPLY_ERROR) {
        for (const struct queued *q = m->commands; q < m->commands + m->n; q++) {
            const struct client_request r = {.entry = q->entry, .argv = q->words.argv, .argc = q->words.argc};
            client_state_end_queued(s, &r, reply != NULL ? reply->first.text : arg_of(ERROR_REPLIES_LOST));
        }
    }
    clear(m);
    wait_end(&m->wait);
}

/* The PUBLISH receiver count for each command of a transaction that only the store executes. */
struct receivers {
    unsigned n, of[];
};

/* Gives `*counts` if some PUBLISH has receivers. Returns false if counting takes too long, or memory runs out. */
static bool count_receivers(const struct session *s, struct receivers **counts)
{
    const struct multi *m = s->multi;
    const uint64_t end_us = group_now_us(s->first.group) + TIME_SLICE_US;

    for (unsigned i = 0; i < m->n; i++) {
        const unsigned n = receivers_of(s, &m->commands[i]);
        if (n > 0 && *counts == NULL) {
            *counts = calloc(1, sizeof **counts + m->n * sizeof n);
        }
        if ((n > 0 && *counts == NULL) ||
            (i % COUNTED_PER_CHECK == COUNTED_PER_CHECK - 1 && group_now_us(s->first.group) > end_us)) {
            return false;
        }
        if (n > 0) {
            (*counts)->n = m->n;
            (*counts)->of[i] = n;
        }
    }
    return true;
}

static void read_with_receivers(struct session *s, struct reply_view *reply, void *data, struct resp_buffer *out)
{
    const struct receivers *counts = data;

    if (has_replies(s, reply, counts->n, out)) {
        resp_write_array(out, counts->n);
        for (unsigned i = 0; i < counts->n; i++) {
            write_stored(s, &reply->rest, counts->of[i], out);
        }
    }
}

/* Fills `stored` with the commands for the store, and returns their number. Their arguments are borrowed. */
static unsigned list_stored(const struct multi *m, struct store_queued *stored)
{
    unsigned n = 0;

    for (unsigned i = 0; i < m->n; i++) {
        if (m->commands[i].entry->stored && m->commands[i].refusal == NULL) {
            stored[n++] = m->commands[i].words;
        }
    }
    return n;
}

/* Submits the store's commands to the executor, after the conditions of EXEC, if any. Sets `*waits` if the node has
 * work of its own to do for the reply. Returns false if memory runs out. */
static bool submit(struct session *s, const struct store_queued *conditions, bool *waits)
{
    const struct multi *m = s->multi;
    struct receivers *counts = NULL;

    *waits = m->n > m->n_stored || !count_receivers(s, &counts);
    replies_reader *reader = *waits ? read_reply : counts != NULL ? read_with_receivers : NULL;
    struct store_queued *stored = malloc((m->n_stored + 1) * sizeof *stored);
    struct store_request all = {.commands = stored};

    if (stored == NULL) {
        free(counts);
        return false;
    }
    if (conditions->argc > 0) {
        stored[all.n_commands++] = *conditions;
    }
    all.n_commands += list_stored(m, stored + all.n_commands);
    all.watches = watch_keys(s, &all.n_watches);
    if (sampler_is_due(&s->owner->observer.sampler)) {
        session_sample_now(s, &all);
    }
    const bool is_taken = submit_record(s, &all, reader, counts);
    if (!is_taken) {
        free(counts);
    }
    free(stored);
    return is_taken;
}

/* True if CONFIG SET databases has removed a database that a queued SELECT named. The session may stay in its own. */
static bool lacks_database(const struct session *s)
{
    const struct multi *m = s->multi;
    bool lacks = false;

    for (unsigned i = 0; i < m->n && !lacks; i++) {
        const struct queued *q = &m->commands[i];
        lacks = q->entry->stored && q->words.database != s->settings.database &&
                q->words.database >= s->owner->config->databases;
    }
    return lacks;
}

/* Rechecks ACL permissions at EXEC. A command that is no longer allowed gets an error as its reply. If it is IDMP or
 * CHECK, returns that error for the whole transaction; otherwise NULL. */
static const char *check_again(struct session *s)
{
    struct multi *m = s->multi;

    for (unsigned i = 0; i < m->n && !s->login.user->allows_all; i++) {
        struct queued *q = &m->commands[i];
        q->refusal = permissions_check_again(s, q->entry, &q->words);
        if (q->refusal != NULL && (q->entry->row->flags & COMMAND_GUARD) != 0) {
            return q->refusal;
        }
        m->n_stored -= q->refusal != NULL && q->entry->stored;
    }
    return NULL;
}

static const char aborted_error[] = "EXECABORT Transaction discarded because of previous errors.";

/* Looks up the transfers of a transaction that is refused for lack of memory: if it is a retry, the client must still
 * learn of those that were already made. Returns false if it has no transfer, or there is no memory for the lookup. */
static bool ask_for_transfers(struct session *s)
{
    const struct multi *m = s->multi;
    struct store_queued *stored = m->is_once ? malloc(m->n_stored * sizeof *stored) : NULL;
    struct store_idmp_lookup recall;

    if (stored == NULL) {
        return false;
    }
    const struct store_request refused = {.commands = stored, .n_commands = list_stored(m, stored)};
    const bool asks =
        store_idmp_lookup_init(&recall, &refused, aborted_error) && submit_record(s, &recall.request, NULL, NULL);
    free(stored);
    return asks;
}

static void execute(struct call *call, const struct store_queued *conditions)
{
    struct session *s = call->session;
    struct multi *m = s->multi;
    const char *refusal = m->aborted || m->lacks_memory ? NULL : check_again(s);
    bool waits;

    if (refusal != NULL) {
        call_error(call, "%s", refusal);
    } else if (m->aborted || m->lacks_memory) {
        if (m->aborted || !ask_for_transfers(s)) {
            call_error(call, aborted_error);
        }
    } else if (lacks_database(s)) {
        call_error(call, "EXECABORT Transaction discarded because of: DB index is out of range");
    } else if (m->n_stored == 0 && watch_group(s) == NULL && conditions->argc == 0) {
        s->in_multi = false;
        session_update_conditions(s);
        /* Run nothing while earlier requests are pending: a new subscription's message would overtake the reply. */
        if (s->replies.n_pending > 0 || !write_replies(s)) {
            m->wait =
                (struct wait){.begin = begin_cb, .run = go_on_cb, .release = release_cb, .is_not_yet_blocked = true};
            session_wait(s, &m->wait);
            return;
        }
        give_reply(m, call->out);
    } else if (!submit(s, conditions, &waits)) {
        call_error(call, ERROR_NO_MEMORY);
    } else if (waits) {
        s->in_multi = false;
        session_update_conditions(s);
        watch_clear(s);
        m->wait = (struct wait){.release = release_cb};
        session_wait(s, &m->wait); /* later requests must see what the node's own commands change */
        return;
    }
    multi_discard(s);
}

/* The conditions of EXEC become a command of the store. */
static void execute_if(struct call *call)
{
    static const char name[] = "lockstep.conditions";
    struct session *s = call->session;

    if (!store_conditions_ok(call->argv, call->argc)) {
        multi_refuse_exec(s, "invalid check condition syntax", call->out);
        return;
    }
    if (node_groups(s->owner->node) > 1 && !is_within(s, call->command->row, call->argv, call->argc, s->at->group)) {
        call_error(call, "%s", destination_spread_error(s->owner->node));
        multi_discard(s);
        return;
    }
    struct iovec *argv = malloc(call->argc * sizeof *argv);
    if (argv == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        multi_discard(s);
        return;
    }
    memcpy(argv, call->argv, call->argc * sizeof *argv);
    argv[0] = arg_of(name);
    execute(call, &(struct store_queued){.argv = argv, .argc = call->argc, .database = s->settings.database});
    free(argv);
}

void run_exec(struct call *call)
{
    const struct session *s = call->session;

    if (call->argc == 2 && s->in_multi) { /* a condition has more than one argument */
        multi_refuse_exec(call->session, MULTI_EXEC_ARITY, call->out);
    } else if (call->argc == 2) {
        call_error(call, "ERR " MULTI_EXEC_ARITY);
    } else if (!s->in_multi) {
        call_error(call, "ERR EXEC without MULTI");
    } else if (call->argc == 1 || s->multi->aborted || s->multi->lacks_memory) {
        execute(call, &(struct store_queued){.argc = 0});
    } else {
        execute_if(call);
    }
}

/* SCRIPT LOAD is allowed, since it serves an EVALSHA later in the transaction. Other shards then reply NOSCRIPT, which
 * clients expect. */
const char *multi_shards_refusal(const struct session *s, const struct iovec *argv, unsigned argc)
{
    const bool is_refused =
        s->owner->is_sharded && (store_changes_libraries(argv, argc) ||
                                 (argc > 1 && !s->is_routed && arg_is(argv[0], "script") && arg_is(argv[1], "flush")));

    return is_refused ? ERROR_ALL_SHARDS_ALONE : NULL;
}
