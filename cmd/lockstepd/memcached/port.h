/* `memcached-port`: each connection gets an ordinary session, and a translator in front of it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_MEMCACHED_PORT_H
#define LOCKSTEP_LOCKSTEPD_MEMCACHED_PORT_H

#include "cmd/lockstepd/node/node.h"

struct sessions;

/* Listens if the option is set, and logs a failure. The port closes with the node's other ports for clients. */
enum start_error memcached_port_open(struct sessions *sessions);

#endif
