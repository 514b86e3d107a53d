/* The newest commands that took long, or were large: SLOWLOG and COMMANDLOG. Knows nothing of sessions and replies.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_SLOWLOG_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_SLOWLOG_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* As in Redis, arguments and bytes beyond these limits are only counted. */
#define SLOWLOG_ARGS_MAX 32u
#define SLOWLOG_ARG_BYTES_MAX 128u

enum slowlog_kind { SLOWLOG_SLOW, SLOWLOG_LARGE_REQUEST, SLOWLOG_LARGE_REPLY, SLOWLOG_KINDS };

struct slowlog_entry {
    struct slowlog_entry *older;
    uint64_t id, time_s;
    uint64_t amount;      /* microseconds, or bytes */
    char *address, *name; /* the client's address and name, in the same allocation */
    unsigned argc;
    struct iovec argv[]; /* the bytes are in the same allocation */
};

/* The log is empty if it is all zero. */
struct slowlog {
    struct slowlog_entry *newest; /* public, read only */
    unsigned n;
    uint64_t next_id;
};

/* Adds an entry with copies of the arguments and texts. If memory is exhausted, nothing is added. */
void slowlog_add(struct slowlog *log, const struct slowlog_entry *call, const struct iovec *argv, uint64_t max);
/* Drop the oldest entries until at most `max` are left. */
void slowlog_trim(struct slowlog *log, uint64_t max);

#endif
