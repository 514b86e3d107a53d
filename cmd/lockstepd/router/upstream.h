/* Changes the remote sessions of a client while they stay open. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_UPSTREAM_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_UPSTREAM_H

#include <stdbool.h>

struct router_queue;

/* Sends a tracking client's new NOLOOP or prefixes. Returns false if a node is too old: then close the tunnels. */
bool upstreams_update_tracking(struct router_queue *queue);

#endif
