#include "cmd/lockstepd/router/operation.h"

#include <stdio.h>

#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/router/internal.h"

struct subrequest {
    struct exec_request request;        /* must be the first member */
    struct router_operation *operation; /* NULL once the operation has ended */
    struct list link;
    struct render render;
    struct resp_buffer reply;
};

/* A queue that belongs to an operation instead of a client. It is freed when both have ended. */
struct detached {
    struct router_queue queue; /* must be the first member */
    struct deferred_call close;
    unsigned n_users;
    struct exec_session sessions[]; /* indexed by node_number_of */
};

/* --- Subrequests -------------------------------------------------------------------------------------------------- */

static struct store_reply *begin_cb(struct exec_request *request)
{
    struct subrequest *sub = (struct subrequest *)request;

    render_init(&sub->render, &sub->reply, request->proto);
    return &sub->render.reply;
}

static void raw_cb(struct exec_request *request, const void *bytes, size_t len)
{
    resp_buffer_append(&((struct subrequest *)request)->reply, bytes, len);
}

static void pause_cb(struct exec_request *request)
{
    struct subrequest *sub = (struct subrequest *)request;

    if (sub->operation != NULL) {
        sub->reply.max = node_config(sub->operation->queue->router->config.node)->client_output_bytes;
    }
}

static bool go_on_cb(struct exec_request *request)
{
    const struct subrequest *sub = (struct subrequest *)request;

    return sub->operation != NULL && !sub->reply.failed;
}

static void end_cb(struct exec_request *request)
{
    struct subrequest *sub = (struct subrequest *)request;
    char lost[sizeof ERROR_UNKNOWN + sizeof ERROR_NO_MEMORY];

    if (sub->operation != NULL) {
        router_check_reply(sub->operation->queue, &sub->reply);
    }
    struct iovec reply = {sub->reply.data, sub->reply.len};
    if (sub->reply.failed) {
        (void)snprintf(lost, sizeof lost, "-%s\r\n",
                       exec_may_change(request->command) ? ERROR_UNKNOWN : ERROR_NO_MEMORY);
        reply = arg_of(lost);
    }
    if (request->trace != NULL) {
        trace_end(request->trace);
    }
    list_remove(&sub->link);
    if (sub->operation != NULL) {
        sub->operation->n_pending--;
        sub->operation->take(sub->operation, (enum exec_outcome)request->outcome, reply);
    }
    resp_buffer_fini(&sub->reply);
    free(sub);
}

bool router_operation_add(struct router_operation *operation, const struct router_input *input, bool is_counted)
{
    static const struct exec_request_ops ops = {begin_cb, raw_cb, pause_cb, go_on_cb, end_cb, NULL};
    struct router_queue *q = operation->queue;
    const bool has_capacity =
        !q->is_closed && operation->n_pending < ROUTER_SUBREQUESTS_MAX && q->request_bytes < ROUTER_ROUND_BYTES_MAX;
    struct subrequest *sub = has_capacity && router_reserve(q->router) ? calloc(1, sizeof *sub) : NULL;
    struct router_input parallel = *input;

    if (sub == NULL) {
        return false;
    }
    exec_request_init(&sub->request, &ops, input->head.proto);
    sub->request.is_internal_read = !is_counted || q->ops->describe == NULL;
    sub->request.trace = traces_share(&operation->traces);
    sub->operation = operation;
    list_push(&operation->subrequests, &sub->link);
    operation->n_pending++;
    parallel.flags |= ROUTER_SLOT_ORDER;
    router_submit(q, &sub->request, &parallel);
    return true;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void router_operation_begin(struct router_operation *operation, struct router_queue *queue)
{
    operation->queue = queue;
    operation->n_pending = 0;
    list_init(&operation->subrequests);
    list_init(&operation->traces);
}

void router_operation_trace(struct router_operation *operation, struct trace *trace)
{
    if (trace != NULL) {
        trace_await(trace, &operation->traces, 0);
    }
}

static struct exec_session *local_cb(struct router_queue *q, struct group *group)
{
    return &((struct detached *)q)->sessions[node_number_of(q->router->config.node, group)];
}

static void release(struct router_queue *q)
{
    struct detached *d = (struct detached *)q;

    deferred_cancel(&d->close);
    if (--d->n_users == 0) {
        free(d);
    }
}

static void close_cb(struct deferred_call *step)
{
    struct detached *d = LIST_OWNER(step, struct detached, close);
    struct node *node = d->queue.router->config.node;

    for (unsigned i = 0; i < node_groups(node); i++) {
        exec_session_detach(group_executor(node_group(node, i)), &d->sessions[i]);
    }
    router_queue_close(&d->queue);
}

static const struct router_queue_ops detached_ops = {.local = local_cb, .closed = release};

bool router_operation_detach(struct router_operation *operation, struct router *router)
{
    struct node *node = router->config.node;
    struct detached *d = malloc(sizeof *d + node_groups(node) * sizeof d->sessions[0]);

    if (d == NULL) {
        return false;
    }
    router_queue_init(&d->queue, router, &detached_ops);
    d->queue.id = router_now_us(router);
    d->n_users = 2;
    d->close.run = close_cb;
    deferred_init(&d->close);
    for (unsigned i = 0; i < node_groups(node); i++) {
        exec_session_init(group_executor(node_group(node, i)), &d->sessions[i]);
    }
    router_operation_begin(operation, &d->queue);
    return true;
}

void router_operation_end(struct router_operation *operation)
{
    struct router_queue *q = operation->queue;

    operation->queue = NULL;
    if (q != NULL) {
        traces_abandon(&operation->traces);
    }
    while (q != NULL && !list_empty(&operation->subrequests)) {
        LIST_OWNER(operation->subrequests.next, struct subrequest, link)->operation = NULL;
        list_remove(operation->subrequests.next);
    }
    if (q == NULL || q->ops != &detached_ops) {
        return;
    }
    if (q->is_closed) {
        release(q);
    } else { /* this may be inside a callback of the queue */
        ((struct detached *)q)->n_users--;
        deferred_schedule(q->router->config.steps, &((struct detached *)q)->close);
    }
}
