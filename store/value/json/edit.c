/* Edits are applied in the order of elements, so parents come before their children. All edits of one element's text
 * are applied in one pass. */
#include "store/value/json/edit.h"

#include "store/commands/merge_sort.h"
#include "store/value/json/layout.h"
#include "store/value/json/path.h"
#include "store/value/json/text.h"

enum edit_kind {
    EDIT_REMOVE, /* the elements from `label` to `end` */
    EDIT_SPLICE, /* in an element's value, the text replaces the bytes from `start` to before `end` */
    EDIT_INSERT  /* the text's children become elements before the index `start`. `label` is JSON_LABELS */
};

struct edit {
    uint64_t id, label;
    enum edit_kind kind;
    uint32_t start, end;
    uint32_t sequence;
    uint32_t text_at, text_len; /* in the plan's `texts` */
    uint32_t name_len;          /* length of a new member's name, which starts at the text's second byte */
};

static struct edit *edits_of(const struct json_plan *plan)
{
    return (struct edit *)(void *)plan->edits.data;
}

static size_t count_edits(const struct json_plan *plan)
{
    return plan->edits.len / sizeof(struct edit);
}

void json_plan_fini(struct json_plan *plan)
{
    json_buffer_fini(&plan->edits);
    json_buffer_fini(&plan->texts);
}

/* --- Planning ----------------------------------------------------------------------------------------------------- */

static void plan_edit(struct json_plan *plan, struct edit edit, struct chunks text)
{
    struct json_document *document = plan->document;
    size_t len = 0;
    for (unsigned i = 0; i < text.n; i++) {
        len += text.at[i].iov_len;
    }
    if (!json_check(document, plan->texts.len + len > JSON_BYTES_MAX ? JSON_TOO_LARGE : JSON_OK) ||
        !json_work(document, KEYSPACE_WORK_KEY + len) ||
        !json_needs(document, plan->texts.len + len, plan->texts.len + len + count_edits(plan) * JSON_MATCH_BYTES)) {
        return;
    }
    edit.sequence = (uint32_t)count_edits(plan);
    edit.text_at = (uint32_t)plan->texts.len;
    edit.text_len = (uint32_t)len;
    for (unsigned i = 0; i < text.n; i++) {
        json_buffer_add(&plan->texts, text.at[i].iov_base, text.at[i].iov_len);
    }
    json_buffer_add(&plan->edits, &edit, sizeof edit);
    (void)json_check(document, plan->texts.status);
    (void)json_check(document, plan->edits.status);
}

static struct edit splice_of(const struct json_node *node, uint32_t start, uint32_t end)
{
    return (struct edit){.id = node->id, .label = node->label, .kind = EDIT_SPLICE, .start = start, .end = end};
}

void json_plan_replace(struct json_plan *plan, const struct json_node *node, struct iovec text)
{
    plan_edit(plan, splice_of(node, node->offset, node->offset + node->len), (struct chunks){&text, 1});
}

void json_plan_extend(struct json_plan *plan, const struct json_node *string, struct iovec suffix)
{
    const struct iovec parts[] = {arg_span(string->text, string->len - 1),
                                  arg_span((char *)suffix.iov_base + 1, suffix.iov_len - 1)};
    plan_edit(plan, splice_of(string, string->offset, string->offset + string->len), (struct chunks){parts, 2});
}

void json_plan_remove(struct json_plan *plan, const struct json_node *first, const struct json_node *last)
{
    const struct edit edit =
        first->offset > 0
            ? splice_of(first, first->offset - first->name_len, last->offset + last->len)
            : (struct edit){.id = first->id, .label = first->label, .kind = EDIT_REMOVE, .end = last->label};
    plan_edit(plan, edit, (struct chunks){0});
}

static void plan_children(struct json_plan *plan, const struct json_node *parent, uint64_t index, struct iovec name,
                          struct iovec text)
{
    const char *around = ",,"; /* `join` drops surplus commas */
    struct json_node next;
    struct edit edit;
    if (json_is_split(parent)) {
        around = name.iov_len > 0 ? "{}" : "[]";
        edit = (struct edit){.id = json_split_id(parent),
                             .label = JSON_LABELS,
                             .kind = EDIT_INSERT,
                             .start = index < UINT32_MAX ? (uint32_t)index : UINT32_MAX};
    } else {
        const bool has_next = index < UINT32_MAX && json_item(plan->document, parent, (int64_t)index, &next);
        const uint32_t offset = has_next ? next.offset : parent->offset + parent->len - 1;
        edit = splice_of(parent, offset, offset);
    }
    const struct iovec parts[] = {arg_span(around, 1), name, arg_span(":", name.iov_len > 0), text,
                                  arg_span(around + 1, 1)};
    edit.name_len = (uint32_t)name.iov_len;
    plan_edit(plan, edit, (struct chunks){parts, sizeof parts / sizeof parts[0]});
}

