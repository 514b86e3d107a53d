/* Sends the encrypted bytes of a connection on its libuv stream. Loop thread only. */
#ifndef LOCKSTEP_NET_TLS_STREAM_H
#define LOCKSTEP_NET_TLS_STREAM_H

#include <uv.h>

#include "net/tls/tls.h"

/* Send all that `tls` has for the network. Returns 0 if the stream took everything, or a libuv error. Returns 1 if
 * uv_write is sending the rest: the caller frees `*rest` in `cb`, and sends nothing before. */
int tls_stream_send(struct tls *tls, uv_stream_t *stream, uv_write_t *req, char **rest, uv_write_cb cb);
/* Send what the stream takes at once, and drop the rest: for a connection that is closing. */
void tls_stream_try(struct tls *tls, uv_stream_t *stream);

#endif
