/* Keeps control sequences away from the terminal. Names, errors and values come from servers and files that may be
 * hostile: an escape sequence in them could change the screen, the clipboard or the window's title.
 *
 * After terminal_guard everything that is printed to `stdout` and `stderr` passes one filter. Line feeds, tabs and
 * printable UTF-8 stay; any other byte is shown as \xNN. Control characters that reorder text are no printable ones. */
#ifndef LOCKSTEP_LOCKSTEP_TERMINAL_H
#define LOCKSTEP_LOCKSTEP_TERMINAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

/* Installs the filter. Call it once, before anything is printed. */
void terminal_guard(void);
/* Returns standard output without the filter, for the line editor, which controls the terminal, and for values that go
 * to a file or another program as they are. */
FILE *terminal_unguarded(void);
/* For json_dump_callback: writes whole characters to a FILE. Those that the filter would show as \xNN, which is not
 * JSON, become \uNNNN. */
int terminal_json_cb(const char *text, size_t len, void *file);
/* Clears the screen, if standard output is a terminal. */
void terminal_clear(void);
/* While this is on, what is printed to `stdout` goes to standard error. For a change with --json, whose standard output
 * is the new state alone. */
void terminal_divert(bool on);
/* True if somebody can read a question on standard error, and answer it. */
bool terminal_can_ask(void);

/* --- The filter, for its test ------------------------------------------------------------------------------------- */

/* Zero-initialize this struct. */
struct terminal_filter {
    unsigned char held[4]; /* the beginning of a character whose end has not come yet */
    size_t n_held;
};
#define TERMINAL_GROWTH 4u /* the most bytes that the filter makes of one byte */

/* Filters `len` bytes into `out`, which has room for TERMINAL_GROWTH * (len + 4). Returns the length. */
size_t terminal_filter(struct terminal_filter *filter, const char *text, size_t len, char *out);

#endif
