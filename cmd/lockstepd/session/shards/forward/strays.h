/* A node of the first shard that starts, or lags, may take requests before it knows of other shards. These *strays*
 * went straight to its executor. If their keys turn out to be elsewhere, the router takes them over. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_STRAYS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_STRAYS_H

#include <stdbool.h>

struct session_part;
struct sessions;

/* The executor has a request of this session for another shard. True: park it until strays_reroute. */
bool strays_keep(const struct session_part *part);
/* Call it every 100 ms or so. */
void strays_reroute(struct sessions *sessions);

#endif
