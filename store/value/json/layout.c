#include "store/value/json/layout.h"

#include <assert.h>

#include "store/keyspace/shortage/exhausted.h"
#include "store/value/json/edit.h"
#include "store/value/json/text.h"

/* The distance between the labels of items that are added at either end of an array. */
#define ITEM_STRIDE 128u

struct waiting {
    uint64_t id;
    struct iovec text;
};

/* Evenly spaced labels. */
struct labels {
    uint64_t first, stride;
};

void json_layout_require(const struct json_buffer *buffer)
{
    if (buffer->status != JSON_OK) {
        memory_exhausted(buffer->capacity);
    }
}

void json_layout_init(struct json_layout *layout, struct value_change *change)
{
    *layout = (struct json_layout){.change = change, .texts = {.work_left = UINT64_MAX, .store = change->store}};
}

void json_layout_fini(struct json_layout *layout)
{
    json_buffer_fini(&layout->waiting);
}

static void count_work(const struct json_layout *layout, size_t bytes)
{
    (void)json_goes_on(layout->change->store, 4 * (KEYSPACE_WORK_KEY + bytes));
}

static struct json_node read_at(const struct json_layout *layout, uint64_t rank)
{
    struct cursor cursor;
    const bool found = value_at(&layout->change->value, rank, &cursor);
    assert(found);
    (void)found;
    return json_element_read(cursor.element);
}

/* Remembers the highest id. Call this before a container is removed: later edits of the plan may still name its id. */
static void note_last_id(struct json_layout *layout)
{
    if (layout->last_id == 0 && layout->change->value.count > 0) {
        layout->last_id = read_at(layout, layout->change->value.count - 1).id;
    }
}

/* --- Removing ----------------------------------------------------------------------------------------------------- */

void json_layout_remove(struct json_layout *layout, uint64_t id, uint32_t first, uint32_t last)
{
    struct json_buffer inner = {0};
    struct cursor cursor;
    note_last_id(layout);
    do {
        (void)json_element_find(&layout->change->value, id, first, &cursor);
        const uint64_t rank = cursor_rank(&cursor);
        uint64_t n = 0;
        for (bool more = cursor.element.iov_base != NULL; more; more = cursor_next(&cursor), n++) {
            const struct json_node node = json_element_read(cursor.element);
            if (node.id != id || node.label > last) {
                break;
            }
            if (json_is_split(&node)) {
                json_buffer_add(&inner, &(uint64_t){json_split_id(&node)}, sizeof id);
            }
            (void)keyspace_should_continue(layout->change->store, KEYSPACE_WORK_ELEMENT);
        }
        json_layout_require(&inner);
        value_remove_range(layout->change, rank, n);
        first = 0;
        last = UINT32_MAX;
    } while (json_buffer_pop(&inner, &id, sizeof id));
    json_buffer_fini(&inner);
}

/* --- Labels ------------------------------------------------------------------------------------------------------- */

/* Chooses `n` labels between two that are taken, where 0 and JSON_LABELS stand for the ends. Returns the stride 0 if
 * they don't fit. */
static struct labels labels_between(uint64_t id, uint64_t low, uint64_t high, uint64_t n)
{
    const uint64_t widest = (high - low) / (n + 1), at_end = json_id_is_object(id) ? 1 : ITEM_STRIDE;
    if (widest <= at_end || (low > 0 && high < JSON_LABELS)) {
        return (struct labels){low + widest, widest};
    }
    if (low > 0 || json_id_is_object(id)) {
        return (struct labels){low + at_end, at_end};
    }
    const uint64_t first = high - n * at_end;
    return (struct labels){high == JSON_LABELS ? first / 2 : first, at_end};
}

static void set_label(struct json_layout *layout, uint64_t rank, uint64_t label, bool upwards, struct json_buffer *copy)
{
    uint8_t key[JSON_KEY_BYTES_MAX];
    struct cursor cursor;
    (void)value_at(&layout->change->value, rank, &cursor);
    const struct json_node node = json_element_read(cursor.element);
    if (upwards ? label <= node.label : label >= node.label) {
        return;
    }
    copy->len = 0;
    json_buffer_add(copy, key, json_element_key(key, node.id, (uint32_t)label));
    json_buffer_add(copy, node.text - node.name_len, node.name_len + node.len);
    json_layout_require(copy);
    value_remove(layout->change, &cursor);
    (void)json_element_find(&layout->change->value, node.id, label, &cursor);
    value_insert(layout->change, &cursor, (struct chunks){&(struct iovec){copy->data, copy->len}, 1});
    count_work(layout, copy->len);
}

/* Frees labels for `n` children before the element at `rank`, whose predecessor has the label `near`. Spreads the
 * children in the smallest aligned range of labels that is sparse enough. Wider ranges must be sparser, which keeps the
 * amortized number of relabelled children per insertion logarithmic. */
