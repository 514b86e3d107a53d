/* What the choice of victims needs to know of other regions (docs/internals/MERGE.md, section Eviction). */
#include "store/merge_eviction.h"

#include "store/merge/merger/state.h"

bool store_merge_sheds_hidden(const struct store *store)
{
    return store->merge != NULL && store->merge->misses_region && database_deadlines(store, DATABASE_CELLS)->n > 0;
}

void store_merge_share_uses(struct store *store, struct iovec uses)
{
    if (store->merge != NULL && store->local.merge_sink == NULL &&
        uses.iov_len > 0) { /* skip copies, which are the stores that have a sink */
        buffer_clear(&store->merge->uses);
        buffer_add(&store->merge->uses, uses);
    }
}

/* Records the accesses as if the keys had been read in the copy. All merge groups share one hash seed. */
static void offer_uses(struct store *copy, struct iovec uses)
{
    for (struct reader r = reader_of(uses); copy->local.uses != NULL && reader_has_more(&r);) {
        uses_relay(copy, take_fixed(&r, sizeof(uint64_t)));
    }
}

void victims_follow(struct store_merger *merger, const struct store_merger_view *view)
{
    struct merge *own = merger->config.own->merge;
    if (own == NULL) {
        return;
    }
    own->misses_region = view->misses_region;
    for (unsigned i = 0; i < merger->config.n_copies && own->uses.len > 0; i++) {
        offer_uses(merger->copies[i].store, buffer_bytes(&own->uses));
    }
    own->uses.len = 0;
}
