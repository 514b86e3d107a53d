#include "cmd/lockstepd/control/jobs/calls.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/links/deliver.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/channels.h"

#define SERVED_MAX 64u
#define SWEEP_MS 1000u

/* After this header, a request has its NUL-terminated arguments, and a reply has RESP. */
struct wire_head {
    uint8_t channel, is_reply, unused[2];
    uint32_t timeout_ms;
    uint64_t number, process, job;
};
static_assert(sizeof(struct wire_head) == 32, "the head has no padding");

struct route {
    struct shard_peer peer;
    struct group *group; /* the group that the link belongs to; NULL for a link between shards */
};

/* A command that this node runs. */
struct served {
    struct list link;
    struct job_calls *calls;
    struct route route;
    uint64_t number, until_ms;
    struct conn_carrier carrier;
    struct session *session;
};

static bool is_self(const struct job_calls *c, const struct route *route)
{
    return route->group != NULL && route->peer.id == node_config(c->node)->id;
}

static bool send_frame(struct job_calls *c, const struct route *route, struct wire_head head, struct iovec body)
{
    struct resp_buffer frame;

    head.channel = route->group != NULL ? (uint8_t)JOBS_CHANNEL : (uint8_t)SHARD_CHANNEL_JOBS;
    resp_buffer_init(&frame);
    resp_buffer_append(&frame, &head, sizeof head);
    resp_buffer_append(&frame, body.iov_base, body.iov_len);
    const struct iovec whole = {frame.data, frame.len};
    const bool is_sent =
        !frame.failed && (route->group != NULL ? node_send_optional(c->node, route->group, route->peer.id, whole)
                                               : shards_send(node_shards(c->node), route->peer, &whole, 1));
    resp_buffer_fini(&frame);
    return is_sent;
}

static void reply(struct job_calls *c, const struct route *route, uint64_t number, struct iovec resp)
{
    if (is_self(c, route)) {
        c->answered(c->ctx, number, resp);
    } else {
        (void)send_frame(c, route, (struct wire_head){.is_reply = 1, .number = number}, resp);
    }
}

/* --- Serving ------------------------------------------------------------------------------------------------------ */

static void served_free(struct served *s)
{
    struct conn *conn = s->session->conn;

    session_closed(s->session, conn, NULL);
    conn_free_carried(conn);
    resp_buffer_fini(&s->carrier.output);
    list_remove(&s->link);
    s->calls->n_served--;
    free(s);
}

/* Ends the commands that are answered, or for which nobody waits any more. */
static void sweep(struct job_calls *c)
{
    const uint64_t now_ms = uv_now(c->loop);

    for (struct list *l = c->served.next; l != &c->served;) {
        struct served *s = LIST_OWNER(l, struct served, link);
        const struct resp_buffer *output = &s->carrier.output;
        l = l->next;
        if (output->len > 0 && !output->failed && !c->is_stopped) {
            reply(c, &s->route, s->number, (struct iovec){output->data, output->len});
        }
        if (output->len > 0 || s->carrier.is_closed || c->is_stopped || now_ms > s->until_ms) {
            served_free(s);
        }
    }
    if (c->n_served > 0) {
        timeout_set(c->timeouts, &c->timeout, now_ms + SWEEP_MS);
    } else {
        timeout_clear(c->timeouts, &c->timeout);
    }
}

static void sweep_cb(struct timeout *timeout)
{
    sweep(LIST_OWNER(timeout, struct job_calls, timeout));
}

static void wake_cb(struct conn_carrier *carrier)
{
    struct job_calls *c = LIST_OWNER(carrier, struct served, carrier)->calls;

    timeout_set(c->timeouts, &c->timeout, uv_now(c->loop));
}

/* Returns NULL if out of memory. */
static struct session *open_session(struct job_calls *c, const struct route *route, const struct wire_head *head)
{
    struct served *s = malloc(sizeof *s);
    char name[32];

