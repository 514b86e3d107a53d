#include "store/value/tree/tree.h"

#include <assert.h>
#include <string.h>

#include "store/value/tree/list_sums.h"
#include "store/value/tree/sum.h"
#include "store/plant.h"

/* A node that is less than a quarter full is joined with a neighbour if both together fill at most three quarters. */
#define LEAF_SPARSE (TREE_LEAF_BYTES / 4)
#define LEAF_JOINED (TREE_LEAF_BYTES / 4 * 3)
/* Capacity of a leaf that grows at its end. With its header it has the size that most full leaves have. */
#define LEAF_CAPACITY (TREE_LEAF_BYTES - NODE_LEAF_HEAD)
#define INNER_SPARSE (NODE_CHILDREN_MAX / 4)
#define INNER_JOINED (NODE_CHILDREN_MAX / 4 * 3)

/* --- Runs --------------------------------------------------------------------------------------------------------- */

static bool cursor_set(struct cursor *cursor, unsigned index, uint32_t offset)
{
    cursor->index = index;
    cursor->offset = offset;
    cursor->element = (struct iovec){0};
    if (index >= cursor->run_n) {
        return false;
    }
    packed_read(cursor->run + offset, &cursor->element);
    return true;
}

static void cursor_run(struct cursor *cursor, const uint8_t *run, size_t bytes, unsigned n)
{
    cursor->run = run;
    cursor->run_bytes = (uint32_t)bytes;
    cursor->run_n = n;
}

static bool run_go(struct cursor *cursor, unsigned index)
{
    const uint8_t *at = cursor->run;
    const unsigned stop = index < cursor->run_n ? index : cursor->run_n;
    if (stop == cursor->run_n) {
        return cursor_set(cursor, stop, cursor->run_bytes);
    }
    for (unsigned i = 0; i < stop; i++) {
        size_t len;
        at = packed_length_read(at, &len) + len;
    }
    return cursor_set(cursor, stop, (uint32_t)(at - cursor->run));
}

bool run_at(struct cursor *cursor, const uint8_t *run, size_t bytes, unsigned n, unsigned index)
{
    cursor->depth = 0;
    cursor->wanted = NULL;
    cursor_run(cursor, run, bytes, n);
    return run_go(cursor, index);
}

/* Elements that are read between two comparisons, until one comes after the search key. */
#define FIND_STRIDE 8u

static bool run_find(struct cursor *cursor, const struct wanted *wanted)
{
    uint32_t offsets[FIND_STRIDE + 1]; /* the offsets of the elements from `first` on */
    const uint8_t *at = cursor->run;
    unsigned first = 0, low = 0, high = 0;
    cursor->wanted = wanted;
    offsets[0] = 0;
    for (bool behind = false; !behind && first + high < cursor->run_n;) {
        struct iovec element;
        if (high == FIND_STRIDE) {
            first += FIND_STRIDE;
            offsets[0] = offsets[FIND_STRIDE];
            high = 0;
        }
        while (high < FIND_STRIDE && first + high < cursor->run_n) {
            at = packed_read(at, &element);
            offsets[++high] = (uint32_t)(at - cursor->run);
        }
        behind = first + high == cursor->run_n || wanted->compare(wanted, element) <= 0;
    }
    while (low < high) {
        const unsigned middle = (low + high) / 2;
        struct iovec element;
        packed_read(cursor->run + offsets[middle], &element);
        const int order = wanted->compare(wanted, element);
        if (order == 0) {
            return cursor_set(cursor, first + middle, offsets[middle]);
        }
        low = order > 0 ? middle + 1 : low;
        high = order > 0 ? high : middle;
    }
    (void)cursor_set(cursor, first + low, offsets[low]);
    return false;
}

/* Puts `cursor` on the element with this prefix. Returns false if there is none, or the prefix is under 8 bytes. */
static bool run_scan(struct cursor *cursor, struct iovec begin)
{
    const uint8_t *at = cursor->run;
    uint64_t wanted, word;
    if (begin.iov_len < sizeof word) {
        return false;
    }
    const size_t last = begin.iov_len - sizeof word; /* compare the end first: numbered names differ there */
    memcpy(&wanted, (const uint8_t *)begin.iov_base + last, sizeof word);
    for (unsigned i = 0; i < cursor->run_n; i++) {
        const uint32_t offset = (uint32_t)(at - cursor->run);
        struct iovec element;
        at = packed_read(at, &element);
        if (element.iov_len < begin.iov_len) {
            continue;
        }
        memcpy(&word, (const uint8_t *)element.iov_base + last, sizeof word);
        if (word == wanted && memcmp(element.iov_base, begin.iov_base, last) == 0) {
            return cursor_set(cursor, i, offset);
        }
    }
    return false;
}

