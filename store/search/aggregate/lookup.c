#include "store/search/aggregate/lookup.h"

/* A list up to this length is searched without an index. */
#define SHORT_MAX 8u
#define PROBE_NS 4u
#define MISS_NS 60u /* the cost of a CPU cache miss, charged in lists with more than MISS_ITEMS items */
#define MISS_ITEMS 65536u

/* Open addressing. Buckets keep their hashes, so neither collisions nor growth read the items. */
struct agg_lookup {
    uint32_t mask;
    struct bucket {
        uint32_t hash;
        uint32_t number; /* 1 + the position of the item, or 0 if the bucket is free */
    } buckets[];
};

static uint32_t hash_of(struct agg_work *w, struct cell item, unsigned n_keys)
{
    uint64_t hash = 0;

    for (unsigned i = 0; i < n_keys; i++) {
        hash = cell_hash(w, cell_item(item, i), hash);
    }
    return (uint32_t)hash;
}

static bool has_keys(struct agg_work *w, const struct agg_keyed_list *in, uint32_t position, struct cell wanted)
{
    bool is_equal = true;

    for (unsigned i = 0; is_equal && i < in->n_keys; i++) {
        is_equal = cell_compare(w, cell_item(in->list.items[position], i), cell_item(wanted, i)) == 0;
    }
    return is_equal;
}

/* Collisions cost budget, so keys that were chosen to collide can't take more time than other work. */
static void insert(struct agg_work *w, struct agg_lookup *lookup, struct bucket bucket)
{
    for (uint32_t at = bucket.hash; agg_spend(w, PROBE_NS); at++) {
        if (lookup->buckets[at & lookup->mask].number == 0) {
            lookup->buckets[at & lookup->mask] = bucket;
            return;
        }
    }
}

/* Replaces the lookup by one that is at most half full. */
static void grow(struct agg_work *w, const struct agg_keyed_list *in)
{
    const struct agg_lookup *old = *in->lookup;
    const uint32_t mask = UINT32_MAX >> __builtin_clz(2 * in->list.len);
    struct agg_lookup *lookup = agg_alloc(w, in->pool, sizeof *lookup + (mask + (size_t)1) * sizeof *lookup->buckets);

    if (lookup == NULL) {
        return;
    }
    lookup->mask = mask;
    for (uint32_t i = 0; old == NULL && i < in->list.len; i++) {
        insert(w, lookup, (struct bucket){hash_of(w, in->list.items[i], in->n_keys), i + 1});
    }
    for (uint32_t i = 0; old != NULL && i <= old->mask; i++) {
        if (old->buckets[i].number != 0) {
            insert(w, lookup, old->buckets[i]);
        }
    }
    *in->lookup = lookup;
}

uint32_t agg_lookup_find(struct agg_work *w, const struct agg_keyed_list *in, struct cell wanted)
{
    const uint32_t n = in->list.len;

    if (n <= SHORT_MAX) {
        uint32_t i = 0;
        while (i < n && !has_keys(w, in, i, wanted)) {
            i++;
        }
        return i;
    }
    if (*in->lookup == NULL || n > (*in->lookup)->mask / 4 * 3) {
        grow(w, in);
    }
    if (*in->lookup == NULL) { /* the aggregation has failed */
        return n;
    }
    const uint32_t hash = hash_of(w, wanted, in->n_keys);
    for (uint32_t at = hash; agg_spend(w, at == hash && n > MISS_ITEMS ? MISS_NS : PROBE_NS); at++) {
        struct bucket *bucket = &(*in->lookup)->buckets[at & (*in->lookup)->mask];
        if (bucket->number == 0) {
            *bucket = (struct bucket){hash, n + 1};
            break;
        }
        if (bucket->hash == hash && has_keys(w, in, bucket->number - 1, wanted)) {
            return bucket->number - 1;
        }
    }
    return n;
}
