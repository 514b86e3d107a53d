#include "cmd/lockstepd/executor/fairness/budget.h"

#include <assert.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"

/* All nodes share the leader's queue, so the budgets of a follower are 1/FORWARD_PART of its size. */
#define FORWARD_PART 8u
/* The memory of a session that outlives its client. */
#define DETACHED_BYTES 2048u

/* True if `bytes` are more than one user may have. */
static bool exceeds(const struct executor *ex, uint64_t bytes)
{
    const uint64_t all = ex->config.queue_bytes_max;

    return bytes * ex->scheduler.shares.n_busy > (ex->scheduler.leads ? all : all / FORWARD_PART);
}

static uint64_t leftover_bytes(const struct exec_session *s)
{
    return s->budget_bytes > 0 ? s->budget_bytes + DETACHED_BYTES : 0;
}

/* Adds `bytes` to the budgets of the session and its user. `bytes` may be negative, modulo 2^64. */
static inline void add(struct exec_session *s, uint64_t bytes)
{
    struct shares *shares = &s->executor->scheduler.shares;
    struct share *share = s->share;

    shares->n_busy += share->bytes == 0;
    share->bytes += bytes;
    shares->n_busy -= share->bytes == 0;
    share->leftover_bytes -= s->detached ? leftover_bytes(s) : 0;
    s->budget_bytes += bytes;
    share->leftover_bytes += s->detached ? leftover_bytes(s) : 0;
}

/* A session whose client logs in again counts for the former user until its requests have ended. */
void budget_charge(struct exec_request *request, size_t len)
{
    struct exec_session *s = request->session;

    if (request->budget_bytes != 0 || s->is_proxy || s->is_internal) {
        return;
    }
    if (s->budget_bytes == 0 && (s->share == NULL || s->share->usage.user != shares_key(request->user))) {
        s->share = shares_get(&s->executor->scheduler.shares, request->user);
    }
    request->budget_bytes = (uint32_t)len + BATCH_COMMAND_BYTES;
    add(s, request->budget_bytes);
}

void budget_release(struct exec_request *request)
{
    if (request->budget_bytes != 0) {
        assert(request->session->budget_bytes >= request->budget_bytes);
        add(request->session, -(uint64_t)request->budget_bytes);
    }
}

void budget_detach(struct exec_session *s)
{
    if (s->budget_bytes > 0 && !s->detached) {
        s->share->leftover_bytes += leftover_bytes(s);
    }
}

/* The limit for all users together keeps the link to the leader from overflowing. Small requests don't count
 * for it, since they don't wait here, and so could keep large ones out for ever. */
bool budget_may_forward(const struct exec_request *request, const struct store_request *in)
{
    const struct exec_session *s = request->session;
    const struct executor *ex = s->executor;

    if (!exceeds(ex, ex->queues.remote_bytes) || s->is_internal || store_request_bytes(in) <= BUDGET_SMALL_BYTES) {
        return true;
    }
    const struct share *share = shares_find(&ex->scheduler.shares, request->user);
    return ex->queues.large_remote_bytes <= 2 * ex->config.queue_bytes_max &&
           (share == NULL || !exceeds(ex, share->forwarded_bytes));
}

bool exec_session_must_pause(const struct exec_session *s, bool is_paused)
{
    return s->budget_bytes > 0 &&
           (exceeds(s->executor, s->share->bytes << is_paused) || admission_is_congested(s->executor) ||
            s->executor->writes.admission.lacks_buffers ||
            account_holds_many_requests(s->executor->config.account, !s->executor->scheduler.leads));
}

bool exec_user_is_over_budget(const struct executor *ex, struct exec_user user)
{
    const struct share *share = shares_find(&ex->scheduler.shares, user);

    return share != NULL && exceeds(ex, share->bytes);
}

bool exec_user_has_leftovers(const struct executor *ex, struct exec_user user)
{
    const struct share *share = shares_find(&ex->scheduler.shares, user);
    const struct account *account = ex->config.account;
    const uint64_t fitting = max_u64(account_free(account), account_cache_bytes(account)) / 2;

    return share != NULL && share->leftover_bytes > min_u64(ex->config.queue_bytes_max, fitting);
}
