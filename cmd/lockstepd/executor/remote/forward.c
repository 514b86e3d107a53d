#include "cmd/lockstepd/executor/remote/forward.h"

#include <assert.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/remote/level1.h"
#include "store/prepared.h"
#include "store/reply_record.h"

/* Deadlines are checked this many times per election timeout. */
#define CHECKS_PER_TIMEOUT 4u
/* Replies mostly arrive in the order of their numbers, so the request this many numbers ahead is prefetched. */
#define REPLIES_AHEAD 4u

static bool is_numbered(uint64_t number)
{
    return (number & RECOVERY_NUMBERED) != 0;
}

static struct ring *ring_of(struct executor *ex, uint64_t number)
{
    return is_numbered(number) ? &ex->recovery.open : &ex->forward.plain;
}

void forward_remove(struct executor *ex, const struct exec_request *request)
{
    ring_remove(ring_of(ex, request->number), request);
}

struct exec_request *forward_find(struct executor *ex, uint64_t peer, uint64_t number)
{
    struct exec_request *request = ring_get(ring_of(ex, number), number);

    return request != NULL && request->session->route.node == peer ? request : NULL;
}

static void report(struct executor *ex, struct exec_request *request, enum exec_outcome outcome)
{
    forward_remove(ex, request);
    queue_report(request, outcome);
}

/* --- Sending ------------------------------------------------------------------------------------------------------ */

static void report_from(struct executor *ex, uint64_t first, enum exec_outcome outcome)
{
    const struct ring *ring = ring_of(ex, first);

    for (uint64_t number = first; number < ring->end; number++) {
        struct exec_request *request = ring_get(ring, number);
        if (request != NULL) {
            report(ex, request, outcome);
        }
    }
}

static void send_frame(struct executor *ex)
{
    struct forward *f = &ex->forward;

    if (f->frame_count == 0) {
        return;
    }
    if (f->frame.failed || !wire_send_requests(ex->config.env, f->frame_peer, &f->route, f->frame_count, &f->frame)) {
        /* If the link is down, the requests wait for the next leader, even before the loss is reported. */
        const enum exec_outcome outcome =
            replica_is_linked(ex->replica, f->frame_peer) ? EXEC_NOT_SENT : EXEC_NOT_LEADER;
        report_from(ex, f->frame_plain, outcome);
        report_from(ex, f->frame_numbered, outcome);
    }
    f->frame_count = 0;
    resp_buffer_clear(&f->frame);
}

/* Start a new frame, unless the current one has the same route and room for `len` more bytes. */
static inline void choose_frame(struct executor *ex, const struct exec_route *to, size_t len)
{
    struct forward *f = &ex->forward;
    const bool numbers = recovery_is_on(ex);
    const struct wire_route route = {.term = to->term,
                                     .prefixes = to->prefixes,
                                     .node_session = numbers ? ex->recovery.session : 0,
                                     .floor = numbers ? to->floor : 0};

    if (f->frame_peer != to->node || f->route.term != route.term || f->route.prefixes != route.prefixes ||
        f->route.node_session != route.node_session || f->route.floor != route.floor ||
        f->frame.len + len > ex->limits.forward_bytes) {
        send_frame(ex);
    }
    if (f->frame_count == 0) {
        f->frame_peer = to->node;
        f->route = route;
        f->frame_plain = f->next;
        f->frame_numbered = ex->recovery.next;
        f->frame_deadline_us = exec_now_us(ex) + (uint64_t)ex->config.forward_timeout_ms * 1000;
    }
}

/* Put a request into the frame, in a form that the leader reads. */
static void append(struct executor *ex, const struct exec_request *request)
{
    struct forward *f = &ex->forward;
    const bool names_user = request->user.is_restricted || (f->route.node_session != 0 && request->user.mark != 0);
    const bool names_reach = replica_feature_level_newest(ex->replica) >= LEVEL_PREPARED;
    struct wire_request wire = {.number = request->number,
                                .session = request->session->id,
                                .proto = request->proto,
                                .recorded = request->reads_reply,
                                .reach = names_reach ? (enum exec_reach)request->reach : EXEC_REACH_SLOT,
                                .is_impatient = names_reach && request->is_impatient,
                                .form = WIRE_RECORD,
                                .user = names_user ? request->user : (struct exec_user){.id = 0},
                                .tag = is_numbered(request->number) ? request->tag : NULL,
                                .bytes = request->record->bytes,
                                .len = request->record->len};

    if (request->trace != NULL && replica_feature_level(ex->replica) >= LEVEL_TIMED_REQUESTS) {
        wire.is_timed = true;
        trace_await(request->trace, &ex->timing.forwarded, request->number);
    }
    if (f->route.node_session == 0 && replica_feature_level(ex->replica) < LEVEL_FORWARDED_RECORDS) {
        level1_request_append(&f->frame, &wire, request->record, request->command == NULL);
    } else {
        wire_request_append(&f->frame, &wire);
    }
    f->frame_count++;
}