void json_plan_insert(struct json_plan *plan, const struct json_node *array, uint64_t index, struct iovec values)
{
    plan_children(plan, array, index, (struct iovec){0}, values);
}

void json_plan_add(struct json_plan *plan, const struct json_node *object, struct iovec name, struct iovec text)
{
    plan_children(plan, object, UINT64_MAX, name, text);
}

/* --- Merge patches ------------------------------------------------------------------------------------------------ */

/* Returns the patch without its null members: the result of merging it into an absent value or a non-object. */
static struct iovec without_nulls(struct json_plan *plan, const struct json_node *patch, struct json_buffer *scratch)
{
    struct json_parse parse = {.store = plan->document->store, .is_patch = true};
    if (json_kind(patch) != JSON_OBJECT || !json_work(plan->document, patch->len)) {
        return arg_span(patch->text, patch->len);
    }
    scratch->len = 0;
    (void)json_parse(arg_span(patch->text, patch->len), scratch, &parse);
    (void)json_check(plan->document, parse.error.status);
    return json_buffer_bytes(scratch);
}

struct merging {
    struct json_node target, patch;
};

void json_plan_merge(struct json_plan *plan, const struct json_node *node, struct iovec patch)
{
    struct json_document *document = plan->document;
    struct json_buffer waiting = {0}, scratch = {0};
    struct merging m = {*node, json_node_of(patch)};
    struct json_children members;
    struct json_node old;
    do {
        if (json_kind(&m.target) != JSON_OBJECT || json_kind(&m.patch) != JSON_OBJECT) {
            json_plan_replace(plan, &m.target, without_nulls(plan, &m.patch, &scratch));
            continue;
        }
        for (json_children(document, &m.patch, 0, &members); json_next(document, &members);) {
            const struct json_node quoted = json_name(&members.node);
            const struct iovec name = arg_span(quoted.text, quoted.len);
            const bool exists = json_member(document, &m.target, name, &old);
            const bool removes = json_kind(&members.node) == JSON_NULL;
            if (exists && removes) {
                json_plan_remove(plan, &old, &old);
            } else if (exists) {
                json_buffer_add(&waiting, &(struct merging){old, members.node}, sizeof m);
            } else if (!removes) {
                json_plan_add(plan, &m.target, name, without_nulls(plan, &members.node, &scratch));
            }
        }
    } while (json_check(document, waiting.status) && json_buffer_pop(&waiting, &m, sizeof m));
    json_buffer_fini(&waiting);
    json_buffer_fini(&scratch);
}

/* --- Checking ----------------------------------------------------------------------------------------------------- */

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_position(const struct edit *a, const struct edit *b)
{
    return a->id != b->id         ? compare_numbers(a->id, b->id)
           : a->label != b->label ? compare_numbers(a->label, b->label)
           : a->kind != b->kind   ? compare_numbers(a->kind, b->kind)
           : a->start != b->start ? compare_numbers(a->start, b->start)
                                  : compare_numbers(a->end, b->end);
}

static int by_target(void *ctx, const void *x, const void *y)
{
    const char *texts = ctx;
    const struct edit *a = x, *b = y;
    int order = by_position(a, b);
    order = order != 0 ? order : compare_numbers(a->name_len, b->name_len);
    return order != 0 || a->name_len == 0 ? order : memcmp(texts + a->text_at + 1, texts + b->text_at + 1, a->name_len);
}

static int by_sequence(void *ctx, const void *x, const void *y)
{
    const struct edit *a = x, *b = y;
    const int order = by_position(a, b);
    (void)ctx;
    return order != 0 ? order : compare_numbers(a->sequence, b->sequence);
}

static void sort_edits(struct json_plan *plan, int (*compare)(void *ctx, const void *a, const void *b))
{
    const struct merge_sort by = {sizeof(struct edit), compare, plan->texts.data};
    struct json_buffer spare = {0};
    void *arrays[] = {plan->edits.data, json_buffer_reserve(&spare, plan->edits.len)};
    if (json_check(plan->document, spare.status) &&
        json_check(plan->document,
                   merge_sort(plan->document->store, arrays, count_edits(plan), &by) ? JSON_OK : JSON_GIVEN_UP)) {
        memmove(plan->edits.data, arrays[0], plan->edits.len);
    }
    json_buffer_fini(&spare);
}

static void drop_repeated(struct json_plan *plan)
{
    struct edit *edits = edits_of(plan);
    const size_t n = count_edits(plan);
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        if (i + 1 == n || by_target(plan->texts.data, &edits[i], &edits[i + 1]) != 0) {
            edits[kept++] = edits[i];
        }
    }
    plan->edits.len = kept * sizeof *edits;
}

