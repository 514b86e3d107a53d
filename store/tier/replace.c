#include "store/tier/replace.h"

#include "base/number.h"
#include "store/tier/state.h"
#include "store/value/flat.h"

/* An upper bound on the inner nodes in the trees of a value that can be spilled. */
#define TREE_INNER_NODES_MAX 512u

void tier_count_stub(struct tier *tier, const struct key *key, uint64_t by)
{
    const struct stub stub = stub_of(key);

    if (by != 1) {
        tier_fetch_abandon(tier, key);
    }
    tier->stats.cold_keys += by;
    tier->stats.cold_bytes += by * stub.len;
    tier->cold_memory += by * (stub_saving(key) + stub_extra_saving(key));
    tier->extra_memory += by * stub_extra_saving(key);
    for (unsigned i = 0; i < stub.n_extents; i++) {
        const struct stub_extent extent = stub_extent_at(key, i);
        tier_segments_count(&tier->segments, extent.offset, extent.len, by);
    }
}

/* Replaces `old` by a key with the same name, revision and deadline. `type` is as for key_header_write. */
static struct key *replace(struct store *store, uint64_t hash, struct key *old, unsigned type, struct iovec value)
{
    struct key_view view;

    key_view(old, &view);
    const size_t header = key_header_bytes(type, view.name_len, value.iov_len, key_has_deadline(old));
    struct key *key = memory_alloc(store->memory, MEMORY_KEY, header + view.name_len + value.iov_len);
    key_header_write(key, type, view.name_len, value.iov_len, key_has_deadline(old));
    key_revision_set(key, key_revision_get(old));
    memcpy((uint8_t *)key + header, view.name, view.name_len);
    memcpy((uint8_t *)key + header + view.name_len, value.iov_base, value.iov_len);
    if (key_has_deadline(old)) {
        key_deadline_set(key, key_deadline_get(old));
        key_queue_index_set(key, key_queue_index_get(old));
        deadlines_moved(&store->deadlines, key);
    }
    table_replace(&store->table, hash, old, key);
    memory_release(store->memory, MEMORY_KEY, old, view.bytes);
    return key;
}

void tier_replace_by_stub(struct store *store, uint64_t hash, struct key *key, const struct stub_extent *extents,
                          unsigned n)
{
    uint8_t bytes[STUB_BYTES_MAX];
    const struct iovec stub = {bytes, stub_encode(bytes, key, extents, n)};
    struct large *large = key_large(key);
    const unsigned type = large != NULL ? key_type_exact(key) : key_block_type(key);
    struct tier *tier = store->local.tier;

    key = replace(store, hash, key, type | KEY_COLD, stub);
    tier_count_stub(tier, key, 1);
    tier->stats.longest_bytes = max_u64(tier->stats.longest_bytes, stub_of(key).len);
    if (large != NULL) {
        tier_drop_tree(store, large);
    }
}

struct key *tier_replace_by_value(struct store *store, uint64_t hash, struct key *stub, const struct key *copy)
{
    struct large *large = key_large(copy);

    if (large != NULL) {
        large->owners++;
        store->derived_bytes += large_derived_bytes(large) - stub_of(stub).derived_bytes;
    }
    tier_count_stub(store->local.tier, stub, UINT64_MAX);
    store->local.tier->stats.promotions++;
    tier_sweep_note_value(store->local.tier, hash);
    return replace(store, hash, stub, key_block_type(copy), key_value(copy));
}

void tier_drop_tree(struct store *store, struct large *large)
{
    large_drop(&store->nodes, large);
    (void)nodes_free_dead(&store->nodes, TREE_INNER_NODES_MAX);
}