void forward_submit(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct forward *f = &ex->forward;

    assert(!request->session->is_proxy); /* a proxy's request is declined, never forwarded again */
    if (!exec_keep_record(request, in) || request->record->len > ex->config.entry_bytes_max) {
        queue_refuse(request, request->record == NULL ? ERROR_NO_MEMORY : ERROR_TOO_BIG);
        return;
    }
    if (request->history.parked_until_us != 0 && exec_now_us(ex) < request->history.parked_until_us &&
        (request->outcome == EXEC_STALE_USER || request->outcome == EXEC_OTHER_PREFIXES)) {
        /* Reset the timeout: this node has caught up, and the next change may come during a long wait. */
        request->history.parked_until_us = 0;
    }
    choose_frame(ex, &request->session->route, request->record->len);
    const bool numbered = f->route.node_session != 0 && exec_is_logged(request);
    request->number = numbered ? recovery_next_number(&ex->recovery) : f->next++;
    request->remote.deadline_us = f->frame_deadline_us;
    if (!(numbered ? recovery_open(ex, request) : ring_put(&f->plain, request))) {
        queue_refuse(request, ERROR_NO_MEMORY);
        return;
    }
    if (!numbered) {
        queue_hand_out(request, EXEC_REMOTE);
    }
    request->is_counted = f->route.node_session == 0; /* without a node session, the leader counts it */
    f->route.wants |= request->is_counted ? 0 : calls_wanted(request->session, in);
    append(ex, request);
    ex->stats.forwarded_out++;
    if (request->session->holder.hung_up_at != 0 && request->session->parked == 0) {
        forward_hang_up(ex, request->session); /* the leader holds the keys from now on */
    }
}

static bool has_forwarded_write(const struct exec_session *s)
{
    bool has = false;

    for (const struct list *l = s->queue.next; l != &s->queue && !has; l = l->next) {
        const struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        has = request->state == EXEC_REMOTE && exec_is_logged(request);
    }
    return has;
}

void forward_hang_up(struct executor *ex, struct exec_session *s)
{
    if (has_forwarded_write(s) && s->route.node != ex->config.id && !ex->stopping &&
        replica_feature_level(ex->replica) >= LEVEL_HUNG_UP) {
        /* Keep the session's requests, unless some are parked, as during a failover. */
        if (s->parked == 0) {
            queue_keep_requests(s);
        }
        send_frame(ex);
        (void)wire_send(ex->config.env, s->route.node, WIRE_HUNG_UP, s->id, 0, NULL);
    }
}

