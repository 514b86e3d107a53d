#include "store/value/tree/diff.h"

#include <assert.h>
#include <string.h>

/* Longer elements count as different unless their leaf is shared: comparing them would take too long. */
#define COMPARED_BYTES_MAX ((size_t)1024 * 1024)

static void side_init(struct diff_side *side, const struct tree *tree)
{
    side->tree = tree;
    (void)tree_at(tree, 0, &side->at.cursor);
}

void diff_init(struct diff *diff, const struct tree *old, const struct tree *new,
               void (*want)(struct wanted *wanted, struct iovec element))
{
    memset(diff, 0, sizeof *diff);
    diff->want = want;
    side_init(&diff->old, old);
    side_init(&diff->new, new);
}

static bool side_has_ended(const struct diff_side *side)
{
    return side->at.rank == side->tree->count;
}

/* Both cursors are at the start of the same leaf. Counts the elements of the largest shared subtree that begins there,
 * and of the shared siblings that follow it. */
static uint64_t shared_count(const struct diff *diff)
{
    const struct cursor *a = &diff->old.at.cursor, *b = &diff->new.at.cursor;
    unsigned i = a->depth, j = b->depth;
    while (i > 0 && j > 0 && a->path[i - 1].node == b->path[j - 1].node && a->path[i - 1].child == 0) {
        i--;
        j--;
    }
    if (i == 0 || j == 0) {
        return i == 0 ? diff->old.tree->count : diff->new.tree->count;
    }
    const struct node *parent_a = a->path[i - 1].node, *parent_b = b->path[j - 1].node;
    uint64_t count = 0;
    for (unsigned x = a->path[i - 1].child, y = b->path[j - 1].child;
         x < parent_a->n && y < parent_b->n && node_children(parent_a)[x].node == node_children(parent_b)[y].node;
         x++, y++) {
        count += node_children(parent_a)[x].count;
    }
    return count;
}

/* --- The next shared leaf of two lists ------------------------------------------------------------------------------
 */

static void scout_next(struct diff_cursor *scout)
{
    scout->rank += scout->cursor.run_n - scout->cursor.index;
    (void)cursor_next_run(&scout->cursor);
}

static void scout_begin(struct diff_side *side)
{
    side->scout = side->at;
    if (side->scout.cursor.index > 0) {
        scout_next(&side->scout);
    }
}

/* Hashes the leaf's address. Each step is invertible, so different leaves never collide. */
static uint64_t leaf_hash(const struct cursor *cursor)
{
    const uint64_t hash = (uint64_t)(uintptr_t)cursor->run * UINT64_C(0x9e3779b97f4a7c15);
    return (hash ^ hash >> 32) * UINT64_C(0xbf58476d1ce4e5b9);
}

/* Visits one leaf, and returns true if the other side has seen it, too. Each slot remembers the leaf with the lowest
 * hash, so both sides agree on a sample, and a search over n leaves passes about n / DIFF_SEEN_MAX shared ones before
 * it ends. */
static bool scout_step(struct diff *diff, struct diff_side *side, struct diff_side *other)
{
    if (side->scout.rank == side->tree->count) {
        return false;
    }
    const uint64_t hash = leaf_hash(&side->scout.cursor);
    struct diff_seen *seen = &diff->seen[(hash >> 32) % DIFF_SEEN_MAX];
    if (seen->search == diff->n_searches && seen->hash == hash) {
        side->gap_end = side->scout.rank;
        other->gap_end = seen->rank;
        return true;
    }
    if (seen->search != diff->n_searches || hash < seen->hash) {
        *seen = (struct diff_seen){.search = diff->n_searches, .hash = hash, .rank = side->scout.rank};
    }
    scout_next(&side->scout);
    return false;
}

/* Both sides advance at the same pace, so the time of the search is proportional to the length of the gap. */
static void search_step(struct diff *diff)
{
    struct diff_side *old = &diff->old, *new = &diff->new;
    if (!diff->is_searching) {
        diff->is_searching = true;
        diff->n_searches++;
        scout_begin(old);
        scout_begin(new);
    }
    if (scout_step(diff, old, new) || scout_step(diff, new, old)) {
        diff->is_searching = false;
    } else if (old->scout.rank == old->tree->count && new->scout.rank == new->tree->count) {
        old->gap_end = old->tree->count;
        new->gap_end = new->tree->count;
        diff->is_searching = false;
    }
}

static uint64_t gap_left(const struct diff_side *side)
{
    return side->gap_end > side->at.rank ? side->gap_end - side->at.rank : 0;
}

/* --- Edits ----------------------------------------------------------------------------------------------------------
 */

static bool elements_equal(struct iovec a, struct iovec b)
{
    return a.iov_len == b.iov_len && a.iov_len <= COMPARED_BYTES_MAX && memcmp(a.iov_base, b.iov_base, a.iov_len) == 0;
}

static enum diff_kind list_edit(struct diff *diff)
{
    const uint64_t old_left = gap_left(&diff->old), new_left = gap_left(&diff->new);
    if (old_left == 0 && new_left == 0) {
        search_step(diff);
        return DIFF_AGAIN;
    }
    if (old_left > 0 && new_left > 0 && elements_equal(diff->old.at.cursor.element, diff->new.at.cursor.element)) {
        return DIFF_KEEP;
    }
    return old_left >= new_left ? DIFF_REMOVE : DIFF_INSERT;
}

static enum diff_kind ordered_edit(const struct diff *diff)
{
    const struct iovec old = diff->old.at.cursor.element, new = diff->new.at.cursor.element;
    struct wanted wanted = {0};
    if (elements_equal(old, new)) {
        return DIFF_KEEP;
    }
    diff->want(&wanted, new);
    return wanted.compare(&wanted, old) < 0 ? DIFF_INSERT : DIFF_REMOVE;
}

struct diff_edit diff_peek(struct diff *diff)
{
    const struct cursor *old = &diff->old.at.cursor, *new = &diff->new.at.cursor;
    struct diff_edit edit = {.n = 1, .element = new->element};
    if (side_has_ended(&diff->old)) {
        edit.kind = side_has_ended(&diff->new) ? DIFF_END : DIFF_INSERT;
    } else if (side_has_ended(&diff->new)) {
        edit.kind = DIFF_REMOVE;
    } else if (old->run == new->run && old->index == 0 && new->index == 0) {
        edit.kind = DIFF_KEEP;
        edit.n = shared_count(diff);
    } else {
        edit.kind = diff->want != NULL ? ordered_edit(diff) : list_edit(diff);
        edit.read_bytes = old->element.iov_len;
    }
    return edit;
}

static void side_skip(struct diff_side *side, uint64_t n)
{
    assert(n > 0);
    assert(n <= side->tree->count - side->at.rank);
    side->at.rank += n;
    (void)(n == 1 ? cursor_next(&side->at.cursor) : tree_at(side->tree, side->at.rank, &side->at.cursor));
}

void diff_take(struct diff *diff, const struct diff_edit *edit)
{
    if (edit->kind == DIFF_KEEP || edit->kind == DIFF_REMOVE) {
        side_skip(&diff->old, edit->n);
    }
    if (edit->kind == DIFF_KEEP || edit->kind == DIFF_INSERT) {
        side_skip(&diff->new, edit->n);
    }
}

uint64_t diff_rank(const struct diff *diff)
{
    return diff->new.at.rank;
}

uint64_t diff_count(const struct diff *diff)
{
    return diff->new.at.rank + diff->old.tree->count - diff->old.at.rank;
}
