#include "cmd/lockstepd/executor/remote/stops.h"

#include <stdlib.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/remote/wire.h"

/* A STOP is sent when a client has more than STOP_BYTES of unread replies, and a GO when that falls to GO_BYTES. */
#define STOP_BYTES ((uint64_t)16 * 1024 * 1024)
#define GO_BYTES ((uint64_t)4 * 1024 * 1024)

struct stop {
    struct list link;             /* in stops.all */
    struct exec_session *session; /* NULL once the session's owner is gone */
    uint64_t session_id;
    uint64_t peer, term; /* the leader that was sent the STOP */
    bool is_refused;     /* the link did not take the GO; the loop wakes when it has room */
};

static void stop_free(struct stop *stop)
{
    if (stop->session != NULL) {
        stop->session->stop = NULL;
    }
    list_remove(&stop->link);
    free(stop);
}

void stops_check_backlog(struct executor *ex, struct exec_session *s)
{
    if (s->stop != NULL || s->detached || !list_empty(&s->holder.waiters) || s->away <= 1 || s->backlog == NULL ||
        s->backlog(s) <= STOP_BYTES) {
        return;
    }
    struct stop *stop = malloc(sizeof *stop);
    if (stop == NULL || !wire_send(ex->config.env, s->route.node, WIRE_STOP, s->id, 0, NULL)) {
        free(stop); /* the STOP is tried again with the next reply */
        return;
    }
    *stop = (struct stop){.session = s, .session_id = s->id, .peer = s->route.node, .term = s->route.term};
    list_push(&ex->stops.all, &stop->link);
    s->stop = stop;
}

bool stops_apply_to(const struct exec_session *s)
{
    return s->stop != NULL && s->stop->peer == s->route.node;
}

/* True if the session's requests are still at the leader that was sent the STOP, and no other client waits for them. */
static bool is_needed(const struct stop *stop)
{
    const struct exec_session *s = stop->session;

    return s != NULL && s->away > 0 && s->route.node == stop->peer && s->route.term == stop->term &&
           s->backlog(s) > GO_BYTES && list_empty(&s->holder.waiters);
}

/* Send the GO. If the link refuses it, the next loop iteration tries again. */
static void go(struct executor *ex, struct stop *stop)
{
    if (!wire_send(ex->config.env, stop->peer, WIRE_GO, stop->session_id, 0, NULL)) {
        stop->is_refused = true;
        return;
    }
    if (stop->session != NULL) {
        stop->session->alive_us = exec_now_us(ex);
    }
    stop_free(stop);
}

void stops_iteration_end(struct executor *ex)
{
    for (struct list *l = ex->stops.all.next, *next; l != &ex->stops.all; l = next) {
        struct stop *stop = LIST_OWNER(l, struct stop, link);
        next = l->next;
        if (!is_needed(stop)) {
            go(ex, stop);
        }
    }
}

bool stops_are_due(const struct executor *ex)
{
    bool is_due = false;

    for (struct list *l = ex->stops.all.next; l != &ex->stops.all && !is_due; l = l->next) {
        const struct stop *stop = LIST_OWNER(l, struct stop, link);
        is_due = !stop->is_refused && !is_needed(stop);
    }
    return is_due;
}

void stops_session_ends(struct executor *ex, struct exec_session *s)
{
    struct stop *stop = s->stop;

    if (stop != NULL) {
        s->stop = NULL;
        stop->session = NULL;
        go(ex, stop);
    }
}

void stops_forget(struct executor *ex, uint64_t peer)
{
    for (struct list *l = ex->stops.all.next, *next; l != &ex->stops.all; l = next) {
        struct stop *stop = LIST_OWNER(l, struct stop, link);
        next = l->next;
        if (stop->peer == peer) {
            stop_free(stop);
        }
    }
}

void stops_init(struct executor *ex)
{
    list_init(&ex->stops.all);
}

void stops_fini(struct executor *ex)
{
    while (!list_empty(&ex->stops.all)) {
        stop_free(LIST_OWNER(ex->stops.all.next, struct stop, link));
    }
}
