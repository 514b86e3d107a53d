/* Appends JSON values, and members of objects, to a buffer. */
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

/* Appends the comma before a member or an element, unless it is the first of its object or array. */
void json_separate(struct resp_buffer *out);
/* Begins a member: appends the comma, the name and the colon. The caller appends the value. */
void json_put_name(struct resp_buffer *out, const char *name);
/* Each of these appends a whole member. Texts are written as by json_bytes, and the number UINT64_MAX as null. */
void json_put_text(struct resp_buffer *out, const char *name, const char *text);
void json_put_number(struct resp_buffer *out, const char *name, uint64_t number);
void json_put_flag(struct resp_buffer *out, const char *name, bool flag);
/* Begins a member whose value is an array. The caller appends the elements and the closing bracket. */
void json_open_array(struct resp_buffer *out, const char *name);

#endif
