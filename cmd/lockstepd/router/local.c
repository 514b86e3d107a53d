/* The transport to this node's executors. It copies nothing: a declined request comes back with its record, and the
 * reply to the oldest request goes straight to the owner. */
#include "cmd/lockstepd/router/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/command.h"

static struct routed *routed_of(struct exec_request *local)
{
    return LIST_OWNER(local, struct routed, local);
}

static bool streams(struct routed *r)
{
    router_deliver(r->queue);
    r->is_streamed = r == routed_oldest(r->queue);
    return r->is_streamed;
}

static struct store_reply *begin_cb(struct exec_request *local)
{
    struct routed *r = routed_of(local);

    if (r->queue->is_closed) {
        return NULL;
    }
    if (streams(r)) {
        return r->request->ops->begin(r->request);
    }
    r->reply.max = node_config(r->queue->router->config.node)->client_output_bytes;
    render_init(&r->queue->render, &r->reply, local->proto);
    return &r->queue->render.reply;
}

static void raw_cb(struct exec_request *local, const void *bytes, size_t len)
{
    struct routed *r = routed_of(local);

    if (!r->queue->is_closed && streams(r)) {
        r->request->ops->raw(r->request, bytes, len);
    } else {
        resp_buffer_append(&r->reply, bytes, len);
    }
}

static void pause_cb(struct exec_request *local)
{
    struct routed *r = routed_of(local);

    if (r->is_streamed) {
        r->request->ops->pause(r->request);
    }
}

static bool go_on_cb(struct exec_request *local)
{
    struct routed *r = routed_of(local);

    return r->is_streamed ? r->request->ops->go_on(r->request) : !r->queue->is_closed && !r->reply.failed;
}

/* Copies a declined request under the command name that the client sent: its record may name a read-only variant. */
static void keep_as_sent(struct routed *r, const struct store_request *in)
{
    struct store_request sent = *in;
    struct iovec *words = NULL;

    if (r->named != NULL) {
        words = malloc(in->argc * sizeof *words);
        if (words == NULL) {
            return;
        }
        sent.argv = memcpy(words, in->argv, in->argc * sizeof *words);
        words[0] = arg_of(r->named->name);
    }
    (void)routed_copy_body(r, &sent);
    free(words);
}

static void declined_cb(struct exec_request *local, const struct store_request *in)
{
    struct routed *r = routed_of(local);

    r->error = exec_outcome_error((enum exec_outcome)local->outcome);
    if (!r->queue->is_closed) {
        keep_as_sent(r, in); /* if the copy fails, so does the request */
    }
}

/* A local write of unknown outcome breaks the queue: no barrier covers it, and later requests could overtake it. */
static void note_outcome(const struct routed *r, enum exec_outcome outcome)
{
    struct router_queue *q = r->queue;

    q->is_broken = q->is_broken || (outcome == EXEC_NOT_KNOWN && r->may_change && !PLANT(PLANT_UNKNOWN_OVERTAKES));
    q->has_overflowed = q->has_overflowed || r->reply.full;
    if (node_choice_blames_node(outcome)) {
        node_choice_avoid(q->router, r->input.to.group, router_self(q->router));
    }
}

static void end_cb(struct exec_request *local)
{
    struct routed *r = routed_of(local);
    struct router_queue *q = r->queue;
    const struct forward_reply reply = {.kind = r->body != NULL ? FORWARD_DECLINED : FORWARD_REPLY,
                                        .outcome = (enum exec_outcome)local->outcome};
    const bool is_last = r->lane_link.next == &q->local.sent, is_streamed = r->is_streamed;

    assert(q->local.sent.next == &r->lane_link);
    if (is_last) {
        local->session->has_declined = local->session->declines_later = false;
    }
    if (!q->is_closed && (r->input.flags & ROUTER_HERE) == 0) {
        note_outcome(r, reply.outcome);
    }
    r->request->clears = local->clears;
    const size_t kept_bytes = q->request_bytes;
    lane_reply(&q->local, &reply);
    while (is_last && !list_empty(&q->local.declined)) {
        struct routed *declined = LIST_OWNER(q->local.declined.next, struct routed, lane_link);
        routed_retry(declined, declined->error);
    }
    if (q->is_closed && list_empty(&q->requests)) {
        q->ops->closed(q);
    } else if (router_queue_waits(q) || q->is_broken || !is_streamed || kept_bytes > 0) {
        router_wake(q);
    }
}

