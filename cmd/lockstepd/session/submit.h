/* How a session submits requests, whatever the topology is. With one destination they go straight to the executor, and
 * otherwise through the session's queue in the router (router/queue.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SUBMIT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SUBMIT_H

#include "cmd/lockstepd/router/queue.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/staging/staging.h"

/* A session's state in the router, which session.routing points to. */
struct session_routing {
    struct router_queue queue; /* must be first */
    struct session *session;
    struct list link; /* in forwarding.clients, once it has been a plain client of several shards */
    struct staging staging;
};

/* Counts the session's requests that the router has, or will get. */
static inline unsigned submit_count_routed(const struct session *session)
{
    return session->routing != NULL ? session->routing->queue.n_requests + session->routing->staging.n_requests : 0;
}
/* Returns the memory of the session's routed requests, with replies and tunnels, in bytes. */
size_t submit_bytes(const struct session *session);
/* True if the node keeps reading the connection while a request waits at a change of group. Without shards it stops, so
 * that its tracking knows of all earlier requests in the group of a new one. But the order of a closed connection's
 * writes can be kept only for those that the router has. */
bool submit_reads_ahead(const struct session *session);
/* Pause or resume the session, by how much waits in session.routing. */
void submit_apply_backpressure(struct session *session);

/* Returns the session's queue, and creates session.routing on first use. Returns NULL if out of memory. */
struct router_queue *submit_queue(struct session *session);
/* Allocates what the next submission needs, so that it can't fail (replies_expect). Returns false if out of memory. */
bool submit_reserve(struct session *session);
/* Returns a request with the session's settings, for the group of session.at. With FORWARD_COMMAND a remote session
 * treats the arguments as a client's command. `slot` is as in struct destination. */
struct router_input submit_input(const struct session *session, enum forward_kind kind, const struct store_request *in,
                                 unsigned slot);

/* These three take the request of the last replies_expect. */
void submit_routed(struct session *session, struct exec_request *request, const struct router_input *input);
/* As executor_submit_as, in the group of session.at of this node's shard. */
void submit_here(struct session *session, struct exec_request *request, struct exec_user user, enum exec_read_mode mode,
                 const struct store_request *in);
/* The same as executor_submit. */
static inline void submit_command(struct session *s, struct exec_request *request, const struct store_command *command,
                                  const struct iovec *argv, unsigned argc)
{
    if (s->routing == NULL) {
        executor_submit(s->at->executor, &s->at->exec, request, command, argv, argc);
        return;
    }
    const struct store_request in = {.command = command, .argv = argv, .argc = argc, .database = s->settings.database};
    submit_here(s, request, s->at->exec.user, s->at->exec.mode, &in);
}

/* Submit a transaction, or a command that the node has built, to the shard that owns its keys. Its reply is next in
 * order, as with replies_expect. Takes `data`, which may be NULL. Returns false if out of memory. */
bool submit_record(struct session *session, const struct store_request *in, replies_reader *reader, void *data);

#endif
