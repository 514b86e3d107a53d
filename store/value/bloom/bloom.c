#include "store/value/bloom/bloom.h"

#include "store/value/murmur.h"
#include "store/value/types.h"

/* An element begins with its number: 0 for the header, and from 1 for pages. */
#define NUMBER_BYTES sizeof(uint32_t)
#define HEADER_NUMBER 0u

static const uint8_t zeros[BLOOM_PAGE_BYTES];

static uint64_t mark(struct iovec element)
{
    uint32_t number;
    memcpy(&number, element.iov_base, sizeof number);
    return number;
}

static struct iovec body_of(struct iovec element)
{
    return (struct iovec){(uint8_t *)element.iov_base + NUMBER_BYTES, element.iov_len - NUMBER_BYTES};
}

static int compare(const struct wanted *wanted, struct iovec element)
{
    return (wanted->mark > mark(element)) - (wanted->mark < mark(element));
}

static void want(struct wanted *wanted, struct iovec element)
{
    *wanted = (struct wanted){.mark = mark(element), .compare = compare};
}

static bool valid(struct iovec element)
{
    struct bloom_header header;
    if (element.iov_len < NUMBER_BYTES) {
        return false;
    }
    return mark(element) == HEADER_NUMBER ? bloom_header_parse(&header, body_of(element))
                                          : body_of(element).iov_len == BLOOM_PAGE_BYTES;
}

static const char *encoding(const struct value *value)
{
    (void)value;
    return "raw";
}

const struct value_type value_bloom = {
    .type = KEYSPACE_BLOOM, .order = {.mark = mark}, .valid = valid, .want = want, .encoding = encoding};

/* --- Elements ----------------------------------------------------------------------------------------------------- */

/* An element, or where it belongs. */
struct lookup {
    struct wanted wanted;
    struct cursor cursor;
    bool is_found;
};

static void find(const struct value *value, uint64_t number, struct lookup *at)
{
    at->wanted = (struct wanted){.mark = number, .compare = compare};
    at->is_found = value_find(value, &at->wanted, &at->cursor);
}

static const uint8_t *find_page(const struct value *value, uint64_t offset, struct lookup *at)
{
    find(value, 1 + offset / BLOOM_PAGE_BYTES, at);
    return at->is_found ? body_of(at->cursor.element).iov_base : zeros;
}

static void put(struct value_change *change, const struct lookup *at, struct iovec body)
{
    uint32_t number = (uint32_t)at->wanted.mark;
    const struct iovec parts[] = {{&number, sizeof number}, body};
    if (!at->is_found) {
        value_insert(change, &at->cursor, (struct chunks){parts, 2});
    } else if (body_of(at->cursor.element).iov_len != body.iov_len || !value_overwrite(change, &at->cursor, body)) {
        value_replace(change, &at->cursor, (struct chunks){parts, 2});
    }
}

bool bloom_open(const struct value *value, struct bloom_header *header)
{
    const struct iovec first = value->count > 0 ? value_first(value) : (struct iovec){0};
    if (first.iov_base == NULL || mark(first) != HEADER_NUMBER) {
        return false;
    }
    memcpy(header, body_of(first).iov_base, body_of(first).iov_len);
    return true;
}

void bloom_put_header(struct value_change *change, const struct bloom_header *header)
{
    struct lookup at;
    find(&change->value, HEADER_NUMBER, &at);
    put(change, &at, bloom_header_bytes(header));
}

/* --- Bits --------------------------------------------------------------------------------------------------------- */

static size_t within_page(uint64_t offset, uint64_t len)
{
    const uint64_t rest = BLOOM_PAGE_BYTES - offset % BLOOM_PAGE_BYTES;
    return len < rest ? len : rest;
}

struct iovec bloom_bits(const struct value *value, uint64_t offset, uint64_t len)
{
    struct lookup at;
    const uint8_t *from = find_page(value, offset, &at) + offset % BLOOM_PAGE_BYTES;
    return (struct iovec){(void *)(uintptr_t)from, within_page(offset, len)};
}

