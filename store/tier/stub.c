#include "store/tier/stub.h"

#include <assert.h>

#include "store/keyspace/digest/chunks.h"
#include "store/tier.h"
#include "store/value/value.h"

#define LEN_BITS 21u

static_assert(STUB_VALUE_BYTES_MAX < 1u << LEN_BITS, "a place holds every length");
static_assert(STORE_TIER_DEVICE_BYTES_MAX == UINT64_C(1) << (64 - LEN_BITS), "a place holds every offset");

static bool has_sum(const struct key *key, size_t len)
{
    return key_type(key) != KEYSPACE_STRING || len > DIGEST_CHUNKS_ABOVE;
}

struct stub stub_of(const struct key *key)
{
    struct key_view view;
    uint64_t words[2];

    assert(key_is_cold(key));
    key_view(key, &view);
    memcpy(words, view.value, sizeof words);
    struct stub stub = {.offset = words[0] >> LEN_BITS, .len = words[0] & ((1u << LEN_BITS) - 1), .hash = words[1]};
    if (has_sum(key, stub.len)) {
        memcpy(&stub.sum, view.value + sizeof words, sizeof stub.sum);
    }
    stub.plain_len = key_is_compressed(key) ? key_load32(view.value + view.value_len - sizeof stub.plain_len)
                                            : stub.len - (key_is_flagged(key) ? KEY_FLAGS_BYTES : 0);
    return stub;
}

size_t stub_encode(uint8_t to[STUB_BYTES_MAX], const struct key *key, uint64_t offset)
{
    struct key_view view;

    assert(stub_is_possible(key));
    key_view(key, &view);
    uint64_t words[3] = {offset << LEN_BITS | view.value_len, chunks_hash(view.name, view.name_len + view.value_len)};
    size_t len = 2 * sizeof words[0];
    if (has_sum(key, view.value_len)) {
        words[2] = key_type(key) == KEYSPACE_STRING ? chunks_sum(view.value, view.value_len, 0, view.value_len)
                                                    : value_sum(key);
        len += sizeof words[2];
    }
    memcpy(to, words, len);
    if (key_is_compressed(key)) {
        const uint32_t plain_len = (uint32_t)key_value_bytes(key);
        memcpy(to + len, &plain_len, sizeof plain_len);
        len += sizeof plain_len;
    }
    return len;
}

void stub_move(struct key *key, uint64_t offset)
{
    const uint64_t place = offset << LEN_BITS | stub_of(key).len;
    struct key_view view;

    key_view(key, &view);
    memcpy(view.value, &place, sizeof place);
}

bool stub_is_possible(const struct key *key)
{
    const unsigned type = key_type_exact(key);
    struct key_view view;

    key_view(key, &view);
    if (key_is_cold(key) || key_large(key) != NULL || view.name_len > STUB_NAME_BYTES_MAX || view.value_len == 0 ||
        view.value_len > STUB_VALUE_BYTES_MAX) {
        return false;
    }
    return type == KEYSPACE_HASH ? (view.value[0] & VALUE_SMALL_TIMED) == 0
                                 : type <= KEYSPACE_ZSET || type == KEYSPACE_JSON || key_type_is_encoded(type);
}

uint64_t stub_saving_slow(const struct key *key)
{
    const size_t len = key_stored_bytes(key);

    return len > UINT8_MAX && (key_is_cold(key) || stub_is_possible(key)) ? len - STUB_COST_BYTES : 0;
}
