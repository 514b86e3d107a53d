#include "store/value/tree/drain.h"

#include <assert.h>

void drain_begin(struct drain *drain, struct node *root)
{
    assert(drain->n == 0);
    assert(root->level < NODE_DEPTH_MAX);
    root->owners++;
    drain->unread[drain->n++] = root;
}

const struct node *drain_leaf(struct drain *drain, struct nodes *nodes)
{
    while (drain->n > 0 && drain->unread[drain->n - 1]->level > 0) {
        struct node *inner = drain->unread[--drain->n];
        const bool is_shared = inner->owners > 1;

        for (unsigned i = inner->n; i-- > 0;) {
            struct node *child = node_children(inner)[i].node;
            child->owners += is_shared;
            drain->unread[drain->n++] = child;
        }
        if (is_shared) {
            inner->owners--;
        } else if (nodes != NULL) {
            node_inner_release(nodes, inner);
        }
    }
    return drain->n > 0 ? drain->unread[drain->n - 1] : NULL;
}

void drain_pop(struct drain *drain, struct nodes *nodes)
{
    assert(drain->n > 0);
    drain->n--;
    if (nodes != NULL) {
        node_drop(nodes, drain->unread[drain->n]);
    }
}

void drain_fini(struct drain *drain, struct nodes *nodes)
{
    while (drain->n > 0) {
        drain_pop(drain, nodes);
    }
}