bool run_seek(struct cursor *cursor, const uint8_t *run, size_t bytes, unsigned n, const struct wanted *wanted)
{
    cursor->depth = 0;
    cursor_run(cursor, run, bytes, n);
    return run_find(cursor, wanted);
}

/* --- Ways through the tree ---------------------------------------------------------------------------------------- */

static void cursor_leaf(struct cursor *cursor, const struct node *leaf)
{
    cursor_run(cursor, node_elements(leaf), leaf->bytes, leaf->n);
}

static void cursor_clear(struct cursor *cursor)
{
    cursor->depth = 0;
    cursor->wanted = NULL;
    cursor_run(cursor, NULL, 0, 0);
    (void)cursor_set(cursor, 0, 0);
}

static const struct node *cursor_enter(struct cursor *cursor, const struct node *node, unsigned child)
{
    assert(cursor->depth < TREE_DEPTH_MAX);
    cursor->path[cursor->depth].node = node;
    cursor->path[cursor->depth++].child = child;
    return node_children(node)[child].node;
}

bool tree_at(const struct tree *tree, uint64_t rank, struct cursor *cursor)
{
    const struct node *node = tree->root;
    uint64_t count = tree->count; /* the number of elements below `node` */
    cursor_clear(cursor);
    if (node == NULL) {
        return false;
    }
    while (node->level > 0) {
        const struct child *children = node_children(node);
        unsigned i = node->n - 1u;
        if (rank >= count - children[i].count) { /* the last child is the most common target */
            rank -= count - children[i].count;
        } else {
            for (i = 0; rank >= children[i].count; i++) {
                rank -= children[i].count;
            }
        }
        count = children[i].count;
        node = cursor_enter(cursor, node, i);
    }
    cursor_leaf(cursor, node);
    return run_go(cursor, rank < node->n ? (unsigned)rank : node->n);
}

static struct iovec first_element(const struct node *node)
{
    struct iovec element;
    while (node->level > 0) {
        node = node_children(node)[0].node;
    }
    packed_read(node_elements(node), &element);
    return element;
}

struct iovec tree_first(const struct tree *tree)
{
    return first_element(tree->root);
}

/* Returns how many of the first `n` children have a mark below `mark`. To avoid mispredicted branches this uses a mask,
 * since compilers turn `?:` into a branch here. */
static unsigned marks_below(const struct child *children, unsigned n, uint64_t mark)
{
    size_t below = 0;
    while (n > 1) {
        const size_t half = n / 2;
        below += half & (0 - (size_t)(children[below + half - 1].mark < mark));
        n -= (unsigned)half;
    }
    return (unsigned)below + (n == 1 && children[below].mark < mark);
}

static unsigned marks_up_to(const struct child *children, unsigned n, uint64_t mark)
{
    return mark == UINT64_MAX ? n : marks_below(children, n, mark + 1);
}

