/* Runs a compiled path (path_program.h). All lists of the stack lie in one array, the top one last. */
#include <assert.h>

#include "store/value/json/path_program.h"
#include "store/value/json/regex.h"
#include "store/value/json/text.h"

#define WORK_STEP 16u
#define WORK_COMPARISON 64u

struct loop {
    size_t next, end; /* PATH_EACH: the input nodes that are left. The output begins at `end` */
    struct json_node node;
    struct json_children children; /* for PATH_FILTER, the children of `node` */
};

struct machine {
    struct json_document *document;
    const struct json_path *path;
    struct json_buffer *nodes;
    size_t height_max;
    unsigned n_lists, n_loops;
    size_t lists[PATH_NESTING_MAX + 1];                    /* where each list begins in `nodes` */
    char numbers[PATH_NESTING_MAX + 1][JSON_NUMBER_BYTES]; /* for each list, the text of a function's result */
    struct loop loops[PATH_NESTING_MAX / 2 + 1];
};

/* --- The stack ---------------------------------------------------------------------------------------------------- */

static size_t height(const struct machine *m)
{
    return m->nodes->len / sizeof(struct json_node);
}

static struct json_node *node_at(const struct machine *m, size_t i)
{
    return (struct json_node *)(void *)m->nodes->data + i;
}

static void add(struct machine *m, struct json_node node)
{
    if (json_check(m->document, height(m) < m->height_max ? JSON_OK : JSON_TOO_COSTLY) &&
        (height(m) % 1024 != 1023 || json_needs(m->document, 0, m->nodes->len))) {
        json_buffer_add(m->nodes, &node, sizeof node);
        (void)json_check(m->document, m->nodes->status);
    }
}

static void push(struct machine *m, struct json_node node)
{
    assert(m->n_lists <= PATH_NESTING_MAX);
    m->lists[m->n_lists++] = height(m);
    add(m, node);
}

static size_t top(const struct machine *m)
{
    assert(m->n_lists > 0);
    return m->lists[m->n_lists - 1];
}

/* Drops the nodes of the top list that lie before position `first` in the stack's array. */
static void keep_from(struct machine *m, size_t first)
{
    const size_t n = height(m) - first;
    if (n > 0) {
        memmove(node_at(m, top(m)), node_at(m, first), n * sizeof(struct json_node));
    }
    m->nodes->len = (top(m) + n) * sizeof(struct json_node);
}

static void set_truth(struct machine *m, bool truth)
{
    keep_from(m, height(m));
    if (truth) {
        add(m, json_node_of(arg_span("true", 4)));
    }
}

static void set_number(struct machine *m, uint64_t n)
{
    char *text = m->numbers[m->n_lists - 1];
    const size_t len = json_number_write(text, (struct json_number){.is_integer = true, .integer = (int64_t)n});
    keep_from(m, height(m));
    add(m, json_node_of(arg_span(text, len)));
}

static struct loop *innermost(struct machine *m)
{
    assert(m->n_loops > 0);
    return &m->loops[m->n_loops - 1];
}

/* --- Selectors ---------------------------------------------------------------------------------------------------- */

static struct iovec text_of(const struct json_path *path, const struct path_step *step)
{
    return arg_span(path->texts.data + step->text_at, step->text_len);
}

/* Moves `node` to the child with the step's name or index. */
static bool enter(struct json_document *document, const struct json_path *path, const struct path_step *step,
                  struct json_node *node)
{
    return step->op == PATH_NAME ? json_member(document, node, text_of(path, step), node)
                                 : json_item(document, node, step->start, node);
}

/* Normalizes a slice's bound (RFC 9535, section 2.3.4.2.2). `least` is 0, or -1 for a slice that runs backwards. */
static int64_t slice_bound(int64_t index, int64_t n, int64_t least)
{
    index += index < 0 ? n : 0;
    return index < least ? least : index > n + least ? n + least : index;
}

static void select_slice(struct machine *m, const struct path_step *step, const struct json_node *array)
{
    const bool is_reversed = step->stride < 0;
    const int64_t n = (int64_t)json_count(m->document, array), least = is_reversed ? -1 : 0;
    const int64_t start = step->start != PATH_OMITTED ? slice_bound(step->start, n, least) : is_reversed ? n - 1 : 0;
    const int64_t end = step->end != PATH_OMITTED ? slice_bound(step->end, n, least) : is_reversed ? -1 : n;
    const int64_t low = is_reversed ? end + 1 : start, high = is_reversed ? start + 1 : end;
    const size_t first = height(m);
    struct json_children items;
    json_children(m->document, array, (uint64_t)low, &items);
    for (int64_t i = low; i < high && json_next(m->document, &items); i++) {
        if ((i - start) % step->stride == 0) {
            add(m, items.node);
        }
    }
    for (size_t i = first, j = height(m); is_reversed && i + 1 < j; i++, j--) {
        const struct json_node node = *node_at(m, i);
        *node_at(m, i) = *node_at(m, j - 1);
        *node_at(m, j - 1) = node;
    }
}

