#include "store/keyspace/shortage/compaction.h"

#include "store/address_space.h"
#include "store/keyspace/key.h"
#include "store/keyspace/pause.h"
#include "store/search/hooks.h"
#include "store/value/value.h"

/* The number of keys and leaves that one step visits. */
#define STEP_BLOCKS 256u
/* A pass starts only if it can free GAIN_BYTES_MIN and 1/GAIN_PART of the used bytes. When memory is short,
 * 1/GAIN_PART_SHORT is enough. */
#define GAIN_BYTES_MIN ((size_t)2 * 1024 * 1024)
#define GAIN_PART 4u
#define GAIN_PART_SHORT 16u
/* Unless memory is short, no pass starts while the used bytes fall by 1/SHRINKING_PART from one plan to the next: it
 * would move data that is about to be deleted. */
#define SHRINKING_PART 1024u
/* Under a limit on address space, memory counts as short once holes take 1/LIMIT_PART of the limit. */
#define LIMIT_PART 32u
/* When memory is short, each byte of new holes pays for visiting this many bytes. So during a pass, holes grow by at
 * most 1/VISITS_PER_HOLE of the data. */
#define VISITS_PER_HOLE 24u
/* A snapshot may keep deleted data up to 1/SNAPSHOT_PART of the limit, since admission counts that data as free. */
#define SNAPSHOT_PART 16u
#define UNPAID_BYTES_MAX ((int64_t)1024 * 1024)

/* The sum of `measure` over the allocators of keys and of search indexes. */
static size_t total(const struct store *store, size_t (*measure)(const struct memory *))
{
    return measure(store->memory) + search_sum_memory(store, measure);
}

size_t compaction_scattered_bytes(const struct store *store)
{
    return total(store, memory_fragmented);
}

uint64_t store_mapped_holes(const struct store *store)
{
    return total(store, memory_mapped) - total(store, memory_bytes);
}

uint64_t store_garbage_bytes(const struct store *store)
{
    return memory_garbage(store->memory);
}

void store_plan_compaction(struct store *store, bool is_short)
{
    struct compaction *c = &store->local.compaction;
    const size_t used = total(store, memory_used), scattered = total(store, memory_fragmented);
    const bool shrinks = used + used / SHRINKING_PART < c->used_bytes;

    headroom_forget(&store->local.headroom);
    c->used_bytes = used;
    /* A pass skips trees that a snapshot shares, so during a snapshot, don't write off what the last pass left. */
    c->left_bytes = store->local.cut != NULL ? 0 : scattered < c->left_bytes ? scattered : c->left_bytes;
    const size_t gain = scattered - c->left_bytes, limit = memory_limit(store->memory);
    is_short = is_short || (limit != 0 && gain > limit / LIMIT_PART);
    if (gain > GAIN_BYTES_MIN && (is_short ? gain > used / GAIN_PART_SHORT : gain > used / GAIN_PART && !shrinks)) {
        c->is_running = true;
    }
}

static void move_large(void *ctx, enum memory_kind kind, void *to, void *from, size_t bytes)
{
    struct key_view view;

    (void)kind;
    memcpy(to, from, bytes);
    key_view(ctx, &view);
    memcpy(view.value, &to, sizeof to);
}

/* Compact a large collection. Returns false if the budget ran out before its end. */
static bool compact_collection(struct store *store, struct key *key, unsigned *budget)
{
    struct compaction *c = &store->local.compaction;
    struct large *large = key_large(key);

    if (large != NULL && large->owners == 1) {
        struct node **const roots[] = {&large->tree.root, &large->index.root, &large->map.root.node};
        for (; c->tree < sizeof roots / sizeof roots[0]; c->tree++) {
            if (!nodes_compact(&store->nodes, roots[c->tree], &c->walk, budget)) {
                return false;
            }
        }
        (void)memory_defrag_block(store->memory, MEMORY_FIXED, (struct iovec){large, sizeof *large}, move_large, key);
    }
    c->tree = 0;
    return true;
}

/* The state of a visit to the keys at one cursor. */
struct visit {
    struct store *store;
    unsigned budget;
    uint64_t n; /* the number of keys seen so far */
};

