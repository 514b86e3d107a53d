/* Lets the owner abandon a reply in the middle of a command. Any thread. */
#ifndef LOCKSTEP_STORE_REPLY_DISCARD_H
#define LOCKSTEP_STORE_REPLY_DISCARD_H

#include "store/reply.h"

struct store;

/* A sink that ignores everything. In store_pause.ask, the owner may install it in the sink of the record being applied.
 * That record's reads then end early or are skipped, as on replicas without a client. Its writes go on. */
extern const struct store_reply_ops reply_discard_ops;
/* For store_pause.ask: true if the entry's running command is a read. */
bool store_is_reading(const struct store *store);

#endif
