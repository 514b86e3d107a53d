/* Opens redirect-port, the port for cluster clients: at the start if the option is given, or else when the cluster gets
 * a second shard. It stays open until the node stops. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_REDIRECT_PORT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_REDIRECT_PORT_H

#include <stdbool.h>

struct sessions;

/* Call after redirects_attach. A port that can't be opened is only logged. Returns false if out of memory. */
bool redirect_port_attach(struct sessions *sessions);

#endif
