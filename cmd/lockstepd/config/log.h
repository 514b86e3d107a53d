/* The log file. Each event is one line: "2026-01-31T12:00:00.123Z info node=1 term=4 text". A line is written with one
 * write(2), so lines of several processes do not mix. Owns the file descriptor. Loop thread only.
 *
 * Another thread writes the lines (util/io_thread.h). If the file or pipe hangs, they queue, and then are dropped. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_LOG_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_LOG_H

#include <stdbool.h>
#include <stdint.h>

enum log_level { LOG_LEVEL_ERROR, LOG_LEVEL_WARNING, LOG_LEVEL_INFO, LOG_LEVEL_DEBUG };

#define LOG_LINE_MAX 2048u /* bytes of a line; longer ones are cut */

struct log;

/* Opens `path` for appending, or standard error if `path` is NULL. Lines above `level` are dropped. Returns NULL, with
 * errno set, if the file can't be opened. */
struct log *log_new(const char *path, int level, uint64_t node_id);
void log_free(struct log *log);
/* Opens the path again, after a rotation. On failure, the old file stays in use. */
bool log_reopen(struct log *log);
void log_set_level(struct log *log, int level);
void log_set_node(struct log *log, uint64_t node_id);
/* Writes one line. Control characters in `text` become spaces. If `log` is NULL, uses standard error, level info and
 * node 0. The rate limit (log_limit.h) may drop the line. */
void log_write(struct log *log, int level, uint64_t term, const char *text);
/* Like log_write, with a format and without a term. The text is truncated at LOG_LINE_MAX. */
void log_printf(struct log *log, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Writes an error, whatever the level and the rate limit. Any thread. */
void log_last_line(const struct log *log, const char *text);
/* Call it periodically: logs how many lines the rate limit has dropped. */
void log_tick(struct log *log);
/* Replaces control characters by spaces, so that text from other parties can't control a terminal. */
void log_clean(char *text);
const char *log_level_name(int level);

#endif
