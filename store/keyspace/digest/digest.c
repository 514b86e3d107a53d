#include "store/keyspace/digest/digest.h"

#include "store/keyspace/pause.h"
#include "store/keyspace/digest/chunks.h"
#include "store/tier/stub.h"
#include "store/value/value.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "digests and entries are defined on little-endian words"
#endif

/* The first type number that digests use for settings. Key types are below it, and the origins of scripts and the
 * states of prefixes are above. */
#define SETTING_TYPES 128u
#define SCRIPT_ORIGINS 160u
#define PREFIX_STATES 192u

static inline uint64_t digest_parts(const struct key *key, const struct key_view *view, uint64_t payload_hash)
{
    /* Name and value lie side by side; the length of the name tells where one ends. */
    uint64_t words[4] = {payload_hash, (uint64_t)view->name_len << 8 | key_type_exact(key), key_deadline_get(key),
                         key_revision_get(key)};
    return XXH3_64bits(words, sizeof words);
}

static inline uint64_t sum_in_digest(uint64_t name_hash, uint64_t sum)
{
    return (name_hash | 1) * sum;
}

uint64_t digest_sum(struct iovec name, uint64_t sum)
{
    return sum_in_digest(XXH3_64bits(name.iov_base, name.iov_len), sum);
}

uint64_t digest_key_summed(const struct key *key, uint64_t sum)
{
    struct key_view view;
    key_view(key, &view);
    const uint64_t name = XXH3_64bits(view.name, view.name_len);
    return digest_parts(key, &view, name) + sum_in_digest(name, sum);
}

static uint64_t digest_stub(const struct key *key)
{
    const struct stub stub = stub_of(key);
    return key_type(key) != KEYSPACE_STRING || key_is_chunked(key) ? digest_key_summed(key, stub.sum)
                                                                   : digest_key_hashed(key, stub.hash);
}

uint64_t digest_key(const struct key *key)
{
    struct key_view view;
    if (key_is_cold(key)) {
        return digest_stub(key);
    }
    if (key_type(key) != KEYSPACE_STRING) {
        return digest_key_summed(key, value_sum(key));
    }
    key_view(key, &view);
    if (key_is_chunked(key)) {
        return digest_key_summed(key, chunks_sum(view.value, view.value_len, 0, view.value_len));
    }
    return digest_parts(key, &view, XXH3_64bits(view.name, view.name_len + view.value_len));
}

/* Digest a long string incrementally, so that the owner can pause the store, perhaps several times. */
__attribute__((noinline)) static uint64_t digest_with_pauses(struct store *store, const struct key *key)
{
    struct key_view view;
    XXH3_state_t state;
    key_view(key, &view);
    (void)pause_ask(store);
    (void)XXH3_64bits_reset(&state);
    for (size_t at = 0, len = view.name_len + view.value_len; at < len;) {
        const size_t piece = len - at < PAUSE_EVERY / 4 ? len - at : PAUSE_EVERY / 4;
        (void)XXH3_64bits_update(&state, view.name + at, piece);
        at += piece;
        (void)pause_after(store, piece);
    }
    return digest_parts(key, &view, XXH3_64bits_digest(&state));
}

uint64_t digest_key_changing(struct store *store, const struct key *key)
{
    struct key_view view;
    if (key_is_cold(key)) {
        store->local.work += KEYSPACE_WORK_KEY;
        return digest_stub(key);
    }
    key_view(key, &view);
    const size_t bytes = view.name_len + view.value_len;
    if (key_is_chunked(key)) {
        store->local.work += KEYSPACE_WORK_KEY;
        return digest_key_summed(key, chunks_sum_changing(store, view.value, view.value_len, 0, view.value_len));
    }
    store->local.work += KEYSPACE_WORK_KEY + bytes;
    if (!key_type_is_string(key_type_exact(key))) {
        return digest_key(key); /* costs little, however large the value is */
    }
    if (store->local.work >= PAUSE_EVERY) {
        return digest_with_pauses(store, key);
    }
    return digest_parts(key, &view,
                        bytes > XXH3_MIDSIZE_MAX ? chunks_hash(view.name, bytes) : XXH3_64bits(view.name, bytes));
}

uint64_t digest_key_hashed(const struct key *key, uint64_t payload_hash)
{
    struct key_view view;
    key_view(key, &view);
    return digest_parts(key, &view, payload_hash);
}

uint64_t digest_checksum(struct store *store, const struct key *key, uint64_t digest)
{
    struct key_view view;
    key_view(key, &view);
    const bool is_summed = key_type(key) != KEYSPACE_STRING || key_is_chunked(key);
    const bool is_cold = key_is_cold(key);
    const bool is_short = !is_summed && (is_cold ? stub_of(key).len : view.value_len) <= DIGEST_CHUNKS_ABOVE;
    const uint64_t hash = is_cold && is_short ? stub_of(key).hash
                                              : XXH3_64bits(view.name, view.name_len + (is_short ? view.value_len : 0));
    const uint64_t words[3] = {hash, (uint64_t)view.name_len << 8 | key_type_exact(key), key_deadline_get(key)};
    uint64_t of_sum = 0;
    if (is_summed) {
        of_sum = digest - digest_parts(key, &view, hash);
    } else if (!is_short && is_cold) {
        of_sum = sum_in_digest(hash, stub_of(key).sum);
    } else if (!is_short) {
        const size_t len = view.value_len;
        of_sum = sum_in_digest(hash, store != NULL ? chunks_sum_changing(store, view.value, len, 0, len)
                                                   : chunks_sum(view.value, len, 0, len));
    }
    return XXH3_64bits(words, sizeof words) + of_sum;
}

uint64_t digest_setting(const struct store_setting *setting)
{
    uint64_t words[4] = {XXH3_64bits(setting->name.iov_base, setting->name.iov_len),
                         (uint64_t)setting->name.iov_len << 8 | SETTING_TYPES | (unsigned)setting->type,
                         XXH3_64bits(setting->value.iov_base, setting->value.iov_len), setting->revision};
    return XXH3_64bits(words, sizeof words);
}

uint64_t digest_prefix(const struct store_prefix *row)
{
    uint64_t words[5] = {XXH3_64bits(row->prefix.iov_base, row->prefix.iov_len),
                         (uint64_t)row->prefix.iov_len << 8 | PREFIX_STATES | (unsigned)row->state,
                         XXH3_64bits(row->group.iov_base, row->group.iov_len), row->until_ms, row->revision};
    return XXH3_64bits(words, sizeof words);
}

uint64_t digest_script(const struct script_text *text)
{
    uint64_t words[4] = {XXH3_64bits(text->name.iov_base, text->name.iov_len) + text->owner,
                         (uint64_t)text->name.iov_len << 8 | SCRIPT_ORIGINS | (unsigned)text->origin,
                         XXH3_64bits(text->text.iov_base, text->text.iov_len), text->revision};
    return XXH3_64bits(words, sizeof words);
}

uint64_t digest_dataset(uint64_t digests, uint64_t n_keys, uint64_t revision, uint64_t time_ms)
{
    uint64_t words[4] = {digests, n_keys, revision, time_ms};
    return XXH3_64bits(words, sizeof words);
}
