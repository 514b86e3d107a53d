/* A node that joins without `requirepass` takes the cluster's, also if that is only in the configuration of the other
 * nodes (RECORD_PASSWORD). The file `password` in the data directory marks such a node, and keeps the hash while it
 * starts. It follows a change of the password, but never to none. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_INHERITED_PASSWORD_H
#define LOCKSTEP_LOCKSTEPD_SESSION_INHERITED_PASSWORD_H

#include "cmd/lockstepd/config/config.h"

struct group;

/* At the start. `is_new`: the node has just joined, or begins a shard. True: it inherits, and `config` has the password
 * as far as it is known. */
bool inherited_password_load(struct config *config, bool is_new);
/* For a node that inherits. True: `config` has another password now. */
bool inherited_password_follow(struct config *config, struct group *first);

#endif
