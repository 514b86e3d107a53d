/* Doubly linked lists whose links are embedded in their elements. A list begins with a head, which is a link too. Heads
 * and links need list_init. A link that is in no list points to itself, so it may always be removed. */
#ifndef LOCKSTEP_NET_LIST_H
#define LOCKSTEP_NET_LIST_H

#include <stdbool.h>
#include <stddef.h>

struct list {
    struct list *next, *prev;
};

/* The structure of which `link` is the member `member`; it need not be a link of a list. */
#define LIST_OWNER(link, type, member) ((type *)(void *)((char *)(link)-offsetof(type, member)))

static inline void list_init(struct list *l)
{
    l->next = l;
    l->prev = l;
}

static inline bool list_empty(const struct list *l)
{
    return l->next == l;
}

/* Insert `link` before `at`. If that is the head, `link` becomes the last. */
static inline void list_push(struct list *at, struct list *link)
{
    link->prev = at->prev;
    link->next = at;
    at->prev->next = link;
    at->prev = link;
}

static inline void list_remove(struct list *link)
{
    link->prev->next = link->next;
    link->next->prev = link->prev;
    list_init(link);
}

/* Take `link` out of its list, if it is in one, and push it as list_push does. */
static inline void list_move(struct list *at, struct list *link)
{
    list_remove(link);
    list_push(at, link);
}

/* Move all of `from` to `to`, which need not be initialised. */
static inline void list_take(struct list *to, struct list *from)
{
    list_init(to);
    if (list_empty(from)) {
        return;
    }
    *to = *from;
    to->next->prev = to;
    to->prev->next = to;
    list_init(from);
}

#endif
