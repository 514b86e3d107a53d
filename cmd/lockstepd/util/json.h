/* Appends JSON values to a buffer. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_JSON_H
#define LOCKSTEP_LOCKSTEPD_UTIL_JSON_H

#include <sys/uio.h>

#include "net/resp.h"

/* Appends a string in quotes, and escapes only `"` and `\`. That suffices for host names, addresses and texts of other
 * nodes, which can't contain other special bytes. */
void json_text(struct resp_buffer *out, const char *text);
/* Appends any bytes as a string in quotes. Those that are not UTF-8 are shown as \xNN, with two hexadecimal digits. */
void json_bytes(struct resp_buffer *out, struct iovec bytes);
/* Appends "HOST:PORT", with an IPv6 host in brackets. */
void json_address(struct resp_buffer *out, const char *host, unsigned port);

#endif
