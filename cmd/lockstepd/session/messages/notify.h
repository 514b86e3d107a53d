/* Keyspace notifications: turns changes of keys into pub/sub messages. Each node derives them from the entries that it
 * applies, so they are not in the log. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_NOTIFY_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_NOTIFY_H

#include "store/store.h"

/* The most messages that one change produces. */
#define NOTIFY_MESSAGES_MAX 12u

/* `place` numbers the messages of one change in rising order, below NOTIFY_MESSAGES_MAX, whichever events are enabled.
 * All arguments are borrowed until return. */
typedef void notify_cb(void *ctx, unsigned place, struct iovec channel, struct iovec message);

/* Calls `publish` for each message that the change produces. `events` is config.keyspace_events. */
void notify_change(uint32_t events, const struct store_change *change, notify_cb *publish, void *ctx);

#endif
