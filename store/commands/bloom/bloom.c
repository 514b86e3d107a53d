/* The commands of Bloom filters. */
#include "store/value/bloom/bloom.h"

#include <inttypes.h>
#include <stdio.h>

#include "store/commands/bloom/insertion.h"
#include "store/commands/collections/collection.h"

#define NOT_FOUND "ERR not found"
#define BAD_DATA "ERR received bad data"
/* Largest chunk that BF.SCANDUMP returns. Redis's 16 MiB would not fit a log entry. */
#define CHUNK_BYTES_MAX ((uint64_t)1 << 20)

/* Opens the filter, which must exist, and reads its header. Returns false after replying an error. */
static bool read_existing(struct store_call *call, struct value *value, struct bloom_header *header)
{
    if (!collection_read(call, call->argv[1], KEYSPACE_BLOOM, value)) {
        return false;
    }
    const bool exists = bloom_open(value, header);
    if (!exists) {
        reply_error(call, NOT_FOUND);
    }
    return exists;
}

/* --- Adding ------------------------------------------------------------------------------------------------------- */

struct writing {
    struct bloom_insertion insertion;
    struct value_change change;
    struct bloom_header header;
    bool is_changed; /* the header is new, or differs from the stored one */
};

/* Parses an insertion, and opens or initializes the filter. Returns false after replying an error. */
static bool begin_writing(struct store_call *call, struct writing *w)
{
    const char *error = bloom_insertion_parse(&w->insertion, call->argv, call->argc);
    if (error != NULL) {
        reply_error(call, "%s", error);
        return false;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_BLOOM, &w->change)) {
        return false;
    }
    w->is_changed = !bloom_open(&w->change.value, &w->header);
    if (w->is_changed && w->insertion.must_exist) {
        reply_error(call, NOT_FOUND);
        return false;
    }
    if (w->is_changed && !bloom_header_init(&w->header, &w->insertion.options)) {
        reply_error(call, "ERR the filter would exceed 512 MiB: lower its capacity, or raise its error rate");
        return false;
    }
    return true;
}

static void end_writing(struct writing *w, enum store_event event)
{
    if (w->is_changed) {
        bloom_put_header(&w->change, &w->header);
        (void)value_change_end(&w->change, event);
    }
}

/* Replies for each item, up to the first that finds the filter full. Returns the number of replies. */
static size_t add_items(struct store_call *call, struct writing *w)
{
    enum bloom_result result = BLOOM_PRESENT;
    unsigned i = w->insertion.first_item;
    for (; i < call->argc && result != BLOOM_FULL; i++) {
        result = bloom_add(&w->change, &w->header, call->argv[i]);
        w->is_changed = w->is_changed || result == BLOOM_ADDED;
        if (result != BLOOM_FULL) {
            reply_boolean(call, result == BLOOM_ADDED);
        } else if ((w->header.flags & BLOOM_NONSCALING) != 0) {
            reply_error(call, "ERR non scaling filter is full");
        } else {
            reply_error(call, "ERR the filter is full: it can't grow beyond 512 MiB or %u layers", BLOOM_LAYERS_MAX);
        }
        (void)keyspace_should_continue(call->store, bloom_work(&w->header, call->argv[i]));
    }
    end_writing(w, STORE_EVENT_BF_ADD);
    return i - w->insertion.first_item;
}

void cmd_bf_reserve(struct store_call *call)
{
    struct writing w;
    if (!begin_writing(call, &w)) {
        return;
    }
    if (w.is_changed) {
        end_writing(&w, STORE_EVENT_BF_RESERVE);
        reply_ok(call);
    } else {
        reply_error(call, "ERR item exists");
    }
}

void cmd_bf_add(struct store_call *call)
{
    struct writing w;
    if (begin_writing(call, &w)) {
        (void)add_items(call, &w);
    }
}

