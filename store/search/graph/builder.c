#include "store/search/graph/builder.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

struct builder {
    struct hnsw_config config;
    store_search_spawn *spawn;
    struct hnsw *graph; /* NULL before the first vector */
    struct builder_batch batch;
    atomic_bool has_failed;
    /* The mutex is held only to change the flags below. The builder owns the graph while it inserts. The store's thread
     * owns the graph while it has asked for it and the builder is not inserting. */
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool is_running, inserts, is_wanted, is_closed;
};

struct builder *builder_new(const struct hnsw_config *config, store_search_spawn *spawn)
{
    struct builder *b = malloc(sizeof *b);

    if (b != NULL) {
        *b = (struct builder){
            .config = *config, .spawn = spawn, .mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    }
    return b;
}

static void *free_cb(void *ctx)
{
    struct builder *b = ctx;

    hnsw_free(b->graph);
    buffer_fini(&b->batch.ids);
    buffer_fini(&b->batch.vectors);
    (void)pthread_cond_destroy(&b->changed);
    (void)pthread_mutex_destroy(&b->mutex);
    free(b);
    return NULL;
}

/* Sets one flag, and returns another. */
static bool exchange(struct builder *b, bool *flag, bool value, const bool *other)
{
    (void)pthread_mutex_lock(&b->mutex);
    *flag = value;
    const bool result = *other;
    (void)pthread_cond_broadcast(&b->changed);
    (void)pthread_mutex_unlock(&b->mutex);
    return result;
}

static bool begin_insertion(struct builder *b)
{
    (void)pthread_mutex_lock(&b->mutex);
    while (b->is_wanted && !b->is_closed) {
        (void)pthread_cond_wait(&b->changed, &b->mutex);
    }
    const bool inserts = b->inserts = !b->is_closed;
    (void)pthread_mutex_unlock(&b->mutex);
    return inserts;
}

static void *insert_cb(void *ctx)
{
    struct builder *b = ctx;
    uint32_t *ids = (void *)b->batch.ids.data;
    const float *vectors = (void *)b->batch.vectors.data;

    for (size_t i = 0; i < b->batch.ids.len / sizeof *ids && !b->has_failed && begin_insertion(b); i++) {
        b->graph = b->graph != NULL ? b->graph : hnsw_new(&b->config);
        const enum hnsw_result result =
            b->graph != NULL ? hnsw_put(b->graph, ids[i], vectors + i * b->config.stride) : HNSW_FAILED;
        b->has_failed = result == HNSW_FAILED;
        ids[i] = result == HNSW_PUT ? ids[i] : BUILDER_LEFT_OUT;
        (void)exchange(b, &b->inserts, false, &b->inserts);
    }
    return exchange(b, &b->is_running, false, &b->is_closed) ? free_cb(b) : NULL;
}

void builder_free_graph(struct builder *b)
{
    (void)builder_lock(b, true);
    hnsw_free(b->graph);
    b->graph = NULL;
}

void builder_close(struct builder *b)
{
    if (!exchange(b, &b->is_closed, true, &b->is_running) && !b->spawn(free_cb, b)) {
        (void)free_cb(b);
    }
}

struct builder_batch *builder_idle_batch(struct builder *b)
{
    (void)pthread_mutex_lock(&b->mutex);
    const bool is_idle = !b->is_running && !b->has_failed;
    (void)pthread_mutex_unlock(&b->mutex);
    return is_idle ? &b->batch : NULL;
}

void builder_start(struct builder *b)
{
    b->is_running = true;
    b->is_wanted = false;
    if (!b->spawn(insert_cb, b)) {
        b->is_running = false;
        b->has_failed = true;
    }
}

bool builder_has_failed(const struct builder *b)
{
    return b->has_failed;
}

bool builder_lock(struct builder *b, bool waits)
{
    (void)pthread_mutex_lock(&b->mutex);
    b->is_wanted = true;
    while (waits && b->inserts) {
        (void)pthread_cond_wait(&b->changed, &b->mutex);
    }
    const bool is_locked = !b->inserts;
    (void)pthread_mutex_unlock(&b->mutex);
    return is_locked;
}

size_t builder_search(const struct builder *b, const float *vector, size_t n, uint32_t *ids)
{
    return b->graph != NULL && !b->has_failed ? hnsw_search(b->graph, vector, n, ids) : 0;
}

void builder_unlock(struct builder *b)
{
    (void)exchange(b, &b->is_wanted, false, &b->is_wanted);
}
