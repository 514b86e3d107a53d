#include "store/value/json/element.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/value/json/text.h"
#include "store/value/types.h"

/* The highest id, which is far more than a document can use up. */
#define ID_MAX (UINT64_C(1) << 62)

static struct reader read_key(struct iovec element, uint64_t *id, uint32_t *label)
{
    struct reader r = {element.iov_base, (const uint8_t *)element.iov_base + element.iov_len, true};
    *id = take_number(&r);
    *label = 0;
    r.ok = r.ok && (size_t)(r.end - r.at) >= sizeof *label;
    if (r.ok) {
        memcpy(label, r.at, sizeof *label);
        r.at += sizeof *label;
    }
    return r;
}

size_t json_element_key(uint8_t to[JSON_KEY_BYTES_MAX], uint64_t id, uint32_t label)
{
    uint8_t *at = put_number(to, id);
    memcpy(at, &label, sizeof label);
    return (size_t)(at - to) + sizeof label;
}

struct json_node json_element_read(struct iovec element)
{
    struct json_node node = {0};
    const struct reader r = read_key(element, &node.id, &node.label);
    const char *at = (const char *)r.at, *end = (const char *)r.end;
    node.text = json_id_is_object(node.id) && node.label != 0 ? json_skip(at, end) + 1 : at;
    node.name_len = (uint32_t)(node.text - at);
    node.len = (uint32_t)(end - node.text);
    return node;
}

uint64_t json_split_id(const struct json_node *node)
{
    struct reader r = read_from(arg_span(node->text, node->len));
    return take_number(&r);
}

/* --- Order -------------------------------------------------------------------------------------------------------- */

static uint64_t mark_of(uint64_t id, uint32_t label)
{
    return id <= UINT32_MAX ? id << 32 | label : UINT64_MAX;
}

static uint64_t mark(struct iovec element)
{
    uint64_t id;
    uint32_t label;
    (void)read_key(element, &id, &label);
    return mark_of(id, label);
}

/* The wanted id is in `number`, and the label is the length of `bytes`. */
static int compare(const struct wanted *wanted, struct iovec element)
{
    uint64_t id;
    uint32_t label;
    (void)read_key(element, &id, &label);
    if (id != wanted->number) {
        return wanted->number < id ? -1 : 1;
    }
    return (wanted->bytes.iov_len > label) - (wanted->bytes.iov_len < label);
}

static struct wanted want_key(uint64_t id, uint32_t label)
{
    return (struct wanted){.mark = mark_of(id, label), .compare = compare, .number = id, .bytes.iov_len = label};
}

static void want(struct wanted *wanted, struct iovec element)
{
    uint64_t id;
    uint32_t label;
    (void)read_key(element, &id, &label);
    *wanted = want_key(id, label);
}

bool json_element_find(const struct value *value, uint64_t id, uint64_t label, struct cursor *cursor)
{
    const struct wanted wanted = want_key(id + label / JSON_LABELS, (uint32_t)label);
    const bool found = value_find(value, &wanted, cursor);
    cursor->wanted = NULL;
    return found && label < JSON_LABELS;
}

uint64_t json_element_rank(const struct value *value, uint64_t id, uint64_t label)
{
    struct cursor cursor;
    (void)json_element_find(value, id, label, &cursor);
    return cursor_rank(&cursor);
}

/* --- Members by name ---------------------------------------------------------------------------------------------- */

static uint32_t name_hash(uint64_t id, struct iovec name, uint32_t seed)
{
    return (uint32_t)XXH3_64bits_withSeed(name.iov_base, name.iov_len, (id + seed) * UINT64_C(0x9e3779b97f4a7c15));
}

static unsigned map_items(struct iovec element, uint32_t seed, struct value_map_item items[VALUE_MAP_ITEMS_MAX])
{
    const struct json_node node = json_element_read(element);
    if (node.name_len == 0) {
        return 0;
    }
    const struct iovec name = arg_span(node.text - node.name_len, node.name_len - 1);
    items[0] = (struct value_map_item){name_hash(node.id, name, seed), node.label};
    return 1;
}

static bool is_member(const struct cursor *cursor, uint64_t id, struct iovec name, struct json_node *member)
{
    *member = json_element_read(cursor->element);
    return member->id == id && json_has_name(member, name);
}

bool json_element_find_member(const struct value *value, uint64_t id, struct iovec name, struct json_node *member)
{
    struct map_search search;
    struct cursor cursor;
    if (value->large == NULL) {
        bool more = value_at(value, 0, &cursor);
        while (more && !is_member(&cursor, id, name, member)) {
            more = cursor_next(&cursor);
        }
        return more;
    }
    map_search_begin(&search, &value->large->map, name_hash(id, name, value->large->seed));
    for (uint32_t label = map_search_next(&search); label != 0; label = map_search_next(&search)) {
        if (json_element_find(value, id, label, &cursor) && is_member(&cursor, id, name, member)) {
            return true;
        }
    }
    return false;
}

/* --- The type ----------------------------------------------------------------------------------------------------- */

static bool is_canonical(const uint8_t *from, const uint8_t *end)
{
    const struct iovec text = arg_span((const char *)from, (size_t)(end - from));
    struct json_buffer again = {0};
    struct json_parse parse = {0};
    const bool is_same = json_parse(text, &again, &parse) && arg_equal(text, json_buffer_bytes(&again));
    if (parse.error.status == JSON_NO_MEMORY) {
        memory_exhausted(text.iov_len);
    }
    json_buffer_fini(&again);
    return is_same;
}

static bool take_name(struct reader *r)
{
    const uint8_t *name = r->at;
    const size_t len = (size_t)(r->end - name);
    size_t quote = 1;
    while (quote < len && name[quote] != '"') {
        quote += name[quote] == '\\' ? 2 : 1;
    }
    if (quote + 1 >= len || name[0] != '"' || name[quote + 1] != ':') {
        return false;
    }
    r->at += quote + 2;
    return is_canonical(name, name + quote + 1);
}

static bool valid(struct iovec element)
{
    uint64_t id;
    uint32_t label;
    struct reader r = read_key(element, &id, &label);
    if (!r.ok || id > ID_MAX || (id == 0 && label != JSON_ROOT_LABEL)) {
        return false;
    }
    if (label == 0) {
        return r.at == r.end;
    }
    if ((json_id_is_object(id) && !take_name(&r)) || r.at == r.end) {
        return false;
    }
    if (*r.at != JSON_REFERENCE) {
        return is_canonical(r.at, r.end);
    }
    r.at++;
    const uint64_t child = take_number(&r);
    return r.ok && r.at == r.end && child > id && child <= ID_MAX;
}

static const char *encoding(const struct value *value)
{
    (void)value;
    return "raw";
}

const struct value_type value_json = {.type = KEYSPACE_JSON,
                                      .order = {.mark = mark},
                                      .valid = valid,
                                      .want = want,
                                      .encoding = encoding,
                                      .map_items = map_items};
