#include "store/keyspace/shortage/compaction.h"

#include "store/keyspace/key.h"
#include "store/keyspace/state.h"
#include "store/value/value.h"

/* Keys and leaves in one step. */
#define STEP_BLOCKS 256u
/* A pass must be able to free so much, and this part of the used bytes; a smaller one if memory is short. */
#define GAIN_BYTES_MIN ((size_t)2 * 1024 * 1024)
#define GAIN_PART 4u
#define GAIN_PART_SHORT 16u
/* While the used bytes fall by this part from one plan to the next, a pass would move what is about to be deleted. */
#define SHRINKING_PART 1024u

void store_plan_compaction(struct store *store, bool is_short)
{
    struct compaction *c = &store->compaction;
    const size_t used = memory_used(store->memory), scattered = memory_scattered(store->memory);
    const bool shrinks = used + used / SHRINKING_PART < c->used_bytes;

    c->used_bytes = used;
    /* A snapshot shares trees, which a pass must leave alone. What it held is worth another try. */
    c->left_bytes = store->cut != NULL ? 0 : scattered < c->left_bytes ? scattered : c->left_bytes;
    const size_t gain = scattered - c->left_bytes;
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

/* False: the budget has ended before the collection. */
static bool gather_collection(struct store *store, struct key *key, unsigned *budget)
{
    struct compaction *c = &store->compaction;
    struct large *large = key_large(key);

    if (large != NULL && large->owners == 1) {
        struct node **const roots[] = {&large->tree.root, &large->index.root, &large->map.root.node};
        for (; c->tree < sizeof roots / sizeof roots[0]; c->tree++) {
            if (!nodes_gather(&store->nodes, roots[c->tree], &c->walk, budget)) {
                return false;
            }
        }
        memory_gather(store->memory, large, sizeof *large, move_large, key);
    }
    c->tree = 0;
    return true;
}

/* The keys at one cursor. */
struct visit {
    struct store *store;
    unsigned budget;
    uint64_t n; /* met so far */
};

static void gather_key(void *ctx, struct key *key)
{
    struct visit *v = ctx;
    struct compaction *c = &v->store->compaction;
    struct key_view view;

    if (v->n++ != c->key || v->budget == 0 || !gather_collection(v->store, key, &v->budget)) {
        return;
    }
    key_view(key, &view);
    memory_gather(v->store->memory, key, view.bytes, keyspace_move_block, v->store);
    c->key++;
    v->budget -= v->budget > 0;
}

bool compaction_step(struct store *store)
{
    struct compaction *c = &store->compaction;
    struct visit v = {.store = store, .budget = STEP_BLOCKS};

    while (c->is_running && v.budget > 0) {
        if (c->database >= store->n_databases) {
            *c = (struct compaction){.used_bytes = c->used_bytes, .left_bytes = memory_scattered(store->memory)};
            break;
        }
        v.n = 0;
        database_select(store, c->database);
        const uint64_t next = store->table.n_keys > 0 ? table_scan(&store->table, c->cursor, gather_key, &v) : 0;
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
