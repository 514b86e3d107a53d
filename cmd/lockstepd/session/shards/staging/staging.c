#include "cmd/lockstepd/session/shards/staging/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"

/* A run that has reached one of these limits takes no further request. */
#define RUN_REQUESTS_MAX 1024u
#define RUN_BYTES_MAX ((size_t)256 * 1024)
/* The fewest changes of shard that justify a run. With fewer, the router is about as fast. */
#define VALIDATED_CHANGES_MIN 2u
#define BATCHED_CHANGES_MIN 5u
/* The most runs that one read may try alone, while there is no coordinator to fall back on. */
#define OWN_RUNS_MAX 32u

static void schedule(struct staging *st)
{
    if (st->session->conn != NULL) {
        deferred_schedule(&st->session->owner->steps, &st->step);
    }
}

/* --- Leaving ------------------------------------------------------------------------------------------------------ */

static struct exec_request *remove_oldest(struct staging *st)
{
    struct staged *oldest = staged_after(&st->requests);
    struct exec_request *request = oldest->request;

    assert(st->n_requests > 0);
    st->requests.next = oldest->link.next;
    st->requests.next->prev = &st->requests;
    st->n_requests--;
    st->request_bytes -= oldest->bytes;
    router_hold_end(&oldest->hold, st->session->routing->queue.router);
    store_request_reader_fini(&oldest->reader);
    free(oldest->copy);
    free(oldest);
    return request;
}

static void end_run(struct staging *st)
{
    router_operation_end(&st->operation);
    st->n_running = 0;
    schedule(st);
}

void staging_answer(struct staging *st, enum exec_outcome outcome, struct iovec reply)
{
    struct exec_request *request = remove_oldest(st);

    if (st->n_running > 0 && --st->n_running == 0) {
        end_run(st);
    }
    request->outcome = (uint8_t)outcome;
    if (st->session->conn != NULL) {
        request->ops->raw(request, reply.iov_base, reply.iov_len);
    }
    request->ops->end(request);
}

/* Another request may have caused the failure. So a read over several shards tries alone before the coordinator gets
 * it. */
void staging_fall_back(struct staging *st)
{
    struct staged *at = staged_after(&st->requests);
    const bool tries_alone = st->n_running > 1 || (st->validated != NULL &&
                                                   !router_has_coordinator(staging_router(st), at->input.to.group) &&
                                                   ++at->n_failures < OWN_RUNS_MAX);

    for (unsigned i = 0; i < st->n_running; i++, at = staged_after(&at->link)) {
        at->eligibility = tries_alone ? STAGED_OWN_RUN : STAGED_NO_RUN;
    }
    end_run(st);
}

/* Passes the `n` oldest requests on to the router. Returns false if memory runs out. */
static bool pass_on(struct staging *st, unsigned n)
{
    for (; n > 0 && router_reserve(staging_router(st)); n--) {
        const struct staged *oldest = staged_after(&st->requests);
        router_submit(&st->session->routing->queue, oldest->request, &oldest->input);
        (void)remove_oldest(st);
    }
    return n == 0;
}

/* --- Runs --------------------------------------------------------------------------------------------------------- */

struct run {
    unsigned n_requests, n_changes;
    bool writes, spans; /* some request writes; some request spans shards */
};

static bool may_join(const struct staged *first, const struct staged *next)
{
    if (next->eligibility == STAGED_NO_RUN) {
        return false;
    }
    return next == first ||
           (first->eligibility == STAGED_ANY_RUN && next->eligibility == STAGED_ANY_RUN &&
            next->input.to.group == first->input.to.group && next->input.head.database == first->input.head.database);
}

/* The longest run that begins with the oldest request. */
static struct run find_run(const struct staging *st,
                           unsigned (*parts)(const struct staging *, const struct router_input *))
{
    const struct staged *first = staged_after(&st->requests), *at = first;
    struct run run = {0};
    unsigned n_parts = 0, last_shard = 0;

    for (size_t bytes = 0;
         run.n_requests < st->n_requests && run.n_requests < RUN_REQUESTS_MAX && bytes < RUN_BYTES_MAX;
         at = staged_after(&at->link)) {
        const unsigned n = may_join(first, at) ? parts(st, &at->input) : 0;
        if (n == 0 || n_parts + n > RUN_PARTS_MAX) {
            break;
        }
        const unsigned shard = router_shard_of(staging_router(st), &at->input.to, at->input.in);
        run.n_changes += at != first && shard != last_shard && (at->input.flags & ROUTER_SLOT_ORDER) == 0;
        run.spans = run.spans || shard == ROUTER_SEVERAL_SHARDS;
        run.writes = run.writes || exec_is_write(at->input.in->command);
        run.n_requests++;
        n_parts += n;
        bytes += at->bytes;
        last_shard = shard;
    }
    return run;
}

static void trace_run(struct staging *st)
{
    const struct staged *at = staged_after(&st->requests);

    for (unsigned i = 0; i < st->n_running; i++, at = staged_after(&at->link)) {
        router_operation_trace(&st->operation, at->request->trace);
    }
}

