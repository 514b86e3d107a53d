#include "cmd/files/commits.h"

#include <string.h>

static bool is_same(struct store_batch_id a, struct store_batch_id b)
{
    return store_batch_id_compare(a, b) == 0;
}

static bool is_none(struct store_batch_id id)
{
    return is_same(id, (struct store_batch_id){0});
}

/* Records a batch as committed. Returns false if its source already has STORE_SHARDS_MAX committed batches. */
static bool add_committed(struct commits *c, struct store_batch_id id)
{
    struct store_batch_id *ids = c->committed[store_batch_source(id)];
    unsigned i = 0;

    while (i < STORE_SHARDS_MAX && !is_none(ids[i]) && !is_same(ids[i], id)) {
        i++;
    }
    if (i < STORE_SHARDS_MAX) {
        ids[i] = id;
    }
    return i < STORE_SHARDS_MAX;
}

bool commits_add_cut(struct commits *c, unsigned shard, const struct iovec lists[3])
{
    struct store_batch_id id;
    bool ok = true;

    c->is_added[shard] = true;
    for (unsigned i = 0; i < 3; i++) {
        const bool are_committed = i == 2 || (i == 0 && shard == 0);
        ok = ok && lists[i].iov_len % sizeof id == 0;
        for (size_t at = 0; ok && at < lists[i].iov_len; at += sizeof id) {
            memcpy(&id, (const uint8_t *)lists[i].iov_base + at, sizeof id);
            if (are_committed) {
                ok = add_committed(c, id);
            } else {
                c->held[shard][store_batch_source(id)] = id;
            }
        }
    }
    return ok;
}

void commits_add_store(struct commits *c, const struct store *store)
{
    const unsigned own = store_shard(store);
    const struct store_prepared *batch;

    c->is_added[own] = true;
    for (unsigned i = 0; (batch = store_prepared_at(store, i)) != NULL; i++) {
        c->held[own][store_batch_source(batch->id)] = batch->id;
    }
    for (unsigned source = own * STORE_BATCH_LANES; source < (own + 1) * STORE_BATCH_LANES; source++) {
        for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
            if (shard != own && !is_none(store_committed(store, source, shard).id)) {
                (void)add_committed(c, store_committed(store, source, shard).id);
            }
        }
    }
}

bool commits_of(const struct commits *c, unsigned shard, struct store_sources *sources)
{
    bool is_decided = true;

    *sources = (struct store_sources){{false}};
    for (unsigned source = 0; source < STORE_BATCH_SOURCES; source++) {
        const struct store_batch_id id = c->held[shard][source];
        for (unsigned i = 0; !is_none(id) && i < STORE_SHARDS_MAX; i++) {
            sources->has[source] = sources->has[source] || is_same(id, c->committed[source][i]);
        }
        is_decided = is_decided && (is_none(id) || c->is_added[store_batch_coordinator(id)]);
    }
    return is_decided;
}
