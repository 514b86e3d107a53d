/* Lets the owner abandon a reply in the middle of a command. Any thread. */
#ifndef LOCKSTEP_STORE_REPLY_DISCARD_H
#define LOCKSTEP_STORE_REPLY_DISCARD_H

#include "store/reply.h"

struct store;

/* Ignores everything. In store_pause.ask, the owner may give these to the sink of the record that is being applied. The
 * reads of that record then end early or are skipped, as on replicas where nobody listens. Its writes go on. */
extern const struct store_reply_ops reply_discard_ops;
/* For store_pause.ask: is the command of the entry a read? */
bool store_is_reading(const struct store *store);

#endif