/* Checks the write against maxmemory, since a few items can fill many pages. Returns false after replying an error. */
static bool is_admitted(struct store_call *call, struct writing *w)
{
    const uint32_t n_layers = w->header.n_layers, n = call->argc - w->insertion.first_item;
    const uint64_t bytes = bloom_bytes_bound(&w->header, w->header.items + n, n, value_bytes(&w->change.value));
    w->header.n_layers = n_layers;
    if (!keyspace_admits(call->store, bytes, 0)) {
        reply_error(call, "OOM the write would exceed maxmemory");
        return false;
    }
    return true;
}

void cmd_bf_insert(struct store_call *call)
{
    struct writing w;
    if (begin_writing(call, &w) && is_admitted(call, &w)) {
        reply_array_open(call);
        reply_array_close(call, add_items(call, &w));
    }
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* As in Redis, a key of another type has no items. */
void cmd_bf_exists(struct store_call *call)
{
    const struct key *key = keyspace_find_read(call->store, call->argv[1]);
    struct bloom_header header;
    struct value value;
    value_open(&value, key != NULL && key_type(key) == KEYSPACE_BLOOM ? key : NULL, KEYSPACE_BLOOM);
    const bool exists = bloom_open(&value, &header);
    bool goes_on = true;
    for (unsigned i = 2; i < call->argc && goes_on; i++) {
        reply_boolean(call, exists && bloom_contains(&value, &header, call->argv[i]));
        goes_on =
            keyspace_should_continue(call->store, exists ? bloom_work(&header, call->argv[i]) : KEYSPACE_WORK_ELEMENT);
    }
}

void cmd_bf_mexists(struct store_call *call)
{
    reply_array(call, call->argc - 2);
    cmd_bf_exists(call);
}

void cmd_bf_card(struct store_call *call)
{
    struct bloom_header header;
    struct value value;
    if (collection_read(call, call->argv[1], KEYSPACE_BLOOM, &value)) {
        reply_integer(call, bloom_open(&value, &header) ? (int64_t)header.items : 0);
    }
}

struct info_field {
    const char *option, *label;
    int64_t value; /* a negative value is replied as null */
};

static void reply_value(struct store_call *call, const struct info_field *field)
{
    if (field->value < 0) {
        reply_null(call);
    } else {
        reply_integer(call, field->value);
    }
}

/* Replies one field of BF.INFO. In RESP2 the value comes without its label. */
static void write_field_cb(void *ctx, struct store_reply *to, int proto)
{
    const struct info_field *field = ctx;
    struct store_call call = {.reply = to};
    if (proto == 2) {
        reply_array(&call, 1);
    } else {
        reply_map(&call, 1);
        reply_status(&call, field->label);
    }
    reply_value(&call, field);
}

/* The size that Redis would report for its own structures. MEMORY USAGE has the real size. */
static int64_t nominal_bytes(const struct bloom_header *header)
{
    return 32 + 64 * (int64_t)header->n_layers + (int64_t)bloom_header_offset(header, header->n_layers);
}

void cmd_bf_info(struct store_call *call)
{
    struct bloom_header header;
    struct value value;
    if (call->argc > 3) {
        reply_error(call, "ERR wrong number of arguments for 'bf.info' command");
        return;
    }
    if (!read_existing(call, &value, &header)) {
        return;
    }
    struct info_field fields[] = {
        {"CAPACITY", "Capacity", (int64_t)bloom_header_capacity(&header)},
        {"SIZE", "Size", nominal_bytes(&header)},
        {"FILTERS", "Number of filters", header.n_layers},
        {"ITEMS", "Number of items inserted", (int64_t)header.items},
        {"EXPANSION", "Expansion rate", (header.flags & BLOOM_NONSCALING) != 0 ? -1 : (int64_t)header.expansion}};
    const size_t n = sizeof fields / sizeof fields[0];
    if (call->argc == 2) {
        reply_map(call, n);
        for (size_t i = 0; i < n; i++) {
            reply_status(call, fields[i].label);
            reply_value(call, &fields[i]);
        }
        return;
    }
    for (size_t i = 0; i < n; i++) {
        if (arg_is(call->argv[2], fields[i].option)) {
            store_reply_forms(call->reply, (struct store_forms){write_field_cb, &fields[i]});
            return;
        }
    }
    reply_error(call, "Invalid information value");
}

void cmd_bf_debug(struct store_call *call)
{
    struct bloom_header header;
    struct value value;
    char line[192];
    if (!read_existing(call, &value, &header)) {
        return;
    }
    reply_array(call, 1 + (size_t)header.n_layers);
    (void)snprintf(line, sizeof line, "size:%" PRIu64, header.items);
    reply_text(call, line);
    for (const struct bloom_layer *layer = header.layers; layer < header.layers + header.n_layers; layer++) {
        (void)snprintf(line, sizeof line,
                       "bytes:%" PRIu64 " bits:%" PRIu64 " hashes:%u hashwidth:64 capacity:%" PRIu64 " size:%" PRIu64
                       " ratio:%g",
                       layer->bytes, layer->bits, layer->hashes, layer->capacity, layer->items, layer->error_rate);
        reply_text(call, line);
    }
}

/* --- Chunks: the iterator is 1 after the header, and grows by the length of each further chunk -------------------- */

static void reply_bits(struct store_call *call, const struct value *value, uint64_t offset, uint64_t len)
{
    call->reply->ops->bulk_begin(call->reply, len);
    for (uint64_t done = 0; done < len && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);) {
        const struct iovec bits = bloom_bits(value, offset + done, len - done);
        call->reply->ops->bulk_chunk(call->reply, bits.iov_base, bits.iov_len);
        done += bits.iov_len;
    }
}

