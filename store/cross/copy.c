/* Commands with CROSS_COPY. The values that the command reads are fetched into a scratch store, and a key that it only
 * overwrites gets an empty string there if it exists. The command runs on that store, and what it changes goes back. */
#include <assert.h>

#include "store/commands/call.h"
#include "store/command_databases.h"
#include "store/cross/value.h"
#include "store/keyspace/state.h"
#include "store/parts.h"
#include "store/script/engine.h"

/* --- The scratch store -------------------------------------------------------------------------------------------- */

static bool ask_cb(void *ctx)
{
    struct store_scripts *s = ctx;
    const struct store_call *running = s->cross.scratch->running.call;
    interpreter_poll_host(s);
    return s->ended == NULL || running == NULL || (running->command->flags & COMMAND_WRITE) != 0;
}

/* Prepares and returns the scratch store. If memory is exhausted, aborts the request and returns NULL. */
static struct store *scratch_begin(struct store_scripts *s, uint64_t time_ms)
{
    if (s->cross.scratch == NULL) {
        s->cross.scratch = store_new(&(struct store_config){s->store->table.seed, s->store->nodes.secret_seed});
        if (s->cross.scratch == NULL) {
            speculation_fail(s, STORE_FAILURE_LATER);
            return NULL;
        }
        memory_keep_region(s->cross.scratch->memory);
        store_set_pause(s->cross.scratch, &(struct store_pause){.ask = ask_cb, .ctx = s});
    }
    struct store *scratch = s->cross.scratch;
    scratch->settings_beneath = &s->store->settings;
    scratch->is_part = true;
    scratch->is_speculative = true;
    scratch->running.level = s->speculation.level;
    store_set_time(scratch, time_ms);
    return scratch;
}

/* Executes the request on the scratch store. Returns false if the reply is an error. */
static bool scratch_execute(struct store *scratch, const struct store_request *r, struct store_reply *reply)
{
    struct store_call call = {.store = scratch,
                              .command = r->command,
                              .argv = r->argv,
                              .argc = r->argc,
                              .level = scratch->running.level,
                              .reply = reply};
    database_select(scratch, r->database);
    call_execute(&call);
    if (scratch->running.given_up) {
        store_read_aborted(scratch);
    }
    return !call.has_failed;
}

static void scratch_end(struct store *scratch)
{
    database_select(scratch, 0);
    if (database_sums(scratch).n_keys > 0) {
        keyspace_clear(scratch);
    }
    while (store_tidy(scratch)) {
        (void)keyspace_should_continue(scratch, STORE_GIVE_BACK_BYTES);
    }
}

bool cross_syntax_ok(const struct cross_call *call)
{
    struct store *scratch = scratch_begin(call->scripts, call->scripts->speculation.time_ms);
    const size_t begin = call->reply->len;
    if (scratch == NULL) {
        return false;
    }
    const bool ok = scratch_execute(scratch, &call->request, &call->reply->reply);
    call->reply->len = ok ? begin : call->reply->len;
    scratch_end(scratch);
    return ok;
}

/* --- Copying ------------------------------------------------------------------------------------------------------ */

struct copy {
    const struct cross_call *call;
    struct store *scratch;
    size_t ticket;            /* the ticket of the next key */
    unsigned target_database; /* the database of the key that is overwritten */
    /* The keys that the command may change, with the event of the change. */
    struct written {
        struct iovec name;
        unsigned database;
        bool has_changed;
        enum store_event event;
    } written[COMMAND_KEY_RANGES];
    unsigned n_written;
};

static void each_key(struct copy *c, void (*each)(void *ctx, struct iovec key, unsigned use))
{
    const struct store_request *r = &c->call->request;
    (void)store_command_keys(r->command, r->argv, r->argc, each, c);
}

static unsigned database_of(const struct copy *c, unsigned use)
{
    return (use & KEY_ACCESS) != 0 ? c->call->request.database : c->target_database;
}

static void fetch_cb(void *ctx, struct iovec key, unsigned use)
{
    struct copy *c = ctx;
    const bool reads = (use & KEY_ACCESS) != 0;
    const struct iovec argv[] = {arg_of(reads ? "dump" : "type"), key};
    struct operation operation = operation_of(reads ? OPERATION_FETCH : OPERATION_PROBE, argv, 2, database_of(c, use));
    while (operation.operand < 63 && c->call->scripts->cross.exchange.host.copy_bytes_max >> operation.operand > 0) {
        operation.operand++;
    }
    cross_send(c->call, operation, 0);
    if ((use & (KEY_UPDATE | KEY_INSERT | KEY_DELETE)) != 0) {
        assert(c->n_written < COMMAND_KEY_RANGES);
        c->written[c->n_written++] = (struct written){.name = key, .database = database_of(c, use)};
    }
}

