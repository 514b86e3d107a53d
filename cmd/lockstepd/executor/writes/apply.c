#include "cmd/lockstepd/executor/writes/apply.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/swappable.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/integrity/stall.h"
#include "store/cut.h"
#include "store/parts.h"

struct applying {
    struct executor *executor;
    /* The entry's batch. It is NULL for another leader's entry, in which only some records have requests. */
    struct exec_batch *batch;
    struct list *requests;        /* writes and piggybacked reads that are not answered yet */
    struct reply_reader answers;  /* reads batch.replies */
    struct exec_request *request; /* the request of the current record, or NULL if it has none */
    uint64_t revision;            /* the store's revision before the current record */
    struct cost_probe probe;      /* taken before the current record */
    bool is_metered;              /* the record counts as a command of a client */
    bool has_mismatch;            /* the speculation's remaining replies may be wrong */
    struct in_doubt_entry *tags;  /* the entry's tunnel tags, or NULL if it has none */
};

/* Execute the piggybacked reads in front of the next write. Returns that write. */
static struct exec_request *run_piggybacked_reads(const struct applying *a)
{
    struct exec_request *request = exec_first(a->requests);

    for (; request != NULL && request->state == EXEC_PIGGYBACKED; request = exec_first(a->requests)) {
        list_remove(&request->link);
        read_answer(a->executor, request);
    }
    return request;
}

/* Answers the reads that are piggybacked on record `i`. Returns the record's request, or NULL if it has none. */
static inline struct exec_request *request_of(struct applying *a, unsigned i)
{
    struct exec_request *first = exec_first(a->requests);

    if (a->batch == NULL && (first == NULL || first->claimed.record != i)) {
        return NULL;
    }
    if (a->batch != NULL && i >= a->batch->count) {
        assert(a->batch->is_shared);
        return NULL; /* the records of two-phase commit have no requests */
    }
    assert(first != NULL);
    if (first->state == EXEC_PIGGYBACKED || first->cost.ns >= COST_TRIVIAL_NS) {
        first = run_piggybacked_reads(a);
        a->probe = scheduler_probe(a->executor, first);
    }
    return first;
}

static inline struct store_reply *begin_request(struct applying *a, unsigned i)
{
    struct executor *ex = a->executor;
    struct exec_request *request = a->request = request_of(a, i);

    if (request == NULL) {
        a->is_metered = false;
        ex->work.point->user = 0;
        return NULL;
    }
    assert(request->state == EXEC_WRITE);
    ex->work.point->user = request->user.id;
    exec_prefetch_request(LIST_OWNER(request->link.next, struct exec_request, link));
    a->revision = store_revision(ex->config.store);
    /* A script's effects don't count as client commands. A follower counts a request of its own if it applies it before
     * the leader has reported it. */
    a->is_metered =
        (a->batch != NULL || !request->is_counted) && !request->write.is_answered && exec_is_metered(ex, request);
    ex->work.shed.sink = request->write.is_answered && !in_doubt_is_barrier(request) ? NULL : queue_reply(request);
    ex->work.request = request;
    return ex->work.shed.sink;
}

/* Every replica executes the reads of a tagged record, so each must be able to give them up. */
static struct store_reply *begin_tagged(const struct applying *a, unsigned i, struct store_reply *sink)
{
    struct executor *ex = a->executor;
    struct store_reply *to = in_doubt_record_begins(a->tags, i, sink);

    ex->work.shed.sink = sink;
    ex->work.shed.tee = to == &ex->in_doubt.tee.reply ? &ex->in_doubt.tee : NULL;
    return to;
}

static void end_tagged(const struct applying *a, unsigned i)
{
    struct shed *shed = &a->executor->work.shed;

    in_doubt_record_ends(a->tags, i, a->has_mismatch);
    shed_end(a->executor, shed, a->request);
    shed->tee = NULL;
}

static struct store_reply *begin_cb(void *ctx, unsigned i)
{
    struct applying *a = ctx;
    struct store_reply *sink = begin_request(a, i);

    return a->tags != NULL ? begin_tagged(a, i, sink) : sink;
}

static void executes_cb(void *ctx, const struct store_command *command)
{
    const struct applying *a = ctx;

    if (a->is_metered) {
        exec_meter_begin(a->executor, a->request->session, command, a->executor->work.shed.sink);
    }
}

static void executed_cb(void *ctx, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    const struct applying *a = ctx;

    if (a->is_metered) {
        const struct meter_call call = {.session = a->request->session, .command = command, .argv = argv, .argc = argc};
        exec_meter_end(a->executor, a->request, call, a->executor->work.shed.sink);
    }
}

/* Replay the reply that the script produced when it ran speculatively. */
static void give_answer(struct applying *a, struct store_reply *reply)
{
    if (reply != NULL) {
        reply_play(&a->answers, reply);
    } else {
        reply_skip(&a->answers);
    }
}

