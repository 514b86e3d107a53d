/* A graph gets a successor when two thirds of its vectors are deleted, or a quarter waits to be replaced. It serves
 * queries until the successor has all its current vectors. Replacing a vector in place costs ten insertions or more,
 * as hnswlib links the node's old neighbours again. Without that repair, searches miss a vector once most of its
 * neighbours are replaced. */
#include "store/search/graph/graph.h"

/* A definition may give any parameters. These limits bound the time of one insertion, for which a search may wait. */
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

static uint64_t bytes_for(const struct search_field *field, uint64_t n)
{
    return n == 0 ? 0
                  : FIXED_BYTES + n * (NODE_BYTES + distance_stride(field) * sizeof(float) +
                                       2 * sizeof(uint32_t) * graph_links(field));
}

uint64_t graph_bytes(const struct graph *g, const struct search_field *field)
{
    return bytes_for(field, g->searched.n_nodes) + bytes_for(field, g->successor.n_nodes);
}

static void note(struct graph_build *b, uint32_t id)
{
    if (b->builder != NULL) {
        (void)id_set_put(&b->current, id, false);
        (void)id_set_put(&b->unsent, id, true);
    }
}

void graph_note(struct graph *g, uint32_t id, bool has_vector)
{
    g->n_present += (uint32_t)has_vector - id_set_has(&g->present, id);
    (void)id_set_put(&g->present, id, has_vector);
    note(&g->searched, id);
    note(&g->successor, id);
}

static void drop(struct graph_build *b)
{
    if (b->builder != NULL) {
        builder_close(b->builder);
    }
    id_set_fini(&b->current);
    id_set_fini(&b->unsent);
    id_set_fini(&b->nodes);
    *b = (struct graph_build){.rest_ticks = b->rest_ticks};
}

/* Records the nodes of a finished batch, and returns the batch emptied, or NULL while it is still being inserted. A
 * document that has changed meanwhile is not marked as current. */
static struct builder_batch *collect(struct graph_build *b)
{
    struct builder_batch *batch = b->builder != NULL ? builder_idle_batch(b->builder) : NULL;

    if (batch == NULL) {
        return NULL;
    }
    for (struct reader r = reader_of(buffer_bytes(&batch->ids)); reader_has_more(&r);) {
        const uint32_t id = (uint32_t)take_fixed(&r, sizeof id);
        if (id != BUILDER_LEFT_OUT) {
            b->n_nodes += !id_set_has(&b->nodes, id);
            (void)id_set_put(&b->nodes, id, true);
            (void)id_set_put(&b->current, id, !id_set_has(&b->unsent, id));
        }
    }
    batch->ids.len = batch->vectors.len = 0;
    return batch;
}

static uint32_t next_unsent(const struct graph_build *b)
{
    const uint32_t id = id_set_next(&b->unsent, b->next_id);
    return id != ID_NONE ? id : id_set_next(&b->unsent, 0);
}

/* Sends the next unsent vectors to the builder. A document with several vectors stays out of the graph. */
static void send_batch(struct graph_build *b, struct builder_batch *batch, size_t vector_bytes,
                       const struct iovec *column)
{
    uint32_t id = next_unsent(b);

    for (unsigned n = 0; id != ID_NONE && n < BATCH_IDS_MAX && batch->vectors.len < BATCH_BYTES;
         n++, id = id_set_next(&b->unsent, id)) {
        (void)id_set_put(&b->unsent, id, false);
        if (column[id].iov_len == vector_bytes) {
            buffer_add_fixed(&batch->ids, id, sizeof id);
            buffer_add(&batch->vectors, column[id]);
        }
    }
    b->next_id = id;
    if (batch->ids.len > 0) {
        builder_start(b->builder);
    }
}

/* A successor takes over when it has every current vector of the searched graph, so no query has more to scan. */
void graph_feed(struct graph *g, const struct search_field *field, const struct iovec *column)
{
    struct graph_build *fed = &g->searched;
    struct builder_batch *batch = collect(fed);

    if (batch != NULL && g->successor.builder != NULL) {
        fed = &g->successor;
        batch = collect(fed);
        if (batch != NULL && id_set_next(&g->searched.current, fed->next_id) == ID_NONE) {
            drop(&g->searched);
            g->searched = g->successor;
            g->successor = (struct graph_build){0};
            fed = &g->searched;
        }
    }
    if (batch != NULL) {
        send_batch(fed, batch, distance_stride(field) * sizeof(float), column);
    }
}

