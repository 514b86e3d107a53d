/* Appends JSON values to a buffer. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_JSON_H
#define LOCKSTEP_LOCKSTEPD_UTIL_JSON_H

#include <sys/uio.h>

#include "net/resp.h"

/* A string in quotes. Host names, addresses and what other nodes say need no more than a backslash before `"` and `\`;
 * other bytes can't stand in them. */
void json_text(struct resp_buffer *out, const char *text);
/* A string in quotes, made of any bytes: those that are not UTF-8 are shown as \xNN, with two hexadecimal digits. */
void json_bytes(struct resp_buffer *out, struct iovec bytes);
/* "HOST:PORT", an IPv6 host in brackets. */
void json_address(struct resp_buffer *out, const char *host, unsigned port);

#endif
