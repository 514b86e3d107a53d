#include "store/value/value.h"

#include <assert.h>
#include <string.h>

#include "store/keyspace/put.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/tier/lookup.h"
#include "store/value/tree/sum.h"
#include "store/value/types.h"

static const struct value_type *const types[] = {
#define VALUE_TYPE(constant, id, name, level) [constant] = &value_##id,
    VALUE_TYPES(VALUE_TYPE)
#undef VALUE_TYPE
};

bool value_type_known(unsigned type)
{
    return type < sizeof types / sizeof types[0] && types[type] != NULL;
}

const struct value_type *value_type_of(enum keyspace_type type)
{
    assert(value_type_known(type));
    return types[type];
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

static void open_small(struct value *value, const uint8_t *run, size_t bytes, uint64_t count)
{
    value->large = NULL;
    value->run = run;
    value->run_bytes = bytes;
    value->count = count;
}

static void open_large(struct value *value, const struct large *large)
{
    value->large = large;
    value->timed = large->deadline_ms != KEYSPACE_NO_DEADLINE;
    value->count = large->tree.count;
}

void value_open(struct value *value, const struct key *key, enum keyspace_type type)
{
    value->type = value_type_of(type);
    value->timed = false;
    if (key == NULL) {
        open_small(value, NULL, 0, 0);
        return;
    }
    assert(key_type(key) == type);
    const struct large *large = key_large(key);
    if (large != NULL) {
        open_large(value, large);
        return;
    }
    const struct iovec bytes = key_value(key);
    const uint8_t *at = bytes.iov_base;
    open_small(value, at + 1, bytes.iov_len - 1, at[0] & VALUE_SMALL_ELEMENTS);
    value->timed = at[0] & VALUE_SMALL_TIMED;
}

bool value_at(const struct value *value, uint64_t rank, struct cursor *cursor)
{
    return value->large != NULL ? tree_at(&value->large->tree, rank, cursor)
                                : run_at(cursor, value->run, value->run_bytes, (unsigned)value->count,
                                         rank < value->count ? (unsigned)rank : (unsigned)value->count);
}

static bool find_unordered(const struct value *value, const struct wanted *wanted, struct cursor *cursor)
{
    bool more = value_at(value, 0, cursor);
    cursor->wanted = wanted;
    while (more && !value->type->same(wanted, cursor->element)) {
        more = cursor_next(cursor);
    }
    return more;
}

bool value_find(const struct value *value, const struct wanted *wanted, struct cursor *cursor)
{
    if (value->large != NULL) {
        return tree_seek(&value->large->tree, wanted, cursor);
    }
    return value->type->same != NULL ? find_unordered(value, wanted, cursor)
                                     : run_seek(cursor, value->run, value->run_bytes, (unsigned)value->count, wanted);
}

uint64_t value_bytes(const struct value *value)
{
    return value->large != NULL ? value->large->tree.bytes : value->run_bytes;
}

uint64_t value_special(const struct value *value)
{
    uint64_t n = 0;
    struct cursor cursor;
    if (value->large != NULL || value->type->special == NULL) {
        return value->large != NULL ? value->large->n_special : 0;
    }
    for (bool more = value_at(value, 0, &cursor); more; more = cursor_next(&cursor)) {
        n += value->type->special(cursor.element);
    }
    return n;
}

uint64_t value_next_deadline(const struct key *key)
{
    const struct large *large = key_large(key);
    struct value value;
    if (large != NULL || key_type(key) == KEYSPACE_STRING) {
        return large != NULL ? large->deadline_ms : KEYSPACE_NO_DEADLINE;
    }
    if (key_is_cold(key)) {
        return stub_of(key).due_ms;
    }
    value_open(&value, key, key_type(key));
    return value_deadline(&value);
}

/* --- Large values ------------------------------------------------------------------------------------------------- */

static struct large *large_copy(struct nodes *nodes, const struct large *like)
{
    struct large *large = memory_alloc(nodes->memory, MEMORY_FIXED, sizeof *large);
    *large = *like;
    large->owners = 1;
    large->memo = NULL;
    return large;
}

struct large *large_new(struct nodes *nodes, const struct value_type *type)
{
    return large_copy(nodes, &(struct large){.seed = type->map_items != NULL ? nodes->secret_seed : nodes->seed,
                                             .deadline_ms = KEYSPACE_NO_DEADLINE,
                                             .churn = ++nodes->n_values << 40});
}

static void large_release(struct nodes *nodes, struct large *large)
{
    memory_release(nodes->memory, MEMORY_FIXED, large, sizeof *large);
}

void large_drop(struct nodes *nodes, struct large *large)
{
    assert(large->owners > 0);
    if (--large->owners > 0) {
        return;
    }
    if (large->tree.root != NULL) {
        node_drop(nodes, large->tree.root);
    }
    if (large->index.root != NULL) {
        node_drop(nodes, large->index.root);
    }
    if (large->map.root.node != NULL) {
        node_drop(nodes, large->map.root.node);
    }
    memo_free(large->memo, nodes);
    large_release(nodes, large);
}

/* Copy-on-write: takes the caller's reference to a large value, and returns a value that only the caller owns. */
static struct large *large_own(struct nodes *nodes, struct large *large)
{
    if (large->owners == 1) {
        return large;
    }
    large->owners--;
    memo_forget(large->memo); /* the copy shares its leaves, so they can't be overwritten in place */
    if (large->tree.root != NULL) {
        large->tree.root->owners++;
    }
    if (large->index.root != NULL) {
        large->index.root->owners++;
    }
    if (large->map.root.node != NULL) {
        large->map.root.node->owners++;
    }
    return large_copy(nodes, large);
}

static int compare_mark(const struct wanted *wanted, struct iovec element)
{
    const struct tree_order *order = wanted->more;
    return wanted->mark <= order->mark(element) ? -1 : 1;
}

/* An element of the index, and where it is or belongs. */
struct indexed {
    struct cursor cursor;
    struct iovec element; /* in `bytes` */
    uint8_t bytes[VALUE_INDEX_BYTES_MAX];
};

static bool indexed_seek(const struct value_type *type, const struct large *large, struct indexed *x)
{
    struct wanted wanted = {0};
    type->index_want(&wanted, x->element);
    const bool found = tree_seek(&large->index, &wanted, &x->cursor);
    x->cursor.wanted = NULL;
    return found;
}

/* Counts the index elements with the same mark (tree.h) as x->element, up to VALUE_INDEX_ALIKE_MAX. Puts x->cursor on
 * the first of them, or where it would be inserted. */
static unsigned indexed_alike(const struct value_type *type, const struct large *large, struct indexed *x)
{
    const struct tree_order *order = &type->index_order;
    const uint64_t mark = order->mark(x->element);
    const struct wanted wanted = {.mark = mark, .compare = compare_mark, .more = order};
    const struct cursor *first = &x->cursor;
    struct iovec next;
    (void)tree_seek(&large->index, &wanted, &x->cursor);
    x->cursor.wanted = NULL;
    if (first->element.iov_base == NULL || order->mark(first->element) != mark) {
        return 0;
    }
    if (first->index + 1 < first->run_n) { /* usually the next element has another mark */
        (void)packed_read((const uint8_t *)first->element.iov_base + first->element.iov_len, &next);
        if (order->mark(next) != mark) {
            return 1;
        }
    }
    struct cursor cursor = *first;
    unsigned n = 1;
    while (n < VALUE_INDEX_ALIKE_MAX && cursor_next(&cursor) && order->mark(cursor.element) == mark) {
        n++;
    }
    return n;
}

/* Sets `x` to the index element that `element` has or will have. Its length is 0 if `element` is not indexed. */
static void indexed_find(const struct value_type *type, const struct large *large, struct iovec element, bool is_there,
                         struct indexed *x)
{
    x->element.iov_base = x->bytes;
    x->element.iov_len = type->index_element(x->bytes, element, large->seed);
    if (x->element.iov_len == 0) {
        return;
    }
    if (type->index_distinct != NULL) {
        const unsigned n = indexed_alike(type, large, x);
        if (n == (is_there ? 1 : 0)) {
            return;
        }
        if (is_there || n == VALUE_INDEX_ALIKE_MAX) {
            x->element.iov_len = type->index_distinct(x->bytes, element, large->seed);
            if (indexed_seek(type, large, x) || !is_there) {
                return;
            }
            x->element.iov_len = type->index_element(x->bytes, element, large->seed);
        }
    }
    const bool found = indexed_seek(type, large, x);
    assert(found || !is_there);
    (void)found;
}

static void index_change(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element,
                         bool erase)
{
    const struct tree_edit edit = {.nodes = nodes, .tree = &large->index, .order = &type->index_order};
    struct indexed x;
    indexed_find(type, large, element, erase, &x);
    if (x.element.iov_len > 0) {
        tree_change(&edit, &x.cursor, erase, erase ? NULL : &(struct chunks){.at = &x.element, .n = 1});
        if (type->timed != NULL && type->timed(element)) {
            large->deadline_ms = type->next_deadline(&(struct value){.type = type, .large = large});
        }
    }
}

/* True if `cursor` is on this index element, and no other has the same mark. May give a false negative. */
static bool index_is_alone(const struct tree_order *order, const struct cursor *cursor, struct iovec second)
{
    struct iovec next;
    if (cursor->index + 1 >= cursor->run_n || cursor->element.iov_len != second.iov_len ||
        memcmp(cursor->element.iov_base, second.iov_base, second.iov_len) != 0) {
        return false;
    }
    (void)packed_read((const uint8_t *)cursor->element.iov_base + cursor->element.iov_len, &next);
    return order->mark(next) != order->mark(second);
}

/* `to` replaces `from` in the tree. Its index element usually keeps its position. `at` is the first element of the
 * index with the mark of `from`, or NULL. */
static void index_move(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec from,
                       struct iovec to, const struct cursor *at)
{
    uint8_t bytes[2][VALUE_INDEX_BYTES_MAX];
    const struct iovec old = {.iov_base = bytes[0], .iov_len = type->index_element(bytes[0], from, large->seed)};
    const struct iovec new = {.iov_base = bytes[1], .iov_len = type->index_element(bytes[1], to, large->seed)};
    const struct tree_edit edit = {.nodes = nodes, .tree = &large->index, .order = &type->index_order};
    const bool keeps_mark = old.iov_len > 0 && new.iov_len > 0 && edit.order->mark(old) == edit.order->mark(new);
    struct cursor cursor;
    if (keeps_mark && at == NULL) {
        const struct wanted wanted = {.mark = edit.order->mark(old), .compare = compare_mark, .more = edit.order};
        (void)tree_seek(&large->index, &wanted, &cursor);
        at = &cursor;
    }
    if (!keeps_mark || !index_is_alone(edit.order, at, old)) {
        index_change(nodes, type, large, from, true);
        index_change(nodes, type, large, to, false);
    } else if (new.iov_len != old.iov_len || !tree_overwrite(&large->index, at, new)) {
        tree_change(&edit, at, true, &(struct chunks){.at = &new, .n = 1});
    }
}

static void map_change(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element,
                       bool erase)
{
    struct value_map_item items[VALUE_MAP_ITEMS_MAX];
    const unsigned n = type->map_items(element, large->seed, items);
    for (unsigned i = 0; i < n; i++) {
        if (erase) {
            const bool found = map_remove(nodes, &large->map, items[i].hash, items[i].number);
            assert(found);
            (void)found;
        } else {
            map_add(nodes, &large->map, items[i].hash, items[i].number);
        }
    }
}

static bool has_derived(const struct value_type *type)
{
    return type->special != NULL || type->index_element != NULL || type->map_items != NULL;
}

/* Updates the data that is derived from an element of the tree. */
static void large_count(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element,
                        bool erase)
{
    if (type->special != NULL && type->special(element)) {
        large->n_special += erase ? UINT64_MAX : 1;
    }
    if (type->index_element != NULL) {
        index_change(nodes, type, large, element, erase);
    }
    if (type->map_items != NULL) {
        map_change(nodes, type, large, element, erase);
    }
}

/* Puts `cursor` where `element` belongs. Returns false if an equal element is there already. */
static bool large_seek(const struct value_type *type, const struct large *large, struct iovec element,
                       struct cursor *cursor)
{
    struct wanted wanted = {0};
    if (type->order.mark == NULL) {
        (void)tree_at(&large->tree, large->tree.count, cursor);
        return true;
    }
    type->want(&wanted, element);
    return !tree_seek(&large->tree, &wanted, cursor);
}

static void large_insert(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element,
                         const struct cursor *cursor)
{
    const struct tree_edit edit = {.nodes = nodes, .tree = &large->tree, .order = &type->order};
    tree_change(&edit, cursor, false, &(struct chunks){.at = &element, .n = 1});
    large_count(nodes, type, large, element, false);
}

bool large_append(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element)
{
    struct cursor cursor;
    if (!large_seek(type, large, element, &cursor) || cursor.element.iov_base != NULL) {
        return false;
    }
    large_insert(nodes, type, large, element, &cursor);
    return true;
}

static struct large *large_of_run(struct nodes *nodes, const struct value *value)
{
    struct large *large = large_new(nodes, value->type);
    struct cursor from, to;
    for (bool more = value_at(value, 0, &from); more; more = cursor_next(&from)) {
        (void)large_seek(value->type, large, from.element, &to);
        large_insert(nodes, value->type, large, from.element, &to);
    }
    return large;
}

/* --- Changing ----------------------------------------------------------------------------------------------------- */

void value_change_begin(struct value_change *change, struct store *store, struct iovec name, struct key *key,
                        enum keyspace_type type)
{
    value_open(&change->value, key, type);
    change->store = store;
    change->name = name;
    change->key = key;
    change->large = NULL;
    change->changed = false;
    change->spliced = false;
    change->makes_new = false;
    change->by_sum = false;
    change->sum = 0;
    change->deadline_ms = KEYSPACE_NO_DEADLINE;
}

void value_change_begin_new(struct value_change *change, struct store *store, struct iovec name,
                            enum keyspace_type type)
{
    value_change_begin(change, store, name, NULL, type);
    change->makes_new = true;
}

void value_change_begin_copy(struct value_change *change, struct store *store, struct key *key, enum keyspace_type type)
{
    value_change_begin(change, store, (struct iovec){0}, key, type);
    change->makes_new = true;
    change->changed = change->value.large != NULL;
    if (change->changed) {
        key_large(key)->owners++;
        change->value.large = change->large = large_own(&store->nodes, key_large(key));
    }
}

/* Call before the first change. Makes the value private to the change: copies a small one's run into `change`, or takes
 * a large one's tree from the key's block. */
static void change_touch(struct value_change *change)
{
    if (change->changed) {
        return;
    }
    change->changed = true;
    if (!change->makes_new) {
        change->by_sum = change->value.large == NULL && change->value.type->order.mark != NULL;
        change->key = put_begin(&change->mutation, change->store, change->name, change->key, change->by_sum);
    }
    if (change->value.large != NULL) {
        change->large = large_own(&change->store->nodes, put_take_large(&change->mutation, change->key));
        change->value.large = change->large;
        return;
    }
    if (change->value.run_bytes > 0) {
        memcpy(change->run, change->value.run, change->value.run_bytes);
    }
    change->value.run = change->run;
}

static bool small_fits(const struct value_change *change, size_t removed, size_t added)
{
    const struct value *value = &change->value;
    return value->run_bytes - removed + added <= VALUE_SMALL_BYTES &&
           value->count + (removed == 0) <= VALUE_SMALL_ELEMENTS;
}

static size_t stored_bytes(const struct cursor *cursor)
{
    return packed_length_bytes(cursor->element.iov_len) + cursor->element.iov_len;
}

static uint64_t sum_at(const struct value_change *change, size_t offset)
{
    struct iovec element;
    (void)packed_read(change->run + offset, &element);
    return sum_element(element.iov_base, element.iov_len);
}

/* Replaces `removed` bytes at `offset` of a small value by `element`. */
static void small_splice(struct value_change *change, size_t offset, size_t removed, const struct chunks *element)
{
    struct value *value = &change->value;
    size_t len = 0, added = 0;
    for (unsigned i = 0; element != NULL && i < element->n; i++) {
        len += element->at[i].iov_len;
    }
    added = element != NULL ? packed_length_bytes(len) + len : 0;
    uint8_t *at = change->run + offset;
    change->sum -= change->by_sum && removed > 0 ? sum_at(change, offset) : 0;
    memmove(at + added, at + removed, value->run_bytes - offset - removed);
    if (element != NULL) {
        at = packed_length_write(at, len);
        for (unsigned i = 0; i < element->n; i++) {
            if (element->at[i].iov_len > 0) {
                memcpy(at, element->at[i].iov_base, element->at[i].iov_len);
            }
            at += element->at[i].iov_len;
        }
    }
    change->sum += change->by_sum && added > 0 ? sum_at(change, offset) : 0;
    value->run_bytes += added - removed;
    value->count += (element != NULL) - (uint64_t)(removed > 0);
}

static size_t chunks_bytes(const struct chunks *element)
{
    size_t len = 0;
    for (unsigned i = 0; i < element->n; i++) {
        len += element->at[i].iov_len;
    }
    return packed_length_bytes(len) + len;
}

/* What a change adds to `churn` beside the bytes of a new element. */
#define CHURN_PER_CHANGE 16u

/* An element up to this length is joined from its chunks before it goes into the tree. */
#define WHOLE_BYTES 512u

/* Joins the chunks in `to`, unless they exceed WHOLE_BYTES. Returns their total length. */
static size_t join_chunks(uint8_t to[WHOLE_BYTES], const struct chunks *element)
{
    size_t len = 0;
    for (unsigned i = 0; i < element->n; i++) {
        const struct iovec *piece = &element->at[i];
        if (len <= WHOLE_BYTES && piece->iov_len <= WHOLE_BYTES - len && piece->iov_len > 0) {
            memcpy(to + len, piece->iov_base, piece->iov_len);
        }
        len += piece->iov_len;
    }
    return len;
}

static void large_splice(struct value_change *change, const struct cursor *cursor, bool erase,
                         const struct chunks *element)
{
    struct nodes *nodes = &change->store->nodes;
    struct large *large = change->large;
    const struct value_type *type = change->value.type;
    const struct tree_edit edit = {
        .nodes = nodes, .tree = &large->tree, .order = &type->order, .keeps_sums = !change->spliced};
    const bool counts = has_derived(type);
    uint8_t bytes[WHOLE_BYTES];
    change->spliced = true;
    struct iovec whole = {.iov_base = bytes};
    if (counts && erase) {
        large_count(nodes, type, large, cursor->element, true);
    }
    if (element != NULL && element->n == 1) {
        whole = element->at[0];
    } else if (element != NULL) {
        whole.iov_len = join_chunks(bytes, element);
    }
    const bool in_chunks = element != NULL && element->n > 1 && whole.iov_len > WHOLE_BYTES;
    const uint64_t rank = counts && in_chunks ? cursor_rank(cursor) : 0;
    large->churn += CHURN_PER_CHANGE + whole.iov_len;
    if (element != NULL && !in_chunks) {
        tree_change(&edit, cursor, erase, &(struct chunks){.at = &whole, .n = 1});
    } else {
        tree_change(&edit, cursor, erase, element);
    }
    if (counts && element != NULL) {
        struct cursor added;
        if (in_chunks) {
            (void)tree_at(&large->tree, rank, &added);
            whole = added.element;
        }
        large_count(nodes, type, large, whole, false);
    }
    change->value.count = large->tree.count;
}

/* The small value becomes a large one. `cursor` moves along, to the same element or to where the new one belongs. */
static void change_grow(struct value_change *change, struct cursor *cursor)
{
    const struct value_type *type = change->value.type;
    const struct iovec element = cursor->element; /* in change->run, which stays as it is */
    const struct wanted *wanted = cursor->wanted;
    const uint64_t rank = cursor_rank(cursor);
    struct wanted own = {0};
    change->large = large_of_run(&change->store->nodes, &change->value);
    open_large(&change->value, change->large);
    change->sum -= change->large->tree.digest;
    if (type->same == NULL) {
        (void)tree_at(&change->large->tree, rank, cursor);
        return;
    }
    if (element.iov_base != NULL) {
        type->want(&own, element);
        wanted = &own;
    }
    assert(wanted != NULL);
    (void)tree_seek(&change->large->tree, wanted, cursor);
}

static void change_splice(struct value_change *change, const struct cursor *cursor, bool erase,
                          const struct chunks *element)
{
    change_touch(change);
    if (change->large != NULL) {
        large_splice(change, cursor, erase, element);
        return;
    }
    const size_t removed = erase ? stored_bytes(cursor) : 0;
    if (element == NULL || small_fits(change, removed, chunks_bytes(element))) {
        small_splice(change, cursor->offset, removed, element);
        return;
    }
    struct cursor grown = *cursor;
    change_grow(change, &grown);
    large_splice(change, &grown, erase, element);
}

void value_insert(struct value_change *change, const struct cursor *cursor, struct chunks element)
{
    change_splice(change, cursor, false, &element);
}

void value_replace(struct value_change *change, const struct cursor *cursor, struct chunks element)
{
    assert(cursor->element.iov_base != NULL);
    change_splice(change, cursor, true, &element);
}

bool value_overwrite(struct value_change *change, const struct cursor *cursor, struct iovec end)
{
    const struct value_type *type = change->value.type;
    const struct large *before = change->value.large;
    if (before == NULL) {
        return false;
    }
    change_touch(change);
    if (change->large != before && cursor->run == NULL) {
        return false; /* the cursor is from the memo, and its leaf is now shared */
    }
    const bool was_special = type->special != NULL && type->special(cursor->element);
    if (!tree_overwrite(&change->large->tree, cursor, end)) {
        return false;
    }
    change->large->churn += CHURN_PER_CHANGE + cursor->element.iov_len;
    if (type->special != NULL) {
        change->large->n_special += (uint64_t)type->special(cursor->element) - was_special;
    }
    return true;
}

bool value_memo_find(const struct value_change *change, uint64_t hash, struct iovec begin, struct cursor *cursor)
{
    const struct large *large = change->value.large;
    return large != NULL && large->owners == 1 && memo_find(large->memo, &change->store->nodes, hash, begin, cursor);
}

void value_memo_add(struct value_change *change, uint64_t hash, const struct cursor *cursor)
{
    struct large *large = change->large;
    if (cursor->run != NULL) { /* a cursor without `run` came from the memo */
        memo_note(&large->memo, &change->store->nodes, hash, cursor, large->n_special);
    }
}

uint32_t value_seed(const struct value_change *change)
{
    return change->value.large != NULL ? change->value.large->seed : change->store->nodes.seed;
}

void value_append(struct value_change *change, const struct cursor *last, struct chunks element, uint32_t hash,
                  uint32_t number)
{
    struct cursor end;
    if (last != NULL) {
        end = *last;
        cursor_run_end(&end);
    } else {
        (void)value_at(&change->value, change->value.count, &end);
    }
    if (change->value.large == NULL) {
        value_insert(change, &end, element);
        return;
    }
    change_touch(change);
    struct large *large = change->large;
    struct nodes *nodes = &change->store->nodes;
    const struct tree_edit edit = {.nodes = nodes, .tree = &large->tree, .order = &change->value.type->order};
    const uint64_t bytes = large->tree.bytes;
    tree_change(&edit, &end, false, &element);
    large->churn += large->tree.bytes - bytes;
    if (number != 0) {
        map_add(nodes, &large->map, hash, number);
    }
    change->value.count = large->tree.count;
}

void value_remove(struct value_change *change, const struct cursor *cursor)
{
    assert(cursor->element.iov_base != NULL);
    change_splice(change, cursor, true, NULL);
}

void value_move(struct value_change *change, const struct cursor *cursor, const struct cursor *index,
                const struct wanted *wanted, struct chunks element)
{
    const struct value_type *type = change->value.type;
    struct nodes *nodes = &change->store->nodes;
    uint8_t bytes[WHOLE_BYTES];
    struct cursor to;
    if (change->value.large == NULL || type->index_element == NULL || chunks_bytes(&element) > WHOLE_BYTES) {
        value_remove(change, cursor);
        (void)value_find(&change->value, wanted, &to);
        value_insert(change, &to, element);
        return;
    }
    change_touch(change);
    struct large *large = change->large;
    const struct tree_edit edit = {.nodes = nodes, .tree = &large->tree, .order = &type->order};
    const struct iovec whole = {.iov_base = bytes, .iov_len = join_chunks(bytes, &element)};
    large->churn += CHURN_PER_CHANGE + whole.iov_len;
    index_move(nodes, type, large, cursor->element, whole, index);
    if (type->special != NULL) {
        large->n_special += (uint64_t)type->special(whole) - type->special(cursor->element);
    }
    tree_change(&edit, cursor, true, NULL);
    (void)tree_seek(&large->tree, wanted, &to);
    tree_change(&edit, &to, false, &(struct chunks){&whole, 1});
}

static void append_range(struct value_change *change, struct large *to, const struct large *from, uint64_t ranks[2])
{
    struct cursor cursor;
    bool more = tree_at(&from->tree, ranks[0], &cursor);
    for (uint64_t rank = ranks[0]; more && rank < ranks[1]; rank++) {
        const bool ok = large_append(&change->store->nodes, change->value.type, to, cursor.element);
        assert(ok);
        (void)ok;
        (void)keyspace_should_continue(change->store, KEYSPACE_WORK_KEY);
        more = cursor_next(&cursor);
    }
}

/* `n` elements of a leaf, from the cursor on, are about to be removed: adds them to `gone`. */
static void leave_leaf(struct value_change *change, const struct cursor *cursor, unsigned n, struct tree *gone)
{
    const struct value_type *type = change->value.type;
    const bool list = type->order.mark == NULL, counts = has_derived(type);
    const uint8_t *from = cursor->run + cursor->offset, *at = from;
    gone->count += n;
    if (list && cursor->index + n == cursor->run_n) {
        gone->bytes += cursor->run_bytes - cursor->offset;
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        struct iovec element;
        at = packed_read(at, &element);
        gone->digest += list ? 0 : sum_element(element.iov_base, element.iov_len);
        if (counts) {
            large_count(&change->store->nodes, type, change->large, element, true);
            (void)keyspace_should_continue(change->store, KEYSPACE_WORK_KEY);
        }
    }
    gone->bytes += (uint64_t)(at - from);
}

static void large_remove_range(struct value_change *change, uint64_t rank, uint64_t n)
{
    struct large *large = change->large;
    const struct tree_edit edit = {
        .nodes = &change->store->nodes, .tree = &large->tree, .order = &change->value.type->order};
    struct tree gone = {0};
    struct cursor cursor;
    for (bool more = tree_at(&large->tree, rank, &cursor); more && gone.count < n; more = cursor_next_run(&cursor)) {
        const uint64_t left = n - gone.count, before = gone.bytes;
        const unsigned here = cursor.run_n - cursor.index;
        leave_leaf(change, &cursor, left < here ? (unsigned)left : here, &gone);
        (void)keyspace_should_continue(change->store,
                                       KEYSPACE_WORK_KEY + (edit.order->mark != NULL ? gone.bytes - before : 0));
    }
    tree_remove_range(&edit, rank, &gone);
    large->churn += CHURN_PER_CHANGE * n;
    change->value.count = large->tree.count;
}

void value_remove_range(struct value_change *change, uint64_t rank, uint64_t n)
{
    struct nodes *nodes = &change->store->nodes;
    struct cursor cursor;
    assert(rank + n <= change->value.count);
    if (change->store->merge != NULL) {
        merge_note_range(change->store, &change->value, rank, n);
    }
    if (change->value.large == NULL || n <= 1) {
        for (; n > 0; n--) {
            (void)value_at(&change->value, rank, &cursor);
            value_remove(change, &cursor);
        }
        return;
    }
    change_touch(change);
    if (change->value.type->order.mark == NULL || change->value.count - n >= n) {
        large_remove_range(change, rank, n);
        return;
    }
    struct large *old = change->large;
    change->large = large_new(nodes, change->value.type);
    append_range(change, change->large, old, (uint64_t[]){0, rank});
    append_range(change, change->large, old, (uint64_t[]){rank + n, old->tree.count});
    open_large(&change->value, change->large);
    large_drop(nodes, old);
}

/* Converts a large value back to a small one, if it is within the limits of those again. */
static void change_shrink(struct value_change *change)
{
    struct large *large = change->large;
    struct cursor cursor;
    uint8_t *to = change->run;
    if (large == NULL || large->tree.bytes > VALUE_SMALL_BYTES || large->tree.count > VALUE_SMALL_ELEMENTS) {
        return;
    }
    for (bool more = tree_at(&large->tree, 0, &cursor); more; more = cursor_next(&cursor)) {
        to = packed_length_write(to, cursor.element.iov_len);
        memcpy(to, cursor.element.iov_base, cursor.element.iov_len);
        to += cursor.element.iov_len;
    }
    change->value.timed = large->deadline_ms != KEYSPACE_NO_DEADLINE;
    open_small(&change->value, change->run, large->tree.bytes, large->tree.count);
    change->sum += large->tree.digest;
    large_drop(&change->store->nodes, large);
    change->large = NULL;
}

/* Updates the sums of a list, which its changes have left out of date. */
static void change_update_sums(const struct value_change *change)
{
    uint64_t bytes = change->large != NULL && change->value.type->order.mark == NULL;
    while (bytes > 0) {
        bytes = tree_update_sums(&change->large->tree);
        (void)keyspace_should_continue(change->store, bytes);
    }
}

/* Ends a change that has left the value empty, by removing the key. Returns true if anything has changed. */
static bool change_end_empty(struct value_change *change, enum store_event event)
{
    if (!change->makes_new) {
        if (change->key != NULL) {
            put_nothing(&change->mutation, change->key, event);
        }
        return true;
    }
    return keyspace_store_nothing(change->store, change->name);
}

bool value_change_end(struct value_change *change, enum store_event event)
{
    const struct value *value = &change->value;
    if (!change->changed && !change->makes_new) {
        return false;
    }
    change_shrink(change);
    change_update_sums(change);
    change->mutation.sum = change->sum + (change->large != NULL ? change->large->tree.digest : 0);
    if (value->count == 0) {
        return change_end_empty(change, event);
    }
    if (value->timed && change->large == NULL) {
        change->value.timed = value->type->next_deadline(value) != KEYSPACE_NO_DEADLINE;
    }
    const uint8_t count = (uint8_t)(value->count | (value->timed ? VALUE_SMALL_TIMED : 0));
    const struct iovec small[] = {{.iov_base = (void *)(uintptr_t)&count, .iov_len = 1},
                                  {.iov_base = change->run, .iov_len = value->run_bytes}};
    const struct iovec large = {.iov_base = &change->large, .iov_len = sizeof change->large};
    const struct put_value put = {.type = value->type->type,
                                  .timed = change->large == NULL ? value->timed
                                                                 : change->large->deadline_ms != KEYSPACE_NO_DEADLINE,
                                  .large = change->large != NULL,
                                  .deadline_ms = change->deadline_ms,
                                  .pieces = change->large != NULL ? &large : small,
                                  .n = change->large != NULL ? 1 : 2};
    if (change->makes_new) {
        put_new(change->store, change->name, &put, event);
    } else {
        put_value(&change->mutation, change->name, change->key, &put, event);
    }
    return true;
}

void value_change_forget(struct value_change *change)
{
    assert(change->makes_new);
    if (change->large != NULL) {
        large_drop(&change->store->nodes, change->large);
    }
}

unsigned value_expire(struct store *store, struct key *key, unsigned budget)
{
    const struct store_call *running = store->running.call;
    struct value_change change;
    key = key_is_cold(key) ? tier_promote_now(store, key) : key;
    store->running.call = NULL; /* observers must not attribute the expiry to the running command */
    value_change_begin(&change, store, key_name(key), key, key_type(key));
    const unsigned n = change.value.type->expire(&change, store_time_ms(store), budget);
    const bool changed = value_change_end(&change, change.value.type->expired);
    assert(changed);
    (void)changed;
    store->running.call = running;
    return n;
}
