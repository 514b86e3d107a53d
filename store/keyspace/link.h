/* Inside memory.c and spans.c: lists of regions and blocks. */
#ifndef LOCKSTEP_STORE_KEYSPACE_LINK_H
#define LOCKSTEP_STORE_KEYSPACE_LINK_H

#include <stdbool.h>

/* Lists are circular and have a sentinel, so lists of any length are joined in one step. */
struct link {
    struct link *next, *prev;
};

static inline void list_init(struct link *list)
{
    list->next = list;
    list->prev = list;
}

static inline bool list_empty(const struct link *list)
{
    return list->next == list;
}

static inline void list_add(struct link *list, struct link *link)
{
    link->prev = list;
    link->next = list->next;
    list->next->prev = link;
    list->next = link;
}

static inline void list_remove(struct link *link)
{
    link->prev->next = link->next;
    link->next->prev = link->prev;
}

/* Moves all of `from` to `to`. */
static inline void list_join(struct link *to, struct link *from)
{
    if (list_empty(from)) {
        return;
    }
    from->prev->next = to->next;
    to->next->prev = from->prev;
    to->next = from->next;
    from->next->prev = to;
    list_init(from);
}

#endif