static void begin(struct graph_build *b, const struct id_set *present, const struct search_field *field,
                  store_search_spawn *spawn)
{
    const struct hnsw_config config = {distance_kernel_at(field->metric, 0), distance_stride(field), graph_links(field),
                                       field->ef_construction < EF_CONSTRUCTION_MAX ? field->ef_construction
                                                                                    : EF_CONSTRUCTION_MAX};

    b->builder = builder_new(&config, spawn);
    for (uint32_t i = 0; b->builder != NULL && i < present->n_pages; i++) {
        if (present->pages[i] != NULL) {
            *id_set_make_page(&b->unsent, i * ID_PAGE_IDS) = *present->pages[i];
        }
    }
}

/* True if over a quarter of the nodes must move. A move costs ten insertions or more, so a new graph is then ready much
 * sooner. Returns false while an insertion is due next. */
static bool has_many_to_move(const struct graph *g)
{
    const struct graph_build *b = &g->searched;
    uint64_t n = 0;

    if (!id_set_has(&b->nodes, next_unsent(b))) {
        return false;
    }
    for (uint32_t id = 0; id < b->nodes.n_pages * ID_PAGE_IDS; id += 64) {
        n += (uint64_t)__builtin_popcountll(id_set_word(&b->nodes, id) & id_set_word(&b->unsent, id) &
                                            id_set_word(&g->present, id));
    }
    return n > g->n_present / 4;
}

static uint64_t bytes_when_built(const struct graph *g, const struct graph_build *b, const struct search_field *field)
{
    return b->builder != NULL ? bytes_for(field, g->n_present > b->n_nodes ? g->n_present : b->n_nodes) : 0;
}

bool graph_fit(const struct graph *g, struct graph_build *b, const struct search_field *field,
               struct graph_budget *room)
{
    if (b->builder != NULL && (builder_has_failed(b->builder) || bytes_when_built(g, b, field) > room->bytes)) {
        if (room->is_urgent) {
            builder_free_graph(b->builder);
        }
        b->rest_ticks = REST_TICKS;
        drop(b);
        return false;
    }
    room->bytes -= bytes_when_built(g, b, field);
    return true;
}

/* Returns the memory that is left for other graphs. */
static uint64_t end_tick(const struct graph *g, struct graph_build *b, const struct search_field *field,
                         uint64_t available_bytes)
{
    const uint64_t bytes = bytes_when_built(g, b, field);

    b->rest_ticks -= b->rest_ticks > 0;
    return available_bytes > bytes ? available_bytes - bytes : 0;
}

/* True if a build may begin. A margin of 25 % keeps a field at the memory limit from being built again and again. */
static bool may_begin(const struct graph *g, const struct graph_build *b, const struct search_field *field,
                      uint64_t available_bytes)
{
    const uint64_t bytes = bytes_for(field, g->n_present);
    return b->rest_ticks == 0 && bytes + bytes / 4 <= available_bytes;
}

uint64_t graph_tick(struct graph *g, const struct search_field *field, uint64_t budget_ns, uint64_t available_bytes,
                    store_search_spawn *spawn)
{
    const uint64_t scan_ns = g->n_present * distance_ns(distance_stride(field));

    if (scan_ns < budget_ns / 2) {
        drop(&g->searched);
    } else if (g->searched.builder != NULL) {
        builder_unlock(g->searched.builder); /* the query that asked for the graph may be gone */
    } else if (scan_ns > budget_ns && may_begin(g, &g->searched, field, available_bytes)) {
        begin(&g->searched, &g->present, field, spawn);
    }
    return end_tick(g, &g->searched, field, available_bytes);
}

uint64_t graph_tick_successor(struct graph *g, const struct search_field *field, uint64_t available_bytes,
                              store_search_spawn *spawn)
{
    const bool is_mostly_deleted = g->n_present < g->searched.n_nodes / 3;

    if (g->searched.builder == NULL) {
        drop(&g->successor);
    } else if (g->successor.builder == NULL) {
        if (may_begin(g, &g->successor, field, available_bytes) && (is_mostly_deleted || has_many_to_move(g))) {
            begin(&g->successor, &g->present, field, spawn);
        } else if (is_mostly_deleted) {
            drop(&g->searched);
        }
    }
    return end_tick(g, &g->successor, field, available_bytes);
}

void graph_fini(struct graph *g)
{
    drop(&g->searched);
    drop(&g->successor);
    id_set_fini(&g->present);
}
