/* Decodes Base64 (RFC 4648) with OpenSSL, which only this folder of net/ may include. Any thread. */
#ifndef LOCKSTEP_NET_TLS_BASE64_H
#define LOCKSTEP_NET_TLS_BASE64_H

#include <stddef.h>

/* Padding is optional. Returns the number of bytes in `to`, or -1 if `text` is malformed or exceeds `capacity`. */
long base64_decode(const char *text, char *to, size_t capacity);

#endif
