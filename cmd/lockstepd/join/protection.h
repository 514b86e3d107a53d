/* The security settings that a shard requires of new nodes. Each member records its own, so the requirements and the
 * cluster's password don't depend on which member leads. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_PROTECTION_H
#define LOCKSTEP_LOCKSTEPD_JOIN_PROTECTION_H

#include "cmd/lockstepd/join/rules.h"
#include "cmd/lockstepd/node/join/records.h"

struct gate;

/* Fills in the requirements on credential, safeguards and password. `terms->password` may point into `password`. */
void protection_find(const struct gate *gate, struct join_requirements *terms, char password[RECORD_BYTES]);
/* True while the members have a password that new nodes will inherit, but have not written it to the Raft log yet. */
bool protection_is_unpublished(const struct gate *gate);
/* Records this node's security settings. A leader also drops the records of former members, and in the first shard
 * updates RECORD_PASSWORD. Called by publish_tick. */
void protection_publish(const struct gate *gate);

#endif
