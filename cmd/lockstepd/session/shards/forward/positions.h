/* The ids `$` and `+` of a blocking XREAD mean something else each time that the command is sent. So the client's node
 * pins them first: a *probe* reads the last entry of these streams, and ids replace them. The probe is an XREAD,
 * too, so it needs no further permission. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_POSITIONS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_POSITIONS_H

#include "store/store.h"

/* Returns the number of such ids in a command, which is 0 unless the command is XREAD. */
unsigned positions_count(const struct store_request *command);
/* Gives the probe's arguments, for free(). They borrow the command's. Returns NULL if out of memory. */
struct iovec *positions_probe(const struct store_request *command, unsigned *argc);
/* Gives a copy of the command's arguments with pinned ids, for free(). `reply` is the probe's reply, as RESP. Returns
 * NULL if the reply is malformed, or memory is exhausted. */
struct iovec *positions_pin(const struct store_request *command, struct iovec reply);

#endif
