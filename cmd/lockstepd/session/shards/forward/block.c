#include "cmd/lockstepd/session/shards/forward/block.h"

#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/router/operation.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/positions.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "consensus/plant.h"

/* FORWARD_UNBLOCK is repeated at this interval, since it is lost while the command moves to another node. */
#define UNBLOCK_AGAIN_MS 20u

struct forwarded_wait {
    struct wait wait; /* must be the first member */
    struct router_operation operation;
    const struct store_command *command;
    enum { FAR_UNPINNED, FAR_UNSENT, FAR_SENT } stage;
    bool is_tracked;
};

bool forward_block_is_wanted(const struct store_request *in)
{
    return (in->command->flags & COMMAND_BLOCKING) != 0 && block_is_wanted(in->command, in->argv, in->argc);
}

static struct store_request command_of(const struct forwarded_wait *w)
{
    return (struct store_request){.command = w->command, .argv = w->wait.argv, .argc = w->wait.argc};
}

static void read_probe(struct wait *wait, struct iovec reply)
{
    struct forwarded_wait *w = (struct forwarded_wait *)wait;
    const struct store_request in = command_of(w);

    struct iovec *pinned = positions_pin(&in, reply);
    if (pinned == NULL) {
        wait_fail(wait, ERROR_NO_MEMORY);
        return;
    }
    free(wait->argv);
    wait->argv = pinned;
    w->stage = FAR_UNSENT;
    wait_go(wait);
}

static void take_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    struct forwarded_wait *w = LIST_OWNER(operation, struct forwarded_wait, operation);

    (void)outcome;
    if (w->stage == FAR_UNPINNED && !arg_begins_with(reply, arg_of("-"))) {
        read_probe(&w->wait, reply);
    } else {
        resp_buffer_append(wait_call(&w->wait).out, reply.iov_base, reply.iov_len);
        wait_end(&w->wait);
    }
}

static bool send_args(struct forwarded_wait *w, const struct store_request *in)
{
    /* Only a record can say that the probe must not count as a command. */
    const bool is_internal_read = w->stage == FAR_UNPINNED && forward_spans(w->wait.session);
    struct router_input input = submit_input(w->wait.session, is_internal_read ? FORWARD_RECORD : FORWARD_COMMAND, in,
                                             store_request_slot(group_store(w->wait.session->owner->first_group), in));

    input.flags = ROUTER_NEEDS_SESSION | (w->stage == FAR_SENT ? ROUTER_BLOCKS : 0u);
    input.head.flags &= (uint8_t)~FORWARD_TRACKS;
    input.head.flags |= is_internal_read ? FORWARD_INTERNAL_READ : 0;
    if (w->stage == FAR_SENT && w->is_tracked) {
        input.head.flags |= FORWARD_TRACKS;
    }
    return router_operation_add(&w->operation, &input, w->stage == FAR_SENT);
}

/* Sends the probe that pins the ids of XREAD (positions.h). Until its reply, the client does not count as blocked. */
static void send_probe(struct forwarded_wait *w)
{
    const struct store_request in = command_of(w);
    unsigned argc;
    struct iovec *argv = positions_probe(&in, &argc);
    const struct store_request probe = {
        .command = w->command, .argv = argv, .argc = argc, .database = w->wait.session->settings.database};

    if (argv == NULL || !send_args(w, &probe)) {
        wait_fail(&w->wait, ERROR_NO_MEMORY);
    }
    free(argv);
}

static bool send_command(struct forwarded_wait *w)
{
    const struct store_request in = command_of(w);

    w->stage = FAR_SENT;
    return send_args(w, &in);
}

/* Only the remote session knows whether the command has taken an element, so even a timeout is left to it. */
static void try_cb(struct wait *wait)
{
    struct forwarded_wait *w = (struct forwarded_wait *)wait;

    if (w->stage == FAR_UNPINNED) {
        send_probe(w);
    } else if (w->stage == FAR_UNSENT && !send_command(w)) {
        wait_fail(wait, ERROR_NO_MEMORY);
    } else if (wait->late) {
        router_signal(&wait->session->routing->queue, FORWARD_UNBLOCK, wait->error != NULL ? FORWARD_WITH_ERROR : 0);
        wait->deadline_ms = WAIT_NO_DEADLINE;
        wait_park_for(wait, UNBLOCK_AGAIN_MS, false);
    } else {
        const bool is_not_yet_blocked = wait->is_not_yet_blocked; /* until the remote session has blocked */
        wait_park(wait, false);
        wait->is_not_yet_blocked = is_not_yet_blocked;
    }
}

