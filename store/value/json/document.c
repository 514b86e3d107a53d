#include "store/value/json/document.h"

#include "store/keyspace/pause.h"
#include "store/value/json/element.h"
#include "store/value/json/text.h"

/* The work counted for moving to a child, beside the bytes that are scanned. */
#define WORK_CHILD 32u
#define SLOWER_THAN_COPYING 4u

void json_open_value(struct json_document *document, const struct value *value, struct store *store)
{
    *document = (struct json_document){.work_left = JSON_WORK_MAX, .value = *value, .store = store};
}

void json_open_key(struct json_document *document, const struct key *key, struct store *store)
{
    *document = (struct json_document){.work_left = JSON_WORK_MAX, .store = store};
    value_open(&document->value, key, KEYSPACE_JSON);
}

bool json_check(struct json_document *document, enum json_status status)
{
    if (document->status == JSON_OK) {
        document->status = status;
    }
    return document->status == JSON_OK;
}

bool json_goes_on(struct store *store, uint64_t work)
{
    return store == NULL || (pause_after(store, work / 2) && pause_after(store, work - work / 2));
}

bool json_work(struct json_document *document, uint64_t work)
{
    if (!json_check(document, work > document->work_left ? JSON_TOO_COSTLY : JSON_OK)) {
        return false;
    }
    document->work_left -= work;
    return json_goes_on(document->store, SLOWER_THAN_COPYING * work) || json_check(document, JSON_GIVEN_UP);
}

bool json_needs(struct json_document *document, uint64_t bytes, uint64_t working_bytes)
{
    const bool is_admitted = document->store == NULL || keyspace_admits(document->store, bytes, working_bytes);
    return json_check(document, is_admitted ? JSON_OK : JSON_REFUSED);
}

struct json_node json_node_of(struct iovec text)
{
    return (struct json_node){.text = text.iov_base, .len = (uint32_t)text.iov_len};
}

struct json_node json_root(const struct json_document *document)
{
    if (document->value.count > 0) {
        const struct json_node root = json_element_read(value_first(&document->value));
        if (root.id == 0) {
            return root;
        }
    }
    return json_node_of(arg_span("null", 4));
}

enum json_kind json_kind(const struct json_node *node)
{
    switch (node->text[0]) {
    case 'n':
        return JSON_NULL;
    case 't':
    case 'f':
        return JSON_BOOLEAN;
    case '"':
        return JSON_STRING;
    case '[':
        return JSON_ARRAY;
    case '{':
        return JSON_OBJECT;
    case JSON_REFERENCE:
        return json_id_is_object(json_split_id(node)) ? JSON_OBJECT : JSON_ARRAY;
    default:
        return JSON_NUMBER;
    }
}

/* --- Scalars ------------------------------------------------------------------------------------------------------ */

double json_as_real(const struct json_node *node)
{
    return json_number_read(arg_span(node->text, node->len)).real;
}

struct iovec json_as_bytes(const struct json_node *node, struct json_buffer *scratch)
{
    const char *at = node->text + 1, *end = node->text + node->len - 1;
    if (memchr(at, '\\', node->len - 2) == NULL) {
        return arg_span(at, node->len - 2);
    }
    scratch->len = 0;
    uint8_t *to = json_buffer_reserve(scratch, node->len);
    if (to == NULL) {
        return arg_span(at, 0);
    }
    while (at < end) {
        to[scratch->len++] = json_string_next(&at);
    }
    return json_buffer_bytes(scratch);
}

size_t json_count_bytes(struct json_document *document, const struct json_node *node)
{
    const char *end = node->text + node->len;
    size_t len = node->len - 2;
    for (const char *at = node->text, *escape; (escape = memchr(at, '\\', (size_t)(end - at))) != NULL;) {
        at = escape;
        (void)json_string_next(&at);
        len -= (size_t)(at - escape) - 1;
    }
    (void)json_work(document, node->len);
    return len;
}

struct json_node json_name(const struct json_node *member)
{
    return json_node_of(arg_span(member->text - member->name_len, member->name_len - 1));
}

/* --- Arrays and objects ------------------------------------------------------------------------------------------- */

static void enter_run(struct json_children *children, const struct cursor *cursor)
{
    const bool is_end = cursor->element.iov_base == NULL;
    children->at = is_end ? NULL : (const char *)cursor->run + cursor->offset;
    children->end = is_end ? NULL : (const char *)cursor->run + cursor->run_bytes;
}