static void run_selector(struct machine *m, const struct path_step *step)
{
    struct json_node node = innermost(m)->node;
    struct json_children children;
    if (step->op == PATH_ALL) {
        for (json_children(m->document, &node, 0, &children); json_next(m->document, &children);) {
            add(m, children.node);
        }
    } else if (step->op == PATH_SLICE) {
        if (json_kind(&node) == JSON_ARRAY && step->stride != 0) {
            select_slice(m, step, &node);
        }
    } else if (enter(m->document, m->path, step, &node)) {
        add(m, node);
    }
}

static void descend(struct machine *m)
{
    struct json_buffer outer = {0};
    struct json_children children;
    const size_t end = height(m);
    for (size_t i = top(m); i < end && json_work(m->document, WORK_STEP); i++) {
        add(m, *node_at(m, i));
        json_children(m->document, node_at(m, i), 0, &children);
        do {
            while (json_next(m->document, &children)) {
                const struct json_node child = children.node;
                if (json_kind(&child) >= JSON_ARRAY) {
                    add(m, child);
                    json_buffer_add(&outer, &children, sizeof children);
                    json_children(m->document, &child, 0, &children);
                }
            }
        } while (json_check(m->document, outer.status) && json_buffer_pop(&outer, &children, sizeof children));
    }
    json_buffer_fini(&outer);
    keep_from(m, end);
}

/* --- Expressions -------------------------------------------------------------------------------------------------- */

static bool is_less(struct json_document *document, const struct json_node *a, const struct json_node *b)
{
    const enum json_kind kind = json_kind(a) == json_kind(b) ? json_kind(a) : JSON_NULL;
    if (kind == JSON_NUMBER) {
        return json_number_compare(arg_span(a->text, a->len), arg_span(b->text, b->len)) < 0;
    }
    if (kind != JSON_STRING || !json_work(document, a->len < b->len ? a->len : b->len)) {
        return false;
    }
    const char *x = a->text + 1, *y = b->text + 1;
    while (*x != '"' && *y != '"') {
        const int order = json_string_next(&x) - json_string_next(&y);
        if (order != 0) {
            return order < 0;
        }
    }
    return *y != '"';
}

/* True if the relation holds for any pair. The top list has the left nodes, and from `middle` on the right ones. */
static bool any_pair_satisfies(struct machine *m, enum path_op op, size_t middle)
{
    const bool if_equal = op != PATH_LESS && op != PATH_GREATER;
    const bool if_less = op == PATH_LESS || op == PATH_LESS_EQUAL;
    const bool if_greater = op == PATH_GREATER || op == PATH_GREATER_EQUAL;
    for (size_t i = top(m); i < middle; i++) {
        for (size_t j = middle; j < height(m) && json_work(m->document, WORK_COMPARISON); j++) {
            const struct json_node *a = node_at(m, i), *b = node_at(m, j);
            if ((if_less && is_less(m->document, a, b)) || (if_greater && is_less(m->document, b, a)) ||
                (if_equal && json_is_equal(m->document, a, b, false))) {
                return true;
            }
        }
    }
    return if_equal && top(m) == height(m);
}

/* Like any_pair_satisfies, for `=~`, which holds only between strings. */
static bool finds_pattern(struct machine *m, size_t middle)
{
    struct regex regex;

    for (size_t j = middle; j < height(m); j++) {
        const bool is_pattern =
            json_kind(node_at(m, j)) == JSON_STRING && regex_compile(&regex, m->document, node_at(m, j));
        for (size_t i = top(m); is_pattern && i < middle && json_work(m->document, WORK_COMPARISON); i++) {
            if (json_kind(node_at(m, i)) == JSON_STRING && regex_search(&regex, m->document, node_at(m, i))) {
                return true;
            }
        }
    }
    return false;
}

static void run_binary(struct machine *m, enum path_op op)
{
    const size_t middle = top(m);
    m->n_lists--;
    const bool left = middle > top(m), right = height(m) > middle;
    set_truth(m, op == PATH_OR        ? left || right
                 : op == PATH_AND     ? left && right
                 : op == PATH_MATCHES ? finds_pattern(m, middle)
                                      : any_pair_satisfies(m, op, middle) != (op == PATH_UNEQUAL));
}

static uint64_t count_characters(struct json_document *document, const struct json_node *string)
{
    uint64_t n = 0;
    for (const char *at = string->text + 1; *at != '"';) {
        n += (json_string_next(&at) & 0xc0) != 0x80;
    }
    (void)json_work(document, string->len);
    return n;
}

