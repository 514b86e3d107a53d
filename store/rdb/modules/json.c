/* The codec of JSON documents: docs/internals/FORMATS.md, section RDB values of modules. */
#include "store/keyspace/shortage/exhausted.h"
#include "store/rdb/modules/cbor_text.h"
#include "store/rdb/modules/module.h"
#include "store/rdb/types.h"
#include "store/value/json/edit.h"
#include "store/value/json/text.h"

enum { VERSION_TEXT = 3, VERSION_CBOR = 4 };
/* A document counts as one element per this many bytes, which limits what a short, compressed payload may hold. */
#define ELEMENT_BYTES 16u

/* Replicas must not differ in what they accept, so a lack of memory ends the process. */
static bool is_ok(enum json_status status, size_t bytes)
{
    if (status == JSON_NO_MEMORY) {
        memory_exhausted(bytes);
    }
    return status == JSON_OK;
}

static bool save(const struct rdb_saving *s)
{
    struct json_document document;
    struct json_buffer scratch = {0};
    json_open_value(&document, &s->value, s->store);
    document.work_left = UINT64_MAX;
    const struct json_node root = json_root(&document);
    const struct iovec text = json_as_text(&document, &root, &scratch);
    rdb_module_begin(s, VERSION_TEXT);
    rdb_write_length(s->writer, RDB_FIELD_TEXT);
    const bool goes_on = is_ok(document.status, value_bytes(&s->value)) && rdb_write_string(s->store, s->writer, text);
    rdb_write_length(s->writer, RDB_FIELD_END);
    json_buffer_fini(&scratch);
    return goes_on;
}

static bool parse(struct rdb_reader *r, struct store *store, struct iovec any, struct rdb_text *text)
{
    struct json_buffer canonical = {0};
    struct json_parse parsing = {.store = store};
    if (!rdb_count_elements(r, any.iov_len / ELEMENT_BYTES) || !json_parse(any, &canonical, &parsing) ||
        canonical.len > JSON_BYTES_MAX) {
        (void)is_ok(parsing.error.status, any.iov_len);
        json_buffer_fini(&canonical);
        return false;
    }
    text->bytes = json_buffer_bytes(&canonical);
    text->own = canonical.data;
    rdb_worked(r, any.iov_len);
    return true;
}

static bool take_document(struct rdb_reader *r, struct store *store, struct rdb_text *text)
{
    struct json_buffer converted = {0};
    struct rdb_text stored = {0};
    unsigned version;
    bool ok = rdb_module_take_version(r, &version) && rdb_module_take_tag(r, RDB_FIELD_TEXT) &&
              rdb_take_text(r, JSON_BYTES_MAX, &stored) && rdb_module_take_tag(r, RDB_FIELD_END);
    if (ok && version == VERSION_CBOR) {
        const uint64_t allowed = r->elements_max * ELEMENT_BYTES;
        ok = cbor_text_convert(r, stored.bytes, allowed > 0 && allowed < JSON_BYTES_MAX ? allowed : JSON_BYTES_MAX,
                               &converted);
        ok = is_ok(converted.status, converted.len) && ok;
    }
    ok = ok && parse(r, store, version == VERSION_CBOR ? json_buffer_bytes(&converted) : stored.bytes, text);
    json_buffer_fini(&converted);
    rdb_text_free(&stored);
    return ok;
}

bool rdb_take_json(struct rdb_reader *r, struct rdb_text *text)
{
    return take_document(r, NULL, text);
}

static bool load(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *change)
{
    struct json_document document;
    struct rdb_text text;
    (void)type;
    (void)level;
    if (!take_document(reader, change->store, &text)) {
        return false;
    }
    json_open_value(&document, &change->value, change->store);
    const bool has_room = json_needs_memory_for(&document, text.bytes);
    if (has_room) {
        json_build(change, text.bytes);
    }
    rdb_text_free(&text);
    return has_room;
}

const struct rdb_codec rdb_codec_json = {.save = save, .load = load};
