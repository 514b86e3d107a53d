#include "cmd/lockstepd/node/shards/transaction_links.h"

#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/transactions.h"
#include "store/prepared.h"

static_assert(TRANSACTIONS_CHANNEL == SHARD_CHANNEL_TRANSACTIONS, "wire format");

struct links_module {
    struct shards_module module;
    struct shards *shards;
};

/* --- For the executor --------------------------------------------------------------------------------------------- */

static uint64_t shards_cb(void *shards)
{
    uint64_t all = 1;

    for (unsigned number = 1; number < STORE_SHARDS_MAX; number++) {
        all |= (uint64_t)(shards_get(shards, number) != NULL) << number;
    }
    return all;
}

static unsigned owner_cb(void *shards, unsigned slot)
{
    return shards_owner(shards, slot, NULL);
}

static uint64_t leader_cb(void *shards, unsigned number)
{
    const struct shard *shard = shards_get(shards, number);

    return shard != NULL && shard->is_led && shard->level >= LEVEL_PREPARED ? shard->leader : 0;
}

static unsigned level_cb(void *shards, unsigned number)
{
    const struct shard *shard = shards_get(shards, number);

    return shard != NULL ? shard->level : 0;
}

/* A shard that has lost data must neither vote nor decide. */
static bool send_cb(void *shards, unsigned shard, uint64_t node, const struct iovec *pieces, unsigned n)
{
    return !shards_is_outside(shards) && shards_send(shards, (struct shard_peer){shard, node}, pieces, n);
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static struct executor *executor_of(const struct links_module *m)
{
    return group_executor(shards_group(m->shards));
}

static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    return transactions_receive(executor_of(ctx), from.shard, from.id, (struct iovec){(void *)(uintptr_t)frame, len});
}

static void linked_cb(void *ctx, struct shard_peer peer, bool connected)
{
    if (!connected) {
        transactions_link_lost(executor_of(ctx), peer.shard, peer.id);
    }
}

static void changed_cb(void *ctx)
{
    transactions_directory_changed(executor_of(ctx));
}

static void stop_cb(void *ctx)
{
    transactions_stop(executor_of(ctx));
}

bool transaction_links_attach(struct shards *shards)
{
    const struct transaction_links links = {
        .shards = shards_cb, .owner = owner_cb, .leader = leader_cb, .level = level_cb, .send = send_cb, .ctx = shards};
    struct links_module *m = malloc(sizeof *m);

    if (m == NULL || !transactions_open(group_executor(shards_group(shards)), &links)) {
        free(m);
        return false;
    }
    m->shards = shards;
    m->module = (struct shards_module){.ctx = m,
                                       .channel = SHARD_CHANNEL_TRANSACTIONS,
                                       .frame = frame_cb,
                                       .linked = linked_cb,
                                       .changed = changed_cb,
                                       .stop = stop_cb,
                                       .free = free};
    shards_attach(shards, &m->module);
    return true;
}
