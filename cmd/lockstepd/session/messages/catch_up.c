#include "cmd/lockstepd/session/messages/catch_up.h"

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"

static bool is_reached(const struct catch_up *c)
{
    return replica_applied(group_replica(c->group)) >= c->index && store_revision(group_store(c->group)) >= c->revision;
}

static void check_cb(struct watcher *watcher)
{
    const struct session *s = LIST_OWNER(watcher, struct session, catch_up.watcher);

    if (is_reached(&s->catch_up)) {
        wait_wake(s->wait);
    }
}

static void try_cb(struct wait *wait)
{
    if (wait->late || is_reached(&wait->session->catch_up)) {
        dispatch_again(wait);
    } else {
        wait_park(wait, false);
        wait->looks = true; /* the client is not blocked */
    }
}

static void release_cb(struct wait *wait)
{
    list_remove(&wait->session->catch_up.watcher.link);
    wait_free(wait);
}

static bool is_needed(const struct session *s, const struct client_request *request)
{
    if (s->read_mode != EXEC_LINEARIZABLE) {
        return false;
    }
    return s->tracking != NULL || !list_empty(&s->subscriptions) ||
           (arg_is(request->argv[0], "info") &&
            exec_session_revision(&s->at->exec) > store_revision(group_store(s->at->group)));
}

bool catch_up_takes(struct session *s, struct client_request *request)
{
    struct catch_up *c = &s->catch_up;
    struct replica *replica = group_replica(s->at->group);
    const bool is_covered = c->is_covered || s->replies.n_pending > 0;
    uint64_t received;

    if (!is_needed(s, request)) {
        c->is_covered = false;
        return false;
    }
    c->is_covered = conn_query_bytes(s->conn) > 0;
    if (is_covered || replica_is_leader(replica) || (c->group == s->at->group && !is_reached(c))) {
        return false; /* a node that lags does not make each request wait */
    }
    c->group = s->at->group;
    c->index = replica_read_local(replica, &received) ? received : 0;
    c->revision = exec_session_revision(&s->at->exec);
    if (is_reached(c) || !dispatch_later(s, request, try_cb)) {
        return false;
    }
    s->wait->release = release_cb;
    s->wait->looks = true;
    s->wait->deadline_ms = uv_now(s->owner->loop) + replica_election_timeout_ms(replica) / 2; /* as for a read */
    c->is_covered = true;
    c->watcher.check = check_cb;
    list_init(&c->watcher.link);
    watchers_add(&s->owner->watchers, &c->watcher);
    replica_pull(replica, c->index);
    return true;
}
