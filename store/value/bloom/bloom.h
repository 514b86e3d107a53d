/* Inside store/: Bloom filters as collections: the header, and then the pages of bits that are not all zero. So an
 * insertion rewrites a few pages, whatever the filter's size. Items set the same bits as in Redis. */
#ifndef LOCKSTEP_STORE_VALUE_BLOOM_BLOOM_H
#define LOCKSTEP_STORE_VALUE_BLOOM_BLOOM_H

#include "store/value/bloom/header.h"
#include "store/value/value.h"

#define BLOOM_PAGE_BYTES 256u
/* What a page adds to store_memory, with its number and length. The header adds at most as much to its own bytes. */
#define BLOOM_PAGE_COST (BLOOM_PAGE_BYTES + 6u)

/* An upper bound of what `len` bytes of the bit array add to store_memory, at any offset. */
static inline uint64_t bloom_bits_cost(uint64_t len)
{
    return (len / BLOOM_PAGE_BYTES + 2) * BLOOM_PAGE_COST;
}

/* Reads the filter's header. Returns false if the value has none, which means that there is no filter. */
bool bloom_open(const struct value *value, struct bloom_header *header);
void bloom_put_header(struct value_change *change, const struct bloom_header *header);

bool bloom_contains(const struct value *value, const struct bloom_header *header, struct iovec item);
enum bloom_result { BLOOM_PRESENT, BLOOM_ADDED, BLOOM_FULL };
/* Adds an item. After BLOOM_ADDED, the caller must call bloom_put_header before the change ends. */
enum bloom_result bloom_add(struct value_change *change, struct bloom_header *header, struct iovec item);
/* Returns the most that `n` items add to store_memory, if they raise the item count of a filter of `bytes` to `items`.
 * Adds the layers that they need to the header. */
uint64_t bloom_bytes_bound(struct bloom_header *header, uint64_t items, uint64_t n, uint64_t bytes);
/* The work to report to keyspace_should_continue for one item. */
uint64_t bloom_work(const struct bloom_header *header, struct iovec item);

/* Lends the bits from the byte `offset` on: at most `len` bytes, and not beyond the end of a page. */
struct iovec bloom_bits(const struct value *value, uint64_t offset, uint64_t len);
/* Overwrites bits within the layers. May pause. */
void bloom_put_bits(struct value_change *change, uint64_t offset, struct iovec bits);

#endif
