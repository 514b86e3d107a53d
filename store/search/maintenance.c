#include "store/search/maintenance.h"

#include "store/search/backfill.h"
#include "store/search/hooks.h"
#include "store/search/pending.h"

#define KEPT_IDS 1024u
/* An allocation above 1/URGENT_PART of the limit may need the memory of dropped graphs, so it frees them at once. */
#define URGENT_PART 16u

void store_search_set_spawn(struct store *store, store_search_spawn *spawn)
{
    store->local.search_spawn = spawn;
}

/* An index that has lost all its documents frees its arrays, too. */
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
    for (unsigned k = 0; k < index->definition.n_fields && store->local.search_spawn != NULL; k++) {
        const struct search_field *field = &index->definition.fields[k];
        if (field->is_hnsw) {
            room = graph_tick(&index->content.graphs[k], field, (uint64_t)query_budget_ns(store), room,
                              store->local.search_spawn);
        }
    }
    return room;
}

static uint64_t tick_successors(struct store *store, struct search_index *index, uint64_t room)
{
    for (unsigned k = 0; k < index->definition.n_fields; k++) {
        const struct search_field *field = &index->definition.fields[k];
        if (field->is_hnsw) {
            room = graph_tick_successor(&index->content.graphs[k], field, room, store->local.search_spawn);
        }
    }
    return room;
}

static void feed_graphs(struct search_index *index)
{
    for (unsigned k = 0; k < index->definition.n_fields; k++) {
        graph_feed(&index->content.graphs[k], &index->definition.fields[k], index->content.vectors[k]);
    }
}

/* Graphs are not charged, so they never make a write fail. They share the free memory, until data needs it. */
static uint64_t memory_for_graphs(const struct store *store, uint64_t block_bytes)
{
    const uint64_t charged = store_charged_memory(store) + block_bytes, peak = store->local.search->peak_bytes;
    const uint64_t limit = peak != 0 ? peak : store->local.search_limit_bytes;
    return limit == 0 ? UINT64_MAX : limit > charged ? limit - charged : 0;
}

static void fit_builds(struct search_catalog *catalog, bool are_successors, struct graph_budget *room)
{
    for (unsigned i = 0; i < catalog->n; i++) {
        struct search_index *index = catalog->indexes[i];
        for (unsigned k = 0; k < index->definition.n_fields; k++) {
            const struct search_field *field = &index->definition.fields[k];
            struct graph *g = &index->content.graphs[k];
            if (!graph_fit(g, are_successors ? &g->successor : &g->searched, field, room) && !are_successors) {
                search_fail(&catalog->warning,
                            "no memory to spare for the graph of the field %.*s of the index %.*s, so KNN queries "
                            "scan. Delete keys, or raise maxmemory",
                            SEARCH_QUOTED(field->name), SEARCH_QUOTED(search_index_name(index)));
            }
        }
    }
}

static void fit_graphs(struct store *store, uint64_t block_bytes)
{
    const uint64_t all = memory_for_graphs(store, block_bytes);
    struct graph_budget room = {all, block_bytes > store->local.search_limit_bytes / URGENT_PART};

    fit_builds(store->local.search, false, &room);
    fit_builds(store->local.search, true, &room);
    store->local.search->graph_bytes = all - room.bytes;
}

void search_free_graphs_for(struct store *store, uint64_t bytes)
{
    const uint64_t taken = store->local.search != NULL ? store->local.search->graph_bytes : 0;

    if (taken > 0 && taken > memory_for_graphs(store, bytes)) {
        fit_graphs(store, bytes);
    }
}

void search_maintenance(struct store *store)
{
    uint64_t room = memory_for_graphs(store, 0);

    store->local.search->lasting_bytes = 0;
    pending_tick(store->local.search);
    for (unsigned i = 0; i < store->local.search->n; i++) {
        if (store->local.search->indexes[i]->state == SEARCH_DISCARDED) {
            search_backfill_check_memory(store, store->local.search->indexes[i]);
        }
        give_back(store, store->local.search->indexes[i]);
        room = tick_graphs(store, store->local.search->indexes[i], room);
    }
    for (unsigned i = 0; i < store->local.search->n; i++) {
        room = tick_successors(store, store->local.search->indexes[i], room);
    }
    fit_graphs(store, 0);
    for (unsigned i = 0; i < store->local.search->n; i++) {
        feed_graphs(store->local.search->indexes[i]);
    }
}
