/* Rate limit of the log. Anybody can cause log lines: with HTTP on the client port, or bad handshakes on the peer port.
 * Lines that begin alike are of one kind. Of each kind, LOG_LIMIT_LINES pass in LOG_LIMIT_MS; the others are counted,
 * and their number is logged. Pure; times are milliseconds of any monotonic clock. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_LOG_LIMIT_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_LOG_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

#define LOG_LIMIT_LINES 20u
#define LOG_LIMIT_MS 10000u
#define LOG_LIMIT_KINDS 64u /* kinds tracked at a time; further ones count as one kind */
#define LOG_LIMIT_TEXT_MAX 160u

/* Zero-initialize this struct. */
struct log_limit {
    /* private */
    struct {
        uint64_t hash; /* hash of the line's first letters */
        uint64_t since_ms;
        unsigned lines, left_out;
        char text[64]; /* the text of the first line that was dropped */
    } kinds[LOG_LIMIT_KINDS];
    unsigned n;
};

/* True if this line may be written. */
bool log_limit_allows(struct log_limit *limit, const char *text, uint64_t now_ms);
/* Gets a line that reports the dropped lines of a kind whose period has ended. Returns false if there is none. */
bool log_limit_summary(struct log_limit *limit, uint64_t now_ms, char text[LOG_LIMIT_TEXT_MAX]);

#endif