static struct labels spread(struct json_layout *layout, uint64_t id, uint64_t rank, uint64_t near, uint64_t n)
{
    const struct value *value = &layout->change->value;
    struct json_buffer copy = {0};
    uint64_t width = 16, capacity = 8, low, first, end;
    do {
        width *= 2;
        capacity = capacity * 17 / 10;
        low = near / width * width;
        first = json_element_rank(value, id, low > 0 ? low : 1);
        end = json_element_rank(value, id, low + width);
    } while (end - first + n > capacity && width < JSON_LABELS);
    const uint64_t stride = width / (end - first + n + 1);
    assert(stride > 0);
    /* Relabel in two passes, one for each direction, so that the children stay sorted at every step. */
    for (uint64_t i = first; i < end; i++) {
        set_label(layout, i, low + (i - first + 1 + (i >= rank ? n : 0)) * stride, false, &copy);
    }
    for (uint64_t i = end; i-- > first;) {
        set_label(layout, i, low + (i - first + 1 + (i >= rank ? n : 0)) * stride, true, &copy);
    }
    json_buffer_fini(&copy);
    return (struct labels){low + (rank - first + 1) * stride, stride};
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* True if the node looks like an embedding, which is read and written whole, and would be much larger if split. */
static bool is_vector(const struct json_node *node)
{
    const struct iovec inside = arg_span(node->text + 1, node->len - 2);
    return node->len <= JSON_INLINE_VALUES_MAX * JSON_NUMBER_BYTES &&
           memchr(inside.iov_base, '"', inside.iov_len) == NULL &&
           memchr(inside.iov_base, '[', inside.iov_len) == NULL && json_values_bound(inside) <= JSON_INLINE_VALUES_MAX;
}

/* As json_layout_put, but a container that is split only joins the queue. */
static void write_element(struct json_layout *layout, const struct json_node *node, const struct cursor *old)
{
    uint8_t key[JSON_KEY_BYTES_MAX], reference[1 + NUMBER_BYTES_MAX] = {JSON_REFERENCE};
    struct iovec parts[] = {{key, json_element_key(key, node->id, node->label)},
                            arg_span(node->text - node->name_len, node->name_len),
                            arg_span(node->text, node->len)};
    struct cursor cursor;
    if (node->len > JSON_INLINE_BYTES_MAX && json_kind(node) >= JSON_ARRAY && !is_vector(node)) {
        note_last_id(layout);
        layout->last_id += json_id_is_object(layout->last_id + 1) == (json_kind(node) == JSON_OBJECT) ? 1 : 2;
        json_buffer_add(&layout->waiting, &(struct waiting){layout->last_id, parts[2]}, sizeof(struct waiting));
        json_layout_require(&layout->waiting);
        parts[2] = (struct iovec){reference, (size_t)(put_number(reference + 1, layout->last_id) - reference)};
    }
    if (old != NULL) {
        value_replace(layout->change, old, (struct chunks){parts, 3});
    } else {
        const bool is_taken = json_element_find(&layout->change->value, node->id, node->label, &cursor);
        assert(!is_taken);
        (void)is_taken;
        value_insert(layout->change, &cursor, (struct chunks){parts, 3});
    }
    count_work(layout, node->len);
}

static void write_children(struct json_layout *layout, uint64_t id, const struct json_node *parent,
                           struct labels labels)
{
    struct json_children children;
    for (json_children(&layout->texts, parent, 0, &children); json_next(&layout->texts, &children);) {
        assert(labels.first < JSON_LABELS);
        children.node.id = id;
        children.node.label = (uint32_t)labels.first;
        labels.first += labels.stride;
        write_element(layout, &children.node, NULL);
    }
}

/* Writes the queued containers in id order, so that all elements are appended to the tree, and fill its leaves. */
static void write_waiting(struct json_layout *layout)
{
    struct waiting next;
    for (size_t at = 0; at < layout->waiting.len; at += sizeof next) {
        memcpy(&next, layout->waiting.data + at, sizeof next);
        const struct json_node container = json_node_of(next.text);
        write_element(layout, &(struct json_node){.text = "", .id = next.id}, NULL);
        write_children(layout, next.id, &container,
                       labels_between(next.id, 0, JSON_LABELS, json_values_bound(next.text)));
    }
    layout->waiting.len = 0;
}

void json_layout_put(struct json_layout *layout, const struct json_node *node, const struct cursor *cursor)
{
    const struct json_node old = cursor != NULL ? json_element_read(cursor->element) : (struct json_node){0};
    const uint64_t old_id = json_is_split(&old) ? json_split_id(&old) : 0;
    write_element(layout, node, cursor);
    if (old_id != 0) {
        json_layout_remove(layout, old_id, 0, UINT32_MAX);
    }
    write_waiting(layout);
}

void json_layout_insert(struct json_layout *layout, uint64_t id, uint64_t index, struct iovec text)
{
    const struct value *value = &layout->change->value;
    const struct json_node container = json_node_of(text);
    const uint64_t first = json_element_rank(value, id, 1), end = json_element_rank(value, id, JSON_LABELS);
    const uint64_t rank = index < end - first ? first + index : end, n = json_count(&layout->texts, &container);
    const uint64_t low = read_at(layout, rank - 1).label, high = rank < end ? read_at(layout, rank).label : JSON_LABELS;
    const struct labels labels = labels_between(id, low, high, n);
    write_children(layout, id, &container, labels.stride > 0 ? labels : spread(layout, id, rank, low, n));
    write_waiting(layout);
}

void json_build(struct value_change *change, struct iovec text)
{
    struct json_layout layout;
    struct json_node root = json_node_of(text);
    assert(change->value.count == 0);
    root.label = JSON_ROOT_LABEL;
    json_layout_init(&layout, change);
    json_layout_put(&layout, &root, NULL);
    json_layout_fini(&layout);
}

uint64_t json_bytes_bound(struct iovec text)
{
    return text.iov_len + json_values_bound(text) * JSON_VALUE_BYTES_MAX;
}

bool json_needs_memory_for(struct json_document *document, struct iovec texts)
{
    enum { USUAL_ELEMENT_BYTES = 6 };
    const uint64_t elements = texts.iov_len > JSON_INLINE_BYTES_MAX ? json_values_bound(texts) : 1;
    return json_needs(document, texts.iov_len + elements * USUAL_ELEMENT_BYTES, 0);
}
