#include "cmd/lockstepd/session/users/throttle.h"

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/users/connection_limits.h"

#define ROUND_MS 10u
#define BURST_MS 100u /* the bucket holds the tokens that accrue in this time, plus one */
#define TOKEN 1000    /* one token in the bucket's unit, so that each millisecond adds exactly the rate */

struct throttled {
    struct wait wait; /* must be first */
    struct list link; /* in row->bucket.waiting */
    struct user_usage *row;
    uint64_t since_ms;
};

static int64_t tokens_max(const struct user_usage *row)
{
    return (int64_t)row->requests_max * BURST_MS + TOKEN;
}

static void refill(struct user_usage *row, uint64_t now_ms)
{
    struct token_bucket *bucket = &row->bucket;
    const int64_t rate = row->requests_max, max = tokens_max(row);
    const uint64_t ms = bucket->filled_ms != 0 ? now_ms - bucket->filled_ms : UINT32_MAX;
    const int64_t tokens = bucket->tokens + rate * (int64_t)(ms < UINT32_MAX ? ms : UINT32_MAX);

    bucket->tokens = tokens < max ? tokens : max;
    bucket->filled_ms = now_ms;
}

static struct throttled *first_waiting(const struct token_bucket *bucket)
{
    return LIST_OWNER(bucket->waiting.next, struct throttled, link);
}

/* The rounds end if nobody has waited, or if unused shares have filled half of the bucket. The user is then below its
 * rate, and its requests wait only because there are rounds. */
static void round_cb(struct timeout *timeout)
{
    struct user_usage *row = LIST_OWNER(timeout, struct user_usage, bucket.round);
    struct token_bucket *bucket = &row->bucket;

    bucket->has_rounds = bucket->n_waiting > 0;
    if (!bucket->has_rounds) {
        return;
    }
    struct sessions *owner = first_waiting(bucket)->wait.session->owner;
    const uint64_t now_ms = uv_now(owner->loop);
    const bool is_below_rate = bucket->tokens >= tokens_max(row) / 2;
    refill(row, now_ms);
    /* If the limit has been lifted, all waiting requests proceed. */
    uint64_t tokens = row->requests_max != 0 ? (uint64_t)(bucket->tokens / TOKEN) : bucket->n_waiting;
    while (tokens > 0 && bucket->n_waiting > 0) {
        struct throttled *first = first_waiting(bucket);
        const uint64_t share = (tokens + bucket->n_waiting - 1) / bucket->n_waiting;

        tokens -= share;
        bucket->tokens -= row->requests_max != 0 ? TOKEN : 0;
        first->wait.session->share = (struct throttle_share){.round_ms = now_ms, .requests = share - 1};
        dispatch_again(&first->wait);
    }
    bucket->has_rounds = bucket->n_waiting > 0 || !is_below_rate;
    if (bucket->has_rounds) {
        timeout_set(&owner->timeouts, timeout, now_ms + ROUND_MS);
    }
}

static void release_cb(struct wait *wait)
{
    struct throttled *throttled = (struct throttled *)wait;

    throttled->row->throttled_ms += uv_now(wait->session->owner->loop) - throttled->since_ms;
    throttled->row->bucket.n_waiting--;
    list_remove(&throttled->link);
    wait_free(wait);
}

static bool take_token(struct session *s, struct token_bucket *bucket)
{
    if (!bucket->has_rounds) {
        refill(s->usage, uv_now(s->owner->loop));
    } else if (s->share.round_ms == bucket->filled_ms && s->share.requests > 0) {
        s->share.requests--;
    } else {
        return false;
    }
    const bool has_token = bucket->tokens >= TOKEN;
    bucket->tokens -= has_token ? TOKEN : 0;
    return has_token;
}

bool throttle_defers(struct session *s, struct client_request *r)
{
    struct token_bucket *bucket = &s->usage->bucket;

    if (s->usage->requests_max == 0 || r->is_retry || connection_limits_exempt(s, r) || take_token(s, bucket)) {
        return false;
    }
    struct throttled *throttled = wait_new(s, sizeof *throttled, r->argv, r->argc);
    if (throttled == NULL) {
        r->refusal = ERROR_NO_MEMORY;
        return false;
    }
    throttled->wait.release = release_cb;
    throttled->wait.is_not_yet_blocked = true;
    throttled->row = s->usage;
    throttled->since_ms = uv_now(s->owner->loop);
    list_push(&bucket->waiting, &throttled->link);
    bucket->n_waiting++;
    if (!bucket->has_rounds) {
        bucket->has_rounds = true;
        bucket->round.fired = round_cb;
        timeout_set(&s->owner->timeouts, &bucket->round, throttled->since_ms + ROUND_MS);
    }
    session_wait(s, &throttled->wait);
    return true;
}