    if (s == NULL) {
        return NULL;
    }
    *s = (struct served){.calls = c,
                         .route = *route,
                         .number = head->number,
                         .until_ms = uv_now(c->loop) + head->timeout_ms,
                         .carrier.wake = wake_cb};
    resp_buffer_init(&s->carrier.output);
    (void)snprintf(name, sizeof name, "job:%" PRIu64, head->job);
    struct conn *conn = conn_new_carried(node_server(c->node), &s->carrier, name);
    s->session = conn != NULL ? session_new(c->sessions, conn, SESSION_JOB) : NULL;
    if (s->session == NULL) {
        if (conn != NULL) {
            conn_free_carried(conn);
        }
        free(s);
        return NULL;
    }
    list_push(&c->served, &s->link);
    c->n_served++;
    return s->session;
}

/* Only the commands that jobs need are accepted, so that a link gives no access to any other. */
static bool is_for_jobs(const struct iovec *argv)
{
    return arg_is(argv[1], "status") || arg_is(argv[1], "recover") || arg_is(argv[1], "transfer") ||
           arg_is(argv[1], "group") || arg_is(argv[1], "prefix") ||
           (arg_is(argv[1], "member") && (arg_is(argv[2], "add") || arg_is(argv[2], "remove")));
}

/* Runs a request from another node. Returns false if the request is malformed. */
static bool serve(struct job_calls *c, const struct route *route, const struct wire_head *head, struct iovec words)
{
    struct iovec argv[1 + PLAN_ARGS_MAX] = {arg_of("LOCKSTEP"), arg_of(""), arg_of("")};
    struct node_stats stats;
    unsigned argc = 1;
    size_t at = 0;

    for (; at < words.iov_len && argc <= PLAN_ARGS_MAX; at += argv[argc++].iov_len + 1) {
        char *word = (char *)words.iov_base + at;
        argv[argc] = (struct iovec){word, strnlen(word, words.iov_len - at)};
    }
    if (at != words.iov_len || !is_for_jobs(argv)) {
        return false;
    }
    node_stats(c->node, &stats);
    const bool is_meant = head->process == 0 || head->process == node_process(&stats);
    struct session *session = is_meant && c->n_served < SERVED_MAX ? open_session(c, route, head) : NULL;
    if (session == NULL) {
        reply(c, route, head->number, arg_of("!the node is busy, or has restarted\r\n"));
        return true;
    }
    (void)dispatch_request(session, session->conn, argv, argc);
    sweep(c);
    return true;
}

/* --- Frames ------------------------------------------------------------------------------------------------------- */

bool job_calls_receive(struct job_calls *c, struct group *group, struct shard_peer from, struct iovec frame)
{
    struct wire_head head;

    if (frame.iov_len <= sizeof head || c->is_stopped) {
        return c->is_stopped;
    }
    memcpy(&head, frame.iov_base, sizeof head);
    const struct iovec body = {(char *)frame.iov_base + sizeof head, frame.iov_len - sizeof head};
    if (head.is_reply != 0) {
        c->answered(c->ctx, head.number, body);
        return true;
    }
    return serve(c, &(struct route){from, group}, &head, body);
}

bool job_calls_send(struct job_calls *c, const struct job_call *call)
{
    const struct wire_head head = {.timeout_ms = (uint32_t)call->action->timeout_ms,
                                   .number = call->number,
                                   .process = call->process,
                                   .job = call->job};
    const unsigned n_groups = node_groups(c->node);
    char words[sizeof call->action->words];
    struct iovec body = {words, 0};
    struct route route = {.peer = call->to};
    bool is_sent = false;

    for (unsigned i = 0; i < call->action->n_words; i++) {
        const size_t len = strlen(call->action->words[i]) + 1;
        memcpy(words + body.iov_len, call->action->words[i], len);
        body.iov_len += len;
    }
    if (call->to.shard != shards_own(node_shards(c->node))) {
        return send_frame(c, &route, head, body);
    }
    for (unsigned i = 0; i < n_groups && !is_sent; i++) {
        route.group = node_group(c->node, (c->routes[call->to.id % JOB_ROUTES] + i) % n_groups);
        is_sent = is_self(c, &route) ? serve(c, &route, &head, body) : send_frame(c, &route, head, body);
    }
    return is_sent;
}

void job_calls_reroute(struct job_calls *c, uint64_t node)
{
    c->routes[node % JOB_ROUTES]++;
}

void job_calls_stop(struct job_calls *c)
{
    c->is_stopped = true;
    sweep(c);
}

void job_calls_init(struct job_calls *c)
{
    list_init(&c->served);
    c->timeout.fired = sweep_cb;
}
