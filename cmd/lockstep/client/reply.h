/* Walks through a complete RESP2 or RESP3 reply, and prints it as redis-cli does. The caller owns the bytes. They hold
 * exactly one reply, whose end resp_scan.h finds. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_REPLY_H
#define LOCKSTEP_LOCKSTEP_CLIENT_REPLY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/uio.h>

#define REPLY_DEPTH_MAX 64

struct reply_item {
    char type; /* is the first byte of the item: + - : $ * _ # , ( ! = % ~ > | */
    bool is_null;
    /* The type ':' has its value here. An aggregate has the number of items inside it, where a map's keys and values
     * each count. */
    int64_t integer;
    const char *text; /* holds the value of any other type; it is borrowed, and has no NUL */
    size_t len;
};

struct reply_cursor {
    const char *at, *end;
};

void reply_begin(struct reply_cursor *cursor, const char *data, size_t len);
/* Reads the next item, depth first. Returns false at the end, or if the bytes are not RESP. */
bool reply_read(struct reply_cursor *cursor, struct reply_item *item);
/* Reads an integer from 0 to `max`. If the next item is something else, sets *number to 0 and returns false. */
bool reply_read_number(struct reply_cursor *cursor, uint64_t max, uint64_t *number);
/* Skips everything inside the aggregate `item`, which reply_read has just returned. */
bool reply_pass(struct reply_cursor *cursor, const struct reply_item *item);
bool reply_is_aggregate(const struct reply_item *item);
bool reply_is_error(const struct reply_item *item);
struct iovec reply_item_bytes(const struct reply_item *item);
bool reply_text_is(const struct reply_item *item, const char *text);
/* True if the item is an error whose first word is `code`. */
bool reply_has_code(const struct reply_item *item, const char *code);

/* Prints as redis-cli does on a terminal: (integer) 1, "quoted", 1) ..., 1# "key" => ..., (nil). Returns false if the
 * bytes are not RESP, or are nested deeper than REPLY_DEPTH_MAX. */
bool reply_print(FILE *out, const char *data, size_t len);
/* Prints as redis-cli does into a pipe: bare values, one per line. */
bool reply_print_raw(FILE *out, const char *data, size_t len);
/* Prints a string in double quotes, with escapes for what is not printable. */
void reply_print_quoted(FILE *out, const char *text, size_t len);

#endif
