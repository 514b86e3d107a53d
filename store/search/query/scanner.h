/* Inside store/search/: reads the tokens of a query string. Functions skip whitespace first, unless they say otherwise.
 * Errors go to the query. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_SCANNER_H
#define LOCKSTEP_STORE_SEARCH_QUERY_SCANNER_H

#include "store/search/query/query.h"

struct scanner {
    struct query *query;
    const char *begin, *at, *end;
    const char *plain_end; /* no compound begins before this position, so long runs are scanned once */
};

/* Fails the query with a syntax error at the current position. */
void scanner_fail(struct scanner *scanner, const char *reason);
/* Returns the next byte, or -1 at the end or after an error. */
int scanner_peek(struct scanner *scanner);
/* Takes these bytes if they come next. */
bool scanner_take(struct scanner *scanner, const char *text);
/* As scanner_take, for one byte, without skipping whitespace. */
bool scanner_take_adjacent(struct scanner *scanner, char c);
/* As scanner_take, for a whole word, ignoring case. */
bool scanner_take_keyword(struct scanner *scanner, const char *keyword);
void scanner_expect(struct scanner *scanner, const char *text);

/* Takes a word, and returns it with its escapes; it may be empty. Does not skip whitespace. */
struct iovec scanner_word(struct scanner *scanner);
/* Takes a *compound*: words that are joined by a hyphen, or by a dot between digits, such as `user-1`, `pre-` or
 * `10.0.0.1`. The result is empty if something else comes next. Does not skip whitespace. */
struct iovec scanner_compound(struct scanner *scanner);
/* Returns the length of the negative number that comes next, or 0. Does not skip whitespace. */
size_t scanner_negative_bytes(const struct scanner *scanner);
/* Call after an operand. Fails at a hyphen that may be part of a text instead of a negation, as in `a'-b`. In the
 * parentheses of a field, where programs put values, that also holds for `a - b` and `a(1)-b`. */
void scanner_refuse_dash(struct scanner *scanner, bool is_in_filter);
/* Takes the name after `$`, and returns the value of that parameter. */
struct iovec scanner_parameter(struct scanner *scanner);
/* True if a quoted string comes next. */
bool scanner_at_quote(struct scanner *scanner);
/* Takes a quoted string, and returns it with its escapes but without the quotes. */
struct iovec scanner_quoted(struct scanner *scanner);
/* Takes and returns a parameter's value, or else the bytes up to the next delimiter. */
struct iovec scanner_value(struct scanner *scanner);
double scanner_number(struct scanner *scanner);
/* Takes the name after `@`, and returns that field, or NULL if the query has failed. */
const struct search_field *scanner_field(struct scanner *scanner);

#endif