/* The last child that does not begin after the search key. */
static unsigned child_for(const struct node *node, const struct wanted *wanted)
{
    const struct child *children = node_children(node);
    unsigned low = 1 + marks_below(children + 1, node->n - 1u, wanted->mark), high = low;
    if (low < node->n && children[low].mark == wanted->mark) {
        high = 1 + marks_up_to(children + 1, node->n - 1u, wanted->mark);
    }
    while (low < high) {
        const unsigned middle = (low + high) / 2;
        if (wanted->compare(wanted, first_element(children[middle].node)) < 0) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low - 1;
}

/* Fetch a whole node into the cache. A search that reads it line by line would wait for each line. */
static void node_fetch(const struct node *node, bool is_leaf)
{
    const size_t bytes = is_leaf ? TREE_LEAF_BYTES : NODE_INNER_HEAD + NODE_CHILDREN_MAX * sizeof(struct child);
    for (size_t at = 0; at < bytes; at += 64) {
        __builtin_prefetch((const uint8_t *)node + at);
    }
}

bool tree_seek(const struct tree *tree, const struct wanted *wanted, struct cursor *cursor)
{
    const struct node *node = tree->root;
    cursor_clear(cursor);
    if (node == NULL) {
        return false;
    }
    for (unsigned level = node->level; level > 0; level--) {
        node = cursor_enter(cursor, node, child_for(node, wanted));
        node_fetch(node, level == 1);
    }
    cursor_leaf(cursor, node);
    if (run_scan(cursor, wanted->begin) || run_find(cursor, wanted)) {
        return true;
    }
    if (cursor->element.iov_base == NULL && !wanted->alone) {
        (void)cursor_next(cursor); /* the first element of the next leaf, if there is one */
    }
    return false;
}

/* Moves a prefetching search down to its next node. */
static void prefetch_enter(struct tree_prefetch_item *search)
{
    const struct node *node = search->node;
    const struct child *children = node_children(node);
    search->node = children[marks_up_to(children + 1, node->n - 1u, search->mark)].node;
    node_fetch(search->node, node->level == 1);
}

void tree_prefetch(struct tree_prefetch_item searches[], unsigned n)
{
    unsigned top = 0;
    for (unsigned i = 0; i < n; i++) {
        const unsigned level = searches[i].node != NULL ? searches[i].node->level : 0;
        top = level > top ? level : top;
    }
    /* Descend by level, so that trees of different heights reach their leaves together, and no leaf is read here. */
    for (unsigned level = top; level > 0; level--) {
        for (unsigned i = 0; i < n; i++) {
            if (searches[i].node != NULL && searches[i].node->level == level) {
                prefetch_enter(&searches[i]);
            }
        }
    }
}

uint64_t cursor_rank(const struct cursor *cursor)
{
    uint64_t rank = cursor->index;
    for (unsigned i = 0; i < cursor->depth; i++) {
        const struct child *children = node_children(cursor->path[i].node);
        for (unsigned c = 0; c < cursor->path[i].child; c++) {
            rank += children[c].count;
        }
    }
    return rank;
}

/* Moves the cursor to the next or previous leaf. If there is none, returns false and leaves the cursor unchanged. */
static bool cursor_adjacent_leaf(struct cursor *cursor, bool forward)
{
    unsigned up = cursor->depth;
    while (up > 0 && cursor->path[up - 1].child == (forward ? cursor->path[up - 1].node->n - 1u : 0u)) {
        up--;
    }
    if (up == 0) {
        return false;
    }
    cursor->depth = up;
    unsigned child = cursor->path[up - 1].child + (forward ? 1u : UINT32_MAX);
    cursor->path[up - 1].child = child;
    const struct node *node = node_children(cursor->path[up - 1].node)[child].node;
    while (node->level > 0) {
        node = cursor_enter(cursor, node, forward ? 0 : node->n - 1u);
    }
    cursor_leaf(cursor, node);
    return true;
}

void cursor_run_end(struct cursor *cursor)
{
    (void)cursor_set(cursor, cursor->run_n, cursor->run_bytes);
}

bool cursor_next_run(struct cursor *cursor)
{
    return cursor_adjacent_leaf(cursor, true) && cursor_set(cursor, 0, 0);
}

bool cursor_next(struct cursor *cursor)
{
    if (cursor->index < cursor->run_n) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): within a run, the cursor has an element */
        const uint8_t *end = (const uint8_t *)cursor->element.iov_base + cursor->element.iov_len;
        if (cursor_set(cursor, cursor->index + 1, (uint32_t)(end - cursor->run))) {
            return true;
        }
    }
    return cursor_next_run(cursor);
}

bool cursor_previous(struct cursor *cursor)
{
    if (cursor->index > 0) {
        return run_go(cursor, cursor->index - 1);
    }
    return cursor_adjacent_leaf(cursor, false) && run_go(cursor, cursor->run_n - 1);
}

/* --- Changing leaves ---------------------------------------------------------------------------------------------- */

/* The nodes that replace a child: none, one or several, all owned by the caller. */
struct fresh {
    struct child at[3];
    unsigned n;
};

static uint64_t inner_mark(const struct tree_order *order, const struct node *node)
{
    return order->mark != NULL ? node_children(node)[0].mark : TREE_SUM_UNKNOWN;
}

static struct child child_of(const struct tree_order *order, struct node *node)
{
    struct child child = {.node = node, .count = node->n};
    if (node->level == 0) {
        child.mark = order->mark != NULL ? order->mark(first_element(node)) : TREE_SUM_UNKNOWN;
        return child;
    }
    child.count = 0;
    for (unsigned i = 0; i < node->n; i++) {
        child.count += node_children(node)[i].count;
    }
    child.mark = inner_mark(order, node);
    return child;
}

static void fresh_add(struct fresh *fresh, const struct tree_order *order, struct node *node)
{
    assert(fresh->n < sizeof fresh->at / sizeof fresh->at[0]);
    fresh->at[fresh->n++] = child_of(order, node);
}