static void release_cb(struct wait *wait)
{
    router_operation_end(&((struct forwarded_wait *)wait)->operation);
    wait_free(wait);
}

/* Creates the wait for a forwarded command. Returns NULL if memory runs out. */
static struct forwarded_wait *forwarded_wait_new(struct session *s, const struct iovec *argv, unsigned argc)
{
    struct router_queue *queue = submit_queue(s);
    struct forwarded_wait *w = queue != NULL ? wait_new(s, sizeof *w, argv, argc) : NULL;

    if (w != NULL) {
        router_operation_begin(&w->operation, queue);
        w->wait.release = release_cb;
    }
    return w;
}

void forward_block_start(struct session *s, const struct store_request *in, struct resp_buffer *out)
{
    if (forward_slot_of(s, in) == STORE_SEVERAL_SLOTS) {
        run_blocking(
            &(struct call){.session = s,
                           .command = command_table_find(s->owner->commands, in->argv->iov_base, in->argv->iov_len),
                           .out = out,
                           .proto = s->settings.proto,
                           .argv = in->argv,
                           .argc = in->argc});
        return;
    }
    struct forwarded_wait *w = forwarded_wait_new(s, in->argv, in->argc);
    if (w == NULL) {
        resp_write_error(out, ERROR_NO_MEMORY, sizeof ERROR_NO_MEMORY - 1);
        return;
    }
    w->command = in->command;
    w->stage = positions_count(in) > 0 && !PLANT(PLANT_DOLLAR_RESENT) ? FAR_UNPINNED : FAR_UNSENT;
    w->is_tracked = tracking_covers_request(s);
    (void)wait_set_blocking(&w->wait, in->command); /* block_is_wanted has validated the timeout */
    w->wait.endless = false;                        /* forward_input_ended handles a client that has gone */
    w->wait.run = try_cb;
    w->operation.take = take_cb;
    session_wait(s, &w->wait);
    wait_go_now(&w->wait);
}

/* --- BCAST -------------------------------------------------------------------------------------------------------- */

/* Replies OK once all pings have ended, even if some failed: for an unreachable shard, the client gets invalidations of
 * all keys. */
static void pinged_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    struct wait *wait = &LIST_OWNER(operation, struct forwarded_wait, operation)->wait;

    (void)outcome, (void)reply;
    if (operation->n_pending == 0) {
        resp_write_status(wait_call(wait).out, "OK");
        wait_end(wait);
    }
}

static void ping_cb(struct wait *wait)
{
    const uint64_t shards = router_shards_of(wait->session->owner->forwarding->router, NULL);
    struct router_input ping = submit_input(wait->session, FORWARD_PING, NULL, STORE_NO_SLOT);
    bool has_memory = shards != 0;

    ping.flags = ROUTER_NEEDS_SESSION;
    for (ping.to.shard = 0; ping.to.shard < STORE_SHARDS_MAX && has_memory; ping.to.shard++) {
        has_memory = (shards >> ping.to.shard & 1) == 0 ||
                     router_operation_add(&((struct forwarded_wait *)wait)->operation, &ping, false);
    }
    if (!has_memory) {
        conn_close(wait->session->conn, "out of memory");
    }
}

void forward_block_for_tracking(struct call *call)
{
    struct forwarded_wait *w = forwarded_wait_new(call->session, call->argv, call->argc);

    if (w == NULL) {
        conn_close(call->session->conn, "out of memory");
        return;
    }
    (void)router_open_tunnels(&call->session->routing->queue, true); /* now, or the next tick treats them as lost */
    w->operation.take = pinged_cb;
    w->wait.run = ping_cb;
    w->wait.is_not_yet_blocked = true;
    session_wait(call->session, &w->wait);
}
