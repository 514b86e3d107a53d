/* A node that joins without `requirepass` takes the cluster's, also if that is only in the configuration of the other
 * nodes (RECORD_PASSWORD). The file `password` in the data directory marks such a node, and keeps the hash while it
 * starts. It follows a change of the password, but never to none. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_INHERITED_PASSWORD_H
#define LOCKSTEP_LOCKSTEPD_SESSION_INHERITED_PASSWORD_H

#include "cmd/lockstepd/config/config.h"

struct group;

/* Call at startup, with `is_new` if the node has just joined or bootstraps a shard. Returns true if the node inherits
 * the password; `config` then has it, if it is known. */
bool inherited_password_load(struct config *config, bool is_new);
/* Copy the cluster's current password into `config`, on a node that inherits it. True if it has changed. */
bool inherited_password_follow(struct config *config, struct group *first);

#endif
