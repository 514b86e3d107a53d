#include "store/search/aggregate/work.h"

#include <stdlib.h>

#include "store/search/part.h"

#define EXPRESSION_BYTES_MAX ((size_t)64 * 1024 * 1024)
#define MERGE_BUDGET_NS_MIN INT64_C(100000000)
#define BLOCK_BYTES_MIN 4000u
/* Memory is reserved and zeroed in chunks of this size. */
#define CHUNK_BYTES ((size_t)256 * 1024)
#define ELEMENT_BYTES 5u /* the size of an element of a recorded reply, without its text */
#define NO_MEMORY QUERY_NO_MEMORY ": narrow it, ask for fewer groups, rows or fields, or add memory"

struct agg_block {
    struct agg_block *older;
    size_t len;
    char bytes[];
};

int64_t store_search_merge_budget_ns(const struct store *store)
{
    const int64_t ns = QUERY_SLICED_BUDGETS * query_budget_ns(store);
    return ns > MERGE_BUDGET_NS_MIN ? ns : MERGE_BUDGET_NS_MIN;
}

static void spend_on_merge(struct agg_work *w, uint64_t ns)
{
    w->spent_ns += (int64_t)ns;
    if (w->spent_ns > w->merge->budget_ns) {
        search_fail(w->error, "ERR merging the results exceeds the work budget: ask for fewer rows or groups, or "
                              "raise " STORE_SEARCH_BUDGET);
    } else if (w->spent_ns - w->paused_at_ns >= QUERY_SLICE_NS && w->merge->pause != NULL && search_ok(w->error)) {
        w->paused_at_ns = w->spent_ns;
        if (!w->merge->pause(w->merge->ctx)) {
            search_fail(w->error, QUERY_CANCELLED);
        }
    }
}

bool agg_spend(struct agg_work *w, uint64_t ns)
{
    if (w->query == NULL) {
        spend_on_merge(w, ns);
    } else if (query_spend(w->query, ns) && w->coroutine != NULL && !query_goes_on(w->query)) {
        coroutine_pause(w->coroutine);
    }
    return search_ok(w->error);
}

static bool reserve(struct agg_work *w, size_t held, size_t more)
{
    store_search_reserve *const ask = w->query != NULL ? w->query->store->local.search_reserve : w->merge->reserve;

    if (ask != NULL && !ask(w->query != NULL ? w->query->store->local.search_reserve_ctx : w->merge->ctx, held, more)) {
        search_fail(w->error, NO_MEMORY);
    }
    return search_ok(w->error);
}

bool agg_spend_on_output(struct agg_work *w, uint64_t ns, size_t len)
{
    w->output_bytes += ELEMENT_BYTES + len;
    if (w->output_bytes > PART_BYTES_MAX) {
        search_fail(w->error, PART_TOO_LARGE);
    } else if (w->output_bytes > w->output_reserved_bytes + CHUNK_BYTES && search_ok(w->error)) {
        (void)reserve(w, w->output_reserved_bytes, w->output_bytes - w->output_reserved_bytes);
        w->output_reserved_bytes = w->output_bytes;
    }
    return agg_spend(w, ns);
}

/* Blocks grow with their pool, so that a large pool is freed quickly. */
static bool add_block(struct agg_work *w, struct agg_pool *pool, size_t bytes)
{
    const size_t share = pool->bytes / 8 < CHUNK_BYTES ? pool->bytes / 64 * 8 : CHUNK_BYTES;
    const size_t usual = share > BLOCK_BYTES_MIN ? share : BLOCK_BYTES_MIN, len = bytes > usual ? bytes : usual;
    struct agg_block *block = len <= UINT32_MAX && reserve(w, pool->bytes, len) ? malloc(sizeof *block + len) : NULL;

    if (block == NULL) {
        search_fail(w->error, NO_MEMORY);
        return false;
    }
    block->older = pool->newest;
    block->len = pool->left = len;
    pool->newest = block;
    return true;
}

void *agg_alloc(struct agg_work *w, struct agg_pool *pool, size_t bytes)
{
    bytes = (bytes + 7) / 8 * 8;
    if (w->is_in_expression && pool->bytes + bytes > EXPRESSION_BYTES_MAX) {
        search_fail(w->error, "ERR the expressions of an aggregation compute more than 64 MiB for one row");
    }
    if (!agg_spend(w, 10) || ((pool->newest == NULL || bytes > pool->left) && !add_block(w, pool, bytes))) {
        return NULL;
    }
    pool->bytes += bytes;
    pool->left -= bytes;
    char *memory = pool->newest->bytes + pool->left;
    for (size_t at = 0, len; at < bytes; at += len) {
        len = bytes - at < CHUNK_BYTES ? bytes - at : CHUNK_BYTES;
        if (!agg_spend(w, len / 2)) {
            return NULL;
        }
        memset(memory + at, 0, len);
    }
    return memory;
}

/* Frees the pool's newest block, and returns its length. */
static size_t free_newest(struct agg_pool *pool)
{
    struct agg_block *block = pool->newest;
    const size_t len = block->len;

    pool->newest = block->older;
    free(block);
    return len;
}

void agg_pool_clear(struct agg_pool *pool)
{
    while (pool->newest != NULL) {
        (void)free_newest(pool);
    }
    *pool = (struct agg_pool){0};
}

void agg_pool_drain(struct agg_work *w, struct agg_pool *pool)
{
    while (pool->newest != NULL) {
        (void)agg_spend(w, free_newest(pool) / 8);
    }
    *pool = (struct agg_pool){0};
}
