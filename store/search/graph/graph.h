/* Inside store/search/: which vectors of an HNSW field its graph has. The graph is an optional accelerator: it lags
 * behind the writes, keeps deleted vectors, and exists only while it pays and memory is to spare. */
#ifndef LOCKSTEP_STORE_SEARCH_GRAPH_GRAPH_H
#define LOCKSTEP_STORE_SEARCH_GRAPH_GRAPH_H

#include "store/search/distance.h"
#include "store/search/graph/builder.h"
#include "store/search/index/id_set.h"

struct graph_build {
    /* public, read only */
    struct builder *builder; /* NULL: there is no graph */
    struct id_set current;   /* documents whose one vector is in the graph */
    uint32_t n_nodes;
    /* private */
    struct id_set unsent, nodes;
    uint32_t next_id;    /* to send: ids take turns, however often some of them change */
    unsigned rest_ticks; /* after a failure */
};

/* All zero: no document has a vector. */
struct graph {
    /* public, read only */
    struct id_set present; /* documents with a vector */
    uint32_t n_present;
    struct graph_build searched;
    struct graph_build successor; /* while it is built, the searched graph gets no vectors */
};

struct graph_room {
    uint64_t bytes;
    bool is_urgent; /* a graph that doesn't fit is freed at once, not by another thread */
};

/* The vectors of a document have changed. */
void graph_note(struct graph *graph, uint32_t id, bool has_vector);
/* Hands the next vectors of the field's column to the builder, if that is idle. */
void graph_feed(struct graph *graph, const struct search_field *field, const struct iovec *column);
/* Every 100 ms or so: begins or drops the graph. An exact scan may take `budget_ns`, and a new graph `room_bytes`.
 * Returns the room that is left. */
uint64_t graph_tick(struct graph *graph, const struct search_field *field, uint64_t budget_ns, uint64_t room_bytes,
                    store_search_spawn *spawn);
/* The same for the successor, with the room that the searched graphs of all fields have left. */
uint64_t graph_tick_successor(struct graph *graph, const struct search_field *field, uint64_t room_bytes,
                              store_search_spawn *spawn);
/* Takes the final size of one of the graph's builds from the room. False: it had failed or did not fit, and is dropped.
 */
bool graph_fit(const struct graph *graph, struct graph_build *build, const struct search_field *field,
               struct graph_room *room);
/* An estimate. */
uint64_t graph_bytes(const struct graph *graph, const struct search_field *field);
/* The links of a node, on its upper layers. */
unsigned graph_links(const struct search_field *field);
void graph_fini(struct graph *graph);

#endif
