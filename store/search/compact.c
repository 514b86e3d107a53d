/* The part of a compaction pass that walks the indexes. */
#include "store/keyspace/state.h"
#include "store/search/catalog.h"
#include "store/search/hooks.h"

uint64_t search_sum_memory(const struct store *store, size_t (*measure)(const struct memory *))
{
    uint64_t sum = 0;
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct memory *memory = store->local.search->indexes[i]->content.nodes.memory;
        sum += memory != NULL ? measure(memory) : 0;
    }
    return sum;
}

/* `ctx` is the address of the only pointer to the block. */
static void move_cb(void *ctx, enum memory_kind kind, void *to, void *from, size_t bytes)
{
    (void)kind;
    memcpy(to, from, bytes);
    memcpy(ctx, &to, sizeof to);
}

static unsigned compact_document(struct search_index *index, uint32_t id)
{
    struct search_index_data *c = &index->content;
    if (c->records[id] == NULL) {
        return 1;
    }
    unsigned cost = memory_defrag_block(c->nodes.memory, MEMORY_FIXED, arg_span(c->records[id], c->records[id]->bytes),
                                        move_cb, &c->records[id]);
    if (c->records[id]->n_words > 0) {
        cost += memory_defrag_block(c->nodes.memory, MEMORY_FIXED, texts_block(&c->texts, id), move_cb,
                                    (void *)&c->texts.blocks[id]);
    }
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        if (c->vectors[i] != NULL && c->vectors[i][id].iov_len > 0) {
            cost += memory_defrag_block(c->nodes.memory, MEMORY_FIXED, c->vectors[i][id], move_cb,
                                        &c->vectors[i][id].iov_base);
        }
    }
    return cost;
}

/* Continues to compact an index. Returns true if it is done, and false if the budget has run out first. */
static bool compact_index(struct search_index *index, struct compaction *pass, unsigned *budget)
{
    struct search_index_data *c = &index->content;
    struct node **const roots[] = {&c->names.root, &c->terms.root, &c->deadlines.root, &c->texts.dictionary.terms.root};

    for (; pass->tree < sizeof roots / sizeof *roots; pass->tree++) {
        if (!nodes_compact(&c->nodes, roots[pass->tree], &pass->walk, budget)) {
            return false;
        }
    }
    const uint64_t end = (uint64_t)c->n_ids + dictionary_end(&c->texts.dictionary) - 1;
    for (; *budget > 0 && pass->key < end; pass->key++) {
        const unsigned cost = pass->key < c->n_ids ? compact_document(index, (uint32_t)pass->key)
                                                   : dictionary_compact(&c->texts.dictionary, c->nodes.memory,
                                                                        (uint32_t)(pass->key - c->n_ids) + 1, move_cb);
        *budget -= cost < *budget ? cost : *budget;
    }
    return pass->key >= end;
}

bool search_compact(struct store *store, unsigned budget)
{
    struct compaction *pass = &store->local.compaction;

    for (; store->local.search != NULL && pass->index < store->local.search->n; pass->index++) {
        struct search_index *index = store->local.search->indexes[pass->index];
        struct memory *memory = index->content.nodes.memory;
        if (memory != NULL &&
            (!compact_index(index, pass, &budget) || memory_give_back(memory, STORE_GIVE_BACK_BYTES))) {
            return false;
        }
        pass->key = pass->tree = 0;
    }
    return true;
}