/* A change to a leaf, which replaces the bytes [from, to) by `add`. */
struct splice {
    const struct tree_edit *edit;
    uint32_t from, to;
    unsigned index, erased; /* how many elements precede the change, and how many it removes */
    const struct chunks *add;
    size_t add_len, add_bytes; /* size of the new element without and with its length prefix */
    uint64_t count;            /* elements below the node that is changed, before the change */
    bool at_end; /* the change is at the tree's end, where appends may follow: a split keeps the old leaf full */
};

static void add_write(const struct splice *splice, uint8_t *to)
{
    to = packed_length_write(to, splice->add_len);
    for (unsigned i = 0; i < splice->add->n; i++) {
        const struct iovec *piece = &splice->add->at[i];
        if (piece->iov_len > 0) {
            memcpy(to, piece->iov_base, piece->iov_len);
        }
        to += piece->iov_len;
    }
}

static struct node *leaf_copy(struct nodes *nodes, const uint8_t *from, size_t bytes, unsigned n)
{
    struct node *leaf = node_leaf_new(nodes, bytes, n);
    memcpy(node_elements(leaf), from, bytes);
    return leaf;
}

/* Applies the splice to the leaf, in place if possible, and returns the result. Consumes the reference to `leaf`. */
static struct node *leaf_splice(const struct splice *splice, struct node *leaf)
{
    struct nodes *nodes = splice->edit->nodes;
    const size_t bytes = leaf->bytes - (splice->to - splice->from) + splice->add_bytes;
    const unsigned n = leaf->n - splice->erased + (splice->add != NULL);
    const size_t tail = leaf->bytes - splice->to;
    struct node *to = leaf;
    if (node_leaf_fits(leaf, bytes)) {
        node_leaf_changes(nodes, leaf);
    } else {
        to = node_leaf_new(nodes, bytes, n);
        memcpy(node_elements(to), node_elements(leaf), splice->from);
    }
    memmove(node_elements(to) + splice->from + splice->add_bytes, node_elements(leaf) + splice->to, tail);
    if (splice->add != NULL) {
        add_write(splice, node_elements(to) + splice->from);
    }
    if (to != leaf) {
        node_drop(nodes, leaf);
    }
    to->bytes = (uint32_t)bytes;
    to->n = (uint16_t)n;
    return to;
}

/* Creates a leaf for the new element alone. At an end of the tree, more elements will follow it. */
static struct node *leaf_alone(const struct splice *splice)
{
    const bool grows = splice->at_end && splice->add_bytes <= TREE_LEAF_BYTES / 2;
    struct node *leaf = grows ? node_leaf_with_capacity(splice->edit->nodes, splice->add_bytes, 1, LEAF_CAPACITY)
                              : node_leaf_new(splice->edit->nodes, splice->add_bytes, 1);
    add_write(splice, node_elements(leaf));
    return leaf;
}

/* The new element gets a leaf of its own between what was before and after it. */
static void leaf_part(const struct splice *splice, struct node *leaf, struct fresh *fresh)
{
    const struct tree_edit *edit = splice->edit;
    const unsigned behind = leaf->n - splice->index - splice->erased;
    const bool whole = splice->erased == 0 && (splice->index == 0 || behind == 0);
    struct node *alone = leaf_alone(splice);
    leaf = whole ? node_leaf_trim(edit->nodes, leaf) : leaf;
    if (splice->index > 0) {
        fresh_add(fresh, edit->order,
                  whole ? leaf : leaf_copy(edit->nodes, node_elements(leaf), splice->from, splice->index));
    }
    fresh_add(fresh, edit->order, alone);
    if (behind > 0) {
        fresh_add(fresh, edit->order,
                  whole ? leaf
                        : leaf_copy(edit->nodes, node_elements(leaf) + splice->to, leaf->bytes - splice->to, behind));
    }
    if (!whole) {
        node_drop(edit->nodes, leaf);
    }
}

/* Splits the leaf into two halves, and applies the splice to one of them. */
static void leaf_halve(struct splice *splice, struct node *leaf, struct fresh *fresh)
{
    const struct tree_edit *edit = splice->edit;
    const uint8_t *run = node_elements(leaf);
    uint32_t half = 0;
    unsigned n = 0;
    while (n + 1u < leaf->n && (n == 0 || half < leaf->bytes / 2)) {
        size_t len;
        half = (uint32_t)(packed_length_read(run + half, &len) + len - run);
        n++;
    }
    struct node *left = leaf_copy(edit->nodes, run, half, n);
    struct node *right = leaf_copy(edit->nodes, run + half, leaf->bytes - half, leaf->n - n);
    if (splice->from < half) {
        left = leaf_splice(splice, left);
    } else {
        splice->from -= half;
        splice->to -= half;
        splice->index -= n;
        right = leaf_splice(splice, right);
    }
    node_drop(edit->nodes, leaf);
    fresh_add(fresh, edit->order, left);
    fresh_add(fresh, edit->order, right);
}

