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

static uint64_t tick_graphs(struct store *store, struct search_index *index, uint64_t room)
{
    for (unsigned k = 0; k < index->definition.n_fields && store->search_spawn != NULL; k++) {
        const struct search_field *field = &index->definition.fields[k];
        if (field->is_hnsw) {
            room = graph_tick(&index->content.graphs[k], field, (uint64_t)query_budget_ns(store), room,
                              store->search_spawn);
        }
    }
    return room;
}

static uint64_t feed_graphs(struct store *store, struct search_index *index, uint64_t room)
{
    for (unsigned k = 0; k < index->definition.n_fields; k++) {
        const struct search_field *field = &index->definition.fields[k];
        if (field->is_hnsw) {
            room = graph_tick_successor(&index->content.graphs[k], field, room, store->search_spawn);
            graph_feed(&index->content.graphs[k], field, index->content.vectors[k]);
        }
    }
    return room;
}

/* Graphs are not charged, so they never cost a write its room. They share what is left, and go when that is needed. */
void search_upkeep(struct store *store)
{
    const uint64_t charged = store_charged_memory(store), limit = store->search_limit_bytes;
    uint64_t room = limit == 0 ? UINT64_MAX : limit > charged ? limit - charged : 0;

    pending_tick(store->search);
    for (unsigned i = 0; i < store->search->n; i++) {
        give_back(store, store->search->indexes[i]);
        room = tick_graphs(store, store->search->indexes[i], room);
    }
    for (unsigned i = 0; i < store->search->n; i++) {
        room = feed_graphs(store, store->search->indexes[i], room);
    }
}