static void load_cb(void *ctx, struct iovec key, unsigned use)
{
    struct copy *c = ctx;
    struct store_scripts *s = c->call->scripts;
    const struct reply_element found = exchange_first(s, c->ticket++);
    if (s->ended != NULL) {
        return;
    }
    database_select(c->scratch, database_of(c, use));
    if ((use & KEY_ACCESS) == 0) {
        if (!arg_is(found.text, "none") && keyspace_find(c->scratch, key) == NULL) {
            keyspace_set_string(c->scratch, key, arg_of(""), KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
        }
    } else if (found.kind == REPLY_ERROR || found.text.iov_len > s->cross.exchange.host.copy_bytes_max) {
        s->ended = STORE_CROSS_COPY;
    } else if (found.kind != REPLY_NULL && !cross_value_put(c->scratch, key, found.text, STORE_EVENT_SET)) {
        speculation_fail(s, STORE_FAILURE_BROKEN);
    }
}

static void changed_cb(void *ctx, const struct store_change *change)
{
    struct copy *c = ctx;
    for (struct written *w = c->written; w < c->written + c->n_written; w++) {
        if (w->database == change->database && arg_equal(w->name, change->name)) {
            w->has_changed = true;
            w->event = change->event;
        }
    }
}

static void write_back(const struct copy *c, const struct written *w)
{
    struct store_scripts *s = c->call->scripts;
    const struct key *key = keyspace_find_in(c->scratch, w->database, w->name);
    struct reply_record record;
    struct reply_element value;
    reply_record_init(&record);
    record.max = STORE_WHOLE_BYTES_MAX;
    cross_value_write(c->scratch, key, &record.reply);
    if (record.failed) {
        speculation_fail(s, STORE_FAILURE_LATER);
    } else {
        reply_next(&(struct reply_reader){record.data, record.len}, &value);
        const struct iovec argv[] = {arg_of(CROSS_PUT_COMMAND), w->name, arg_of(store_event_name(w->event)),
                                     value.text};
        cross_send(c->call, operation_of(OPERATION_RUN, argv, key != NULL ? 4 : 3, w->database),
                   OPERATION_QUIET | OPERATION_ESSENTIAL);
    }
    reply_record_fini(&record);
}

static void execute(struct copy *c)
{
    const struct store_request *r = &c->call->request;
    const bool computes = (r->command->categories & CATEGORY_KEYSPACE) == 0; /* false for RENAME, COPY, etc. */
    struct store_observer observer = {.changed = changed_cb, .ctx = c};
    store_observe(c->scratch, &observer);
    const bool ok = scratch_execute(c->scratch, r, &c->call->reply->reply);
    store_unobserve(c->scratch, &observer);
    for (const struct written *w = c->written; ok && w < c->written + c->n_written; w++) {
        if (w->has_changed) {
            write_back(c, w);
        } else if (computes && keyspace_find_in(c->scratch, w->database, w->name) == NULL) {
            const struct iovec argv[] = {arg_of("del"), w->name}; /* an empty result must end a pending cache fill */
            cross_send(c->call, operation_of(OPERATION_RUN, argv, 2, w->database), OPERATION_QUIET);
        }
    }
}

/* Probes the keys of a write in its own and in its target database. A protected ledger in either refuses the write. */
static void probe_all(const struct copy *c)
{
    struct cross_call call = *c->call;
    if ((call.request.command->flags & COMMAND_WRITE) == 0) {
        return;
    }
    if (c->target_database != call.request.database) {
        call.request.database = c->target_database;
        (void)cross_probe_keys(&call);
    }
    (void)cross_probe_keys(c->call);
}

void cross_copy(const struct cross_call *call)
{
    struct store_scripts *s = call->scripts;
    const struct store_request *r = &call->request;
    const size_t first = s->cross.exchange.n_tickets;
    unsigned databases[COMMAND_DATABASES];
    const bool has_database = command_databases(r->command, r->argv, r->argc, databases) > 0;
    /* Nothing expires here: only the clock of a key's own shard decides that. */
    struct copy c = {
        .call = call, .scratch = scratch_begin(s, 0), .target_database = has_database ? databases[0] : r->database};
    if (c.scratch == NULL) {
        return;
    }
    probe_all(&c);
    c.ticket = s->cross.exchange.n_tickets;
    each_key(&c, fetch_cb);
    if (cross_all_succeed(call, first, c.ticket)) {
        each_key(&c, load_cb);
        if (s->ended == NULL) {
            execute(&c);
        }
    }
    exchange_release(s, first);
    scratch_end(c.scratch);
}
