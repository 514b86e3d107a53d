#include "store/search/index/postings.h"

#include <assert.h>

#include "store/arg.h"

static uint64_t mark_of_term(struct iovec term)
{
    uint8_t first[8] = {0};
    if (term.iov_len >= sizeof first) {
        return term_load(term.iov_base);
    }
    memcpy(first, term.iov_base, term.iov_len);
    return term_load(first);
}

static uint64_t mark(struct iovec element)
{
    return mark_of_term((struct iovec){element.iov_base, element.iov_len - sizeof(uint32_t)});
}

static int compare(const struct wanted *wanted, struct iovec element)
{
    uint32_t id;
    element.iov_len -= sizeof id;
    const int order = term_compare(wanted->bytes, element);
    memcpy(&id, (const uint8_t *)element.iov_base + element.iov_len, sizeof id);
    return order != 0 ? order : (wanted->number > id) - (wanted->number < id);
}

static struct wanted want(struct iovec term, uint32_t id, bool alone)
{
    return (struct wanted){.mark = mark_of_term(term), .compare = compare, .alone = alone, .bytes = term, .number = id};
}

void postings_set(struct nodes *nodes, struct tree *tree, struct iovec term, uint32_t id, bool is_member)
{
    static const struct tree_order order = {.mark = mark};
    const struct wanted wanted = want(term, id, true);
    const struct iovec pair[] = {term, {&id, sizeof id}};
    const struct chunks pieces = {pair, 2};
    struct cursor cursor;

    if (tree_seek(tree, &wanted, &cursor) != is_member) {
        tree_change(&(struct tree_edit){.nodes = nodes, .tree = tree, .order = &order}, &cursor, !is_member,
                    is_member ? &pieces : NULL);
    }
}

void postings_replace(struct tree *tree, struct iovec term, uint32_t id)
{
    struct cursor cursor;
    const bool is_done = postings_seek(tree, term, 0, &cursor) && arg_equal(posting_term(&cursor), term) &&
                         tree_overwrite(tree, &cursor, arg_span(&id, sizeof id));
    assert(is_done);
}

bool postings_contain(const struct tree *tree, struct iovec term, uint32_t id)
{
    const struct wanted wanted = want(term, id, true);
    struct cursor cursor;
    return tree_seek(tree, &wanted, &cursor);
}

bool postings_seek(const struct tree *tree, struct iovec term, uint32_t id, struct cursor *cursor)
{
    const struct wanted wanted = want(term, id, false);
    (void)tree_seek(tree, &wanted, cursor);
    cursor->wanted = NULL;
    return cursor->element.iov_base != NULL;
}

uint64_t postings_rank(const struct tree *tree, struct iovec term)
{
    struct cursor cursor;
    return postings_seek(tree, term, 0, &cursor) ? cursor_rank(&cursor) : tree->count;
}