static void compact_key(void *ctx, struct key *key)
{
    struct visit *v = ctx;
    struct compaction *c = &v->store->local.compaction;
    struct key_view view;

    if (v->n++ != c->key || v->budget == 0 || !compact_collection(v->store, key, &v->budget)) {
        return;
    }
    key_view(key, &view);
    const bool is_pinned = v->store->local.cut != NULL && view_pins(v->store->local.cut, key);
    const unsigned cost = is_pinned ? 1
                                    : memory_defrag_block(v->store->memory, MEMORY_KEY, (struct iovec){key, view.bytes},
                                                          keyspace_move_block, v->store);
    c->key++;
    v->budget -= cost < v->budget ? cost : v->budget;
}

static void end_pass(struct store *store)
{
    struct compaction *c = &store->local.compaction;
    const size_t scattered = total(store, memory_fragmented);

    *c = (struct compaction){.used_bytes = c->used_bytes,
                             .slack_bytes = c->slack_bytes,
                             .left_bytes = scattered > c->added_bytes ? scattered - c->added_bytes : 0};
}

bool compaction_step(struct store *store)
{
    struct compaction *c = &store->local.compaction;
    struct visit v = {.store = store, .budget = STEP_BLOCKS};

    while (c->is_running && v.budget > 0) {
        if (c->database >= store->n_databases) {
            c->database = DATABASES_ALL; /* a database that is created from now on waits for the next pass */
            if (search_compact(store, v.budget)) {
                end_pass(store);
            }
            break;
        }
        v.n = 0;
        database_select(store, c->database);
        const uint64_t next = store->table.n_keys > 0 ? table_scan(&store->table, c->cursor, compact_key, &v) : 0;
        database_select(store, 0);
        if (c->key >= v.n) {
            c->key = 0;
            c->cursor = next;
            c->database += next == 0;
            v.budget -= v.budget > 0;
        }
    }
    return c->is_running;
}

static void free_dead_nodes(struct store *store)
{
    while (nodes_free_dead(&store->nodes, STORE_GIVE_BACK_NODES)) {
        (void)pause_after(store, PAUSE_EVERY / 4);
    }
}

void compaction_free_garbage(struct store *store)
{
    free_dead_nodes(store);
    pause_give_back(store, SIZE_MAX / 2);
}

void compaction_run_pass(struct store *store)
{
    end_pass(store); /* a pass that was running has missed some of the holes */
    store->local.compaction.is_running = true;
    while (compaction_step(store)) {
        (void)pause_after(store, PAUSE_EVERY);
    }
    compaction_free_garbage(store);
}

static int64_t slack_bytes(const struct store *store)
{
    return (int64_t)total(store, memory_mapped) - (int64_t)keyspace_resident_bytes(store, store_charged_memory(store));
}

static void pay_for_holes(struct store *store, size_t bytes)
{
    struct compaction *c = &store->local.compaction;
    const size_t goal = total(store, memory_visited) + bytes * VISITS_PER_HOLE;

    c->added_bytes += c->is_running ? bytes : 0;
    free_dead_nodes(store);
    /* A pass that was running has missed some of the holes. */
    for (unsigned passes = c->is_running ? 2 : 1; passes > 0; passes--) {
        store_plan_compaction(store, false);
        while (total(store, memory_visited) < goal && compaction_step(store)) {
            (void)pause_after(store, PAUSE_EVERY);
        }
    }
    pause_give_back(store, bytes * VISITS_PER_HOLE);
    c->slack_bytes = slack_bytes(store);
}

__attribute__((noinline)) static void bound_holes(struct store *store)
{
    struct compaction *c = &store->local.compaction;
    const int64_t added = slack_bytes(store) - c->slack_bytes;

    if (added > UNPAID_BYTES_MAX) {
        pay_for_holes(store, (size_t)added);
    } else if (added < 0) {
        c->slack_bytes += added;
    }
    const uint64_t freed = store->local.cut != NULL
                               ? view_limit_deleted(store->local.cut, memory_limit(store->memory) / SNAPSHOT_PART)
                               : 0;
    if (freed > 0) {
        pay_for_holes(store, freed);
    }
}

void compaction_end_entry(struct store *store)
{
    (void)memory_give_back(store->memory, STORE_GIVE_BACK_BYTES);
    if (store->nodes.dead != NULL) {
        (void)nodes_free_dead(&store->nodes, STORE_GIVE_BACK_NODES);
    }
    if (memory_limit(store->memory) != 0) {
        bound_holes(store);
    }
}
