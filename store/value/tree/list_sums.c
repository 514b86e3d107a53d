/* Computes the sums of lists, which most changes don't keep up to date (tree.h). */
#include "store/value/tree/list_sums.h"

struct list_sums list_sums_at(const struct cursor *cursor, bool erase, const struct chunks *add)
{
    bool first = cursor->index == 0, last = cursor->index + erase == cursor->run_n;
    for (unsigned i = 0; i < cursor->depth; i++) {
        first = first && cursor->path[i].child == 0;
        last = last && cursor->path[i].child == cursor->path[i].node->n - 1u;
    }
    if ((!first && !last) || (erase && add != NULL)) {
        return (struct list_sums){.known = false};
    }
    if (add != NULL) {
        return (struct list_sums){true, first ? SUM_PUSH_HEAD : SUM_PUSH_TAIL, sum_chunks(add->at, add->n)};
    }
    return (struct list_sums){true, first ? SUM_POP_HEAD : SUM_POP_TAIL,
                              sum_element(cursor->element.iov_base, cursor->element.iov_len)};
}

uint64_t list_sum_next(const struct list_sums *sums, uint64_t sum, uint64_t n)
{
    return sums->known && sum != TREE_SUM_UNKNOWN ? sum_list_change(sum, n, sums->element, sums->change)
                                                  : TREE_SUM_UNKNOWN;
}

static uint64_t children_sum(const struct node *node)
{
    const struct child *children = node_children(node);
    uint64_t sum = 0, count = 0, power = 1; /* `power` is reused while children have equal counts */
    for (unsigned i = node->n; i-- > 0;) {
        if (children[i].count != count) {
            count = children[i].count;
            power = sum_list_power(count);
        }
        sum = sum_list_join_power(children[i].mark, power, sum);
    }
    return sum;
}

static struct child *child_without_sum(const struct node *node)
{
    struct child *children = node_children(node);
    for (unsigned i = 0; i < node->n; i++) {
        if (children[i].mark == TREE_SUM_UNKNOWN) {
            return &children[i];
        }
    }
    return NULL;
}

uint64_t tree_update_sums(struct tree *list)
{
    const struct node *node = list->root;
    uint64_t *sum = &list->digest;
    if (*sum != TREE_SUM_UNKNOWN) {
        return 0;
    }
    while (node->level > 0) {
        struct child *child = child_without_sum(node);
        if (child == NULL) {
            *sum = children_sum(node);
            return node->n * sizeof *child;
        }
        sum = &child->mark;
        node = child->node;
    }
    *sum = sum_list_run(node_elements(node), node->n);
    return node->bytes;
}
