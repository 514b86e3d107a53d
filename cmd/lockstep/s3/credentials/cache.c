#include "cmd/lockstep/s3/credentials/cache.h"

#include <string.h>

#include "cmd/lockstep/clock.h"

#define MARGIN_MS UINT64_C(300000) /* credentials are renewed this long before they expire */
#define REREAD_MS 60000u           /* files name no expiry, so they are reread at this interval */
#define BACKOFF_MS_MIN 1000u
#define BACKOFF_MS_MAX 16000u
#define TIMEOUT_MS 30000u
/* The timeout of an early renewal. A source that hangs must not delay for long a request that would succeed. */
#define EARLY_TIMEOUT_MS 5000u

static void schedule(struct aws_cache *c)
{
    if (c->source.kind == AWS_FILES) {
        c->renew_at_ms = c->now_ms() + REREAD_MS;
    } else if (c->keys.expires_ms == 0) {
        c->renew_at_ms = UINT64_MAX;
    } else {
        const uint64_t time_ms = wall_ms(), left_ms = c->keys.expires_ms > time_ms ? c->keys.expires_ms - time_ms : 0;
        const uint64_t wait_ms = left_ms > 2 * MARGIN_MS ? left_ms - MARGIN_MS : left_ms / 2;
        c->renew_at_ms = c->now_ms() + (wait_ms > BACKOFF_MS_MIN ? wait_ms : BACKOFF_MS_MIN);
    }
}

bool aws_cache_load(struct aws_cache *c, char error[S3_ERROR_MAX])
{
    if (c->keys.key[0] != '\0') {
        return true;
    }
    if (!aws_source_init(&c->source, error) || !aws_source_fetch(&c->source, TIMEOUT_MS, &c->keys, error)) {
        aws_source_fini(&c->source);
        c->keys.key[0] = '\0';
        return false;
    }
    schedule(c);
    return true;
}

/* Fetches credentials again. The backoff grows until the storage accepts renewed credentials. Credentials from files
 * need no backoff. */
static bool renew(struct aws_cache *c, unsigned timeout_ms)
{
    struct aws_keys keys;

    if (c->source.kind == AWS_ENVIRONMENT || (c->source.kind != AWS_FILES && c->now_ms() < c->not_before_ms)) {
        return false;
    }
    const bool ok = aws_source_fetch(&c->source, timeout_ms, &keys, c->error);
    if (c->backoff_ms < BACKOFF_MS_MAX) {
        c->backoff_ms = c->backoff_ms == 0 ? BACKOFF_MS_MIN : 2 * c->backoff_ms;
    }
    c->not_before_ms = c->now_ms() + c->backoff_ms;
    if (!ok) {
        return false;
    }
    const bool differ = strcmp(keys.key, c->keys.key) != 0 || strcmp(keys.secret, c->keys.secret) != 0 ||
                        strcmp(keys.token, c->keys.token) != 0;
    c->keys = keys;
    c->error[0] = '\0';
    schedule(c);
    return differ;
}

static bool is_past_expiry(const struct aws_cache *c)
{
    return c->keys.expires_ms != 0 && wall_ms() >= c->keys.expires_ms;
}

void aws_cache_refresh(struct aws_cache *c)
{
    if (c->now_ms() >= c->renew_at_ms) {
        (void)renew(c, is_past_expiry(c) ? TIMEOUT_MS : EARLY_TIMEOUT_MS);
    }
}

void aws_cache_accepted(struct aws_cache *c)
{
    c->was_accepted = true;
    if (c->error[0] == '\0') {
        c->not_before_ms = c->backoff_ms = 0;
    }
}

bool aws_cache_refused(struct aws_cache *c)
{
    return renew(c, TIMEOUT_MS);
}

/* True if credentials from the environment have expired. Some servers just report a temporary key as unknown. */
bool aws_cache_is_spent(const struct aws_cache *c, enum aws_rejection verdict)
{
    if (c->source.kind != AWS_ENVIRONMENT || verdict == AWS_NOT_REJECTED) {
        return false;
    }
    return verdict == AWS_EXPIRED ||
           (c->keys.token[0] != '\0' && (is_past_expiry(c) || (verdict == AWS_UNKNOWN_KEY && c->was_accepted)));
}
