#include "store/keyspace/plain.h"

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/key.h"
#include "store/value/compressed.h"

struct plain plain_open(struct store *store, const struct key *key)
{
    if (key == NULL || !key_is_compressed(key)) {
        return (struct plain){.bytes = key != NULL ? key_string(key) : (struct iovec){0}};
    }
    const size_t len = compressed_plain_len(key_value(key));
    void *copy = must_malloc(len);
    compressed_expand(copy, key_string(key));
    if (store != NULL) {
        store_add_work(store, len);
    }
    return (struct plain){.bytes = {copy, len}, .copy = copy};
}

bool plain_equals(const struct key *key, struct iovec bytes)
{
    if (key_value_bytes(key) != bytes.iov_len) {
        return false;
    }
    const struct plain plain = plain_open(NULL, key);
    const bool is_equal = arg_equal(plain.bytes, bytes);

    plain_close(&plain);
    return is_equal;
}

bool plain_is_valid_encoding(unsigned type, struct iovec value)
{
    if (type != KEY_COMPRESSED) {
        if (value.iov_len < KEY_FLAGS_BYTES) {
            return false;
        }
        value.iov_len -= KEY_FLAGS_BYTES;
        if (key_load32((const uint8_t *)value.iov_base + value.iov_len) == 0) {
            return false;
        }
    }
    return type == KEY_FLAGGED || compressed_is_valid(value);
}
