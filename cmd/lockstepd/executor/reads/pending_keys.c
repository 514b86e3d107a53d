#include "cmd/lockstepd/executor/reads/pending_keys.h"

#include <string.h>

#include "store/command.h"

/* This many table slots are prefetched before the first is written, since a cache miss stalls all later writes. */
#define TOUCH_AHEAD 32u

struct touch {
    struct pending_keys *pending;
    uint64_t index;
    uint64_t *slots[TOUCH_AHEAD];
    unsigned n;
};

static void touch_write(struct touch *t)
{
    while (t->n > 0) {
        *t->slots[--t->n] = t->index;
    }
}

static void touch_cb(void *ctx, uint64_t hash)
{
    struct touch *t = ctx;

    t->slots[t->n] = &t->pending->touched[hash & (PENDING_KEYS_SLOTS - 1)];
    __builtin_prefetch(t->slots[t->n], 1);
    if (++t->n == TOUCH_AHEAD) {
        touch_write(t);
    }
}

void pending_keys_add(struct pending_keys *p, const struct store *store, uint64_t index, const void *data, size_t len)
{
    struct touch touch = {.pending = p, .index = index};

    if (store_entry_check(data, len) != STORE_OK) {
        p->touched_all = index; /* a malformed entry: if it commits, executor_apply stops the node */
        p->checked_to = 0;
        return;
    }
    if (index != p->checked_to + 1) {
        p->checked_from = index;
    }
    p->checked_to = index;
    p->time_ms = store_entry_time_ms(data, len);
    if (!store_entry_keys(store, data, len, touch_cb, &touch)) {
        p->touched_all = index;
    }
    touch_write(&touch);
}

void pending_keys_reset(struct pending_keys *p)
{
    memset(p, 0, sizeof *p);
}

bool pending_keys_checked(const struct pending_keys *p, uint64_t index)
{
    return index >= p->checked_from && index <= p->checked_to;
}

/* State of the callback that checks each key of a read. */
struct key_check {
    const struct pending_keys *pending;
    const struct store *store;
    uint64_t applied;
    bool touched; /* an unapplied entry touches one of the keys */
};

static void check_key_cb(void *ctx, struct iovec key, unsigned use)
{
    struct key_check *check = ctx;
    const struct pending_keys *p = check->pending;
    const uint64_t hash = store_key_hash(check->store, key);

    (void)use;
    check->touched = check->touched || p->touched[hash & (PENDING_KEYS_SLOTS - 1)] > check->applied ||
                     store_key_deadline_ms(check->store, key) <= p->time_ms;
}

bool pending_keys_touch(const struct pending_keys *p, const struct store *store, uint64_t applied, uint64_t received,
                        const struct store_request *read)
{
    const bool all_seen = p->checked_from <= applied + 1 && received <= p->checked_to;
    struct key_check check = {.pending = p, .store = store, .applied = applied};

    return !all_seen || p->touched_all > applied ||
           !store_command_keys(read->command, read->argv, read->argc, check_key_cb, &check) || check.touched;
}
