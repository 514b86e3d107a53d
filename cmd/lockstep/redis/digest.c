#include "cmd/lockstep/redis/digest.h"

#include <string.h>

#include "cmd/lockstep/redis/files/rdb_file.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define STEP UINT64_C(0x9e3779b97f4a7c15) /* an odd multiplier */

static uint64_t hash(struct iovec text, uint64_t seed)
{
    return XXH3_64bits_withSeed(text.iov_base, text.iov_len, seed);
}

/* The order of elements affects the digest only for lists. */
void value_digest_add(struct value_digest *digest, enum rdb_kind kind, const struct rdb_element *element)
{
    const double score = element->score + 0.0; /* turns -0 into 0 */
    uint64_t bits;
    memcpy(&bits, &score, sizeof bits);
    const uint64_t name = hash(element->name, bits);
    if (kind == RDB_LIST) {
        digest->digest = digest->digest * STEP + name;
    } else if (kind == RDB_HASH) {
        digest->digest += hash(element->value, name) ^ (element->deadline_ms + 1) * STEP;
    } else {
        digest->digest += name;
    }
    digest->elements++;
}

static bool digest_text(struct rdb_reader *reader, enum rdb_kind kind, struct value_digest *digest)
{
    struct rdb_text text;
    if (!(kind == RDB_JSON ? rdb_take_json(reader, &text) : rdb_take_text(reader, RDB_TEXT_BYTES_MAX, &text))) {
        return false;
    }
    *digest = (struct value_digest){.elements = text.bytes.iov_len, .digest = hash(text.bytes, 0)};
    rdb_text_free(&text);
    return true;
}

static bool chunk_cb(void *state, uint64_t iterator, struct iovec chunk)
{
    (void)iterator;
    return XXH3_64bits_update(state, chunk.iov_base, chunk.iov_len) == XXH_OK;
}

static bool digest_bloom(struct rdb_reader *reader, struct value_digest *digest)
{
    XXH3_state_t state;
    (void)XXH3_64bits_reset(&state);
    const bool ok = rdb_take_bloom(reader, chunk_cb, &state);
    digest->digest = XXH3_64bits_digest(&state);
    return ok;
}

/* --- Streams ------------------------------------------------------------------------------------------------------ */

/* Each of these reads something, and mixes it into `*sum`. */
static bool mix_name(struct rdb_reader *reader, uint64_t *sum)
{
    struct rdb_text name;
    if (!rdb_take_text(reader, RDB_TEXT_BYTES_MAX, &name)) {
        return false;
    }
    *sum = hash(name.bytes, *sum);
    rdb_text_free(&name);
    return true;
}

static bool mix_lengths(struct rdb_reader *reader, unsigned n, uint64_t *sum)
{
    uint64_t length = 0;
    for (; n > 0 && rdb_take_length(reader, &length); n--) {
        *sum = (*sum + length + 1) * STEP;
    }
    return n == 0;
}

static bool mix_raw_id(struct rdb_reader *reader, uint64_t *sum)
{
    const struct iovec id = {.iov_base = (void *)(uintptr_t)reader->at, .iov_len = 16};
    if (!rdb_skip_bytes(reader, id.iov_len)) {
        return false;
    }
    *sum = hash(id, *sum);
    return true;
}

/* Adds a group's position, its pending entries with their delivery counts, and the consumer of each. Times and the
 * count of read entries are left out, since not every form has them. The order of groups and consumers is ignored. */