/* True if the edited document fits the limit. Removed split containers aren't subtracted: measuring them is slow. */
static bool fits_size_limit(const struct json_plan *plan)
{
    const struct edit *edits = edits_of(plan), *outer = NULL;
    uint64_t added = 0, removed = 0;
    for (size_t i = 0; i < count_edits(plan); i++) {
        const struct edit *edit = &edits[i];
        if (outer == NULL || outer->id != edit->id || outer->label != edit->label || edit->start >= outer->end) {
            outer = edit->kind == EDIT_SPLICE ? edit : NULL;
            removed += outer != NULL ? edit->end - edit->start : 0;
            added += edit->text_len;
        }
    }
    return added <= removed || value_bytes(&plan->document->value) + added - removed <= JSON_BYTES_MAX;
}

/* True if the edits are already sorted, as a path's matches usually are. */
static bool is_ascending(const struct json_plan *plan)
{
    size_t i = 1;
    while (i < count_edits(plan) && by_position(&edits_of(plan)[i - 1], &edits_of(plan)[i]) < 0) {
        i++;
    }
    return i >= count_edits(plan);
}

bool json_plan_check(struct json_plan *plan)
{
    if (plan->document->status == JSON_OK && !is_ascending(plan)) {
        sort_edits(plan, by_target);
        drop_repeated(plan);
        sort_edits(plan, by_sequence);
    }
    return json_check(plan->document, fits_size_limit(plan) ? JSON_OK : JSON_TOO_LARGE);
}

/* --- Applying ----------------------------------------------------------------------------------------------------- */

/* Appends whole tokens. Drops a comma at the seam unless it separates two children. */
static void join(struct json_buffer *to, const char *text, size_t len)
{
    if (len > 0 && to->len > 0) {
        const char last = to->data[to->len - 1];
        if (text[0] == ',' && (last == ',' || last == '[' || last == '{')) {
            text++;
            len--;
        } else if (last == ',' && (text[0] == ']' || text[0] == '}')) {
            to->len--;
        }
    }
    json_buffer_add(to, text, len);
}

/* Returns how many of the element's `n` splices had an effect. */
static uint64_t apply_splices(const struct json_plan *plan, struct json_layout *layout, const struct cursor *cursor,
                              const struct edit *edits, size_t n)
{
    struct json_node node = json_element_read(cursor->element);
    struct json_buffer text = {0};
    uint64_t applied = 0;
    uint32_t at = 0;
    (void)json_buffer_reserve(&text, (size_t)node.name_len + node.len + edits[0].text_len);
    json_buffer_add(&text, node.text - node.name_len, node.name_len);
    for (const struct edit *edit = edits; edit < edits + n; edit++) {
        if (edit->start >= at) {
            join(&text, node.text + at, edit->start - at);
            join(&text, edit->text_len > 0 ? plan->texts.data + edit->text_at : "", edit->text_len);
            at = edit->end;
            applied++;
        }
    }
    join(&text, node.text + at, node.len - at);
    json_layout_require(&text);
    node.text = text.data + node.name_len;
    node.len = (uint32_t)text.len - node.name_len;
    json_layout_put(layout, &node, cursor);
    json_buffer_fini(&text);
    return applied;
}

uint64_t json_plan_apply(struct json_plan *plan, struct value_change *change)
{
    struct json_layout layout;
    struct cursor cursor;
    uint64_t applied = 0;
    json_layout_init(&layout, change);
    for (size_t i = 0, n; i < count_edits(plan); i += n) {
        const struct edit *edit = &edits_of(plan)[i];
        n = 1;
        while (edit->kind == EDIT_SPLICE && i + n < count_edits(plan) && edit[n].id == edit->id &&
               edit[n].label == edit->label) {
            n++;
        }
        (void)keyspace_should_continue(change->store, KEYSPACE_WORK_KEY);
        if (!json_element_find(&change->value, edit->id, edit->kind == EDIT_INSERT ? 0 : edit->label, &cursor)) {
            continue; /* an earlier edit has removed it */
        }
        if (edit->kind == EDIT_SPLICE) {
            applied += apply_splices(plan, &layout, &cursor, edit, n);
            continue;
        }
        if (edit->kind == EDIT_REMOVE) {
            json_layout_remove(&layout, edit->id, (uint32_t)edit->label, edit->end);
        } else {
            json_layout_insert(&layout, edit->id, edit->start,
                               arg_span(plan->texts.data + edit->text_at, edit->text_len));
        }
        applied++;
    }
    json_layout_fini(&layout);
    return applied;
}