static uint32_t checksum_cb(void *ctx)
{
    const struct applying *a = ctx;

    return a->batch != NULL && a->request != NULL && a->request->write.is_answered ? a->request->write.checksum : 0;
}

static void mismatched_cb(void *ctx)
{
    ((struct applying *)ctx)->has_mismatch = true;
}

/* True if there is memory to copy the next recorded reply in one go: twice if it is inspected or relayed. */
static bool answer_fits(const struct applying *a, const struct exec_request *request)
{
    struct reply_reader rest = a->answers;

    reply_skip(&rest);
    const size_t bytes = a->answers.left - rest.left;
    const bool is_copied_twice = request->reads_reply || request->session->is_proxy;
    return account_reserve(a->executor->config.account, 0, is_copied_twice ? bytes : bytes / 2);
}

/* Reply to a script that ran speculatively. In another leader's entry, the request already has the logged reply. */
static void answer_from_speculation(struct applying *a, struct exec_request *request)
{
    const bool is_barrier = in_doubt_is_barrier(request);

    if (a->batch != NULL && a->answers.left >= ACCOUNT_LARGE_BYTES && !is_barrier && !answer_fits(a, request)) {
        give_answer(a, NULL);
        queue_replace_reply(request, queue_reply_lost(request));
    } else if (a->batch != NULL) {
        give_answer(a, is_barrier || a->has_mismatch ? NULL : queue_reply(request));
    }
    if (a->has_mismatch && !is_barrier) {
        queue_replace_reply(request, ERROR_MISMATCH);
    }
}

/* Updates the cost estimate from an applied write. Scripts are skipped, since they were timed when they ran. */
static void learn_cost(struct applying *a, const struct exec_request *write)
{
    const uint64_t work_ns = store_work_ns(a->executor->config.store);

    if ((work_ns - a->probe.work_ns >= COST_TRIVIAL_NS || write->cost.ns > 0) && !write->write.is_answered) {
        scheduler_measure(a->executor, write, a->probe);
    }
    a->probe.work_ns = work_ns;
}

static void end_cb(void *ctx, unsigned i)
{
    struct applying *a = ctx;
    struct exec_request *request = a->request;

    if (a->tags != NULL) {
        end_tagged(a, i);
    }
    if (request == NULL) {
        return;
    }
    shed_end(a->executor, &a->executor->work.shed, request);
    a->executor->work.request = NULL;
    if (request->write.is_answered) {
        answer_from_speculation(a, request);
    }
    if (a->batch != NULL) {
        learn_cost(a, request);
    }
    list_remove(&request->link);
    const uint64_t revision = store_revision(a->executor->config.store);
    exec_session_saw(request->session, revision);
    request->written = revision != a->revision ? revision : 0;
    queue_answered(request, EXEC_EXECUTED);
}

/* The record was skipped because the prefixes, or the slots (`row` is NULL), changed after its keys were checked. */
static void not_here_cb(void *ctx, unsigned i, const struct store_prefix *row)
{
    struct applying *a = ctx;
    struct exec_request *request = request_of(a, i);

    if (request == NULL) {
        return;
    }
    if (request->write.is_answered && a->batch != NULL) {
        give_answer(a, NULL);
    }
    list_remove(&request->link);
    if (row != NULL) {
        queue_refuse(request, ERROR_GIVING);
        return;
    }
    if (a->batch != NULL) {
        batch_give_back(a->batch, i, request);
    }
    request->clears = 0;
    ownership_slot_closed(request);
}

static void apply_requests(struct applying *a, const struct work_entry *entry)
{
    const struct store_apply_hooks hooks = {.ctx = a,
                                            .begin = begin_cb,
                                            .end = end_cb,
                                            .not_here = not_here_cb,
                                            .executes = executes_cb,
                                            .executed = executed_cb,
                                            .checksum = checksum_cb,
                                            .mismatched = mismatched_cb};

    store_apply_counted(a->executor->config.store, entry->data, entry->len, &hooks, &a->executor->work.point->records);
    const struct exec_request *left = run_piggybacked_reads(a);
    assert(left == NULL);
    (void)left;
}

static void log_overrun(struct executor *ex, const struct work_entry *entry, uint64_t bytes)
{
    struct store_entry_reader reader;
    char text[400], name[48];
    int len = snprintf(text, sizeof text,
                       "log entry %" PRIu64 " took %" PRIu64 " bytes more memory than was admitted. Report this bug "
                       "with its commands:",
                       entry->index, bytes);

    store_entry_reader_init(&reader, entry->data, entry->len);
    while ((size_t)len + sizeof name < sizeof text && store_entry_next_command(&reader)) {
        const struct store_request *r = &reader.request;
        (void)snprintf(name, sizeof name, " '%s'", store_command_measured(r->command, r->argv, r->argc)->name);
        len += strstr(text, name) == NULL ? snprintf(text + len, sizeof name, "%s", name) : 0;
    }
    store_entry_reader_fini(&reader);
    ex->stats.overruns++;
    ex->config.env->ops->log(ex->config.env, 0, text);
}

