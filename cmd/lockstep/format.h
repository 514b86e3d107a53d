/* Output that several subcommands share: addresses, bytes in hexadecimal, JSON. */
#ifndef LOCKSTEP_LOCKSTEP_FORMAT_H
#define LOCKSTEP_LOCKSTEP_FORMAT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cmd/lockstep/options.h"

/* Formats HOST:PORT, with an IPv6 host in brackets. */
void address_format(char text[ADDRESS_TEXT_MAX], const struct address *address);
/* Formats a size, such as "12 B" or "1.5 MiB". */
void bytes_format(char *text, size_t size, uint64_t bytes);
#define SPAN_BYTES 32u
/* Formats seconds as "12s" or "3h05m". Returns `text`. */
const char *span_format(char text[SPAN_BYTES], uint64_t s);
/* Makes a JSON string. If the bytes are not UTF-8, each becomes the character of its number, and *binary is set. */
json_t *json_bytes(const void *data, size_t len, bool *binary);
/* Like json_bytes, for a NUL-terminated string. */
json_t *json_from_text(const char *text);
/* Prints an indented JSON object to standard output, and frees it. */
void json_print(json_t *object);
/* Like json_print, on one line. */
void json_print_line(json_t *object);
/* Prints whole words, in lines of at most 80 columns. */
void text_print(const char *text);

#endif