/* Sends a barrier (recovery.h): an empty transaction, whose reply nobody waits for. */
void forward_barrier(struct executor *ex, uint64_t leader)
{
    struct forward *f = &ex->forward;
    struct store_record *record = store_record_new(&(struct store_request){.command = NULL});

    if (record != NULL) {
        const struct exec_route route = {leader, replica_term(ex->replica), ex->ownership.digest, ex->recovery.floor,
                                         0};
        choose_frame(ex, &route, record->len);
        wire_request_append(&f->frame, &(struct wire_request){.number = recovery_next_number(&ex->recovery),
                                                              .session = f->barrier_session,
                                                              .proto = 2,
                                                              .form = WIRE_RECORD,
                                                              .bytes = record->bytes,
                                                              .len = record->len});
        f->frame_count++;
    }
    free(record);
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void give_reply(struct exec_request *request, const struct wire_reply *reply)
{
    if (reply->len >= ACCOUNT_LARGE_BYTES &&
        !account_reserve(request->session->executor->config.account, 0, reply->len)) {
        queue_replace_reply(request, queue_reply_lost(request));
        return;
    }
    if (!request->reads_reply) {
        queue_reply_rendered(request, reply->bytes, reply->len);
        return;
    }
    struct store_reply *to = queue_reply(request);
    if (to != NULL && reply->recorded) {
        reply_play_bytes(reply->bytes, reply->len, to);
    } else if (to != NULL) {
        level1_play_reply(reply, exec_is_logged(request) ? ERROR_UNKNOWN : ERROR_TRYAGAIN, to);
    }
}

static void declined(struct executor *ex, struct exec_request *request, enum exec_outcome outcome)
{
    const struct exec_session *s = request->session;

    if (is_numbered(request->number)) {
        request->history.may_be_executed = false;
    } else if (outcome == EXEC_NOT_LEADER && request->history.expires_us != 0) {
        request->history.may_be_executed = true; /* 0.2.0 also declines commands with IDMP that it has proposed */
    }
    if (outcome == EXEC_NOT_LEADER) {
        route_declined(ex, s->route.node, s->route.term);
    }
    report(ex, request, outcome);
    if (outcome == EXEC_FOREIGN_KEY || outcome == EXEC_HELD_BACK) {
        send_frame(ex); /* send the session's requests before WIRE_PARKED, so that the leader declines them too */
        (void)wire_send(ex->config.env, s->route.node, WIRE_PARKED, s->id, 0, NULL);
    }
}

static void answered(struct executor *ex, struct exec_request *request, const struct wire_reply *reply)
{
    struct exec_session *s = request->session;

    forward_remove(ex, request);
    exec_session_saw(s, reply->revision);
    request->written = reply->has_written ? reply->revision : 0;
    request->clears = reply->clears;
    s->alive_us = ex->forward.replied_us;
    if (!is_numbered(reply->number)) {
        local_reads_note_trip(&ex->local_reads,
                              request->remote.deadline_us - ex->config.forward_timeout_ms * UINT64_C(1000),
                              ex->forward.replied_us);
    }
    calls_answered(ex, request, reply);
    give_reply(request, reply);
    stops_check_backlog(ex, s);
    queue_answered(request, reply->outcome);
}

/* Handles a reply. Returns false if it is for a request that was not sent, or has a form that was not asked for. */
static bool receive_reply(struct executor *ex, uint64_t from, const struct wire_reply *reply)
{
    const struct forward *f = &ex->forward;
    struct exec_request *request = forward_find(ex, from, reply->number);
    const bool numbered = is_numbered(reply->number);
    const struct exec_request *later = ring_get(ring_of(ex, reply->number), reply->number + REPLIES_AHEAD);

    if (later != NULL) {
        exec_prefetch_request(later);
    }
    if (reply->phases != NULL) {
        struct trace_report phases = {0};
        memcpy(&phases, reply->phases, wire_phases_bytes(reply));
        traces_take_report(&ex->timing.forwarded, reply->number, &phases);
    }
    if (request == NULL) {
        return true; /* its outcome is known already, or it was given up */
    }
    if ((f->frame_count > 0 && reply->number >= (numbered ? f->frame_numbered : f->frame_plain)) ||
        (reply->recorded && !request->reads_reply)) {
        return false;
    }
    if (reply->outcome == EXEC_EXECUTED || reply->outcome == EXEC_REFUSED) {
        answered(ex, request, reply);
    } else if (reply->outcome != EXEC_NOT_KNOWN) {
        declined(ex, request, reply->outcome);
    } else if (!numbered) {
        report(ex, request, exec_is_logged(request) ? EXEC_NOT_KNOWN : EXEC_REFUSED);
    } else if (reply->number >= ex->recovery.floor) {
        recovery_doubt(ex);
    }
    return true;
}

bool forward_receive_replies(struct executor *ex, uint64_t from, struct wire_reader *reader)
{
    struct wire_reply reply;

    ex->forward.replied_us = exec_now_us(ex);
    while (wire_next_reply(reader, &reply)) {
        if (!receive_reply(ex, from, &reply)) {
            return false;
        }
    }
    return wire_is_complete(reader);
}

/* --- Replies that don't come -------------------------------------------------------------------------------------- */

static bool is_at_leader(const struct executor *ex, const struct exec_request *request)
{
    const struct exec_session *s = request->session;

    return s->route.node == route_leader(ex) && s->route.term == replica_term(ex->replica);
}

/* Give up a request whose reply will not come, and whose outcome this node's log will not show. */
static void give_up(struct executor *ex, struct exec_request *request, enum exec_outcome of_read)
{
    report(ex, request, exec_is_logged(request) ? EXEC_NOT_KNOWN : of_read);
}

void forward_peer_works(struct executor *ex, uint64_t peer)
{
    ex->forward.busy_peer = peer;
    ex->forward.busy_us = exec_now_us(ex);
}

/* True if the request has timed out. A request does not time out while its session is under a STOP, or has recently
 * received a reply. */
static bool is_late(const struct executor *ex, const struct exec_request *request, uint64_t now_us)
{
    const struct exec_session *s = request->session;
    const uint64_t parked_until_us = (uint64_t)ex->config.forward_timeout_ms * 1000;
    const uint64_t awaited = is_numbered(request->number) ? route_leader(ex) : s->route.node;

    if (now_us < request->remote.deadline_us ||
        (ex->forward.busy_peer == awaited && now_us < ex->forward.busy_us + parked_until_us)) {
        return false;
    }
    return !is_at_leader(ex, request) || (!stops_apply_to(s) && now_us >= s->alive_us + parked_until_us);
}

static void check_deadlines(struct executor *ex, const struct ring *ring, uint64_t now_us)
{
    for (uint64_t number = ring->first; number < ring->end; number++) {
        struct exec_request *request = ring_get(ring, number);
        if (request == NULL || !is_late(ex, request, now_us)) {
            continue;
        }
        if (is_numbered(number) && number >= ex->recovery.floor) {
            recovery_doubt(ex);
        } else {
            give_up(ex, request, is_at_leader(ex, request) ? EXEC_REFUSED : EXEC_NOT_LEADER);
        }
    }
}

void forward_replies_lost(struct executor *ex, uint64_t peer)
{
    const struct ring *plain = &ex->forward.plain, *open = &ex->recovery.open;
    bool has_writes = false;

    if (!replica_is_linked(ex->replica, peer)) {
        send_frame(ex); /* the link refuses it, so these requests wait for the next leader */
    }
    const uint64_t sent_end = ex->forward.frame_count > 0 ? ex->forward.frame_plain : plain->end;
    for (uint64_t number = plain->first; number < sent_end && !ring_is_empty(plain); number++) {
        struct exec_request *request = ring_get(plain, number);
        if (request != NULL && request->session->route.node == peer) {
            give_up(ex, request, EXEC_NOT_LEADER);
        }
    }
    for (uint64_t number = open->first; number < open->end && !has_writes; number++) {
        const struct exec_request *write = ring_get(open, number);
        has_writes = write != NULL && (write->session->route.node == peer || peer == replica_leader(ex->replica));
    }
    if (has_writes) {
        recovery_doubt(ex);
    }
}

/* Call this only when no write is in doubt. Until then, the former leader may still answer a read and a later write. */
void forward_take_back_reads(struct executor *ex)
{
    const struct ring *plain = &ex->forward.plain;

    for (uint64_t number = plain->first; number < plain->end && recovery_is_on(ex); number++) {
        struct exec_request *request = ring_get(plain, number);
        if (request != NULL && !exec_is_logged(request) && !is_at_leader(ex, request)) {
            report(ex, request, EXEC_NOT_LEADER);
        }
    }
}

/* Replies of the former leader may still come. They are awaited for at most one election timeout. */
void forward_leader_changed(struct executor *ex)
{
    const struct ring *plain = &ex->forward.plain;
    const uint64_t leader = replica_leader(ex->replica);
    const uint64_t grace_us = exec_now_us(ex) + (uint64_t)ex->config.election_timeout_ms * 1000;

    send_frame(ex);
    for (uint64_t number = plain->first; number < plain->end && leader != 0; number++) {
        struct exec_request *request = ring_get(plain, number);
        if (request != NULL && request->session->route.node != leader && request->remote.deadline_us > grace_us) {
            request->remote.deadline_us = grace_us;
        }
    }
    recovery_doubt(ex);
}

void forward_iteration_end(struct executor *ex)
{
    struct forward *f = &ex->forward;

    send_frame(ex);
    stops_iteration_end(ex);
    if (ring_is_empty(&f->plain) && ring_is_empty(&ex->recovery.open)) {
        return;
    }
    const uint64_t now_us = exec_now_us(ex);
    if (now_us >= f->check_us) {
        f->check_us = now_us + (uint64_t)ex->config.election_timeout_ms * 1000 / CHECKS_PER_TIMEOUT;
        check_deadlines(ex, &f->plain, now_us);
        check_deadlines(ex, &ex->recovery.open, now_us);
    }
    executor_schedule_at(ex, f->check_us);
}

void forward_stop(struct executor *ex)
{
    const struct ring *rings[] = {&ex->forward.plain, &ex->recovery.open};

    send_frame(ex);
    for (unsigned i = 0; i < 2; i++) {
        while (!ring_is_empty(rings[i])) {
            give_up(ex, ring_get(rings[i], rings[i]->first), EXEC_REFUSED);
        }
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void forward_init(struct executor *ex)
{
    struct forward *f = &ex->forward;
    struct env *env = ex->config.env;

    f->next = (env->ops->random(env) >> 2) + 1;
    f->barrier_session = ++ex->next_session_id;
    resp_buffer_init(&f->frame);
}

void forward_fini(struct executor *ex)
{
    resp_buffer_fini(&ex->forward.frame);
    ring_fini(&ex->forward.plain);
}
