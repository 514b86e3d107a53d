/* The read modes: what a connection's reads promise, and the names of the modes in READMODE, HELLO and the
 * configuration. Pure. Knows nothing of how reads are executed. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_MODE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_READ_MODE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#define READ_MODE_STALE_MS_MAX 86400000u /* a day */

enum exec_read_mode {
    EXEC_LINEARIZABLE, /* a read sees everything that was acknowledged anywhere before it began */
    EXEC_SESSION,      /* a read sees at least what this session has seen or written */
    EXEC_STALE         /* a read sees this node's copy, if that is not older than a bound */
};

struct read_mode {
    enum exec_read_mode mode;
    uint64_t stale_max_us; /* EXEC_STALE: the maximum age of the data; 0: no bound */
    uint64_t revision;     /* EXEC_SESSION: the first group's revision that the client gave; 0: none */
    struct iovec token;    /* EXEC_SESSION: revisions of several groups (read_token.h), borrowed; empty: none */
};

const char *read_mode_name(enum exec_read_mode mode);
/* Parses `linearizable`, `session [revision]` or `stale [max-ms]` at the front of argv. A revision may also be a token.
 * Returns the number of arguments read, or 0 if they name no mode or a number is out of bounds; `*error` then says what
 * is allowed. If the next argument is neither a number nor a token, it is left for the caller. */
unsigned read_mode_parse(const struct iovec *argv, unsigned argc, struct read_mode *mode, const char **error);
/* Like read_mode_parse, from one string that holds nothing else. It can't name a session's revision. */
bool read_mode_parse_text(const char *text, struct read_mode *mode);

#endif
