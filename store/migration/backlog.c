#include "store/migration/backlog.h"

#include <assert.h>
#include <stdlib.h>

#include "base/refusable.h"
#include "store/arg.h"

#define BUCKETS_MIN 1024u

static void tracked_free(struct tracked *tracked)
{
    delta_sender_free(tracked->delta);
    pages_fini(&tracked->pages);
    free(tracked);
}

void backlog_fini(struct backlog *backlog)
{
    for (size_t i = 0; i < backlog->n_buckets; i++) {
        while (backlog->buckets[i] != NULL) {
            struct tracked *tracked = backlog->buckets[i];
            backlog->buckets[i] = tracked->next_in_bucket;
            tracked_free(tracked);
        }
    }
    free(backlog->buckets);
    *backlog = (struct backlog){0};
}

static struct tracked **bucket_of(const struct backlog *backlog, uint64_t hash)
{
    return &backlog->buckets[(hash >> 32) & (backlog->n_buckets - 1)]; /* the table scan orders keys by the low bits */
}

static void link_in(struct backlog *backlog, struct tracked *tracked)
{
    struct tracked **bucket = bucket_of(backlog, tracked->hash);

    tracked->next_in_bucket = *bucket;
    *bucket = tracked;
}

static bool grow(struct backlog *backlog)
{
    struct tracked **old = backlog->buckets;
    const size_t n_old = backlog->n_buckets, n_buckets = n_old == 0 ? BUCKETS_MIN : 4 * n_old;
    struct tracked **buckets = calloc(n_buckets, sizeof *buckets);

    if (buckets == NULL) {
        return false;
    }
    backlog->buckets = buckets;
    backlog->n_buckets = n_buckets;
    for (size_t i = 0; i < n_old; i++) {
        while (old[i] != NULL) {
            struct tracked *tracked = old[i];
            old[i] = tracked->next_in_bucket;
            link_in(backlog, tracked);
        }
    }
    free(old);
    return true;
}

struct tracked *backlog_track(struct backlog *backlog, unsigned database, struct iovec name, uint64_t hash)
{
    const size_t bytes = sizeof(struct tracked) + name.iov_len;

    if (backlog->n >= backlog->n_buckets && !grow(backlog)) {
        return NULL;
    }
    for (struct tracked *at = *bucket_of(backlog, hash); at != NULL; at = at->next_in_bucket) {
        if (at->hash == hash && at->database == database && arg_equal(at->name, name)) {
            return at;
        }
    }
    const bool fits =
        backlog->memory_bytes + bytes <= BACKLOG_MEMORY_MAX && refusable_admits(backlog->memory_bytes, bytes);
    struct tracked *tracked = fits ? malloc(bytes) : NULL;
    if (tracked == NULL) {
        return NULL;
    }
    *tracked = (struct tracked){.database = database, .name = {tracked + 1, name.iov_len}, .hash = hash};
    memcpy(tracked + 1, name.iov_base, name.iov_len);
    link_in(backlog, tracked);
    backlog->n++;
    backlog->memory_bytes += bytes;
    return tracked;
}

void backlog_forget(struct backlog *backlog, struct tracked *tracked)
{
    struct tracked **at = bucket_of(backlog, tracked->hash);

    assert(tracked->bytes == 0);
    while (*at != tracked) {
        at = &(*at)->next_in_bucket;
    }
    *at = tracked->next_in_bucket;
    backlog->n--;
    backlog->memory_bytes -= sizeof *tracked + tracked->name.iov_len;
    tracked_free(tracked);
}

void backlog_push(struct backlog *backlog, struct tracked *tracked, uint64_t bytes)
{
    assert(bytes > 0);
    if (tracked->bytes == 0) {
        tracked->next_in_queue = NULL;
        *(backlog->first != NULL ? &backlog->last->next_in_queue : &backlog->first) = tracked;
        backlog->last = tracked;
    }
    backlog->bytes += bytes - tracked->bytes;
    tracked->bytes = bytes;
}

void backlog_put_first(struct backlog *backlog, struct tracked *tracked)
{
    assert(!backlog_has(tracked));
    tracked->next_in_queue = backlog->first;
    backlog->last = backlog->first != NULL ? backlog->last : tracked;
    backlog->first = tracked;
    backlog->bytes += tracked->bytes = 1;
}

struct tracked *backlog_pop(struct backlog *backlog)
{
    struct tracked *tracked = backlog->first;

    assert(tracked != NULL);
    backlog->first = tracked->next_in_queue;
    backlog->bytes -= tracked->bytes;
    tracked->bytes = 0;
    return tracked;
}
