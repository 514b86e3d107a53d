#include "store/value/bloom/header.h"

#include <assert.h>
#include <math.h>
#include <stddef.h>
#include <string.h>

#define FIXED_BYTES offsetof(struct bloom_header, layers)
static_assert(FIXED_BYTES == 20 && sizeof(struct bloom_layer) == 53, "the format");

/* These constants must have exactly these 15 digits: Redis refuses a layer unless it computes the same hash count. */
#define LN_2 0.693147180559945
#define LN_2_SQUARED 0.480453013918201
/* The most items that a layer may have. Sums over layers, and products with the expansion, stay below 2^63. */
#define COUNT_MAX (UINT64_C(1) << 40)

/* The C library's log may differ in the last bit between replicas. This is 2 artanh((m - 1) / (m + 1)) as a series. */
static double logarithm(double x)
{
    int exponent;
    double mantissa = frexp(x, &exponent), sum = 0;
    if (mantissa < M_SQRT1_2) {
        mantissa *= 2;
        exponent--;
    }
    const double z = (mantissa - 1) / (mantissa + 1);
    for (int odd = 25; odd > 0; odd -= 2) {
        sum = sum * z * z + 1.0 / odd;
    }
    return exponent * M_LN2 + 2 * z * sum;
}

static bool add_layer(struct bloom_header *header, uint64_t capacity, double error_rate)
{
    if (header->n_layers == BLOOM_LAYERS_MAX || error_rate == 0 || capacity == 0 || capacity > COUNT_MAX) {
        return false;
    }
    const double bits_per_item = -logarithm(error_rate) / LN_2_SQUARED;
    const uint64_t needed = (uint64_t)((double)capacity * bits_per_item), words = needed > 0 ? (needed + 63) / 64 : 1;
    if (bloom_header_offset(header, header->n_layers) + words * 8 > BLOOM_BYTES_MAX) {
        return false;
    }
    header->layers[header->n_layers++] = (struct bloom_layer){.bytes = words * 8,
                                                              .bits = words * 64,
                                                              .error_rate = error_rate,
                                                              .bits_per_item = bits_per_item,
                                                              .hashes = (uint32_t)ceil(LN_2 * bits_per_item),
                                                              .capacity = capacity};
    return true;
}

bool bloom_header_init(struct bloom_header *header, const struct bloom_options *options)
{
    header->items = 0;
    header->n_layers = 0;
    header->flags = BLOOM_UNROUNDED | BLOOM_HASH_64 | (options->is_nonscaling ? BLOOM_NONSCALING : 0u);
    header->expansion = (uint32_t)options->expansion;
    /* The rates of all layers add up to the one that was asked for. */
    return add_layer(header, (uint64_t)options->capacity, options->error_rate / (options->is_nonscaling ? 1 : 2));
}

bool bloom_header_extend(struct bloom_header *header)
{
    const struct bloom_layer *last = &header->layers[header->n_layers - 1];
    return (header->flags & BLOOM_NONSCALING) == 0 &&
           add_layer(header, last->capacity * header->expansion, last->error_rate / 2);
}

struct iovec bloom_header_bytes(const struct bloom_header *header)
{
    return (struct iovec){(void *)(uintptr_t)header, FIXED_BYTES + header->n_layers * sizeof(struct bloom_layer)};
}

static bool layer_is_valid(const struct bloom_layer *layer)
{
    return layer->bytes > 0 && layer->bytes <= BLOOM_BYTES_MAX && layer->bits == layer->bytes * 8 &&
           layer->power < 64 && layer->bits >> layer->power > 0 && layer->error_rate > 0 && layer->error_rate < 1 &&
           layer->hashes > 0 && layer->hashes <= BLOOM_HASHES_MAX &&
           layer->hashes == ceil(LN_2 * layer->bits_per_item) && layer->capacity <= COUNT_MAX &&
           layer->items <= COUNT_MAX;
}

bool bloom_header_is_valid(const struct bloom_header *header)
{
    bool ok = header->n_layers > 0 && header->n_layers <= BLOOM_LAYERS_MAX && header->flags <= BLOOM_FLAGS &&
              (header->flags & BLOOM_HASH_64) != 0 && header->expansion <= BLOOM_EXPANSION_MAX;
    uint64_t items = 0;
    for (unsigned i = 0; ok && i < header->n_layers; i++) {
        ok = layer_is_valid(&header->layers[i]);
        items += header->layers[i].items;
    }
    return ok && items == header->items && bloom_header_offset(header, header->n_layers) <= BLOOM_BYTES_MAX;
}

bool bloom_header_parse(struct bloom_header *header, struct iovec bytes)
{
    if (bytes.iov_len < FIXED_BYTES || bytes.iov_len > sizeof *header) {
        return false;
    }
    memcpy(header, bytes.iov_base, bytes.iov_len);
    return bloom_header_bytes(header).iov_len == bytes.iov_len && bloom_header_is_valid(header);
}

uint64_t bloom_header_offset(const struct bloom_header *header, unsigned layer)
{
    uint64_t offset = 0;
    for (unsigned i = 0; i < layer; i++) {
        offset += header->layers[i].bytes;
    }
    return offset;
}

uint64_t bloom_header_rest(const struct bloom_header *header, uint64_t offset)
{
    uint64_t end = 0;
    for (unsigned i = 0; i < header->n_layers && end <= offset; i++) {
        end += header->layers[i].bytes;
    }
    return end > offset ? end - offset : 0;
}

uint64_t bloom_header_capacity(const struct bloom_header *header)
{
    uint64_t capacity = 0;
    for (unsigned i = 0; i < header->n_layers; i++) {
        capacity += header->layers[i].capacity;
    }
    return capacity;
}
