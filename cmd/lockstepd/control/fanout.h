/* Calls to the leaders of several shards (node/shards/calls.h), with typed results. It tracks which calls are in
 * flight, and which of them belong to an earlier round. Nothing is retried. Sets of shards have a bit for each number.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_FANOUT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_FANOUT_H

#include "cmd/lockstepd/node/shards/calls.h"

enum fanout_outcome {
    FANOUT_REPLIED,
    FANOUT_FAILED, /* with an error reply */
    FANOUT_LOST,   /* there is no reply, and the call may have been executed */
    FANOUT_STALE   /* the call belongs to an earlier round */
};

/* The result of one call. It is borrowed until the callback returns. */
struct fanout_result {
    struct shards *via;
    unsigned shard;
    enum fanout_outcome outcome;
    struct reply_element first; /* the reply's first element, or REPLY_NULL if the call is lost or stale */
    struct reply_reader *rest;
};

/* The owner embeds this struct, zeroes it and sets the callback. */
struct fanout {
    /* public */
    void (*ended)(void *ctx, const struct fanout_result *result); /* the rules of shard_call_cb apply */
    void *ctx;
    uint64_t round; /* changing it makes the calls in flight stale */
    /* private */
    struct fanout_call *calls;
};

static inline uint64_t fanout_bit(unsigned shard)
{
    return UINT64_C(1) << shard;
}
/* These return the set of listed shards, and the subset that has a leader. */
uint64_t fanout_listed(const struct shards *via);
uint64_t fanout_led(const struct shards *via);
/* The listed shards that are known to have this feature level. */
uint64_t fanout_at_level(const struct shards *via, unsigned level);

/* Returns the shards that were called: all of `to`, unless memory is exhausted or the node stops. */
uint64_t fanout_send(struct fanout *fanout, struct shards *via, uint64_t to, const struct iovec *argv, unsigned argc);
/* The shards with a call in flight, stale ones included. */
uint64_t fanout_busy(const struct fanout *fanout, const struct shards *via);
/* True if all calls of this round have ended. */
bool fanout_is_done(const struct fanout *fanout);
/* Abandons the calls in flight. Shard modules need not call this: all calls end before the modules stop. */
void fanout_fini(struct fanout *fanout);

/* Reads a reply that is an array of `n` non-negative integers. Returns false for any other reply. */
bool fanout_read_numbers(const struct fanout_result *result, uint64_t *numbers, unsigned n);

#endif