static bool has_waited(const struct routed *r)
{
    return r->input.in == NULL || r->input.held_since_us != 0;
}

/* A script with ROUTER_HERE can't be sent on to the coordinator, so it must not be declined for its keys. */
static uint8_t reach_of(const struct routed *r)
{
    if ((r->input.flags & ROUTER_HERE) == 0) {
        return r->input.head.reach;
    }
    return shards_own(r->queue->router->shards) == 0 ? r->request->reach : EXEC_REACH_SLOT;
}

static const char *submit(struct routed *r, struct exec_session *exec, const struct store_request *in)
{
    static const struct exec_request_ops ops = {begin_cb, raw_cb, pause_cb, go_on_cb, end_cb, declined_cb};
    struct exec_user *user = &r->input.user;
    const bool has_other_rules =
        has_waited(r) && exec->owner != NULL && (user->id != exec->user.id || user->mark != exec->user.mark);
    const char *error = has_other_rules ? exec->owner->check_again(exec, in, user) : NULL;
    const uint64_t stale_max_us = exec->stale_max_us;

    if (error != NULL) {
        return error;
    }
    r->upstream = NULL;
    r->named = in->command != NULL && in->argv[0].iov_len != in->command->name_len
                   ? store_command_find(in->argv[0].iov_base, in->argv[0].iov_len)
                   : NULL;
    routed_set_state(r, ROUTED_SENT);
    exec_request_init(&r->local, &ops, r->request->proto);
    r->local.reads_reply = r->request->reads_reply;
    r->local.reach = reach_of(r);
    r->local.is_internal_read = r->request->is_internal_read;
    r->local.trace = r->request->trace;
    r->local.has_waited = r->request->has_waited;
    r->local.is_impatient = r->request->is_impatient || (r->input.head.options & FORWARD_IMPATIENT) != 0;
    exec->declines_later = (r->input.flags & ROUTER_HERE) == 0;
    exec->stale_max_us = r->input.stale_max_us;
    executor_submit_as(exec, &r->local, *user, r->input.mode, in);
    exec->stale_max_us = stale_max_us;
    r->local.history.expires_us = r->expires_us; /* a resubmitted request keeps its expiry */
    routed_drop_body(r);
    if (r->queue->is_replying) { /* the reply may be another group's, and this executor's iteration may be over */
        executor_schedule(group_executor(r->input.to.group));
    }
    return NULL;
}

const char *local_send(struct routed *r)
{
    struct exec_session *exec = r->queue->ops->local(r->queue, r->input.to.group);
    struct store_request in;
    struct iovec *words = NULL;

    if (has_waited(r) && replica_is_loading(group_replica(r->input.to.group))) {
        return ERROR_LOADING;
    }
    const char *error = exec != NULL && routed_read(r, &in, &words) ? submit(r, exec, &in) : ERROR_NO_MEMORY;
    free(words);
    return error;
}

void router_resubmit(struct exec_request *local, const struct router_input *input)
{
    struct routed *r = routed_of(local);

    assert(r->queue->local.sent.next == &r->lane_link);
    r->input = *input;
    r->input.in = NULL;
    routed_set_state(r, ROUTED_QUEUED);
    const char *error = routed_copy_body(r, input->in);
    if (error != NULL) {
        routed_finish(r, EXEC_REFUSED, error);
    }
}
