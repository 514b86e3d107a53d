/* Redirects cluster clients to the node that has their keys. The executor decides whether a request belongs to this
 * shard (executor/routing/slots.h); this module gives it the addresses of the others. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_REDIRECT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_REDIRECT_H

#include "cmd/lockstepd/calls/command.h"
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
    uint64_t slots; /* store_slots_digest of all groups when blocked clients were last checked */
    /* A node of the first shard, from when this shard was last in the cluster. Its port is 0 if it never was. */
    struct shard_member first_shard_contact;
};

/* Sets sessions.redirects, which the node's shards module frees. Returns false if out of memory. */
bool redirects_attach(struct sessions *sessions);

/* True if this connection was accepted on redirect-port. */
bool redirect_is_port_of(const struct sessions *sessions, const struct conn *conn);
/* True if HELLO and INFO report to this client that the node is part of a Redis Cluster. */
bool redirect_is_cluster_mode(const struct session *session);
/* True if the client's slot map has all shards, at redirect-port. With regions a slot has no single shard, so clients
 * are sent to `port` of their own shard, which forwards. But under `standalone` that port takes no cluster clients.
 * They then get the slots of the first group, and -MOVED where another group differs. */
bool redirect_names_shards(const struct session *session);
/* Returns the node of a shard that clients are sent to: its leader, or while that is lost, a node that is linked. Every
 * node takes every command of its shard. Returns NULL if no member is known. */
const struct shard_member *redirect_contact(const struct shard *shard);
/* Returns a member's port for cluster clients: its redirect-port, or else its `port`, which forwards. */
unsigned redirect_port_at(const struct shard_member *member);
/* As redirect_port_at, for a member of this node's shard. With regions, or with one shard, it is the member's `port`,
 * except for clients that have been on redirect-port since the cluster had several shards. */
unsigned redirect_port_here(const struct session *session, const struct member *member);
/* Implements exec_owner.find_shard: writes the -MOVED error for a slot of another shard. */
bool redirect_find_shard(const struct session *session, const struct group *group, unsigned slot,
                         char error[EXEC_MOVED_BYTES]);

/* True if the command is refused before it is submitted or queued, and the error is written: with `redirect yes`, if
 * another node leads; in a transaction, if the keys are in several slots or in another shard. */
bool redirect_refuses(struct session *session, const struct store_command *command, const struct iovec *argv,
                      unsigned argc, struct resp_buffer *out);
/* Writes -MOVED and returns true if this is a client of redirect-port, and this node knows that another shard has the
 * slot in the group of session.at. */
bool redirect_refuses_slot(const struct session *session, unsigned slot, struct resp_buffer *out);
/* On a node whose shard was removed, returns true and sets `error` to a -MOVED to the first shard, which can't be
 * removed. Idle clients still have the node in their slot maps, and most don't reload those after -CLUSTERDOWN. */
bool redirect_from_outside(const struct session *session, const struct store_request *request,
                           char error[CALL_ERROR_MAX]);

/* True if each request of this client must be checked by redirect_refuses_together. */
bool redirect_checks_together(const struct session *session);
/* Refuses keys of a prefix that is kept in one slot, since cluster clients compute other slots for them. Returns true
 * if it has written the error. */
bool redirect_refuses_together(const struct session *session, const struct store_request *request,
                               struct resp_buffer *out);

#endif
