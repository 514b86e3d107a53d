/* The keys of the certificates of nodes that an operator has removed. Each member records its own key, so that it is
 * known when the member is dead. A key that a member has never counts as removed: nodes may share one certificate.
 *
 * A shard must be able to remove a node while the first shard is down. So it records the change for itself, as pending,
 * and its leader passes that on to all shards (admission/publish.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_REMOVED_KEYS_H
#define LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_REMOVED_KEYS_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/admission/records.h"
#include "net/tls/tls.h"

/* The key follows. The text is the name of the removed node, or REMOVED_KEYS_ALLOWED. */
#define REMOVED_KEYS_PENDING "pending-key-"
#define REMOVED_KEYS_SHARED RECORD_SHARED "key-"
#define REMOVED_KEYS_ALLOWED "allowed"

#define REMOVED_KEYS_REFUSAL "its certificate is that of a removed node: run `lockstep member allow`, or make a new key"

/* The key that a member, or a former one, has recorded. False: none. */
bool removed_keys_of_node(struct group *first, uint64_t id, char key[TLS_KEY_ID_BYTES]);
/* Records this node's key, and allows it: an operator has admitted the node with it. Call it now and then. */
void removed_keys_tick(struct group *first, const struct config *config);

/* Is this the key of this node, or of a member? Node `except` does not count. */
bool removed_keys_is_in_use(struct group *first, const struct config *config, const char *key, uint64_t except);
/* False: the key was not removed, or is allowed again. Else `node` is the name of the removed node. */
bool removed_keys_find(struct group *first, const char *key, char node[RECORD_BYTES]);
/* Submits the change. `id` had the key, and `text` is as above. */
void removed_keys_set(struct group *first, const char *key, uint64_t id, const char *text);
/* Must a caller that is no member be refused? A copy that is not current goes by the removals that it has
 * applied. It can't refuse all strangers: one of them may be its leader, which was added while it was down. */
bool removed_keys_refuse(struct group *first, const struct config *config, const struct tls *tls);

#endif