void bloom_put_bits(struct value_change *change, uint64_t offset, struct iovec bits)
{
    uint8_t page[BLOOM_PAGE_BYTES];
    struct lookup at;
    for (size_t done = 0, len; done < bits.iov_len; done += len, offset += len) {
        len = within_page(offset, bits.iov_len - done);
        memcpy(page, find_page(&change->value, offset, &at), sizeof page);
        memcpy(page + offset % sizeof page, (const uint8_t *)bits.iov_base + done, len);
        if (memcmp(page, zeros, sizeof page) != 0) {
            put(change, &at, (struct iovec){page, sizeof page});
        } else if (at.is_found) {
            value_remove(change, &at.cursor);
        }
        (void)keyspace_should_continue(change->store, KEYSPACE_WORK_KEY + len);
    }
}

static bool has_bit(const uint8_t *page, uint64_t bit)
{
    return (page[bit / 8 % BLOOM_PAGE_BYTES] >> bit % 8 & 1) != 0;
}

static void set_bit(struct value_change *change, uint64_t bit)
{
    uint8_t page[BLOOM_PAGE_BYTES];
    struct lookup at;
    const uint8_t *old = find_page(&change->value, bit / 8, &at);
    if (!has_bit(old, bit)) {
        memcpy(page, old, sizeof page);
        page[bit / 8 % sizeof page] |= (uint8_t)(1u << bit % 8);
        put(change, &at, (struct iovec){page, sizeof page});
    }
}

/* --- Items -------------------------------------------------------------------------------------------------------- */

/* Double hashing: the bits of an item are an arithmetic progression. */
struct probe {
    uint64_t first, step;
};

static struct probe probe_of(struct iovec item)
{
    const uint64_t first = murmur_hash(item, MURMUR_FACTOR);
    return (struct probe){first, murmur_hash(item, first)};
}

static uint64_t bit_in(const struct bloom_layer *layer, struct probe probe, unsigned i)
{
    return (probe.first + i * probe.step) % (layer->power > 0 ? UINT64_C(1) << layer->power : layer->bits);
}

/* Checks the newest layer first, since it is the largest. */
static bool contains(const struct value *value, const struct bloom_header *header, struct probe probe)
{
    uint64_t offset = bloom_header_offset(header, header->n_layers);
    struct lookup at;
    bool has_all = false;
    for (unsigned n = header->n_layers; n > 0 && !has_all; n--) {
        const struct bloom_layer *layer = &header->layers[n - 1];
        offset -= layer->bytes;
        has_all = true;
        for (unsigned i = 0; i < layer->hashes && has_all; i++) {
            const uint64_t bit = offset * 8 + bit_in(layer, probe, i);
            has_all = has_bit(find_page(value, bit / 8, &at), bit);
        }
    }
    return has_all;
}

bool bloom_contains(const struct value *value, const struct bloom_header *header, struct iovec item)
{
    return contains(value, header, probe_of(item));
}

enum bloom_result bloom_add(struct value_change *change, struct bloom_header *header, struct iovec item)
{
    const struct probe probe = probe_of(item);
    struct bloom_layer *layer = &header->layers[header->n_layers - 1];
    if (contains(&change->value, header, probe)) {
        return BLOOM_PRESENT;
    }
    if (layer->items >= layer->capacity) {
        if (!bloom_header_extend(header)) {
            return BLOOM_FULL;
        }
        layer++;
    }
    const uint64_t offset = bloom_header_offset(header, header->n_layers - 1);
    for (unsigned i = 0; i < layer->hashes; i++) {
        set_bit(change, offset * 8 + bit_in(layer, probe, i));
    }
    layer->items++;
    header->items++;
    return BLOOM_ADDED;
}

uint64_t bloom_bytes_bound(struct bloom_header *header, uint64_t items, uint64_t n, uint64_t bytes)
{
    const struct bloom_layer *last = &header->layers[header->n_layers - 1];
    uint64_t room = header->items - last->items + last->capacity, hashes = last->hashes;
    while (room < items && bloom_header_extend(header)) {
        room += (++last)->capacity;
        hashes = hashes > last->hashes ? hashes : last->hashes;
    }
    const uint64_t own = BLOOM_PAGE_COST + bloom_header_bytes(header).iov_len;
    const uint64_t full = own + bloom_bits_cost(bloom_header_offset(header, header->n_layers));
    const uint64_t touched = own + n * hashes * BLOOM_PAGE_COST, missing = full > bytes ? full - bytes : 0;
    return touched < missing ? touched : missing;
}

uint64_t bloom_work(const struct bloom_header *header, struct iovec item)
{
    const uint64_t lookups = 2 * header->n_layers + header->layers[header->n_layers - 1].hashes;
    return lookups * KEYSPACE_WORK_KEY + item.iov_len;
}
