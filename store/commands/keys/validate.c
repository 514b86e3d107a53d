/* `lockstep.validate REVISIONS KEY...`: WATCH for reads over several shards. If REVISIONS is empty, the reply is a
 * string with the keys' revisions. Given that string later, the reply is 1 if no key has changed, and otherwise 0.
 * If one more byte follows the revisions, the lifespan of the keys (store/lifespan.h) is replied in place of 1. */
#include <stdlib.h>

#include "store/commands/call.h"
#include "store/entry/format.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/watch/watch.h"
#include "store/overdue/expire.h"

static void reply_revisions(struct store_call *call, const struct iovec *keys, unsigned n)
{
    uint8_t *revisions = calloc(n, sizeof(uint64_t));

    for (unsigned i = 0; revisions != NULL && i < n && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        (void)entry_store64(revisions + i * sizeof(uint64_t), store_watch_revision(call->store, keys[i]));
    }
    if (revisions != NULL) {
        reply_bulk(call, (struct iovec){revisions, n * sizeof(uint64_t)});
    } else {
        reply_integer(call, 0);
    }
    free(revisions);
}

void cmd_validate(struct store_call *call)
{
    const uint8_t *revisions = call->argv[1].iov_base;
    const struct iovec *keys = call->argv + 2;
    const unsigned n = call->argc - 2;
    const uint64_t time_ms = call->store->time_ms;
    const bool wants_lifespan = call->argv[1].iov_len == n * sizeof(uint64_t) + 1;
    bool is_valid = call->argv[1].iov_len == n * sizeof(uint64_t) || wants_lifespan;
    struct lifespan span = LIFESPAN_ALWAYS;

    if (call->argv[1].iov_len == 0) {
        reply_revisions(call, keys, n);
        return;
    }
    for (unsigned i = 0; i < n && is_valid; i++) {
        const struct store_watch watch = {keys[i], entry_load64(revisions + i * sizeof(uint64_t)),
                                          call->store->selected};
        const struct key *key = keyspace_find_any(call->store, keys[i]);
        span = lifespan_overlap(span, keyspace_lifespan(key, time_ms));
        /* A field that has become overdue has not changed the revision yet. */
        is_valid = !(key != NULL && overdue_in_key(key, time_ms)) &&
                   watch_is_unchanged(call->store, &watch, call->level) &&
                   keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    if (is_valid && wants_lifespan) {
        reply_bulk(call, (struct iovec){&span, sizeof span});
    } else {
        reply_integer(call, is_valid);
    }
}
