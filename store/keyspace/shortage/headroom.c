#include "store/keyspace/shortage/headroom.h"

#include "base/number.h"
#include "store/commands/call.h"
#include "store/entry/format.h"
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
/* A command without a bound is guessed to need this many times the size of its keys, with its working memory. */
#define SOURCE_TIMES 4u
/* A pattern or wildcard may multiply that, up to the limit of the data. The limit leaves a quarter of the memory free,
 * so such a command fits unless the holes are a large part of what is spare. */
#define PATTERN_TIMES 65536u
#define SPARE_PER_HOLE 3u

void store_set_spare(struct store *store, const struct store_spare *host)
{
    store->local.headroom.host = *host;
}

static size_t worthwhile_bytes(const struct store *store)
{
    return max_u64(HOLE_BYTES_MIN, memory_bytes(store->memory) / HOLE_PART);
}

__attribute__((noinline)) static void count_holes(struct store *store)
{
    struct headroom *h = &store->local.headroom;
    const size_t scattered = compaction_scattered_bytes(store);

    h->counted_churn = memory_churn(store->memory);
    h->left_bytes = min_u64(h->left_bytes, scattered);
    const size_t gain = scattered - h->left_bytes;
    h->hole_bytes = gain > worthwhile_bytes(store) ? gain : 0;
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

/* The memory that a command takes. The dataset does not depend on these estimates. */
struct need {
    uint64_t likely_bytes; /* without guesses, and without worst cases that seldom come true */
    uint64_t most_bytes;
};

/* Returns the categories of the command, or of the one that IDMP or CHECK wraps. */
static uint64_t categories_of(const struct store_call *call)
{
    const struct iovec *argv = call->argv;
    unsigned argc = call->argc;
    const struct store_command *command = store_command_guarded(call->command, &argv, &argc);

    return command != NULL ? command->categories : 0;
}

/* For a command without a bound, if the entry does not say what it takes. */
static uint64_t guess(const struct store_call *call)
{
    struct sources sources = {.store = call->store};
    const bool has_pattern = !store_command_keys(call->command, call->argv, call->argc, add_source_cb, &sources) ||
                             (categories_of(call) & CATEGORY_JSON) != 0;

    return SOURCE_TIMES * sources.bytes +
           (has_pattern ? min_u64(PATTERN_TIMES * sources.bytes, SPARE_PER_HOLE * possible_holes(call->store)) : 0);
}

static struct need estimate(const struct store_call *call)
{
    const struct store *store = call->store;
    const struct store_command *command = call->command;
    const struct store_request request = {
        .command = command, .argv = call->argv, .argc = call->argc, .database = store->selected};
    struct store_growth g = {.store = store, .is_tiered = store->local.tier != NULL, .is_next = true};

    if (command->growth == NULL && call->argc < SMALL_ARGUMENTS && call->argv[call->argc - 1].iov_len < SMALL_BYTES) {
        return (struct need){0};
    }
    store_growth_bound(&g, &request);
    const uint64_t measured = entry_peak_bytes(store->running.peak), worst = g.loose_bytes + g.resident_bytes;
    if (g.is_unbounded) {
        return (struct need){g.bytes + max_u64(g.known_bytes, measured),
                             g.bytes + worst + (measured != 0 ? measured : guess(call))};
    }
    return (struct need){g.bytes + max_u64(g.known_bytes, min_u64(worst, measured)), g.bytes + worst};
}

static bool is_spare(struct store *store, uint64_t bytes)
{
    struct headroom *h = &store->local.headroom;
    const size_t churn = memory_churn(store->memory);

    if (bytes + 2 * (churn - h->measured_churn) >= h->spare_bytes) {
        h->measured_churn = churn;
        h->spare_bytes = h->host.bytes(h->host.ctx);
    }
    return bytes < h->spare_bytes;
}

static void compact(struct store *store)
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

/* True if the snapshot keeps deleted values, or keeps a pass from freeing holes. */
static bool is_pinned(const struct store *store)
{
    struct store_footprint footprint;

    store_footprint(store, &footprint);
    return !store->local.cut->failed &&
           footprint.pinned_bytes + store->local.headroom.left_bytes > worthwhile_bytes(store);
}

__attribute__((noinline)) static void free_memory(const struct store_call *call)
{
    struct store *store = call->store;
    const struct need need = estimate(call);
    const uint64_t buffers = min_u64(possible_holes(store), BUFFERS_BYTES + memory_bytes(store->memory) / BUFFERS_PART);

    if (buffers != 0 && !is_spare(store, need.most_bytes + buffers)) {
        compact(store);
    }
    if (store->local.cut != NULL && !is_spare(store, need.likely_bytes) && is_pinned(store)) {
        view_give_up(store->local.cut);
        compact(store);
    }
}

void headroom_before_write(const struct store_call *call)
{
    struct store *store = call->store;
    const struct headroom *h = &store->local.headroom;

    if (memory_churn(store->memory) - h->counted_churn >= CHURN_BYTES) {
        count_holes(store);
    }
    if (h->hole_bytes != 0 || store->nodes.dead != NULL || store->local.cut != NULL) {
        free_memory(call);
    }
}

void headroom_snapshot_ended(struct store *store)
{
    store->local.headroom.left_bytes = 0;
    store->local.headroom.counted_churn -= CHURN_BYTES;
}
