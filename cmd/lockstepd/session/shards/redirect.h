/* Tells cluster clients which node has their keys. The executor decides whether a request belongs to this shard
 * (executor/routing/slots.h); this module gives it the addresses of the others. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_REDIRECT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_REDIRECT_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/session/shards/check.h"
#include "net/resp.h"

struct session;
struct sessions;

struct redirects {
    bool has_together;
    /* public */
    unsigned port; /* redirect-port, once this node listens on it (redirect_port.h); else 0 */
    /* The redirect-port of a member of this shard, or 0. Set once the cluster has, or has had, several shards. */
    unsigned (*port_of)(const struct sessions *sessions, uint64_t member);
    struct shard_check check;
    /* private */
    struct sessions *sessions;
    struct shards_module modules[CONFIG_GROUPS_MAX];
    uint64_t slots; /* store_slots_digest of all groups when blocked clients were last looked at */
    /* Of the first shard, when this node's shard was last part of the cluster. Its port is 0 if it never was. */
    struct shard_member way_back;
};

/* Sets sessions.redirects, which the shards free. False: out of memory. */
bool redirects_attach(struct sessions *sessions);

/* Was this connection accepted on redirect-port? */
bool redirect_is_port_of(const struct sessions *sessions, const struct conn *conn);
/* Do HELLO and INFO tell this client that the node is part of a Redis Cluster? */
bool redirect_is_cluster_mode(const struct session *session);
/* Is the client told of all shards, at redirect-port? With regions a slot has no single shard, so clients are sent to
 * `port` of their own shard, which forwards. But under `standalone` that port takes no cluster clients. They then get
 * the slots of the first group, and -MOVED where another group differs. */
bool redirect_names_shards(const struct session *session);
/* The node of a shard that clients are sent to: its leader, or while that is lost, a node that is linked. Every node
 * takes every command of its shard. NULL: no member is known. */
const struct shard_member *redirect_contact(const struct shard *shard);
/* Where a cluster client connects to it. Its `port` forwards, and so will do if there is no other. */
unsigned redirect_port_at(const struct shard_member *member);
/* The same for a member of this node's shard. With regions it is the member's `port`. With one shard, too, except for
 * clients that are on redirect-port since the cluster had several. */
unsigned redirect_port_here(const struct session *session, const struct member *member);
/* exec_owner.find_shard */
bool redirect_find_shard(const struct session *session, const struct group *group, unsigned slot,
                         char error[EXEC_MOVED_BYTES]);

/* Is this command refused before it is submitted or queued? Then the error is written: with `redirect yes`, if another
 * node leads; in a transaction, if the keys are in several slots or in another shard. */
bool redirect_refuses(struct session *session, const struct store_command *command, const struct iovec *argv,
                      unsigned argc, struct resp_buffer *out);
/* Is this a client of redirect-port, and does this node know that another shard has the slot in the group of
 * session.at? Then -MOVED is written.
 */
bool redirect_refuses_slot(const struct session *session, unsigned slot, struct resp_buffer *out);
/* The same at a node whose shard was removed. Clients that have been idle still have it in their map, and most
 * libraries don't renew that after -CLUSTERDOWN. They are sent to the first shard, which can't be removed. */
bool redirect_refuses_outside(const struct session *session, const struct store_request *request,
                              struct resp_buffer *out);

/* True if each request of this client must pass the next function. */
bool redirect_checks_together(const struct session *session);
/* Cluster clients would compute other slots for keys that stay together. True: the error is written. */
bool redirect_refuses_together(const struct session *session, const struct store_request *request,
                               struct resp_buffer *out);

#endif
