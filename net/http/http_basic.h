/* Parses the name and password in a request's Authorization header. Pure functions. Source: RFC 7617. */
#ifndef LOCKSTEP_NET_HTTP_HTTP_BASIC_H
#define LOCKSTEP_NET_HTTP_HTTP_BASIC_H

#include <stdbool.h>
#include <sys/uio.h>

#define HTTP_BASIC_BYTES_MAX 1024u /* the limit on name and password together */

struct http_basic {
    struct iovec name, password; /* both point into `bytes` */
    char bytes[HTTP_BASIC_BYTES_MAX];
};

/* Parse the header's value. Returns false if it is malformed, or of another scheme. */
bool http_basic_read(const char *authorization, struct http_basic *basic);

#endif
