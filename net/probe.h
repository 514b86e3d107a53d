/* Tells a client that has closed its socket from one that has only shut down its sending side. Loop thread only.
 *
 * Over TCP the two look alike until the server sends something, which a closed socket answers with a reset. The probe
 * is one byte of urgent data: a socket that is still open leaves it out of the stream. But a proxy that uses splice(2)
 * passes on nothing after that byte. Clients that half-close are scripts that send all requests at once, so only a
 * client that has sent a request after a reply gets the probe. */
#ifndef LOCKSTEP_NET_PROBE_H
#define LOCKSTEP_NET_PROBE_H

#include <stdbool.h>

struct conn;

/* Call it now and then, after the input has ended. True: the client has gone. `is_sent` begins as false, and lasts as
 * long as the connection: a second probe would make the first one part of the stream. */
bool conn_probe(const struct conn *conn, bool *is_sent);

#endif
