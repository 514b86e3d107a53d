#include "cmd/lockstepd/control/fanout.h"

#include <assert.h>
#include <stdlib.h>

static_assert(STORE_SHARDS_MAX <= 64, "a bit for each shard");

struct fanout_call {
    struct fanout_call *next;
    struct fanout *owner; /* NULL if the owner is gone */
    struct shards *via;
    unsigned shard;
    uint64_t round;
};

static uint64_t select_shards(const struct shards *via, bool needs_leader, unsigned level)
{
    uint64_t set = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = shards_get(via, number);
        set |= shard != NULL && (shard->is_led || !needs_leader) && shard->level >= level ? fanout_bit(number) : 0;
    }
    return set;
}

uint64_t fanout_listed(const struct shards *via)
{
    return select_shards(via, false, 0);
}

uint64_t fanout_led(const struct shards *via)
{
    return select_shards(via, true, 0);
}

uint64_t fanout_at_level(const struct shards *via, unsigned level)
{
    return select_shards(via, false, level);
}

static void ended_cb(void *ctx, struct reply_reader *reply)
{
    struct fanout_call *call = ctx;
    struct fanout *f = call->owner;
    struct fanout_result result = {call->via, call->shard, FANOUT_LOST, {.kind = REPLY_NULL}, reply};

    if (f != NULL) {
        struct fanout_call **link = &f->calls;
        while (*link != call) {
            link = &(*link)->next;
        }
        *link = call->next;
        if (call->round != f->round) {
            result.outcome = FANOUT_STALE;
        } else if (reply != NULL) {
            reply_next(reply, &result.first);
            result.outcome = result.first.kind == REPLY_ERROR ? FANOUT_FAILED : FANOUT_REPLIED;
        }
        f->ended(f->ctx, &result);
    }
    free(call);
}

uint64_t fanout_send(struct fanout *f, struct shards *via, uint64_t to, const struct iovec *argv, unsigned argc)
{
    for (uint64_t left = to; left != 0; left &= left - 1) {
        const unsigned shard = (unsigned)__builtin_ctzll(left);
        struct fanout_call *call = malloc(sizeof *call);
        if (call == NULL || !shard_call(via, shard, argv, argc, ended_cb, call)) {
            free(call);
            return to & ~left;
        }
        *call = (struct fanout_call){f->calls, f, via, shard, f->round};
        f->calls = call;
    }
    return to;
}

uint64_t fanout_busy(const struct fanout *f, const struct shards *via)
{
    uint64_t set = 0;

    for (const struct fanout_call *call = f->calls; call != NULL; call = call->next) {
        set |= call->via == via ? fanout_bit(call->shard) : 0;
    }
    return set;
}

/* The list has the newest call first, so only that one is checked. */
bool fanout_is_done(const struct fanout *f)
{
    return f->calls == NULL || f->calls->round != f->round;
}

void fanout_fini(struct fanout *f)
{
    for (; f->calls != NULL; f->calls = f->calls->next) {
        f->calls->owner = NULL;
    }
}

bool fanout_read_numbers(const struct fanout_result *result, uint64_t *numbers, unsigned n)
{
    bool is_valid = result->first.kind == REPLY_ARRAY && result->first.n == n;

    for (unsigned i = 0; i < n && is_valid; i++) {
        struct reply_element number;
        reply_next(result->rest, &number);
        is_valid = number.kind == REPLY_INTEGER && number.integer >= 0;
        numbers[i] = is_valid ? (uint64_t)number.integer : 0;
    }
    return is_valid;
}
