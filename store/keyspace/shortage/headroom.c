#include "store/keyspace/shortage/headroom.h"

#include "base/number.h"
#include "store/commands/call.h"
#include "store/growth.h"
#include "store/keyspace/state.h"

/* The holes are counted whenever so much has been allocated or released. */
#define CHURN_BYTES ((size_t)1024 * 1024)
/* A pass visits all keys, so it must free at least HOLE_BYTES_MIN, and 1/HOLE_PART of the data. */
#define HOLE_BYTES_MIN ((size_t)2 * 1024 * 1024)
#define HOLE_PART 32u
/* The holes must also leave room for buffers: as much as they take, up to BUFFERS_BYTES and 1/BUFFERS_PART of the
 * dataset's memory. */
#define BUFFERS_BYTES ((size_t)24 * 1024 * 1024)
#define BUFFERS_PART 8u
/* A plain command with fewer arguments, and a last one of fewer bytes, needs no estimate. */
#define SMALL_ARGUMENTS 8u
#define SMALL_BYTES 65536u
/* A command without a bound usually needs up to SOURCE_TIMES the size of its keys, with its working memory. Patterns
 * and wildcards may multiply that, up to the limit of the data. The limit leaves a quarter of the memory free, so such
 * a command fits unless the holes are a large part of what is spare. */
#define SOURCE_TIMES 4u
#define SOURCE_TIMES_MAX 65536u
#define SPARE_PER_HOLE 3u

void store_set_spare(struct store *store, const struct store_spare *host)
{
    store->local.headroom.host = *host;
}

__attribute__((noinline)) static void count_holes(struct store *store)
{
    struct headroom *h = &store->local.headroom;
    const size_t scattered = compaction_scattered_bytes(store);

    h->counted_churn = memory_churn(store->memory);
    h->left_bytes = min_u64(h->left_bytes, scattered);
    const size_t gain = scattered - h->left_bytes;
    h->hole_bytes = gain > HOLE_BYTES_MIN && gain > memory_bytes(store->memory) / HOLE_PART ? gain : 0;
}

/* The nodes of a deleted collection leave their holes only when they are freed. */
static size_t possible_holes(const struct store *store)
{
    return store->nodes.dead != NULL ? memory_bytes(store->memory) : store->local.headroom.hole_bytes;
}

struct sources {
    const struct store *store;
    uint64_t bytes;
};

static void add_source_cb(void *ctx, struct iovec name, unsigned use)
{
    struct sources *sources = ctx;
    const struct key *key = keyspace_find_header(sources->store, sources->store->selected, name);

    (void)use;
    sources->bytes += key != NULL ? key_value_bytes(key) : 0;
}

/* Estimates the memory that the command takes. The dataset does not depend on the result. */
static uint64_t estimate(const struct store_call *call)
{
    const struct store *store = call->store;
    const struct store_request request = {
        .command = call->command, .argv = call->argv, .argc = call->argc, .database = store->selected};
    struct store_growth g = {.store = store, .is_tiered = store->local.tier != NULL, .is_next = true};
    struct sources sources = {.store = store};

    if (call->command->growth == NULL && call->argc < SMALL_ARGUMENTS &&
        call->argv[call->argc - 1].iov_len < SMALL_BYTES) {
        return 0;
    }
    store_growth_bound(&g, &request);
    if (g.is_unbounded) {
        (void)store_command_keys(call->command, call->argv, call->argc, add_source_cb, &sources);
    }
    return g.bytes + g.loose_bytes + g.resident_bytes + SOURCE_TIMES * sources.bytes +
           min_u64(SOURCE_TIMES_MAX * sources.bytes, SPARE_PER_HOLE * possible_holes(store));
}

/* True if the command fits without compaction. */
__attribute__((noinline)) static bool fits(const struct store_call *call, size_t churn)
{
    struct headroom *h = &call->store->local.headroom;
    const uint64_t buffers = BUFFERS_BYTES + memory_bytes(call->store->memory) / BUFFERS_PART;
    const uint64_t needed = estimate(call) + min_u64(possible_holes(call->store), buffers);

    if (needed + 2 * (churn - h->measured_churn) >= h->spare_bytes) {
        h->measured_churn = churn;
        h->spare_bytes = h->host.bytes(h->host.ctx);
    }
    return needed < h->spare_bytes;
}

__attribute__((noinline)) static void compact(struct store *store)
{
    struct headroom *h = &store->local.headroom;
    const unsigned selected = store->selected;

    database_select(store, 0);
    compaction_free_garbage(store);
    count_holes(store);
    if (h->hole_bytes != 0) {
        compaction_run_pass(store);
        h->left_bytes = compaction_scattered_bytes(store);
        h->hole_bytes = 0;
    }
    database_select(store, selected);
    headroom_forget(h);
}

void headroom_before_write(const struct store_call *call)
{
    struct store *store = call->store;
    const size_t churn = memory_churn(store->memory);

    if (churn - store->local.headroom.counted_churn >= CHURN_BYTES) {
        count_holes(store);
    }
    if (possible_holes(store) != 0 && !fits(call, churn)) {
        compact(store);
    }
}
