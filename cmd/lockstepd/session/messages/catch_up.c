#include "cmd/lockstepd/session/messages/catch_up.h"

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/plant.h"

static bool is_reached(const struct catch_up *c)
{
    return replica_applied(group_replica(c->group)) >= c->index && store_revision(group_store(c->group)) >= c->revision;
}

static bool is_ready_cb(const struct wait *wait)
{
    return is_reached(&wait->session->catch_up);
}

static void reply_cb(struct wait *wait)
{
    resp_buffer_append(wait_call(wait).out, wait->argv[0].iov_base, wait->argv[0].iov_len);
    wait_end(wait);
}

static void aim(struct session *s)
{
    struct catch_up *c = &s->catch_up;
    uint64_t received;

    c->group = s->at->group;
    c->index = replica_read_local(group_replica(c->group), &received) ? received : 0;
    c->revision = s->at->exec.revision;
}

/* Sets up the session's new wait, which ends when the replica has applied catch_up.index. */
static void watch(struct session *s)
{
    struct catch_up *c = &s->catch_up;
    struct replica *replica = group_replica(c->group);

    s->wait->is_ready = is_ready_cb;
    s->wait->is_not_yet_blocked = true; /* the client is not blocked */
    s->wait->deadline_ms = uv_now(s->owner->loop) + replica_election_timeout_ms(replica) / 2; /* as for a read */
    if (!replica_is_leader(replica)) {
        replica_pull(replica, c->index);
    }
}

static bool listens(const struct session *s)
{
    return s->tracking != NULL || !list_empty(&s->subscriptions);
}

static bool is_needed(const struct session *s, const struct client_request *request)
{
    if (s->read_mode != EXEC_LINEARIZABLE || PLANT(PLANT_REPLY_OVERTAKES)) {
        return false;
    }
    return listens(s) ||
           (arg_is(request->argv[0], "info") && s->at->exec.revision > store_revision(group_store(s->at->group)));
}

bool catch_up_defers(struct session *s, struct client_request *request)
{
    struct catch_up *c = &s->catch_up;
    struct replica *replica = group_replica(s->at->group);
    const bool is_covered = c->is_covered || s->replies.n_pending > 0;

    if (!is_needed(s, request)) {
        c->is_covered = false;
        return false;
    }
    c->is_covered = conn_query_bytes(s->conn) > 0;
    if (is_covered || replica_is_leader(replica) || (c->group == s->at->group && !is_reached(c))) {
        return false; /* after one timeout, a lagging node does not delay each further request */
    }
    aim(s);
    if (is_reached(c) || !dispatch_later(s, request, dispatch_again)) {
        return false;
    }
    c->is_covered = true;
    watch(s);
    return true;
}

void catch_up_pass_on(struct wait *wait, struct reply_view *reply)
{
    struct session *s = wait->session;
    struct reply_reader copy = reply->whole;
    struct resp_buffer bytes;
    struct wait *held = NULL;

    if (listens(s) && s->read_mode == EXEC_LINEARIZABLE && !wait->mute && !s->closes) {
        resp_buffer_init(&bytes);
        replies_render(&copy, &bytes, s->settings.proto);
        held = bytes.failed ? NULL : wait_new(s, sizeof *held, &(struct iovec){bytes.data, bytes.len}, 1);
        resp_buffer_fini(&bytes);
    }
    if (held == NULL) {
        wait_pass_on(wait, reply);
        return;
    }
    wait_end(wait);
    held->run = reply_cb;
    aim(s);
    session_wait(s, held);
    watch(s);
}
