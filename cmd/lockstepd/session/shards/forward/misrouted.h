/* A node of the first shard that starts or lags may accept requests before it knows of other shards. These go straight
 * to its executor. If they turn out to be *misrouted*, the router takes them over. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_MISROUTED_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_MISROUTED_H

#include <stdbool.h>

struct session_part;
struct sessions;

/* Call when the executor finds a request misrouted. Returns true if it is to park that until misrouted_reroute. */
bool misrouted_keep(const struct session_part *part);
/* Call it every 100 ms or so. */
void misrouted_reroute(struct sessions *sessions);

#endif
