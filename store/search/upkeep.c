#include "store/search/upkeep.h"

#include "store/search/pending.h"

#define KEPT_IDS 1024u

void store_search_set_spawn(struct store *store, store_search_spawn *spawn)
{
    store->search_spawn = spawn;
}

/* An index that has lost all its documents gives back its arrays, too. */
static void give_back(struct store *store, struct search_index *index)
{
    search_index_sweep(index, 0);
    if (index->state == SEARCH_READY && index->content.names.count == 0 && index->content.n_ids > KEPT_IDS) {
        search_index_clear(index, store->memory);
        index->state = SEARCH_READY;
    }
}

/* Graphs are not charged, so they never cost a write its room. They share what is left, and go when that is needed. */
void search_upkeep(struct store *store)
{
    const uint64_t charged = store_charged_memory(store), limit = store->search_limit_bytes;
    uint64_t room = limit == 0 ? UINT64_MAX : limit > charged ? limit - charged : 0;

    pending_tick(store->search);
    for (unsigned i = 0; i < store->search->n; i++) {
        struct search_index *index = store->search->indexes[i];
        give_back(store, index);
        for (unsigned k = 0; k < index->definition.n_fields && store->search_spawn != NULL; k++) {
            const struct search_field *field = &index->definition.fields[k];
            struct graph *graph = &index->content.graphs[k];
            if (field->is_hnsw) {
                graph_tick(graph, field, (uint64_t)query_budget_ns(store), room, store->search_spawn);
                graph_feed(graph, field, index->content.vectors[k]);
                const uint64_t bytes = graph_bytes(graph, field);
                room -= bytes < room ? bytes : room;
            }
        }
    }
}
