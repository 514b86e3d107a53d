/* Inside the executor: what the leader keeps for each user that writes: its position in the fair queue, the costs of
 * its writes, and its statistics. The number of shares is bounded: a new user takes over the share of the one that has
 * been idle for longest. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_SHARES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_SHARES_H

#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/executor/fairness/costs.h"

/* Sessions that wait for a turn, and count as one user. */
struct lane {
    struct fair_flow flow; /* among the users */
    struct fair_queue sessions;
};

struct share {
    struct executor_usage usage;
    struct lane lane;
    uint64_t batch;     /* the newest batch with a write of the user */
    uint64_t passed_ns; /* the work that has passed a full window since batch `passed_batch` was opened */
    uint64_t passed_batch;
    uint64_t delays;         /* bit i: it delayed another user i seconds before `delayed_second` */
    uint64_t delayed_second; /* on the executor's clock */
    struct costs costs;
};

struct shares {
    struct share *all[EXECUTOR_USERS_MAX]; /* the first is that of user 0, and is never taken over */
    unsigned n;
};

/* False: out of memory. */
bool shares_init(struct shares *shares);
void shares_fini(struct shares *shares);

/* The user's share. NULL: it has none. */
struct share *shares_find(const struct shares *shares, struct exec_user user);
/* Like shares_find, but makes one. If that is impossible, the user is served as user 0. */
struct share *shares_get(struct shares *shares, struct exec_user user);
/* Record that a write has waited so long, mostly for the work of `cause`, which may be NULL. */
void share_waited(struct share *share, uint64_t ns, struct share *cause, uint64_t now_us);

#endif
