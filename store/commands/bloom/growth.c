/* How much the commands of Bloom filters may add. Each bit of an item may need a new page, until all pages exist.
 *
 * The note of a key has the items that its filter may hold after the pending writes, and the hashes of a filter that
 * one of them may create. */
#include "store/commands/growth.h"

#include "store/arg.h"
#include "store/commands/bloom/insertion.h"
#include "store/value/bloom/bloom.h"

/* Assumed of a filter that a pending RENAME, COPY or RESTORE brings: error rates down to 10^-19. */
#define UNKNOWN_HASHES 64u

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t hashes_of(const struct bloom_header *header)
{
    return header->layers[header->n_layers - 1].hashes;
}

/* Of `n` items that bring the filter to `items`. It has `bytes` already. Extends the header accordingly. */
static uint64_t bound(struct bloom_header *header, uint64_t items, uint64_t n, uint64_t bytes)
{
    const struct bloom_layer *last = &header->layers[header->n_layers - 1];
    uint64_t room = header->items - last->items + last->capacity, hashes = last->hashes;
    while (room < items && bloom_header_extend(header)) {
        room += (++last)->capacity;
        hashes = larger(hashes, last->hashes);
    }
    const uint64_t own = BLOOM_PAGE_COST + bloom_header_bytes(header).iov_len;
    const uint64_t full = own + bloom_bits_cost(bloom_header_offset(header, header->n_layers));
    return smaller(own + n * hashes * BLOOM_PAGE_COST, full - smaller(bytes, full));
}

uint64_t growth_bloom(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct bloom_insertion insertion;
    struct bloom_header header;
    struct value value;
    bool is_unknown;
    if (bloom_insertion_parse(&insertion, argv, argc) != NULL) {
        return 0;
    }
    const struct key *key = growth_key(g, argv[1], &is_unknown);
    const uint64_t n = argc - insertion.first_item;
    struct growth_note note = growth_note_of(g, argv[1]);
    const uint64_t hashes = larger(note.second, is_unknown ? UNKNOWN_HASHES : 0);
    uint64_t bytes = smaller(n * hashes * BLOOM_PAGE_COST, bloom_bits_cost(BLOOM_BYTES_MAX));

    value_open(&value, key != NULL && key_type(key) == KEYSPACE_BLOOM ? key : NULL, KEYSPACE_BLOOM);
    const bool exists = bloom_open(&value, &header);
    note.first = larger(note.first, exists ? header.items : 0) + n;
    if (exists) {
        bytes = larger(bytes, bound(&header, note.first, n, value_bytes(&value)));
    }
    /* A filter that exists may be removed first. */
    if (bloom_header_init(&header, &insertion.options)) {
        bytes = larger(bytes, bound(&header, exists ? n : note.first, n, 0));
        note.second = !exists || n == 0 ? hashes_of(&header) : 0;
    }
    growth_note_keep(g, argv[1], note);
    return growth_add(g, argv[1], bytes);
}

uint64_t growth_bloom_chunk(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct bloom_header header;
    (void)argc;
    if (arg_is(argv[2], "1") && bloom_header_parse(&header, argv[3])) {
        growth_note_keep(g, argv[1], (struct growth_note){header.items, hashes_of(&header)});
    }
    return growth_add(g, argv[1], bloom_bits_cost(argv[3].iov_len));
}
