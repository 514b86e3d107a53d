/* Inside store/search/: hnswlib's graph, for C. One thread at a time. */
#ifndef LOCKSTEP_STORE_SEARCH_GRAPH_HNSW_H
#define LOCKSTEP_STORE_SEARCH_GRAPH_HNSW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct hnsw;

struct hnsw_config {
    float (*kernel)(const float *a, const float *b, size_t stride, const float *ahead); /* as in distance.h */
    size_t stride, m, ef_construction;
};

/* Returns a new graph, or NULL if memory is exhausted. */
struct hnsw *hnsw_new(const struct hnsw_config *config);
void hnsw_free(struct hnsw *hnsw);
enum hnsw_result : uint8_t {
    HNSW_PUT,
    HNSW_LEFT_OUT, /* the graph has this vector several times already */
    HNSW_FAILED    /* out of memory, and the graph can only be freed */
};
/* Adds a copy of the vector, replacing any vector with this id. */
enum hnsw_result hnsw_put(struct hnsw *hnsw, uint32_t id, const float *vector);
/* Writes the ids of up to `n` near vectors, the nearest first, and returns their number. `n` is the search's ef. */
size_t hnsw_search(const struct hnsw *hnsw, const float *vector, size_t n, uint32_t *ids);

#ifdef __cplusplus
}
#endif

#endif