static bool digest_group(struct rdb_reader *reader, unsigned form, uint64_t *digest)
{
    uint64_t group = 0, n = 0, consumers = 0;
    bool ok = mix_name(reader, &group) && mix_lengths(reader, 2, &group) &&
              rdb_skip_lengths(reader, form >= 2 ? 1 : 0) && rdb_take_length(reader, &n);
    for (; ok && n > 0; n--) {
        ok = mix_raw_id(reader, &group) && rdb_skip_bytes(reader, 8) && mix_lengths(reader, 1, &group);
    }
    *digest += group;
    ok = ok && rdb_take_length(reader, &consumers);
    for (; ok && consumers > 0; consumers--) {
        uint64_t consumer = group;
        ok = mix_name(reader, &consumer) && rdb_skip_bytes(reader, form >= 3 ? 16 : 8) && rdb_take_length(reader, &n);
        for (; ok && n > 0; n--) {
            ok = mix_raw_id(reader, &consumer);
        }
        *digest += consumer;
    }
    ok = ok && (form < 5 || rdb_take_length(reader, &n));
    for (uint64_t released = group; ok && n > 0; n--) {
        ok = mix_raw_id(reader, &released);
        *digest += released;
    }
    return ok;
}

void value_digest_add_entry(struct value_digest *digest, const struct rdb_entry *entry)
{
    uint64_t sum = entry->ms * STEP + entry->seq;
    for (unsigned i = 0; i < entry->n; i++) {
        sum = hash(entry->fields[i], sum);
    }
    digest->digest = digest->digest * STEP + sum;
    digest->elements++;
}

bool value_digest_entries(struct rdb_reader *reader, struct value_digest *digest)
{
    struct rdb_entries entries;
    struct rdb_entry entry;
    enum rdb_next next = rdb_entries_open(&entries, reader) ? RDB_ELEMENT : RDB_MALFORMED;
    while (next == RDB_ELEMENT && (next = rdb_entries_next(&entries, &entry)) == RDB_ELEMENT) {
        value_digest_add_entry(digest, &entry);
    }
    rdb_entries_close(&entries);
    return next == RDB_END;
}

/* Adds the entries, the last id, and the consumer groups. Records of producers are left out, since they expire. */
static bool digest_stream(struct rdb_reader *reader, unsigned form, struct value_digest *digest)
{
    uint64_t groups = 0;
    bool ok = value_digest_entries(reader, digest) && mix_lengths(reader, 3, &digest->digest) &&
              rdb_skip_lengths(reader, form >= 2 ? 5 : 0) && rdb_take_length(reader, &groups);
    for (; ok && groups > 0; groups--) {
        ok = digest_group(reader, form, &digest->digest);
    }
    return ok;
}

/* --- Any value ---------------------------------------------------------------------------------------------------- */

bool value_digest(struct rdb_reader *reader, const struct rdb_type *type, uint64_t now_ms, struct value_digest *digest)
{
    const enum rdb_kind kind = rdb_type_kind(type);
    struct rdb_elements elements;
    struct rdb_element element;
    *digest = (struct value_digest){0};
    if (kind == RDB_STRING || kind == RDB_JSON) {
        return digest_text(reader, kind, digest);
    }
    if (kind == RDB_BLOOM) {
        return digest_bloom(reader, digest);
    }
    if (kind == RDB_STREAM) {
        return digest_stream(reader, rdb_stream_form(type), digest);
    }
    enum rdb_next next = rdb_elements_open(&elements, reader, type) ? RDB_ELEMENT : RDB_MALFORMED;
    while (next == RDB_ELEMENT && (next = rdb_elements_next(&elements, &element)) == RDB_ELEMENT) {
        if (element.deadline_ms > now_ms) {
            value_digest_add(digest, kind, &element);
        }
    }
    rdb_elements_close(&elements);
    return next == RDB_END;
}

bool value_digest_dumped(struct iovec payload, uint64_t now_ms, struct value_digest *digest)
{
    struct rdb_reader reader = {0};
    uint64_t number;
    if (!rdb_payload_open(&reader, payload) || !rdb_take_number(&reader, 1, &number)) {
        return false;
    }
    const struct rdb_type *type = rdb_type_of((unsigned)number, &reader);
    return type != NULL && value_digest(&reader, type, now_ms, digest);
}