void json_children(struct json_document *document, const struct json_node *parent, uint64_t index,
                   struct json_children *children)
{
    const enum json_kind kind = json_kind(parent);
    *children =
        (struct json_children){.node = *parent, .is_object = kind == JSON_OBJECT, .is_split = json_is_split(parent)};
    children->node.depth++;
    if (children->is_split) {
        struct cursor cursor;
        children->node.id = json_split_id(parent);
        (void)json_element_find(&document->value, children->node.id, 1, &cursor);
        if (index > 0) {
            (void)value_at(&document->value, cursor_rank(&cursor) + index, &cursor);
        }
        enter_run(children, &cursor);
        (void)json_work(document, KEYSPACE_WORK_KEY);
    } else if (kind >= JSON_ARRAY && parent->len > 2) {
        children->at = parent->text + 1;
        children->end = parent->text + parent->len;
        while (index > 0 && json_next(document, children)) {
            index--;
        }
    }
}

static bool next_element(struct json_document *document, struct json_children *children)
{
    struct iovec element;
    if (children->at == children->end) {
        struct cursor cursor;
        (void)json_element_find(&document->value, children->node.id, (uint64_t)children->node.label + 1, &cursor);
        enter_run(children, &cursor);
    }
    if (children->at == NULL) {
        return false;
    }
    children->at = (const char *)packed_read((const uint8_t *)children->at, &element);
    struct json_node node = json_element_read(element);
    if (node.id != children->node.id) {
        children->at = NULL;
        return false;
    }
    node.depth = children->node.depth;
    children->node = node;
    return json_work(document, WORK_CHILD + node.name_len);
}

/* As json_skip. A container in a client's text may be of any length. */
static const char *skip_value(const struct json_document *document, const char *at, const char *end)
{
    enum { STEP_BYTES = 256 * 1024 };
    int depth = 0;
    if (*at != '[' && *at != '{') {
        return json_skip(at, end);
    }
    do {
        at = json_skip_part(at, end, STEP_BYTES, &depth);
        if (depth > 0) {
            (void)json_goes_on(document->store, (uint64_t)SLOWER_THAN_COPYING * STEP_BYTES);
        }
    } while (depth > 0);
    return at;
}

bool json_next(struct json_document *document, struct json_children *children)
{
    const char *at = children->at;
    if (at == NULL || children->is_split) {
        return at != NULL && next_element(document, children);
    }
    struct json_node *node = &children->node;
    const char *text = children->is_object ? json_skip(at, children->end) + 1 : at;
    const char *end = skip_value(document, text, children->end);
    node->offset += (uint32_t)(text - node->text);
    node->text = text;
    node->len = (uint32_t)(end - text);
    node->name_len = (uint32_t)(text - at);
    children->at = *end == ',' ? end + 1 : NULL;
    return json_work(document, WORK_CHILD + (size_t)(end - at));
}

uint64_t json_count(struct json_document *document, const struct json_node *parent)
{
    struct json_children children;
    uint64_t n = 0;
    if (json_is_split(parent)) {
        const uint64_t id = json_split_id(parent);
        n = json_element_rank(&document->value, id, JSON_LABELS) - json_element_rank(&document->value, id, 1);
        return json_work(document, KEYSPACE_WORK_KEY) ? n : 0;
    }
    for (json_children(document, parent, 0, &children); json_next(document, &children);) {
        n++;
    }
    return n;
}

bool json_item(struct json_document *document, const struct json_node *array, int64_t index, struct json_node *child)
{
    struct json_children children;
    if (json_kind(array) != JSON_ARRAY) {
        return false;
    }
    index += index < 0 ? (int64_t)json_count(document, array) : 0;
    if (index < 0) {
        return false;
    }
    json_children(document, array, (uint64_t)index, &children);
    const bool found = json_next(document, &children);
    *child = children.node;
    return found;
}

bool json_member(struct json_document *document, const struct json_node *object, struct iovec name,
                 struct json_node *child)
{
    struct json_children children;
    if (json_kind(object) != JSON_OBJECT) {
        return false;
    }
    if (json_is_split(object)) {
        const uint32_t depth = object->depth + 1;
        const bool found = json_element_find_member(&document->value, json_split_id(object), name, child);
        child->depth = depth;
        return json_work(document, KEYSPACE_WORK_KEY + name.iov_len) && found;
    }
    for (json_children(document, object, 0, &children); json_next(document, &children);) {
        if (json_has_name(&children.node, name)) {
            *child = children.node;
            return true;
        }
    }
    return false;
}