/* Starts a run, or passes at least one request on. Returns false if memory runs out. */
static bool advance(struct staging *st)
{
    const struct run batch = find_run(st, batched_parts);
    const struct run run = batch.writes ? batch : find_run(st, validated_parts);

    if (!run.spans && run.n_changes < (batch.writes ? BATCHED_CHANGES_MIN : VALIDATED_CHANGES_MIN)) {
        return pass_on(st, run.n_requests > 0 ? run.n_requests : 1);
    }
    st->n_running = run.n_requests;
    router_operation_begin(&st->operation, &st->session->routing->queue);
    trace_run(st);
    (batch.writes ? batched_start : validated_start)(st);
    return true;
}

/* True if the run should wait for more input. A connection parses only a part of its input in each loop iteration, and
 * each further batch costs two commits. */
static bool awaits_input(struct staging *st)
{
    const bool has_grown = st->has_grown;

    st->has_grown = false;
    return has_grown && session_pipeline_order(st->session) == PIPELINE_ORDER_BATCH &&
           conn_query_bytes(st->session->conn) > 0 && st->n_requests < RUN_REQUESTS_MAX &&
           st->request_bytes < RUN_BYTES_MAX;
}

static void step_cb(struct deferred_call *step)
{
    struct staging *st = LIST_OWNER(step, struct staging, step);

    if (st->session->conn == NULL) {
        return;
    }
    if (awaits_input(st)) {
        schedule(st);
        return;
    }
    while (st->n_running == 0 && st->n_requests > 0) {
        if (!advance(st)) {
            conn_close(st->session->conn, "out of memory");
            return;
        }
    }
    submit_apply_backpressure(st->session);
}

/* --- Entering ----------------------------------------------------------------------------------------------------- */

static bool may_share_run(const struct staging *st, const struct router_input *input)
{
    return (input->flags & (ROUTER_HERE | ROUTER_COORDINATED)) == 0 && forward_spans(st->session);
}

/* A read in one shard is held only if it would wait in the router. */
static bool may_begin_run(struct staging *st, const struct router_input *input)
{
    const struct session *s = st->session;
    const unsigned shard = router_shard_of(staging_router(st), &input->to, input->in);
    const bool would_wait =
        shard != st->last_shard && s->routing->queue.n_requests > 0 && (input->flags & ROUTER_SLOT_ORDER) == 0;

    st->last_shard = shard;
    return ((would_wait || shard == ROUTER_SEVERAL_SHARDS) && validated_parts(st, input) > 0) ||
           (batched_parts(st, input) > 0 && (would_wait || conn_query_bytes(s->conn) > 0));
}

/* Copies a request into `to`. Returns NULL, or an error. */
static const char *copy_request(struct staged *to, const struct store_request *in)
{
    if (in->command != NULL) {
        to->bytes = args_bytes(in->argv, in->argc);
        to->copy = args_copy(in->argv, in->argc);
        to->reader.request = *in;
        to->reader.request.argv = to->copy;
        return to->copy != NULL ? NULL : ERROR_NO_MEMORY;
    }
    struct store_record *record = store_record_new(in);
    to->copy = record;
    to->bytes = store_request_bytes(in);
    if (record == NULL || !store_request_read(&to->reader, record->bytes)) {
        return to->bytes == 0 ? ERROR_TOO_BIG : ERROR_NO_MEMORY;
    }
    return NULL;
}

static bool reserve(struct staging *st)
{
    st->reserved = st->reserved != NULL ? st->reserved : malloc(sizeof *st->reserved);
    return st->reserved != NULL;
}

bool staging_reserve(struct staging *st)
{
    return st->n_requests == 0 || reserve(st);
}

static void hold_keys(struct staging *st, struct staged *staged)
{
    const struct store_request *in = staged->input.in;

    if (in != NULL && (in->command == NULL || exec_may_change(in->command))) {
        router_hold_begin(&staged->hold, &st->session->routing->queue, in);
    }
}

void staging_input_ended(struct staging *st)
{
    for (struct list *l = st->requests.next; l != &st->requests; l = l->next) {
        hold_keys(st, LIST_OWNER(l, struct staged, link));
    }
}

bool staging_takes_over(struct staging *st, struct exec_request *request, const struct router_input *input)
{
    const bool may_share = may_share_run(st, input);

    if (st->n_requests == 0 && (!may_share || !may_begin_run(st, input) || !reserve(st))) {
        return false;
    }
    struct staged *new = st->reserved;
    assert(new != NULL);
    st->reserved = NULL;
    *new = (struct staged){.request = request, .input = *input};
    new->input.refusal = copy_request(new, input->in);
    new->input.in = new->input.refusal == NULL ? &new->reader.request : NULL;
    new->input.held_since_us = group_now_us(st->session->first.group);
    new->eligibility = may_share &&new->input.refusal == NULL ? STAGED_ANY_RUN : STAGED_NO_RUN;
    request->command = input->in->command;
    request->clears = 0;
    list_push(&st->requests, &new->link);
    st->n_requests++;
    st->has_grown = true;
    hold_keys(st, new);
    st->request_bytes += new->bytes;
    if (st->n_running == 0) {
        schedule(st);
    }
    return true;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void staging_init(struct staging *st, struct session *session)
{
    *st = (struct staging){.session = session, .step.run = step_cb};
    list_init(&st->requests);
    deferred_init(&st->step);
}

void staging_fini(struct staging *st)
{
    while (st->n_requests > 0) {
        staging_answer(st, EXEC_REFUSED, (struct iovec){.iov_len = 0});
    }
    validated_free(st);
    deferred_cancel(&st->step);
    free(st->reserved);
}
