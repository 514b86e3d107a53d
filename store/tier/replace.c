#include "store/tier/replace.h"

#include "store/tier/state.h"

void tier_count_stub(struct tier *tier, const struct key *key, uint64_t by)
{
    const struct stub stub = stub_of(key);

    if (by != 1) {
        tier_fetch_abandon(tier, key);
    }
    tier->stats.cold_keys += by;
    tier->stats.cold_bytes += by * stub.len;
    tier->cold_memory += by * (stub_saving(key) + stub_small_saving(stub.len));
    tier->small_memory += by * stub_small_saving(stub.len);
    tier_segments_count(&tier->segments, stub.offset, stub.len, by);
}

/* `type` is as for key_header_write. */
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

void tier_replace_by_stub(struct store *store, uint64_t hash, struct key *key, uint64_t offset)
{
    uint8_t bytes[STUB_BYTES_MAX];
    const struct iovec stub = {bytes, stub_encode(bytes, key, offset)};

    tier_count_stub(store->tier, replace(store, hash, key, key_block_type(key) | KEY_COLD, stub), 1);
}

struct key *tier_replace_by_value(struct store *store, uint64_t hash, struct key *stub, struct iovec value)
{
    tier_count_stub(store->tier, stub, UINT64_MAX);
    store->tier->stats.promotions++;
    tier_sweep_note_value(store->tier, hash);
    return replace(store, hash, stub, key_block_type(stub), value);
}
