/* Counts the requests of this node's clients that a cluster with several shards would refuse or slow down, for
 * `lockstep shard check`. It costs nothing unless a check is running. What scripts call is counted by the leader, which
 * runs them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_CHECK_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_CHECK_H

#include "store/script.h"
#include "store/together.h"

#define SHARD_CHECK_SECONDS_MAX 86400u
#define SHARD_CHECK_ROWS_MAX 64u
#define SHARD_CHECK_EXAMPLE_BYTES 128u

struct sessions;

struct shard_check_row {
    const char *command; /* static, in lower case; "exec" for a transaction */
    const char *reason;  /* static, such as "keys of several slots" */
    const char *advice;  /* static */
    uint64_t count;
    /* Two keys of the first such request, or its pattern, but never a value. It is printable ASCII, maybe truncated. */
    char example[SHARD_CHECK_EXAMPLE_BYTES];
};

struct shard_check_findings {
    uint64_t count; /* the number of requests, including those for which no row was left */
    struct shard_check_row rows[SHARD_CHECK_ROWS_MAX];
    unsigned n_rows;
};

struct shard_check {
    /* public, read only. The results stay until the next check starts */
    bool is_running;
    uint64_t began_ms, end_ms; /* scale of uv_now */
    uint64_t requests;         /* the number of requests that were checked */
    struct shard_check_findings refused, slow;
    struct together suggested; /* prefixes that would keep slow scripts in one slot */
    /* private */
    struct sessions *sessions;
};

/* Starts or restarts a check. It ends by itself after `seconds`, at most SHARD_CHECK_SECONDS_MAX. */
void shard_check_start(struct sessions *sessions, unsigned seconds);
void shard_check_stop(struct sessions *sessions);
/* Returns the running or last check, borrowed. It is all zeros if there never was one. */
const struct shard_check *shard_check_get(const struct sessions *sessions);

/* --- For redirect.c and script_calls.c ---------------------------------------------------------------------------- */

/* Call when a client has sent a command that may block, and so may never reach the executor. */
void shard_check_blocking(struct shard_check *check, const struct store_request *request);
/* Call when a script has called this store command. A request counts at most once as slow, and once as refused. */
void shard_check_script(struct shard_check *check, const struct store_command *command,
                        const struct store_script_call *call);

#endif
