#include "cmd/lockstepd/session/shards/forward/misrouted.h"

#include "cmd/lockstepd/session/shards/forward/forward.h"

/* True if the router can take over the part's requests. It can't for a wait, which finds its shard by itself, nor for a
 * tracking client, since it is no longer known which of its reads are tracked. */
static bool can_reroute(const struct session_part *part)
{
    const struct session *s = part->session;
    const bool asks = s->wait != NULL && wait_has_begun(s->wait) &&
                      (s->wait->run != NULL || s->wait->begin != NULL || s->wait->reader != NULL);

    return !s->is_routed && s->conn != NULL && s->tracking == NULL && !asks && !s->owner->is_outside &&
           !part->exec.declines_later && !part->exec.has_declined && exec_session_can_take_back(&part->exec) &&
           (submit_count_routed(s) == 0 || submit_count_routed(s) == s->replies.n_pending);
}

bool misrouted_keep(const struct session_part *part)
{
    struct forwarding *all = part->session->owner->forwarding;
    const bool keeps = all != NULL && can_reroute(part);

    if (keeps) {
        all->has_misrouted = true;
    }
    return keeps;
}

/* The client's settings may have changed, so use those of the request. A request without keys stays at this node. */
static struct router_input input_of(const struct session_part *part, const struct exec_taken *taken)
{
    const struct store_request *in = &taken->reader.request;
    struct router_input input = submit_input(part->session, FORWARD_RECORD, in, taken->slot);

    input.to.group = part->group;
    input.flags = taken->slot == STORE_NO_SLOT ? ROUTER_HERE : input.flags & ~(unsigned)ROUTER_SLOT_ORDER;
    input.held_since_us = taken->since_us;
    input.user = taken->request->user;
    input.mode = EXEC_LINEARIZABLE;
    input.head.read_mode = EXEC_LINEARIZABLE;
    input.head.flags |= FORWARD_MODE_CHOSEN;
    input.head.proto = (uint8_t)taken->request->proto;
    input.head.database = (uint8_t)in->database;
    return input;
}

/* Moves the part's requests from the executor to the router. With regions, they are resubmitted there. */
static void reroute(struct session_part *part)
{
    struct session *s = part->session;
    const bool are_routed = submit_count_routed(s) > 0;
    struct exec_taken taken = {0};

    for (uint64_t left = part->exec.submitted - part->exec.ended; left > 0; left--) {
        if (!submit_reserve(s) || !exec_session_take_back(&part->exec, &taken)) {
            conn_close(s->conn, "out of memory");
            break;
        }
        const struct router_input input = input_of(part, &taken);
        if (are_routed) {
            router_resubmit(taken.request, &input);
        } else {
            router_submit(&s->routing->queue, taken.request, &input);
        }
    }
    exec_taken_fini(&taken);
}

void misrouted_reroute(struct sessions *sessions)
{
    if (!sessions->forwarding->has_misrouted || !sessions->is_sharded) {
        return;
    }
    sessions->forwarding->has_misrouted = false;
    for (struct session *s = sessions_first(sessions); s != NULL; s = sessions_next(s)) {
        for (struct session_part *part = &s->first; part != NULL; part = part->next) {
            if (can_reroute(part)) {
                reroute(part);
            }
        }
    }
}
