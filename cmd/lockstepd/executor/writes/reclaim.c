#include "cmd/lockstepd/executor/writes/reclaim.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/executor/internal.h"
#include "store/arg.h"
#include "store/budgets.h"
#include "store/overdue.h"
#include "store/prepared.h"

/* At most this many keys are tracked. Requests for others are checked again when one of them is done. */
#define KEYS_MAX 64u
/* Expiry ops that the log has refused are submitted again after 1/BACKOFF_PART of an election timeout. */
#define BACKOFF_PART 8u

struct reclaim {
    struct exec_request request; /* a transaction of expiry ops; must be the first member */
    struct list link;
    unsigned steps;          /* the number of expiry ops in `request`, or 0 if it is not submitted */
    uint64_t time_ms;        /* everything due by this cluster time must expire */
    bool is_for_speculation; /* retention must catch up too */
    uint64_t retry_us;
    unsigned database;
    struct iovec name; /* its bytes follow the struct */
};

/* The earliest time that the next entry can have. */
static uint64_t entry_time_ms(const struct executor *ex)
{
    const uint64_t applied_ms = store_time_ms(ex->config.store);

    return ex->reclaims.batch_ms > applied_ms ? ex->reclaims.batch_ms : applied_ms;
}

void reclaims_dataset_changed(struct executor *ex)
{
    struct reclaims *all = &ex->reclaims;
    const struct store *store = ex->config.store;

    all->batch_ms = 0;
    all->is_needed = all->n_keys > 0 || store_next_deadline_ms(store) <= store_time_ms(store);
}

/* --- The keys ----------------------------------------------------------------------------------------------------- */

static struct reclaim *find(const struct reclaims *all, unsigned database, struct iovec name)
{
    for (struct list *l = all->keys.next; l != &all->keys; l = l->next) {
        struct reclaim *r = LIST_OWNER(l, struct reclaim, link);
        if (r->database == database && arg_equal(r->name, name)) {
            return r;
        }
    }
    return NULL;
}

static bool has_one_for_speculation(const struct reclaims *all)
{
    bool has = false;

    for (struct list *l = all->keys.next; l != &all->keys && !has; l = l->next) {
        has = LIST_OWNER(l, struct reclaim, link)->is_for_speculation;
    }
    return has;
}

/* Finds or adds the entry for a key. Returns NULL if there are too many keys or memory is exhausted. A key keeps its
 * first time, so that later requests can't prolong the wait. */
static struct reclaim *find_or_add(struct executor *ex, unsigned database, struct iovec name, uint64_t time_ms)
{
    struct reclaims *all = &ex->reclaims;
    struct reclaim *r = find(all, database, name);

    if (r != NULL || all->n_keys == KEYS_MAX || (r = malloc(sizeof *r + name.iov_len)) == NULL) {
        return r;
    }
    *r = (struct reclaim){.time_ms = time_ms, .database = database, .name = {r + 1, name.iov_len}};
    memcpy(r->name.iov_base, name.iov_base, name.iov_len);
    list_push(&all->keys, &r->link);
    if (all->n_keys++ == 0) {
        all->progress_us = exec_now_us(ex);
    }
    all->is_needed = true;
    executor_schedule(ex);
    return r;
}

static void forget(struct reclaims *all, struct reclaim *r)
{
    assert(r->steps == 0);
    list_remove(&r->link);
    all->n_keys--;
    free(r);
}

void reclaims_fini(struct executor *ex)
{
    for (struct list *l = ex->reclaims.keys.next, *next; l != &ex->reclaims.keys; l = next) {
        next = l->next;
        forget(&ex->reclaims, LIST_OWNER(l, struct reclaim, link));
    }
}

/* --- Which requests wait ------------------------------------------------------------------------------------------ */

struct backlog_check {
    struct executor *executor;
    uint64_t time_ms;
    uint64_t overdue_max;
    bool needs_trial, adds_keys, inspects;
    bool waits;
};

static void check_key_cb(void *ctx, unsigned database, struct iovec name)
{
    struct backlog_check *v = ctx;
    struct executor *ex = v->executor;
    const struct store_backlog backlog = store_key_backlog(ex->config.store, database, name, v->time_ms);
    const struct reclaim *known = v->needs_trial ? find(&ex->reclaims, database, name) : NULL;
    const bool is_large = backlog.is_unknown || backlog.overdue > v->overdue_max;

    if ((is_large && (!backlog.is_hash || v->inspects)) || (known != NULL && known->is_for_speculation)) {
        v->waits = true;
        if (v->adds_keys) {
            (void)find_or_add(ex, database, name, v->time_ms);
        }
    }
}

