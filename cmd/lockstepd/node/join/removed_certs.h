/* Tracks the certificates of nodes that an operator has removed, by their public keys. Each member records its own key,
 * so that the key is known after the member has died. Nodes may share a certificate, so a key that a member uses never
 * counts as removed.
 *
 * A shard must be able to remove a node while the first shard is down. So it records the change for itself, as pending,
 * and its leader passes that on to all shards (join/publish.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_JOIN_REMOVED_CERTS_H
#define LOCKSTEP_LOCKSTEPD_NODE_JOIN_REMOVED_CERTS_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/join/records.h"
#include "net/tls/tls.h"

/* These prefixes and a TLS key's id name a record. Its value is the removed node's name, or REMOVED_CERTS_ALLOWED. */
#define REMOVED_CERTS_PENDING "pending-key-"
#define REMOVED_CERTS_SHARED RECORD_SHARED "key-"
#define REMOVED_CERTS_ALLOWED "allowed"

#define REMOVED_CERTS_REFUSAL                                                                                          \
    "its certificate is that of a removed node: run `lockstep member allow`, or make a new key"

/* Gets the TLS key id that a current or former member has recorded. Returns false if it has recorded none. */
bool removed_certs_of_node(struct group *first, uint64_t id, char key[TLS_KEY_ID_BYTES]);
/* Record this node's TLS key and allow it, since an operator has admitted the node with it. Call it periodically. */
void removed_certs_tick(struct group *first, const struct config *config);

/* True if this node, or a member other than `except`, uses this TLS key. */
bool removed_certs_is_in_use(struct group *first, const struct config *config, const char *key, uint64_t except);
/* True if the TLS key belongs to a removed node, whose name goes to `node`, and has not been allowed again. */
bool removed_certs_find(struct group *first, const char *key, char node[RECORD_BYTES]);
/* Submit a record for the TLS key of node `id`. `text` is the node's name, or REMOVED_CERTS_ALLOWED. */
void removed_certs_set(struct group *first, const char *key, uint64_t id, const char *text);
/* True if a connecting non-member must be refused for its certificate. A stale replica uses the removals that it has
 * applied. It can't refuse all unknown nodes: one of them may be its leader, added while this node was down. */
bool removed_certs_refuse(struct group *first, const struct config *config, const struct tls *tls);

#endif