/* Applies the splice, and sets `fresh` to the resulting leaves. Consumes a reference to `leaf`, perhaps shared. */
static void leaf_change(struct splice *splice, struct node *leaf, struct fresh *fresh)
{
    const struct tree_edit *edit = splice->edit;
    const unsigned rest = leaf->n - splice->erased;
    const size_t rest_bytes = leaf->bytes - (splice->to - splice->from);
    if (rest == 0 && splice->add == NULL) {
        node_drop(edit->nodes, leaf);
        return;
    }
    if (splice->add == NULL || rest == 0 ||
        (rest_bytes + splice->add_bytes <= TREE_LEAF_BYTES && rest < PACKED_ELEMENTS_MAX)) {
        fresh_add(fresh, edit->order, leaf_splice(splice, leaf));
        return;
    }
    if (splice->at_end || leaf->n == 1 || splice->add_bytes > TREE_LEAF_BYTES / 2) {
        leaf_part(splice, leaf, fresh);
    } else {
        leaf_halve(splice, leaf, fresh);
    }
}

/* --- Changing inner nodes ----------------------------------------------------------------------------------------- */

static struct node *inner_of(struct nodes *nodes, const struct child *children, unsigned n, unsigned level)
{
    struct node *node = node_inner_new(nodes, n, level);
    memcpy(node_children(node), children, n * sizeof *children);
    return node;
}

static bool is_sparse(const struct node *node)
{
    return node->level == 0 ? node->bytes < LEAF_SPARSE : node->n < INNER_SPARSE;
}

static bool may_join(const struct node *a, const struct node *b)
{
    return a->level == 0 ? (size_t)a->bytes + b->bytes <= LEAF_JOINED && a->n + b->n <= (int)PACKED_ELEMENTS_MAX
                         : a->n + b->n <= (int)INNER_JOINED;
}

/* Merges two neighbouring nodes into a new one. Consumes the references to both. */
static struct node *nodes_join(struct nodes *nodes, struct node *a, struct node *b)
{
    struct node *joined;
    if (a->level == 0) {
        joined = node_leaf_new(nodes, (size_t)a->bytes + b->bytes, (unsigned)a->n + b->n);
        memcpy(node_elements(joined), node_elements(a), a->bytes);
        memcpy(node_elements(joined) + a->bytes, node_elements(b), b->bytes);
        node_drop(nodes, a);
        node_drop(nodes, b);
        return joined;
    }
    a = node_inner_unshare(nodes, a);
    b = node_inner_unshare(nodes, b);
    joined = node_inner_new(nodes, (unsigned)a->n + b->n, a->level);
    memcpy(node_children(joined), node_children(a), a->n * sizeof(struct child));
    memcpy(node_children(joined) + a->n, node_children(b), b->n * sizeof(struct child));
    node_inner_release(nodes, a);
    node_inner_release(nodes, b);
    return joined;
}

/* If child `at` is sparse and can be merged with a neighbour, returns the index of the left of the two; else `n`. */
static unsigned join_left(const struct child *children, unsigned n, unsigned at)
{
    if (!is_sparse(children[at].node)) {
        return n;
    }
    if (at + 1 < n && may_join(children[at].node, children[at + 1].node)) {
        return at;
    }
    return at > 0 && may_join(children[at - 1].node, children[at].node) ? at - 1 : n;
}

/* The most common case: one child replaces another. Returns the node that replaces `node`. */
static struct node *inner_replace(const struct splice *splice, struct node *node, unsigned at,
                                  const struct child *child)
{
    const struct tree_edit *edit = splice->edit;
    struct child *children = node_children(node);
    children[at] = *child;
    const unsigned left = splice->erased > 0 ? join_left(children, node->n, at) : node->n;
    if (left == node->n) {
        return node;
    }
    struct node *joined = node_inner_new(edit->nodes, node->n - 1u, node->level);
    struct child *to = node_children(joined);
    memcpy(to, children, left * sizeof *to);
    to[left] = child_of(edit->order, nodes_join(edit->nodes, children[left].node, children[left + 1].node));
    memcpy(to + left + 1, children + left + 2, (node->n - left - 2u) * sizeof *to);
    node_inner_release(edit->nodes, node);
    return joined;
}