static bool inspects(const struct store_command *command)
{
    return command != NULL && (command->flags & COMMAND_INSPECTS) != 0;
}

static bool check_keys(struct backlog_check *v, const struct store_request *in)
{
    v->inspects = v->overdue_max == 0 && inspects(in->command);
    if (v->inspects || store_may_have_ledgers(v->executor->config.store)) {
        store_request_each_key(in, check_key_cb, v);
    }
    return v->waits;
}

/* Only requests that can be parked may wait; a node's own commands can't. */
static bool may_wait(const struct exec_request *request)
{
    return !request->session->is_internal && !request->only_here;
}

enum exec_outcome reclaims_check(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct backlog_check v = {.executor = ex, .adds_keys = true};

    if (!may_wait(request)) {
        return EXEC_UNDECIDED;
    }
    if (exec_is_logged(request)) {
        v.time_ms = entry_time_ms(ex);
        v.overdue_max = (uint64_t)store_budgets()->backlog_steps * store_budgets()->step_legs;
        v.needs_trial = batch_needs_speculation(request, in);
        /* A script may use a ledger that it has not declared, so its keys don't show the backlog. */
        v.waits = request->history.has_met_backlog =
            request->history.has_met_backlog && has_one_for_speculation(&ex->reclaims);
    } else if (request->history.overdue_ms != 0) {
        /* Keep the first time, or newly expiring holds would starve the read. */
        v.time_ms = request->history.overdue_ms;
    } else {
        v.time_ms = request->state == EXEC_PIGGYBACKED ? entry_time_ms(ex) : store_time_ms(ex->config.store);
    }
    if (check_keys(&v, in) && !exec_is_logged(request)) {
        request->history.overdue_ms = v.time_ms;
    }
    return v.waits ? EXEC_BACKLOG : EXEC_UNDECIDED;
}

bool reclaims_block_read(struct executor *ex, const struct store_request *in)
{
    struct backlog_check v = {.executor = ex, .time_ms = store_time_ms(ex->config.store)};

    return check_keys(&v, in);
}

enum exec_outcome reclaims_check_answer(struct executor *ex, struct exec_request *read, const struct store_request *in)
{
    if (read->state == EXEC_PIGGYBACKED || read->mode != EXEC_LINEARIZABLE || !may_wait(read)) {
        return EXEC_UNDECIDED;
    }
    if (replica_is_leader(ex->replica)) {
        return reclaims_check(ex, read, in);
    }
    read->history.asks_leader = reclaims_block_read(ex, in);
    return read->history.asks_leader ? EXEC_NOT_LEADER : EXEC_UNDECIDED;
}

bool reclaims_block_piggybacked(struct executor *ex, struct exec_request *piggybacked)
{
    struct store_request_reader reader = {0};
    const bool waits = store_request_read(&reader, piggybacked->record->bytes) &&
                       reclaims_check(ex, piggybacked, &reader.request) != EXEC_UNDECIDED;

    store_request_reader_fini(&reader);
    return waits;
}

static bool may_have_to_wait(const struct executor *ex, const struct exec_batch *batch)
{
    bool may = store_may_have_ledgers(ex->config.store);

    for (struct list *l = batch->requests.next; l != &batch->requests && !may; l = l->next) {
        may = inspects(LIST_OWNER(l, struct exec_request, link)->command);
    }
    return may;
}

bool reclaims_block_batch(struct executor *ex, struct exec_batch *batch)
{
    struct store_entry_reader reader;
    bool waits = false;

    const uint64_t due_ms = store_next_deadline_ms(ex->config.store);
    const uint64_t time_ms = due_ms != UINT64_MAX ? replica_cluster_time(ex->replica) : 0;
    if (due_ms > time_ms || !may_have_to_wait(ex, batch) ||
        !batch_seal(batch, time_ms, replica_feature_level(ex->replica))) {
        return false;
    }
    ex->reclaims.batch_ms = time_ms;
    store_entry_reader_init(&reader, batch->data, batch->len);
    for (struct list *l = batch->requests.next; !waits && !reader.no_memory && l != &batch->requests; l = l->next) {
        struct exec_request *request = LIST_OWNER(l, struct exec_request, link);
        waits = request->state == EXEC_PIGGYBACKED
                    ? reclaims_block_piggybacked(ex, request)
                    : store_entry_next(&reader) && reclaims_check(ex, request, &reader.request) != EXEC_UNDECIDED;
    }
    store_entry_reader_fini(&reader);
    return waits && ex->reclaims.is_needed;
}

