/* Derives the memory that clients and their sockets may keep from what the node's account leaves. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_CLIENT_LIMITS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_CLIENT_LIMITS_H

#include "net/server.h"

struct node_memory;

/* Returns the statistics of the client port, with the sockets of the Sentinel port. */
struct server_stats client_limits_stats(const struct node_memory *memory);
/* Sets the limits in `struct config` and at the server. It implements account.measured, for a struct node_memory. */
void client_limits_set(void *memory);

#endif
