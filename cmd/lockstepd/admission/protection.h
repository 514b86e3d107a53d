/* The protection that a shard asks of new nodes. Each member records its own, so the terms of admission and the
 * cluster's password don't depend on which member leads. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ADMISSION_PROTECTION_H
#define LOCKSTEP_LOCKSTEPD_ADMISSION_PROTECTION_H

#include "cmd/lockstepd/admission/rules.h"
#include "cmd/lockstepd/node/admission/records.h"

struct gate;

/* Sets the terms on credential, safeguards and password, for which `password` gets the text. */
void protection_find(const struct gate *gate, struct entry_terms *terms, char password[RECORD_BYTES]);
/* True while the members have a password that they will pass on, and have not logged it yet. */
bool protection_is_unpublished(const struct gate *gate);
/* Records this node's protection. A leader also drops the records of former members, and in the first shard updates
 * RECORD_PASSWORD. As publish_tick. */
void protection_publish(const struct gate *gate);

#endif
