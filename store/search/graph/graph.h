/* Inside store/search/: which vectors of an HNSW field its graph has. The graph is an optional accelerator: it lags
 * behind the writes, keeps deleted vectors, and exists only while it saves time and memory is free. */
#ifndef LOCKSTEP_STORE_SEARCH_GRAPH_GRAPH_H
#define LOCKSTEP_STORE_SEARCH_GRAPH_GRAPH_H

#include "store/search/distance.h"
#include "store/search/graph/builder.h"
#include "store/search/index/id_set.h"

struct graph_build {
    /* public, read only */
    struct builder *builder; /* the graph's builder, or NULL if there is no graph */
    struct id_set current;   /* documents whose one vector is in the graph */
    uint32_t n_nodes;
    /* private */
    struct id_set unsent, nodes;
    uint32_t next_id;    /* the next id to send: round-robin, however often some ids change */
    unsigned rest_ticks; /* the ticks to wait after a failure */
};

/* In a zeroed struct, no document has a vector. */
struct graph {
    /* public, read only */
    struct id_set present; /* documents with a vector */
    uint32_t n_present;
    struct graph_build searched;
    struct graph_build successor; /* while the successor is built, `searched` gets no vectors */
};

struct graph_budget {
    uint64_t bytes;
    bool is_urgent; /* a graph that doesn't fit is freed at once, not by another thread */
};

/* Reports that the vectors of a document have changed. */
void graph_note(struct graph *graph, uint32_t id, bool has_vector);
/* Hands the next vectors of the field's column to the builder, if that is idle. */
void graph_feed(struct graph *graph, const struct search_field *field, const struct iovec *column);
/* Call about every 100 ms to start or drop the graph. An exact scan may take `budget_ns`, and a new graph
 * `available_bytes`. Returns the bytes that are left. */
uint64_t graph_tick(struct graph *graph, const struct search_field *field, uint64_t budget_ns, uint64_t available_bytes,
                    store_search_spawn *spawn);
/* As graph_tick, for the successor, with the memory that the searched graphs of all fields have left over. */
uint64_t graph_tick_successor(struct graph *graph, const struct search_field *field, uint64_t available_bytes,
                              store_search_spawn *spawn);
/* Subtracts the final size of a build from `room`. Drops the build and returns false if it failed or does not fit. */
bool graph_fit(const struct graph *graph, struct graph_build *build, const struct search_field *field,
               struct graph_budget *room);
/* An estimate of the graph's memory. */
uint64_t graph_bytes(const struct graph *graph, const struct search_field *field);
/* Returns the number of links that a node has on the upper layers (M in HNSW). */
unsigned graph_links(const struct search_field *field);
void graph_fini(struct graph *graph);

#endif
