/* Keeps credentials, and decides when to renew them. If their source fails, the old ones stay in use: only the storage
 * knows whether they are still valid. Holds no descriptor, so a forked process can go on with its copy.
 *
 * Blocks. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_CACHE_H
#define LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_CACHE_H

#include "cmd/lockstep/s3/credentials/source.h"

/* What a failed request says about its credentials. */
enum aws_rejection { AWS_NOT_REJECTED, AWS_DENIED, AWS_UNKNOWN_KEY, AWS_EXPIRED };

/* Zero-initialize this struct, except for the clock. */
struct aws_cache {
    uint64_t (*now_ms)(void); /* monotonic */
    /* public, read only */
    struct aws_source source;
    struct aws_keys keys;
    char error[S3_ERROR_MAX]; /* why the last renewal failed; "": it did not */
    /* private */
    uint64_t renew_at_ms, not_before_ms;
    unsigned backoff_ms;
    bool was_accepted;
};

/* Chooses the source and gets the first credentials, unless that has been done. */
bool aws_cache_load(struct aws_cache *cache, char error[S3_ERROR_MAX]);
/* Call before a request: renews credentials that expire soon. */
void aws_cache_refresh(struct aws_cache *cache);
/* Call after the storage has accepted the credentials. */
void aws_cache_accepted(struct aws_cache *cache);
/* Call after the storage has rejected the credentials. Returns true if there are new credentials now. */
bool aws_cache_refused(struct aws_cache *cache);
/* True if the credentials come from the environment, where they can't be renewed, and were rejected as expired. */
bool aws_cache_is_spent(const struct aws_cache *cache, enum aws_rejection verdict);

#endif