static void apply_own(struct executor *ex, struct exec_batch *batch, const struct work_entry *entry,
                      struct in_doubt_entry *tags)
{
    struct applying a = {.executor = ex, .batch = batch, .requests = &batch->requests, .tags = tags};
    const struct exec_batch *open = ex->writes.open;

    assert(batch->proposed && !batch->is_applied);
    assert(ex->writes.group_commit.entries > 0);
    group_commit_applied(&ex->writes.group_commit, batch->clients, open != NULL ? open->clients : 0, exec_now_us(ex));
    reply_reader_init(&a.answers, batch->replies.data, batch->replies.len);
    a.probe.work_ns = store_work_ns(ex->config.store);
    const uint64_t admitted_bytes = admission_size_after(batch);
    apply_requests(&a, entry);
    if (store_memory(ex->config.store) > admitted_bytes) {
        log_overrun(ex, entry, store_memory(ex->config.store) - admitted_bytes);
    }
    batch->is_applied = true;
    scheduler_applied(&ex->scheduler);
    if (batch->is_shared) {
        transactions_batch_applied(batch);
    }
    batch_free(batch);
}

static void apply_other(struct executor *ex, const struct work_entry *entry, struct in_doubt_entry *tags)
{
    struct list claimed;

    list_init(&claimed);
    recovery_claim(ex, entry->data, entry->len, &claimed);
    if (list_empty(&claimed) && tags == NULL) {
        store_apply_counted(ex->config.store, entry->data, entry->len, NULL, &ex->work.point->records);
    } else {
        apply_requests(&(struct applying){.executor = ex, .requests = &claimed, .tags = tags}, entry);
    }
}

static void log_mismatch(const struct executor *ex, uint64_t index)
{
    char text[200];

    (void)snprintf(text, sizeof text,
                   "mismatch in log entry %" PRIu64 ": the writes of a script or transaction gave other results than "
                   "when the leader ran it; check their keys, and report this bug",
                   index);
    ex->config.env->ops->log(ex->config.env, 0, text);
}

void apply_entry(struct executor *ex, const struct work_entry *logged)
{
    if (logged->proposal == NULL && !pending_keys_checked(&ex->local_reads.pending, logged->index) &&
        store_entry_check(logged->data, logged->len) != STORE_OK) {
        /* This stop gives its own advice, and must not lead to the entry being dropped. */
        ex->work.point->is_running = false;
        ex->config.env->ops->fail_stop(ex->config.env, ENV_CAUSE_GROUP, "a committed entry is not understood",
                                       "run the version that wrote it");
        return;
    }
    struct work_entry entry = *logged;
    struct iovec whole = {.iov_base = NULL};
    const uint32_t kept = replica_records_kept(ex->replica, entry.index);
    if (kept != ALL_RECORDS) {
        assert(entry.proposal == NULL);
        whole.iov_base = swappable_malloc(entry.len);
        if (whole.iov_base == NULL) {
            ex->config.env->ops->fail_stop(ex->config.env, ENV_CAUSE_MACHINE, "out of memory",
                                           "give this node more memory");
            return;
        }
        entry.data = memcpy(whole.iov_base, entry.data, entry.len);
        entry.len = store_entry_cut(whole.iov_base, entry.len, kept);
    } else if (store_entry_is_part(entry.data)) {
        whole = store_join(ex->config.store, entry.data, entry.len);
        entry = (struct work_entry){entry.index, whole.iov_base, whole.iov_len, entry.proposal};
    }
    if (entry.data == NULL) {
        assert(entry.proposal == NULL || entry.proposal->data == NULL);
        return; /* further parts follow */
    }
    const uint64_t mismatches = store_mismatches(ex->config.store);
    struct in_doubt_entry cursor;
    struct in_doubt_entry *tags = in_doubt_entry_init(&cursor, ex, entry.data, entry.len) ? &cursor : NULL;
    if (entry.proposal != NULL) {
        apply_own(ex, entry.proposal->data, &entry, tags);
    } else {
        apply_other(ex, &entry, tags);
    }
    if (store_mismatches(ex->config.store) > mismatches) {
        log_mismatch(ex, entry.index);
    }
    if (ex->cold.is_on) {
        cold_entry_applied(ex, entry.data, entry.len);
    }
    recovery_applied(ex, entry.data, entry.len);
    free(whole.iov_base);
    exec_dataset_changed(ex);
}