/* Replaces a child of `node` by `fresh`, and then sets `fresh` to the nodes that replace `node`. */
static void inner_change(const struct splice *splice, struct node *node, unsigned at, struct fresh *fresh)
{
    const struct tree_edit *edit = splice->edit;
    struct child all[NODE_CHILDREN_MAX + 2];
    const struct fresh below = *fresh;
    const unsigned n = node->n - 1u + below.n, level = node->level;
    fresh->n = 0;
    if (below.n == 1) {
        /* Computes the same as child_of, but without reading the whole node. */
        node = inner_replace(splice, node, at, &below.at[0]);
        fresh->at[fresh->n++] = (struct child){.node = node,
                                               .count = splice->count + (splice->add != NULL) - splice->erased,
                                               .mark = inner_mark(edit->order, node)};
        return;
    }
    memcpy(all, node_children(node), at * sizeof *all);
    memcpy(all + at, below.at, below.n * sizeof *all);
    memcpy(all + at + below.n, node_children(node) + at + 1, (node->n - at - 1u) * sizeof *all);
    node_inner_release(edit->nodes, node);
    if (n > NODE_CHILDREN_MAX) {
        const unsigned left = splice->at_end && at > 0 ? NODE_CHILDREN_MAX - 1 : n / 2;
        fresh_add(fresh, edit->order, inner_of(edit->nodes, all, left, level));
        fresh_add(fresh, edit->order, inner_of(edit->nodes, all + left, n - left, level));
    } else if (n > 0) {
        fresh_add(fresh, edit->order, inner_of(edit->nodes, all, n, level));
    }
}

static struct node *root_of(const struct tree_edit *edit, const struct fresh *fresh)
{
    if (fresh->n == 0) {
        return NULL;
    }
    if (fresh->n > 1) {
        return inner_of(edit->nodes, fresh->at, fresh->n, fresh->at[0].node->level + 1u);
    }
    struct node *root = fresh->at[0].node;
    while (root->level > 0 && root->n == 1) {
        struct node *only = node_children(root)[0].node;
        root = node_inner_unshare(edit->nodes, root);
        node_inner_release(edit->nodes, root);
        root = only;
    }
    return root;
}

static bool is_at_end(const struct cursor *cursor)
{
    bool first = cursor->index == 0, last = cursor->index == cursor->run_n;
    for (unsigned i = 0; i < cursor->depth; i++) {
        first = first && cursor->path[i].child == 0;
        last = last && cursor->path[i].child == cursor->path[i].node->n - 1u;
    }
    return first || last;
}

static void tree_count(const struct splice *splice, const struct cursor *cursor)
{
    struct tree *tree = splice->edit->tree;
    tree->count += (splice->add != NULL ? 1u : 0u) - (uint64_t)splice->erased;
    tree->bytes += splice->add_bytes - (uint64_t)(splice->to - splice->from);
    if (splice->edit->order->mark == NULL) {
        return;
    }
    if (splice->erased > 0) {
        tree->digest -=
            STORE_PLANT(STORE_PLANT_DIGEST_MISSES) ? 0 : sum_element(cursor->element.iov_base, cursor->element.iov_len);
    }
    if (splice->add != NULL) {
        tree->digest += sum_chunks(splice->add->at, splice->add->n);
    }
}

static struct splice splice_of(const struct tree_edit *edit, const struct cursor *cursor, bool erase,
                               const struct chunks *add)
{
    struct splice splice = {.edit = edit,
                            .from = cursor->offset,
                            .to = cursor->offset,
                            .index = cursor->index,
                            .erased = erase,
                            .add = add};
    if (erase) {
        splice.to = (uint32_t)((const uint8_t *)cursor->element.iov_base + cursor->element.iov_len - cursor->run);
    }
    for (unsigned i = 0; add != NULL && i < add->n; i++) {
        splice.add_len += add->at[i].iov_len;
    }
    splice.add_bytes = add != NULL ? splice.add_len + packed_length_bytes(splice.add_len) : 0;
    return splice;
}

static struct node *leaf_at(const struct cursor *cursor)
{
    return (struct node *)(void *)(uintptr_t)(cursor->run - NODE_LEAF_HEAD);
}

/* True if every node on the cursor's path has only one owner. */
static bool path_is_unshared(const struct cursor *cursor)
{
    bool own = leaf_at(cursor)->owners == 1;
    for (unsigned i = 0; i < cursor->depth; i++) {
        own = own && cursor->path[i].node->owners == 1;
    }
    return own;
}

