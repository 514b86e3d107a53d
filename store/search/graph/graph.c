#include "store/search/graph/graph.h"

/* Definitions allow any values. These bound the time of one insertion, for which a search may wait. */
#define LINKS_MIN 8u
#define LINKS_MAX 64u
#define EF_CONSTRUCTION_MAX 512u
#define BATCH_BYTES ((size_t)2 * 1024 * 1024)
#define BATCH_IDS_MAX 4096u
#define NODE_BYTES 168u /* for locks, labels, upper layers and the count of copies */
#define FIXED_BYTES (UINT64_C(6) * 1024 * 1024)
#define REST_TICKS 600u

unsigned graph_links(const struct search_field *field)
{
    return field->m < LINKS_MIN ? LINKS_MIN : field->m < LINKS_MAX ? field->m : LINKS_MAX;
}

uint64_t graph_bytes(const struct search_field *field, uint64_t n)
{
    return n == 0 ? 0
                  : FIXED_BYTES + n * (NODE_BYTES + distance_stride(field) * sizeof(float) +
                                       2 * sizeof(uint32_t) * graph_links(field));
}

void graph_note(struct graph *g, uint32_t id, bool has_vector)
{
    g->n_present += (uint32_t)has_vector - id_set_has(&g->present, id);
    (void)id_set_put(&g->present, id, has_vector);
    if (g->builder != NULL) {
        g->n_replaced += has_vector && id_set_has(&g->nodes, id);
        (void)id_set_put(&g->current, id, false);
        (void)id_set_put(&g->unsent, id, true);
    }
}

static uint64_t count_nodes_to_move(const struct graph *g)
{
    uint64_t n = 0;

    for (uint32_t id = 0; id < g->nodes.n_pages * ID_PAGE_IDS; id += 64) {
        n += (uint64_t)__builtin_popcountll(id_set_word(&g->nodes, id) & id_set_word(&g->unsent, id) &
                                            id_set_word(&g->present, id));
    }
    return n;
}

/* Moving a node costs ten insertions or more, so a new graph is ready much sooner than a quarter of the nodes is moved.
 * But while vectors are replaced faster than the builder takes them, a new graph would fall behind as well. */
static bool pays_to_build_anew(const struct graph *g, const struct builder_batch *last)
{
    return g->n_replaced < last->ids.len / sizeof(uint32_t) && count_nodes_to_move(g) > g->n_present / 4;
}

/* Returns ID_NONE if all are sent. */
static uint32_t take_unsent(struct graph *g)
{
    uint32_t id = id_set_next(&g->unsent, g->next_id);

    id = id != ID_NONE ? id : id_set_next(&g->unsent, 0);
    g->next_id = id != ID_NONE ? id + 1 : 0;
    if (id != ID_NONE) {
        (void)id_set_put(&g->unsent, id, false);
    }
    return id;
}

/* A document that has changed since it was sent is unsent again. One with several vectors stays out of the graph. */
void graph_feed(struct graph *g, const struct search_field *field, const struct iovec *column)
{
    struct builder_batch *batch = g->builder != NULL ? builder_idle_batch(g->builder) : NULL;

    if (batch == NULL) {
        return;
    }
    for (struct reader r = reader_of(buffer_bytes(&batch->ids)); reader_has_more(&r);) {
        const uint32_t id = (uint32_t)take_fixed(&r, sizeof id);
        if (id != BUILDER_LEFT_OUT) {
            g->n_nodes += !id_set_has(&g->nodes, id);
            (void)id_set_put(&g->nodes, id, true);
            (void)id_set_put(&g->current, id, !id_set_has(&g->unsent, id));
        }
    }
    g->is_outdated = pays_to_build_anew(g, batch);
    g->n_replaced = batch->ids.len = batch->vectors.len = 0;
    for (unsigned n = 0; !g->is_outdated && n < BATCH_IDS_MAX && batch->vectors.len < BATCH_BYTES; n++) {
        const uint32_t id = take_unsent(g);
        if (id == ID_NONE) {
            break;
        }
        if (column[id].iov_len == distance_stride(field) * sizeof(float)) {
            buffer_add_fixed(&batch->ids, id, sizeof id);
            buffer_add(&batch->vectors, column[id]);
        }
    }
    if (batch->ids.len > 0) {
        builder_start(g->builder);
    }
}

static void drop(struct graph *g)
{
    if (g->builder != NULL) {
        builder_close(g->builder);
    }
    g->builder = NULL;
    g->n_nodes = g->next_id = 0;
    g->is_outdated = false;
    id_set_fini(&g->current);
    id_set_fini(&g->unsent);
    id_set_fini(&g->nodes);
}

static void begin(struct graph *g, const struct search_field *field, store_search_spawn *spawn)
{
    const struct hnsw_config config = {distance_kernel_at(field->metric, 0), distance_stride(field), graph_links(field),
                                       field->ef_construction < EF_CONSTRUCTION_MAX ? field->ef_construction
                                                                                    : EF_CONSTRUCTION_MAX};

    g->builder = builder_new(&config, spawn);
    for (uint32_t i = 0; g->builder != NULL && i < g->present.n_pages; i++) {
        if (g->present.pages[i] != NULL) {
            *id_set_make_page(&g->unsent, i * ID_PAGE_IDS) = *g->present.pages[i];
        }
    }
}

/* The margins keep a field at a limit from being built again and again. A graph of mostly deleted vectors is built
 * anew. */
void graph_tick(struct graph *g, const struct search_field *field, uint64_t budget_ns, uint64_t room_bytes,
                store_search_spawn *spawn)
{
    const uint64_t scan_ns = g->n_present * distance_ns(distance_stride(field));
    const uint64_t bytes = graph_bytes(field, g->n_present > g->n_nodes ? g->n_present : g->n_nodes);

    if (g->builder == NULL) {
        g->rest_ticks -= g->rest_ticks > 0;
        if (g->rest_ticks == 0 && scan_ns > budget_ns && bytes + bytes / 4 <= room_bytes) {
            begin(g, field, spawn);
        }
    } else if (builder_has_failed(g->builder) || bytes > room_bytes) {
        g->rest_ticks = REST_TICKS;
        drop(g);
    } else if (scan_ns < budget_ns / 2 || g->n_present < g->n_nodes / 3) {
        drop(g);
    } else if (g->is_outdated) {
        drop(g);
        begin(g, field, spawn);
    } else {
        builder_unlock(g->builder); /* the query that has asked for it may be gone */
    }
}

void graph_fini(struct graph *g)
{
    drop(g);
    id_set_fini(&g->present);
}
