/* `memcached-port`: each connection gets an ordinary session, and a translator in front of it.
 *
 * Memcached's clients move to another server only if their connection fails. So the port and its connections close
 * while the node can't serve, and when it begins to stop. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_MEMCACHED_PORT_H
#define LOCKSTEP_LOCKSTEPD_MEMCACHED_PORT_H

#include "cmd/lockstepd/node/node.h"

struct memcached_port;
struct sessions;

/* Returns why the node can't serve, as a static text, or NULL if it can. */
typedef const char *memcached_outage(void *ctx);

/* Fails, and logs why, if the option is set and the port can't be bound; `*port` is then NULL. Borrows the other
 * arguments until memcached_port_close. */
enum start_error memcached_port_open(struct sessions *sessions, memcached_outage *outage, void *ctx,
                                     struct memcached_port **port);
/* Call before the node is stopped. `port` may be NULL. The loop frees the memory. */
void memcached_port_close(struct memcached_port *port);

#endif