static void run_unary(struct machine *m, enum path_op op)
{
    const size_t n = height(m) - top(m);
    const struct json_node *only = n == 1 ? node_at(m, top(m)) : NULL;
    if (op == PATH_NOT) {
        set_truth(m, n == 0);
    } else if (op == PATH_COUNT) {
        set_number(m, n);
    } else if (only == NULL || (op == PATH_LENGTH && json_kind(only) < JSON_STRING)) {
        keep_from(m, height(m));
    } else if (op == PATH_LENGTH) {
        set_number(m, json_kind(only) == JSON_STRING ? count_characters(m->document, only)
                                                     : json_count(m->document, only));
    }
}

/* --- The machine -------------------------------------------------------------------------------------------------- */

/* Advances the innermost loop to its next input node. If there is none, ends the loop and returns false. */
static bool next_input(struct machine *m)
{
    struct loop *loop = innermost(m);
    if (loop->next < loop->end) {
        loop->node = *node_at(m, loop->next++);
        return true;
    }
    keep_from(m, loop->end);
    m->n_loops--;
    return false;
}

static void test_child(struct machine *m)
{
    const bool passes = height(m) > top(m);
    keep_from(m, height(m));
    m->n_lists--;
    if (passes) {
        add(m, innermost(m)->children.node);
    }
}

/* Executes one step. Returns true to continue after the step at the other end of the loop (`partner`). */
static bool run_step(struct machine *m, const struct path_step *step)
{
    switch (step->op) {
    case PATH_ROOT:
        push(m, json_root(m->document));
        return false;
    case PATH_CURRENT:
        push(m, innermost(m)->children.node);
        return false;
    case PATH_LITERAL:
        push(m, json_node_of(text_of(m->path, step)));
        return false;
    case PATH_DESCEND:
        descend(m);
        return false;
    case PATH_EACH:
        assert(m->n_loops < sizeof m->loops / sizeof m->loops[0]);
        m->loops[m->n_loops++] = (struct loop){.next = top(m), .end = height(m)};
        return !next_input(m);
    case PATH_NEXT:
        return next_input(m);
    case PATH_FILTER:
        json_children(m->document, &innermost(m)->node, 0, &innermost(m)->children);
        return !json_next(m->document, &innermost(m)->children);
    case PATH_TEST:
        test_child(m);
        return json_next(m->document, &innermost(m)->children);
    default:
        break;
    }
    if (step->op <= PATH_ALL) {
        run_selector(m, step);
    } else if (step->op <= PATH_NOT) {
        run_unary(m, step->op);
    } else {
        run_binary(m, step->op);
    }
    return false;
}

static void run(struct json_document *document, const struct json_path *path, struct json_matches *matches)
{
    const struct path_step *steps = path_steps(path);
    struct machine m;
    m.document = document;
    m.path = path;
    m.nodes = &matches->nodes;
    m.height_max = json_matches_max(value_bytes(&document->value));
    m.n_lists = m.n_loops = 0;
    m.nodes->len = 0;
    for (uint32_t i = 0; i < path_length(path) && json_work(document, WORK_STEP); i++) {
        i = run_step(&m, &steps[i]) ? steps[i].partner : i;
    }
    matches->at = (const struct json_node *)(void *)m.nodes->data;
    matches->n = height(&m);
}

/* The program of a singular path is PATH_ROOT and three steps for each segment. */
static const struct path_step *selector_of(const struct json_path *path, unsigned segment)
{
    return &path_steps(path)[3 * segment + 2];
}

static bool follow(struct json_document *document, const struct json_path *path, unsigned n_segments,
                   struct json_node *node)
{
    bool found = true;
    *node = json_root(document);
    for (unsigned i = 0; found && i < n_segments; i++) {
        found = enter(document, path, selector_of(path, i), node);
    }
    return found;
}

bool json_select(struct json_document *document, const struct json_path *path, struct json_matches *matches)
{
    if (path->is_singular) {
        matches->at = &matches->only;
        matches->n = follow(document, path, path->n_segments, &matches->only);
    } else {
        run(document, path, matches);
    }
    matches->n = document->status == JSON_OK ? matches->n : 0;
    return document->status == JSON_OK;
}

bool json_select_parent(struct json_document *document, const struct json_path *path, struct json_node *parent,
                        struct iovec *name)
{
    assert(path->is_singular);
    assert(path->n_segments > 0);
    const struct path_step *last = selector_of(path, path->n_segments - 1);
    *name = last->op == PATH_NAME ? text_of(path, last) : (struct iovec){0};
    return follow(document, path, path->n_segments - 1, parent);
}

void json_matches_fini(struct json_matches *matches)
{
    json_buffer_fini(&matches->nodes);
    matches->n = 0;
}
