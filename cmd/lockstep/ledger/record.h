/* A record is a list of named byte strings: an entry of a journal, a map in a reply, a line of a file. Converts records
 * from RESP, and from and to JSON (docs/reference/ledger-archive.md, File formats). Running out of memory ends the
 * process, which is safe for every ledger tool. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_RECORD_H
#define LOCKSTEP_LOCKSTEP_LEDGER_RECORD_H

#include <sys/uio.h>

#include "cmd/lockstep/client/reply.h"

#define RECORD_FIELDS_MAX 80u
#define RECORD_ERROR_MAX 300u
#define RECORD_DIGITS_MAX 24u
/* The arguments of "%.*s". */
#define RECORD_SHOWN(value) (int)(value).iov_len, (value).iov_base != NULL ? (const char *)(value).iov_base : ""

/* Zero-initialize this struct, and free `data` at the end. */
struct lines {
    char *data;
    size_t len, capacity;
};
void lines_add(struct lines *lines, const void *data, size_t len);
/* Borrows the line at *at, without its line feed, and advances. Returns false if there is none. */
bool lines_next(const struct lines *lines, size_t *at, struct iovec *line);
/* Like lines_next, for the line that ends before *at. */
bool lines_previous(const struct lines *lines, size_t *at, struct iovec *line);
/* Returns the result of an allocation. Ends the process if it is NULL. */
void *record_allocated(void *memory);

/* A record borrows its bytes. A null value has no iov_base. */
struct record {
    unsigned n;
    struct iovec names[RECORD_FIELDS_MAX], values[RECORD_FIELDS_MAX];
};

void record_append(struct record *record, const char *name, struct iovec value);
/* Returns the value of a field, or null if there is no such field. */
struct iovec record_get(const struct record *record, const char *name);
bool record_has(const struct record *record, const char *name, const char *value);
/* Returns a field's value if it is a natural number, and otherwise 0. */
uint64_t record_number(const struct record *record, const char *name);
struct iovec record_digits(char digits[RECORD_DIGITS_MAX], uint64_t number);
/* Replaces hexadecimal digits by their bytes. */
bool record_decode_hex(struct iovec *value);
/* Orders byte strings, as memcmp does. */
int record_compare(struct iovec a, struct iovec b);

/* Reads a reply's next element: a string, an integer's digits, null, or the RESP of all elements of an array. */
bool record_take_value(struct reply_cursor *reply, struct iovec *value);
/* Appends the next two elements as a name and its value. */
bool record_take_field(struct reply_cursor *reply, struct record *record);
/* Returns a cursor over the elements of an array that record_take_value has returned. */
struct reply_cursor record_inside(struct iovec array);
/* Adds the names and values that alternate in such an array. Fails if it has something else, or too many. */
bool record_append_reply(struct record *record, struct iovec array);

/* Appends "name":"value", or "name-hex":"..." if the value is not UTF-8. */
void record_field_to_json(struct lines *to, struct iovec name, struct iovec value);
/* Appends a JSON object and a line feed. Checksums depend on this exact spelling. */
void record_to_json(struct lines *to, const struct record *record);
/* Parses a JSON object, without its nulls. The record borrows from `line` and from `room`, which is overwritten. */
bool record_from_json(struct record *record, struct iovec line, struct lines *room, char error[RECORD_ERROR_MAX]);
/* Like record_from_json for the line at *at, and advances. Returns false if there is no line, or it is invalid. */
bool record_from_lines(struct record *record, const struct lines *lines, size_t *at, struct lines *room);

#endif
