#include "store/search/aggregate/work.h"

#define POOL_BYTES_MAX ((size_t)64 * 1024 * 1024)

bool agg_spend(struct agg_work *w, uint64_t ns)
{
    if (w->query != NULL) {
        if (query_spend(w->query, ns) && w->coroutine != NULL && !query_goes_on(w->query)) {
            coroutine_pause(w->coroutine);
        }
        return search_ok(w->error);
    }
    w->budget_ns -= (int64_t)ns;
    if (w->budget_ns < 0) {
        search_fail(w->error, "ERR merging the results exceeds the work budget: ask for fewer rows or groups");
    }
    return search_ok(w->error);
}

static bool reserve(const struct agg_work *w, const struct agg_pool *pool, size_t bytes)
{
    const struct store *store = w->query != NULL ? w->query->store : NULL;

    return store == NULL || store->search_reserve == NULL ||
           store->search_reserve(store->search_reserve_ctx, pool->bytes - bytes, bytes);
}

void *agg_alloc(struct agg_work *w, struct agg_pool *pool, size_t bytes)
{
    pool->bytes += bytes + sizeof(void *);
    if (pool->bytes > POOL_BYTES_MAX && !w->has_no_ceiling) {
        search_fail(w->error, "ERR a step of the aggregation exceeds 64 MiB: load fewer fields, or use LIMIT");
    }
    void *memory =
        agg_spend(w, 10 + bytes / 2) && reserve(w, pool, bytes) ? arena_try_alloc(&pool->arena, bytes) : NULL;
    if (memory == NULL) {
        search_fail(w->error, QUERY_NO_MEMORY);
    }
    return memory;
}

void agg_pool_clear(struct agg_pool *pool)
{
    arena_fini(&pool->arena);
    *pool = (struct agg_pool){0};
}