bool json_floats(struct json_document *document, const struct json_node *array, float *to, size_t n)
{
    struct json_children items;
    size_t i = 0;
    for (json_children(document, array, 0, &items); json_next(document, &items);) {
        if (i == n || json_kind(&items.node) != JSON_NUMBER) {
            return false;
        }
        to[i++] = (float)json_as_real(&items.node);
    }
    return i == n && json_kind(array) == JSON_ARRAY;
}

/* --- Any value ---------------------------------------------------------------------------------------------------- */

static void write_split(struct json_document *document, const struct json_node *container, struct json_buffer *to)
{
    struct json_buffer outer = {0};
    struct json_children children;
    bool is_first = true;
    json_children(document, container, 0, &children);
    json_buffer_add_char(to, children.is_object ? '{' : '[');
    while (json_check(document, to->status) && json_check(document, outer.status)) {
        if (!json_next(document, &children)) {
            json_buffer_add_char(to, children.is_object ? '}' : ']');
            is_first = false;
            if (!json_buffer_pop(&outer, &children, sizeof children)) {
                break;
            }
            continue;
        }
        const struct json_node child = children.node;
        json_buffer_add(to, ",", !is_first);
        is_first = json_is_split(&child);
        json_buffer_add(to, child.text - child.name_len, child.name_len + (is_first ? 0 : child.len));
        (void)json_work(document, child.len);
        if (is_first) {
            json_buffer_add(&outer, &children, sizeof children);
            json_children(document, &child, 0, &children);
            json_buffer_add_char(to, children.is_object ? '{' : '[');
        }
    }
    json_buffer_fini(&outer);
}

bool json_write(struct json_document *document, const struct json_node *node, struct json_buffer *to)
{
    if (json_is_split(node)) {
        write_split(document, node, to);
    } else if (json_work(document, node->len)) {
        json_buffer_add(to, node->text, node->len);
    }
    return json_check(document, to->status);
}

struct iovec json_as_text(struct json_document *document, const struct json_node *node, struct json_buffer *scratch)
{
    if (!json_is_split(node)) {
        return arg_span(node->text, node->len);
    }
    scratch->len = 0;
    return json_write(document, node, scratch) ? json_buffer_bytes(scratch) : arg_span("null", 4);
}

/* Compares two values without their children: containers only by kind and number of children. */
static bool is_alike(struct json_document *document, const struct json_node *a, const struct json_node *b,
                     bool is_strict)
{
    const enum json_kind kind = json_kind(a);
    const struct iovec x = arg_span(a->text, a->len), y = arg_span(b->text, b->len);
    if (kind != json_kind(b)) {
        return false;
    }
    if (kind >= JSON_ARRAY) {
        return json_count(document, a) == json_count(document, b);
    }
    if (kind == JSON_NUMBER) {
        return json_number_compare(x, y) == 0 && (!is_strict || json_number_is_whole(x) == json_number_is_whole(y));
    }
    return a->len == b->len && json_work(document, a->len) && memcmp(a->text, b->text, a->len) == 0;
}

/* Two containers whose children are being compared. */
struct comparison {
    struct json_children a, b;
    struct json_node parent_b;
};

static void comparison_begin(struct comparison *c, struct json_document *document, struct json_node a,
                             struct json_node b)
{
    json_children(document, &a, 0, &c->a);
    json_children(document, &b, 0, &c->b);
    c->parent_b = b;
}

/* Finds the counterpart of the current child of `a`. */
static bool comparison_pair(struct comparison *c, struct json_document *document)
{
    if (!c->a.is_object) {
        return json_next(document, &c->b);
    }
    const struct json_node name = json_name(&c->a.node);
    return json_member(document, &c->parent_b, arg_span(name.text, name.len), &c->b.node);
}

bool json_is_equal(struct json_document *document, const struct json_node *a, const struct json_node *b, bool is_strict)
{
    struct json_buffer outer = {0};
    struct comparison c;
    bool is_equal = is_alike(document, a, b, is_strict);
    if (!is_equal || json_kind(a) < JSON_ARRAY) {
        return is_equal;
    }
    comparison_begin(&c, document, *a, *b);
    do {
        while (is_equal && json_next(document, &c.a)) {
            is_equal = comparison_pair(&c, document) && is_alike(document, &c.a.node, &c.b.node, is_strict);
            if (is_equal && json_kind(&c.a.node) >= JSON_ARRAY) {
                json_buffer_add(&outer, &c, sizeof c);
                comparison_begin(&c, document, c.a.node, c.b.node);
            }
        }
    } while (json_check(document, outer.status) && is_equal && json_buffer_pop(&outer, &c, sizeof c));
    json_buffer_fini(&outer);
    return is_equal;
}
