#include "store/tier/stub.h"

#include <assert.h>

#include "store/keyspace/digest/chunks.h"
#include "store/tier.h"
#include "store/value/flat.h"
#include "store/value/hash.h"

#define LEN_BITS 21u
#define NARROW_BYTES_MAX 28u
#define WIDE_HEAD_BYTES (sizeof(uint64_t) + sizeof(struct stub))

static_assert(STUB_EXTENT_BYTES_MAX < 1u << LEN_BITS, "a place holds every length");
static_assert(STORE_TIER_DEVICE_BYTES_MAX == UINT64_C(1) << (64 - LEN_BITS), "a place holds every offset");

/* --- Reading ------------------------------------------------------------------------------------------------------ */

static bool has_sum(const struct key *key, size_t len)
{
    return key_type(key) != KEYSPACE_STRING || len > DIGEST_CHUNKS_ABOVE;
}

/* Returns the address in the stub of the position and the hash of extent `i`. */
static uint8_t *extent_at(const struct key *key, unsigned i)
{
    struct key_view view;
    uint64_t place;

    assert(key_is_cold(key));
    key_view(key, &view);
    memcpy(&place, view.value, sizeof place);
    return place != 0 ? view.value : view.value + WIDE_HEAD_BYTES + 2 * sizeof place * i;
}

struct stub_extent stub_extent_at(const struct key *key, unsigned i)
{
    uint64_t words[2];

    memcpy(words, extent_at(key, i), sizeof words);
    return (struct stub_extent){words[0] >> LEN_BITS, words[1], words[0] & ((1u << LEN_BITS) - 1)};
}

struct stub stub_of(const struct key *key)
{
    const struct stub_extent first = stub_extent_at(key, 0);
    struct stub stub = {.hash = first.hash,
                        .due_ms = KEYSPACE_NO_DEADLINE,
                        .emptied_ms = KEYSPACE_NO_DEADLINE,
                        .len = first.len,
                        .n_extents = 1};
    struct key_view view;

