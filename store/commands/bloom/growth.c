/* How much the commands of Bloom filters may add. Each bit of an item may need a new page, until all pages exist.
 *
 * The note of a key has the items that its filter may hold after the pending writes, and the hashes of a filter that
 * one of them may create with its own options. */
#include "store/commands/growth.h"

#include "store/arg.h"
#include "store/commands/bloom/insertion.h"
#include "store/value/bloom/bloom.h"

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
    const uint64_t layers = smaller(note.first + n, BLOOM_LAYERS_MAX); /* each new layer adds one hash */
    const uint64_t hashes = is_unknown ? BLOOM_HASHES_MAX : note.second > 0 ? note.second + layers : 0;
    uint64_t bytes = smaller(n * hashes * BLOOM_PAGE_COST, bloom_bits_cost(BLOOM_BYTES_MAX));

    value_open(&value, key != NULL && key_type(key) == KEYSPACE_BLOOM ? key : NULL, KEYSPACE_BLOOM);
    const bool exists = bloom_open(&value, &header);
    note.first = larger(note.first, exists ? header.items : 0) + n;
    if (exists) {
        bytes = larger(bytes, bloom_bytes_bound(&header, note.first, n, value_bytes(&value)));
    }
    /* Even if the filter exists now, it may be removed before this write, which then creates a new one. */
    if (bloom_header_init(&header, &insertion.options)) {
        bytes = larger(bytes, bloom_bytes_bound(&header, exists ? n : note.first, n, 0));
        note.second = insertion.first_item > 3 ? hashes_of(&header) : 0; /* the command has options */
    }
    growth_note_keep(g, argv[1], note);
    return growth_add_rough(g, argv[1], bytes);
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
