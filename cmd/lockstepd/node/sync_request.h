/* One request to another node and its reply, on a connection of their own. Tries each address of a name, and blocks for
 * a few seconds at most with each. Used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SYNC_REQUEST_H
#define LOCKSTEP_LOCKSTEPD_NODE_SYNC_REQUEST_H

#include <stdbool.h>
#include <sys/uio.h>

#include "net/tls/keys.h"

struct sync_request {
    const char *option;    /* the prefix of error messages */
    const char *address;   /* HOST:PORT */
    struct tls_keys *keys; /* the keys for TLS, or NULL for a plain connection */
    bool plain_too;        /* ask again without TLS if the node does not speak it */
    struct iovec request;
    bool (*is_complete)(const char *reply, size_t len);
};

/* Returns the length of the reply, which a NUL follows, or 0 with the reason in `error` (CONFIG_ERROR_MAX bytes). */
size_t sync_request_send(const struct sync_request *question, char *reply, size_t capacity, char *error);
/* Writes the error for a reply that is not understood. */
void sync_request_fail(const struct sync_request *question, const char *reply, char *error);

#endif