    key_view(key, &view);
    if (view.value_len > NARROW_BYTES_MAX) {
        memcpy(&stub, view.value + sizeof(uint64_t), sizeof stub);
    } else {
        if (has_sum(key, stub.len)) {
            memcpy(&stub.sum, view.value + 2 * sizeof(uint64_t), sizeof stub.sum);
        }
        stub.plain_len = key_is_compressed(key) ? key_load32(view.value + view.value_len - sizeof stub.plain_len)
                                                : stub.len - (key_is_flagged(key) ? KEY_FLAGS_BYTES : 0);
    }
    stub.offset = first.offset;
    return stub;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static uint64_t emptied_ms_of(const struct key *key)
{
    uint64_t last_ms = 0;
    struct hash_field field;
    struct cursor cursor;
    struct value hash;

    value_open(&hash, key, KEYSPACE_HASH);
    for (bool more = value_at(&hash, 0, &cursor); more && last_ms != KEYSPACE_NO_DEADLINE;
         more = cursor_next(&cursor)) {
        hash_field_read(&field, cursor.element);
        last_ms = field.deadline_ms > last_ms ? field.deadline_ms : last_ms;
    }
    return last_ms;
}

static size_t encode_wide(uint8_t *to, const struct stub *stub, const struct stub_extent *extents)
{
    size_t len = WIDE_HEAD_BYTES;

    memset(to, 0, sizeof(uint64_t));
    memcpy(to + sizeof(uint64_t), stub, sizeof *stub);
    for (unsigned i = 0; i < stub->n_extents; i++) {
        const uint64_t words[2] = {extents[i].offset << LEN_BITS | extents[i].len, extents[i].hash};
        memcpy(to + len, words, sizeof words);
        len += sizeof words;
    }
    return len;
}

size_t stub_encode_extent(uint8_t to[STUB_BYTES_MAX], struct stub_extent extent)
{
    return encode_wide(to, &(struct stub){.hash = extent.hash, .len = extent.len, .n_extents = 1, .is_wide = true},
                       &extent);
}

static size_t encode_narrow(uint8_t *to, const struct key *key, const struct stub *stub, uint64_t offset)
{
    const uint64_t words[3] = {offset << LEN_BITS | stub->len, stub->hash, stub->sum};
    const size_t len = (has_sum(key, stub->len) ? 3 : 2) * sizeof words[0];

    memcpy(to, words, len);
    memcpy(to + len, &stub->plain_len, sizeof stub->plain_len);
    return len + (key_is_compressed(key) ? sizeof stub->plain_len : 0);
}

size_t stub_encode(uint8_t to[STUB_BYTES_MAX], const struct key *key, const struct stub_extent *extents, unsigned n)
{
    const struct large *large = key_large(key);
    const bool is_string = key_type(key) == KEYSPACE_STRING;
    struct stub stub = {.due_ms = value_next_deadline(key),
                        .len = (uint32_t)stub_value_bytes(key),
                        .plain_len = (uint32_t)key_value_bytes(key),
                        .n_elements = large != NULL ? (uint32_t)large->tree.count : 0,
                        .derived_bytes = large != NULL ? (uint32_t)large_derived_bytes(large) : 0,
                        .n_extents = n,
                        .is_wide = n > 1 || stub_is_wide(key)};
    struct key_view view;

    assert(stub_is_possible(key));
    key_view(key, &view);
    stub.emptied_ms = stub.due_ms != KEYSPACE_NO_DEADLINE ? emptied_ms_of(key) : KEYSPACE_NO_DEADLINE;
    stub.hash = stub.is_wide && !is_string ? extents[0].hash : chunks_hash(view.name, view.name_len + view.value_len);
    if (has_sum(key, stub.len)) {
        stub.sum = is_string ? chunks_sum(view.value, view.value_len, 0, view.value_len) : value_sum(key);
    }
    return stub.is_wide ? encode_wide(to, &stub, extents) : encode_narrow(to, key, &stub, extents[0].offset);
}

void stub_move(struct key *key, unsigned i, uint64_t offset)
{
    const uint64_t place = offset << LEN_BITS | stub_extent_at(key, i).len;

    memcpy(extent_at(key, i), &place, sizeof place);
}

/* --- What can be spilled ------------------------------------------------------------------------------------------ */

size_t stub_value_bytes(const struct key *key)
{
    return key_large(key) != NULL ? key_value_bytes(key) : key_stored_bytes(key);
}

static size_t spillable_bytes_max(const struct key *key)
{
    return key_type(key) == KEYSPACE_STRING ? STUB_STRING_BYTES_MAX : STUB_COLLECTION_BYTES_MAX;
}

bool stub_is_possible(const struct key *key)
{
    const unsigned type = key_type_exact(key);

    return (type <= KEYSPACE_HASH || type == KEYSPACE_JSON || key_type_is_encoded(type)) && !key_is_cold(key) &&
           key_name(key).iov_len <= STUB_NAME_BYTES_MAX && stub_value_bytes(key) - 1 < 2 * spillable_bytes_max(key);
}

bool stub_is_wide(const struct key *key)
{
    if (key_is_cold(key)) {
        const struct stub stub = stub_of(key);
        return stub.n_elements > 0 || stub.due_ms != KEYSPACE_NO_DEADLINE || stub.len > STUB_EXTENT_BYTES_MAX;
    }
    const struct iovec value = key_value(key);
    return key_large(key) != NULL || value.iov_len > STUB_EXTENT_BYTES_MAX ||
           (key_type_exact(key) == KEYSPACE_HASH && (*(const uint8_t *)value.iov_base & VALUE_SMALL_TIMED) != 0);
}

/* Returns the bytes that a stub saves for a value of `len` bytes, or 0 if the key can't have a stub. */
static uint64_t saving_of(const struct key *key, size_t len)
{
    if (len <= NARROW_BYTES_MAX || (!key_is_cold(key) && !stub_is_possible(key))) {
        return 0;
    }
    const size_t cost = stub_is_wide(key) ? STUB_WIDE_COST_BYTES : STUB_COST_BYTES;
    return len > cost ? len - cost : 0;
}

uint64_t stub_saving_slow(const struct key *key)
{
    const size_t len = stub_value_bytes(key);

    return len > UINT8_MAX && len <= spillable_bytes_max(key) ? saving_of(key, len) : 0;
}

uint64_t stub_extra_saving(const struct key *key)
{
    const size_t len = stub_value_bytes(key);

    return len > UINT8_MAX && len <= spillable_bytes_max(key) ? 0 : saving_of(key, len);
}
