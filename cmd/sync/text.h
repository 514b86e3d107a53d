/* Bytes as text: comparisons, the test for UTF-8, and strings of JSON. Pure. */
#ifndef LOCKSTEP_SYNC_TEXT_H
#define LOCKSTEP_SYNC_TEXT_H

#include <sys/uio.h>

#include "net/resp.h"

bool text_equal(struct iovec a, struct iovec b);
/* True if the bytes equal `text`. A NULL iov_base equals no text. */
bool text_is(struct iovec bytes, const char *text);
/* True if the bytes are UTF-8 by RFC 3629, in which NUL is a character. */
bool text_is_utf8(struct iovec bytes);
/* Appends a string in quotes. Unless `is_utf8`, each byte becomes the character of its number. */
void text_append_json(struct resp_buffer *to, struct iovec bytes, bool is_utf8);

#endif
