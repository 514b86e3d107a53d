/* Inside store/: the header of a scalable Bloom filter (Almeida et al., 2007): a series of layers, each a plain filter
 * with half the error rate of the one before. Its bytes are the first chunk of BF.SCANDUMP (docs/internals/FORMATS.md,
 * section Bloom filters). Knows nothing of the bits. Pure. */
#ifndef LOCKSTEP_STORE_VALUE_BLOOM_HEADER_H
#define LOCKSTEP_STORE_VALUE_BLOOM_HEADER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#define BLOOM_BYTES_MAX (UINT64_C(512) << 20) /* the limit for the bits of all layers */
#define BLOOM_LAYERS_MAX 256u
#define BLOOM_HASHES_MAX 1100u /* the smallest error rate needs fewer */
#define BLOOM_EXPANSION_MAX 32768

enum bloom_flag { BLOOM_UNROUNDED = 1, BLOOM_HASH_64 = 4, BLOOM_NONSCALING = 8, BLOOM_FLAGS = 15 };

struct bloom_layer {
    uint64_t bytes, bits, items;
    double error_rate, bits_per_item;
    uint32_t hashes;
    uint64_t capacity;
    uint8_t power; /* in filters of older Redis versions, only 2^power bits are used; 0 if all are */
} __attribute__((packed));

struct bloom_header {
    uint64_t items;
    uint32_t n_layers, flags, expansion;
    struct bloom_layer layers[BLOOM_LAYERS_MAX];
} __attribute__((packed));

struct bloom_options {
    double error_rate; /* above 0 and below 1 */
    int64_t capacity;  /* at least 1 */
    int64_t expansion;
    bool is_nonscaling;
};
#define BLOOM_DEFAULTS ((struct bloom_options){.error_rate = 0.01, .capacity = 100, .expansion = 2})

/* Initializes a header with one empty layer. Returns false if that would exceed a limit. */
bool bloom_header_init(struct bloom_header *header, const struct bloom_options *options);
/* Adds the next layer. Returns false if the filter doesn't scale, or would exceed a limit. */
bool bloom_header_extend(struct bloom_header *header);

/* Returns the header's encoded bytes, which are borrowed from it. */
struct iovec bloom_header_bytes(const struct bloom_header *header);
/* Parses a header. Returns false if the bytes are malformed, or exceed a limit. */
bool bloom_header_parse(struct bloom_header *header, struct iovec bytes);
bool bloom_header_is_valid(const struct bloom_header *header);

/* Returns the offset of a layer's first byte; the layers lie end to end. For `n_layers`, returns the total size. */
uint64_t bloom_header_offset(const struct bloom_header *header, unsigned layer);
/* Returns the bytes from `offset` to the end of its layer, or 0 if it is beyond the last layer. */
uint64_t bloom_header_rest(const struct bloom_header *header, uint64_t offset);
uint64_t bloom_header_capacity(const struct bloom_header *header);

#endif
