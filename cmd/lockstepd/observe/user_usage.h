/* What each ACL user uses of this node. One row for each user that has connected or run a command here. Owns the rows,
 * and knows nothing of sessions (session/users/accounting.h keeps the rows up to date). Loop thread only.
 *
 * Each request and connection is counted at one node, so the sums over all nodes are those of the cluster. There are
 * no more rows than users: the row of a deleted user is removed within a second. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_USER_USAGE_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_USER_USAGE_H

#include "cmd/lockstepd/util/buckets.h"
#include "cmd/lockstepd/util/timeout.h"

/* The state of a user's rate limit. It belongs to session/users/throttle.c. */
struct token_bucket {
    int64_t tokens;      /* in thousandths */
    uint64_t filled_ms;  /* when tokens were last added; 0: never */
    struct list waiting; /* deferred requests, the oldest first */
    uint64_t n_waiting;
    bool has_rounds; /* `round` is set, so the row must stay */
    struct timeout round;
};

struct user_usage {
    /* public */
    uint64_t requests;             /* requests that its clients have sent to this node since they logged in */
    uint64_t cpu_ns;               /* execution time of its commands, sampled as for INFO commandstats (meter.h) */
    uint64_t throttled_ms;         /* how long its connections have waited for its rate limit, summed over them */
    uint64_t rejected_connections; /* connections refused because of its connection limit */
    uint32_t connections;          /* connections that are logged in now */
    uint32_t connections_max, requests_max; /* its `per-user-limits`, or 0 for none; requests are per second */
    struct token_bucket bucket;
    /* public, read only */
    uint64_t id; /* acl_user.id; 0 in the row `nobody` */
    const char *name;
    /* private */
    struct hashed by_id;
    struct list link;
};

struct user_usages {
    /* public */
    struct user_usage nobody; /* takes what counts for no user, such as requests of other nodes. Never listed */
    /* private */
    struct buckets by_id;
    struct list all;
};

void user_usages_init(struct user_usages *usages);
void user_usages_fini(struct user_usages *usages);

/* Returns the user's row, or NULL if it has none. */
struct user_usage *user_usages_find(const struct user_usages *usages, uint64_t id);
/* Finds or adds the row of a user. Returns NULL if out of memory. */
struct user_usage *user_usages_get(struct user_usages *usages, uint64_t id, const char *name);
/* Frees a row that has no connections. */
void user_usages_remove(struct user_usages *usages, struct user_usage *row);
/* Iterates over the rows, oldest first. `row` NULL gives the first; the result is NULL after the last. */
struct user_usage *user_usages_next(const struct user_usages *usages, const struct user_usage *row);
/* Sets the counters of all rows to 0 (CONFIG RESETSTAT). */
void user_usages_reset(struct user_usages *usages);

#endif
