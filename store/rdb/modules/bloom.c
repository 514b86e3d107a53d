/* The codec of Bloom filters: docs/internals/FORMATS.md, section RDB values of modules. */
#include "store/value/bloom/bloom.h"

#include "store/rdb/modules/module.h"
#include "store/rdb/types.h"

/* The version of the module's encoding that is written. Earlier ones lack the expansion factor. */
#define VERSION 4u

static bool save_bits(const struct rdb_saving *s, uint64_t offset, uint64_t len)
{
    bool goes_on = true;
    rdb_write_length(s->writer, RDB_FIELD_TEXT);
    rdb_write_length(s->writer, len);
    if (s->writer->put == NULL) {
        s->writer->len += len;
        return true;
    }
    for (uint64_t done = 0; done < len && goes_on;) {
        const struct iovec bits = bloom_bits(&s->value, offset + done, len - done);
        rdb_write(s->writer, bits.iov_base, bits.iov_len);
        done += bits.iov_len;
        goes_on = keyspace_should_continue(s->store, KEYSPACE_WORK_KEY + bits.iov_len);
    }
    return goes_on;
}

static bool save(const struct rdb_saving *s)
{
    struct rdb_writer *w = s->writer;
    struct bloom_header header = {0};
    bool goes_on = true;
    (void)bloom_open(&s->value, &header);
    rdb_module_begin(s, VERSION);
    rdb_module_write_unsigned(w, header.items);
    rdb_module_write_unsigned(w, header.n_layers);
    rdb_module_write_unsigned(w, header.flags);
    rdb_module_write_unsigned(w, header.expansion);
    for (unsigned i = 0; i < header.n_layers && goes_on; i++) {
        const struct bloom_layer *layer = &header.layers[i];
        rdb_module_write_unsigned(w, layer->capacity);
        rdb_module_write_double(w, layer->error_rate);
        rdb_module_write_unsigned(w, layer->hashes);
        rdb_module_write_double(w, layer->bits_per_item);
        rdb_module_write_unsigned(w, layer->bits);
        rdb_module_write_unsigned(w, layer->power);
        goes_on = save_bits(s, bloom_header_offset(&header, i), layer->bytes);
        rdb_module_write_unsigned(w, layer->items);
    }
    rdb_write_length(w, RDB_FIELD_END);
    return goes_on;
}

/* Reads one layer, but skips its bits. `*text` gets their position. */
static bool take_layer(struct rdb_reader *r, struct bloom_layer *layer, struct rdb_reader *text)
{
    uint64_t capacity, hashes, bits, power, items, length;
    double error_rate, bits_per_item;
    bool is_compressed;
    if (!rdb_module_take_unsigned(r, UINT64_MAX, &capacity) || !rdb_module_take_double(r, &error_rate) ||
        !rdb_module_take_unsigned(r, UINT32_MAX, &hashes) || !rdb_module_take_double(r, &bits_per_item) ||
        !rdb_module_take_unsigned(r, UINT64_MAX, &bits) || !rdb_module_take_unsigned(r, UINT8_MAX, &power) ||
        !rdb_module_take_tag(r, RDB_FIELD_TEXT)) {
        return false;
    }
    *text = *r;
    if (!rdb_skip_text(r, &length, &is_compressed) || !rdb_module_take_unsigned(r, UINT64_MAX, &items)) {
        return false;
    }
    *layer = (struct bloom_layer){.bytes = bits / 8,
                                  .bits = bits,
                                  .items = items,
                                  .error_rate = error_rate,
                                  .bits_per_item = bits_per_item,
                                  .hashes = (uint32_t)hashes,
                                  .capacity = capacity,
                                  .power = (uint8_t)power};
    return true;
}

/* Reads the whole value. `*layers` gets the position of the first layer. */
static bool take_header(struct rdb_reader *r, struct bloom_header *header, struct rdb_reader *layers)
{
    uint64_t items = 0, n_layers = 0, flags = 0, expansion = (uint64_t)BLOOM_DEFAULTS.expansion;
    struct rdb_reader text;
    unsigned version;
    bool ok = rdb_module_take_version(r, &version) && rdb_module_take_unsigned(r, UINT64_MAX, &items) &&
              rdb_module_take_unsigned(r, BLOOM_LAYERS_MAX, &n_layers) &&
              rdb_module_take_unsigned(r, UINT32_MAX, &flags) &&
              (version < VERSION || rdb_module_take_unsigned(r, UINT32_MAX, &expansion));
    header->items = items;
    header->n_layers = (uint32_t)n_layers;
    header->flags = (uint32_t)flags;
    header->expansion = (uint32_t)expansion;
    *layers = *r;
    for (unsigned i = 0; ok && i < n_layers; i++) {
        ok = take_layer(r, &header->layers[i], &text);
    }
    return ok && rdb_module_take_tag(r, RDB_FIELD_END) && bloom_header_is_valid(header);
}

bool rdb_take_bloom(struct rdb_reader *r, bool (*each)(void *ctx, uint64_t iterator, struct iovec chunk), void *ctx)
{
    struct bloom_header header;
    struct rdb_reader layers, at;
    uint64_t iterator = 1;
    bool ok = take_header(r, &header, &layers) && each(ctx, iterator, bloom_header_bytes(&header));
    for (unsigned i = 0; ok && i < header.n_layers; i++) {
        struct bloom_layer layer;
        struct rdb_text bits = {0};
        iterator += header.layers[i].bytes;
        ok = take_layer(&layers, &layer, &at) && rdb_take_text(&at, layer.bytes, &bits) &&
             bits.bytes.iov_len == layer.bytes && each(ctx, iterator, bits.bytes);
        rdb_text_free(&bits);
    }
    return ok;
}

static bool chunk_cb(void *change, uint64_t iterator, struct iovec chunk)
{
    if (iterator == 1) {
        bloom_put_header(change, chunk.iov_base);
    } else {
        bloom_put_bits(change, iterator - chunk.iov_len - 1, chunk);
    }
    return true;
}

static bool load(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *change)
{
    (void)type;
    (void)level;
    return rdb_take_bloom(reader, chunk_cb, change);
}

const struct rdb_codec rdb_codec_bloom = {.save = save, .load = load};
