/* Inside the executor: what a node keeps for each user: what counts against its budget, and at the leader its position
 * in the fair queue, the costs of its writes, and its statistics. The number of shares is bounded: a new user takes
 * over the share of the one that has been idle for longest. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_SHARES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_SHARES_H

#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/executor/fairness/costs.h"

/* A user's sessions that wait for a turn. */
struct lane {
    struct fair_flow flow; /* the user's position in the fair queue of users */
    struct fair_queue sessions;
};

struct share {
    struct executor_usage usage;
    /* The bytes of all unfinished requests, of the forwarded ones, and of those of detached sessions (budget.h). */
    uint64_t bytes, forwarded_bytes, leftover_bytes;
    struct lane lane;
    uint64_t resumed_us; /* when a write of the user last followed one of another user */
    uint64_t batch;      /* the newest batch with a write of the user */
    uint64_t passed_ns;  /* the work that has passed a full window since batch `passed_batch` was opened */
    uint64_t passed_batch;
    uint64_t delays;         /* bit i is set if this user delayed another i seconds before `delayed_second` */
    uint64_t delayed_second; /* on the executor's clock */
    struct costs costs;
};

struct shares {
    struct share *all[EXECUTOR_USERS_MAX]; /* the first is that of user 0, and is never taken over */
    unsigned n, n_busy;                    /* a share is busy while it has unfinished requests of this node's clients */
};

/* The value of executor_usage.user. Followers don't name the user `default` while it has no stored rules. */
static inline uint64_t shares_key(struct exec_user user)
{
    return user.mark != 0 || user.is_restricted ? user.id : 0;
}

/* Returns true on success, or false if memory runs out. */
bool shares_init(struct shares *shares);
void shares_fini(struct shares *shares);

/* Returns the user's share, or NULL if the user has none. */
struct share *shares_find(const struct shares *shares, struct exec_user user);
/* Like shares_find, but creates a missing share. If that is impossible, the user is served as user 0. */
struct share *shares_get(struct shares *shares, struct exec_user user);
/* Records that a write has waited for `ns`, mostly for the work of `cause`, which may be NULL. */
void share_waited(struct share *share, uint64_t ns, struct share *cause, uint64_t now_us);

#endif
