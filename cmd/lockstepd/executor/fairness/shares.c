#include "cmd/lockstepd/executor/fairness/shares.h"

#include <stdlib.h>

#include "cmd/lockstepd/executor/internal.h"

/* A user *keeps others waiting* if their writes have waited DELAY_NS for it in DELAY_SECONDS of the last
 * DELAY_PERIOD_SECONDS. */
#define DELAY_NS 10000000u
#define DELAY_SECONDS 3
#define DELAY_PERIOD_SECONDS 10u

struct share *shares_find(const struct shares *shares, struct exec_user user)
{
    const uint64_t key = shares_key(user);

    for (unsigned i = 0; i < shares->n; i++) {
        if (shares->all[i]->usage.user == key) {
            return shares->all[i];
        }
    }
    return NULL;
}

/* Returns a share that no user needs, or NULL if there is none and memory is exhausted. */
static struct share *take_free(struct shares *shares)
{
    struct share *oldest = shares->n < EXECUTOR_USERS_MAX ? calloc(1, sizeof *oldest) : NULL;

    if (oldest != NULL) {
        return shares->all[shares->n++] = oldest;
    }
    for (unsigned i = 1; i < shares->n; i++) {
        struct share *share = shares->all[i];
        if (!fair_flow_waits(&share->lane.flow) && share->bytes == 0 &&
            (oldest == NULL || share->batch < oldest->batch)) {
            oldest = share;
        }
    }
    return oldest;
}

struct share *shares_get(struct shares *shares, struct exec_user user)
{
    struct share *share = shares_find(shares, user);

    if (share == NULL && (share = take_free(shares)) != NULL) {
        share->usage = (struct executor_usage){.user = shares_key(user)};
        share->delays = 0;
        costs_init(&share->costs);
    }
    return share != NULL ? share : shares->all[0];
}

static uint64_t recent_delays(const struct share *share, uint64_t second)
{
    const uint64_t age = second - share->delayed_second;

    return age < DELAY_PERIOD_SECONDS ? share->delays << age & ((1u << DELAY_PERIOD_SECONDS) - 1) : 0;
}

void share_waited(struct share *share, uint64_t ns, struct share *cause, uint64_t now_us)
{
    share->usage.waited_ns += ns;
    if (ns >= DELAY_NS && cause != NULL && cause != share) {
        cause->delays = recent_delays(cause, now_us / 1000000) | 1;
        cause->delayed_second = now_us / 1000000;
    }
}

bool executor_usage(const struct executor *ex, unsigned i, struct executor_usage *usage)
{
    if (i >= ex->scheduler.shares.n) {
        return false;
    }
    const struct share *share = ex->scheduler.shares.all[i];
    *usage = share->usage;
    usage->delays_others = __builtin_popcountll(recent_delays(share, exec_now_us(ex) / 1000000)) >= DELAY_SECONDS;
    return true;
}

bool shares_init(struct shares *shares)
{
    return shares_get(shares, (struct exec_user){.id = 0}) != NULL;
}

void shares_fini(struct shares *shares)
{
    for (unsigned i = 0; i < shares->n; i++) {
        free(shares->all[i]);
    }
}