bool reclaims_take_backlog(struct executor *ex, const struct exec_request *request, unsigned database,
                           struct iovec name)
{
    struct reclaim *r =
        request == NULL || may_wait(request) ? find_or_add(ex, database, name, ex->scripts.speculation.time_ms) : NULL;

    if (r != NULL) {
        r->is_for_speculation = true;
    }
    return r != NULL;
}

/* --- Logging expiry ops ------------------------------------------------------------------------------------------- */

static struct store_reply *expiry_begin_cb(struct exec_request *request)
{
    (void)request;
    return NULL;
}

static void expiry_end_cb(struct exec_request *request)
{
    struct reclaim *r = (struct reclaim *)request;
    struct executor *ex = request->session->executor;

    ex->reclaims.steps -= r->steps;
    r->steps = 0;
    if (request->outcome == EXEC_EXECUTED) {
        ex->reclaims.progress_us = exec_now_us(ex);
    } else {
        r->retry_us = exec_now_us(ex) + (uint64_t)ex->config.election_timeout_ms * 1000 / BACKOFF_PART;
    }
    list_move(&ex->reclaims.keys, &r->link);
    executor_schedule(ex);
}

/* Submits up to `wanted` expiry ops, as far as the budget and the size of an entry allow. */
static void submit_expiry_ops(struct executor *ex, struct reclaim *r, uint64_t wanted, bool is_hash)
{
    static const struct exec_request_ops ops = {.begin = expiry_begin_cb, .end = expiry_end_cb};
    struct iovec argv[STORE_EXPIRY_OP_ARGS_MAX];
    const struct store_request step = store_overdue_op(argv, r->database, r->name, is_hash);
    const uint64_t fitting = 1 + ex->config.entry_bytes_max / 4 / store_request_bytes(&step);
    unsigned n = store_budgets()->backlog_steps - ex->reclaims.steps;

    n = wanted < n ? (unsigned)wanted : n;
    n = fitting < n ? (unsigned)fitting : n;
    struct store_queued *commands =
        n > 0 && !store_request_meets_lock(ex->config.store, &step) ? malloc(n * sizeof *commands) : NULL;
    if (commands == NULL) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        commands[i] = (struct store_queued){step.argv, step.argc, step.database};
    }
    r->steps = n;
    ex->reclaims.steps += n;
    exec_request_init(&r->request, &ops, 2);
    r->request.only_here = r->request.reads_reply = true;
    executor_submit_as(&ex->own, &r->request, ex->own.user, EXEC_LINEARIZABLE,
                       &(struct store_request){.commands = commands, .n_commands = n});
    free(commands);
}

static void advance(struct executor *ex, struct reclaim *r)
{
    const struct store *store = ex->config.store;
    const uint64_t applied_ms = store_time_ms(store);
    const struct store_backlog backlog = store_key_backlog(store, r->database, r->name, r->time_ms);
    /* A backlog of retention is always due at the time of the last expiry op. */
    const bool trims =
        r->is_for_speculation && (backlog.trims || store_key_backlog(store, r->database, r->name, applied_ms).trims);

    if (!replica_is_leader(ex->replica) || ex->stage != EXEC_SERVING ||
        (!backlog.is_unknown && backlog.overdue == 0 && !trims)) {
        forget(&ex->reclaims, r);
        queues_wake(&ex->queues);
    } else if (exec_now_us(ex) < r->retry_us) {
        executor_schedule_at(ex, r->retry_us);
    } else {
        /* A hold with many legs takes a whole expiry op. */
        submit_expiry_ops(ex, r, trims ? UINT64_MAX : backlog.overdue, backlog.is_hash);
    }
}

void reclaims_poll(struct executor *ex)
{
    for (struct list *l = ex->reclaims.keys.next, *next; l != &ex->reclaims.keys; l = next) {
        struct reclaim *r = LIST_OWNER(l, struct reclaim, link);
        next = l->next;
        if (r->steps == 0) {
            advance(ex, r);
        }
    }
}