/* Handles the most common change: one leaf gains an element, or loses one at an end of a list, and inner nodes only
 * update their counts. Returns false, with nothing changed, if more has to be done. */
static bool change_one_leaf(const struct splice *splice, const struct cursor *cursor)
{
    struct tree *tree = splice->edit->tree;
    const bool list = splice->edit->order->mark == NULL, keeps_sums = list && splice->edit->keeps_sums;
    if (tree->root == NULL || (splice->index == 0 && !list) || (splice->add == NULL && !keeps_sums) ||
        !path_is_unshared(cursor)) {
        return false;
    }
    struct node *leaf = leaf_at(cursor);
    const unsigned more = splice->add != NULL, n = leaf->n + more - splice->erased;
    const size_t bytes = leaf->bytes - (splice->to - splice->from) + splice->add_bytes;
    if (n == 0 || n > PACKED_ELEMENTS_MAX || bytes > TREE_LEAF_BYTES ||
        (more && splice->erased > 0 && bytes < LEAF_SPARSE)) {
        return false;
    }
    struct list_sums sums = {.known = false};
    if (keeps_sums) {
        sums = list_sums_at(cursor, splice->erased > 0, splice->add);
    }
    if (!more && !sums.known) {
        return false;
    }
    struct node **link = &tree->root;
    for (unsigned i = 0; i < cursor->depth; i++) {
        struct child *child = &node_children(cursor->path[i].node)[cursor->path[i].child];
        child->mark = list ? list_sum_next(&sums, child->mark, child->count) : child->mark;
        child->count += more - (uint64_t)splice->erased;
        link = &child->node;
    }
    *link = leaf_splice(splice, leaf);
    tree->digest = list ? list_sum_next(&sums, tree->digest, tree->count + splice->erased - more) : tree->digest;
    return true;
}

/* The inner nodes on a cursor's path, from the root on, all owned by the caller alone. */
struct way {
    struct node *own[TREE_DEPTH_MAX];
    uint64_t counts[TREE_DEPTH_MAX + 1]; /* the elements below each of these nodes, before the change */
};

/* Unshares the first `depth` inner nodes of the cursor's path, and notes them in `way`. Returns the node below. */
static struct node *path_take(const struct splice *splice, const struct cursor *cursor, unsigned depth, struct way *way)
{
    struct node **link = &splice->edit->tree->root;
    way->counts[0] = splice->edit->tree->count + splice->erased - (splice->add != NULL ? 1u : 0u);
    for (unsigned i = 0; i < depth; i++) {
        *link = node_inner_unshare(splice->edit->nodes, *link);
        way->own[i] = *link;
        struct child *child = &node_children(way->own[i])[cursor->path[i].child];
        way->counts[i + 1] = child->count;
        link = &child->node;
    }
    return *link;
}

/* Replaces the node below the first `depth` inner nodes by `fresh`. */
static void path_change(struct splice *splice, const struct cursor *cursor, unsigned depth, const struct way *way,
                        struct fresh *fresh)
{
    const struct tree_edit *edit = splice->edit;
    for (unsigned i = depth; i-- > 0;) {
        splice->count = way->counts[i];
        inner_change(splice, way->own[i], cursor->path[i].child, fresh);
    }
    edit->tree->root = root_of(edit, fresh);
    if (edit->order->mark == NULL) {
        edit->tree->digest = fresh->n == 0 ? 0 : TREE_SUM_UNKNOWN;
    }
}

/* Handles all other changes, in which leaves and inner nodes may be copied, split, joined or removed. */
static void change_nodes(struct splice *splice, const struct cursor *cursor)
{
    struct fresh fresh = {.n = 0};
    struct way way;
    splice->at_end = splice->erased == 0 && is_at_end(cursor);
    if (splice->edit->tree->root == NULL) {
        splice->edit->tree->root = node_leaf_new(splice->edit->nodes, 0, 0);
    }
    leaf_change(splice, path_take(splice, cursor, cursor->depth, &way), &fresh);
    path_change(splice, cursor, cursor->depth, &way, &fresh);
}

void tree_change(const struct tree_edit *edit, const struct cursor *cursor, bool erase, const struct chunks *add)
{
    struct splice splice = splice_of(edit, cursor, erase, add);
    tree_count(&splice, cursor);
    if (!change_one_leaf(&splice, cursor)) {
        change_nodes(&splice, cursor);
    }
}