void cmd_bf_scandump(struct store_call *call)
{
    struct bloom_header header;
    struct value value;
    int64_t iterator;
    if (!read_existing(call, &value, &header)) {
        return;
    }
    if (!arg_integer(call->argv[2], &iterator)) {
        reply_error(call, "Second argument must be numeric");
        return;
    }
    const uint64_t offset = (uint64_t)iterator - 1, rest = bloom_header_rest(&header, offset);
    const uint64_t len = rest < CHUNK_BYTES_MAX ? rest : CHUNK_BYTES_MAX;
    reply_array(call, 2);
    if (len == 0) {
        reply_integer(call, iterator == 0);
        reply_bulk(call, iterator == 0 ? bloom_header_bytes(&header) : arg_of(""));
    } else if (call->reply != NULL) {
        reply_integer(call, iterator + (int64_t)len);
        reply_bits(call, &value, offset, len);
    }
}

/* Loads one chunk of BF.LOADCHUNK. Returns NULL, or the error. */
static const char *load_chunk(struct value_change *change, int64_t iterator, struct iovec chunk)
{
    struct bloom_header header;
    if (!bloom_open(&change->value, &header)) {
        if (iterator != 1 || !bloom_header_parse(&header, chunk)) {
            return iterator != 1 ? NOT_FOUND : BAD_DATA;
        }
        bloom_put_header(change, &header);
        return NULL;
    }
    if (iterator <= 0 || (uint64_t)iterator < chunk.iov_len) {
        return BAD_DATA;
    }
    const uint64_t offset = (uint64_t)iterator - chunk.iov_len - 1, rest = bloom_header_rest(&header, offset);
    if (rest == 0 || chunk.iov_len > rest) {
        return rest == 0 ? "ERR invalid offset - no link found" : "ERR invalid chunk - Too big for current filter";
    }
    bloom_put_bits(change, offset, chunk);
    return NULL;
}

void cmd_bf_loadchunk(struct store_call *call)
{
    struct value_change change;
    int64_t iterator;
    if (!arg_integer(call->argv[2], &iterator)) {
        reply_error(call, "ERR Second argument must be numeric");
        return;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_BLOOM, &change)) {
        return;
    }
    const char *error = load_chunk(&change, iterator, call->argv[3]);
    if (error != NULL) {
        reply_error(call, "%s", error);
        return;
    }
    (void)value_change_end(&change, STORE_EVENT_BF_LOADCHUNK);
    reply_ok(call);
}
