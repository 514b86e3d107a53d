#include "store/search/query/nearest.h"

#include <stdlib.h>

#include "base/number.h"

/* The narrowest search. Clients send Redis's default of 10, which misses many of the true nearest neighbours. */
#define EF_MIN 128u
/* The time limit of a search of the graph, which can't pause. */
#define SEARCH_NS_MAX 8000000u
#define VISIT_NS 60u

const struct graph *nearest_graph(const struct query *q)
{
    const struct graph *graph = q->knn != NULL ? &q->index->content.graphs[q->knn->field->number] : NULL;
    return graph != NULL && graph->searched.builder != NULL && !q->is_exact ? graph : NULL;
}

struct counts {
    uint64_t inside, outside; /* how many matches the graph has, and how many it lacks */
};

static struct counts add_outsiders(const struct graph *graph, const struct id_set *matches, struct id_set *to)
{
    struct counts n = {0};

    for (uint32_t id = 0; id < matches->n_pages * ID_PAGE_IDS; id += 64) {
        const uint64_t all = id_set_word(matches, id), outside = all & ~id_set_word(&graph->searched.current, id);
        n.inside += all != 0 ? (uint64_t)__builtin_popcountll(all & ~outside) : 0;
        if (outside != 0) {
            n.outside += (uint64_t)__builtin_popcountll(outside);
            *id_page_word(id_set_make_page(to, id), id) = outside;
        }
    }
    return n;
}

/* Moves the matches to the front, and returns their number. */
static size_t keep_matches(const struct graph *graph, const struct id_set *matches, uint32_t *ids, size_t n)
{
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        ids[kept] = ids[i];
        kept += id_set_has(&graph->searched.current, ids[i]) && id_set_has(matches, ids[i]);
    }
    return kept;
}

/* The graph knows neither filter nor deletions, so the search is wider by the share of nodes that don't match. If much
 * fewer match near the query, the graph can't be trusted to have found the nearest of them. */
enum nearest nearest_propose(struct query *q, const struct id_set *matches, uint32_t wanted, struct id_set *to)
{
    const struct graph *graph = nearest_graph(q);
    const struct search_field *field = q->knn->field;
    const struct counts n = graph != NULL ? add_outsiders(graph, matches, to) : (struct counts){0};
    const uint64_t each_ns = distance_ns(distance_stride(field));

    if (n.inside == 0 || (n.inside + n.outside) * each_ns <= (uint64_t)query_budget_ns(q->store)) {
        return NEAREST_SCAN;
    }
    const uint64_t ef =
        max_u64(max_u64(EF_MIN, 2 * (uint64_t)wanted), q->ef_runtime > 0 ? q->ef_runtime : field->ef_runtime);
    const uint64_t width = ef * graph->searched.n_nodes / n.inside,
                   visit_ns = graph_links(field) * (VISIT_NS + each_ns);
    if (width > max_u64(SEARCH_NS_MAX / visit_ns, UINT64_C(2) * EF_MIN)) {
        return NEAREST_SCAN;
    }
    if (!builder_lock(graph->searched.builder, !q->is_sliced)) {
        return NEAREST_BUSY;
    }
    uint32_t *ids = malloc(width * sizeof *ids);
    const size_t found = ids != NULL ? keep_matches(graph, matches, ids,
                                                    builder_search(graph->searched.builder, q->knn->vector, width, ids))
                                     : 0;
    builder_unlock(graph->searched.builder);
    for (size_t i = 0; i < found && i < wanted; i++) {
        (void)id_set_put(to, ids[i], true);
    }
    free(ids);
    (void)query_spend(q, width * visit_ns);
    return found >= ef / 2 ? NEAREST_PROPOSED : NEAREST_SCAN;
}