/* --- Removing ranges ---------------------------------------------------------------------------------------------- */

/* Removes up to `n` elements of a leaf, from the cursor on. Returns how many. */
static unsigned remove_from_leaf(const struct tree_edit *edit, const struct cursor *cursor, uint64_t n)
{
    const unsigned behind = cursor->run_n - cursor->index;
    const uint8_t *to = cursor->run + cursor->offset;
    struct splice splice = {.edit = edit, .from = cursor->offset, .index = cursor->index};
    splice.erased = n < behind ? (unsigned)n : behind;
    for (unsigned i = 0; i < splice.erased; i++) {
        struct iovec element;
        to = packed_read(to, &element);
    }
    splice.to = (uint32_t)(to - cursor->run);
    edit->tree->count -= splice.erased;
    change_nodes(&splice, cursor);
    return splice.erased;
}

/* Counts the children from `at` on that together have at most *n elements. Sets *n to the number of their elements. */
static unsigned children_within(const struct node *node, unsigned at, uint64_t *n)
{
    const struct child *children = node_children(node);
    const uint64_t most = *n;
    unsigned end = at;
    for (*n = 0; end < node->n && children[end].count <= most - *n; end++) {
        *n += children[end].count;
    }
    return end - at;
}

/* Removes `n` children, but not all, of the inner node at `depth` - 1 of the cursor's path, from the cursor on. */
static void remove_children(struct splice *splice, const struct cursor *cursor, unsigned depth, unsigned n)
{
    const struct tree_edit *edit = splice->edit;
    const unsigned at = cursor->path[depth - 1].child;
    struct way way;
    (void)path_take(splice, cursor, depth, &way);
    struct node *old = way.own[depth - 1];
    struct node *node = node_inner_new(edit->nodes, old->n - n, old->level);
    struct child *children = node_children(node);
    memcpy(children, node_children(old), at * sizeof *children);
    memcpy(children + at, node_children(old) + at + n, (node->n - at) * sizeof *children);
    for (unsigned i = at; i < at + n; i++) {
        node_drop(edit->nodes, node_children(old)[i].node);
    }
    node_inner_release(edit->nodes, old);
    const unsigned next = at < node->n ? at : node->n - 1u;
    const struct child neighbour = children[next];
    struct fresh fresh = {.n = 0};
    fresh_add(&fresh, edit->order, inner_replace(splice, node, next, &neighbour));
    path_change(splice, cursor, depth - 1, &way, &fresh);
}

/* Removes up to `n` elements from the cursor on: some of a leaf, or whole nodes with one parent. Returns how many. */
static uint64_t remove_some(const struct tree_edit *edit, const struct cursor *cursor, uint64_t n)
{
    if (cursor->index > 0 || cursor->run_n > n) {
        return remove_from_leaf(edit, cursor, n);
    }
    for (unsigned depth = cursor->depth; depth > 0; depth--) {
        uint64_t gone = n < UINT32_MAX ? n : UINT32_MAX;
        const struct node *node = cursor->path[depth - 1].node;
        const unsigned children = children_within(node, cursor->path[depth - 1].child, &gone);
        if (children < node->n) {
            struct splice splice = {.edit = edit, .erased = (unsigned)gone};
            edit->tree->count -= gone;
            remove_children(&splice, cursor, depth, children);
            return gone;
        }
    }
    node_drop(edit->nodes, edit->tree->root);
    *edit->tree = (struct tree){0};
    return n;
}

void tree_remove_range(const struct tree_edit *edit, uint64_t rank, const struct tree *gone)
{
    struct cursor cursor;
    assert(rank + gone->count <= edit->tree->count);
    edit->tree->bytes -= gone->bytes;
    if (edit->order->mark != NULL) {
        edit->tree->digest -= gone->digest;
    }
    for (uint64_t left = gone->count; left > 0;) {
        (void)tree_at(edit->tree, rank, &cursor);
        left -= remove_some(edit, &cursor, left);
    }
}

bool tree_overwrite(struct tree *tree, const struct cursor *cursor, struct iovec end)
{
    const struct iovec element = cursor->element;
    assert(end.iov_len <= element.iov_len);
    if (cursor->run != NULL && !path_is_unshared(cursor)) { /* a cursor from the memo (no `run`) is never shared */
        return false;
    }
    tree->digest -= sum_element(element.iov_base, element.iov_len);
    memcpy((uint8_t *)element.iov_base + element.iov_len - end.iov_len, end.iov_base, end.iov_len);
    tree->digest += sum_element(element.iov_base, element.iov_len);
    return true;
}
