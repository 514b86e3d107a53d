#include "cmd/lockstepd/util/buckets.h"

#include <assert.h>
#include <stdlib.h>

#define MOVES 2u /* old buckets moved per new element, so a rehash ends long before the next one is due */

static void release(const struct buckets *b, struct list *lists)
{
    if (lists != &b->only) {
        free(lists);
    }
}

void buckets_fini(struct buckets *b)
{
    release(b, b->at);
    release(b, b->old);
    *b = (struct buckets){.n = 0};
}

static struct list *bucket_of(const struct buckets *b, uint64_t hash)
{
    const size_t old = hash & (b->size / 2 - 1);

    return b->old != NULL && old >= b->moved ? &b->old[old] : &b->at[hash & (b->size - 1)];
}

/* Split an old bucket into the two that replace it. */
static void move_bucket(struct buckets *b)
{
    struct list *from = &b->old[b->moved];

    list_init(&b->at[b->moved]);
    list_init(&b->at[b->moved + b->size / 2]);
    while (!list_empty(from)) {
        struct hashed *element = LIST_OWNER(from->next, struct hashed, link);
        list_remove(&element->link);
        list_push(&b->at[element->hash & (b->size - 1)], &element->link);
    }
    if (++b->moved == b->size / 2) {
        release(b, b->old);
        b->old = NULL;
    }
}

/* Starts to grow the table. If memory is exhausted, the table keeps its size, and is slower. */
static void grow(struct buckets *b)
{
    struct list *at = malloc(2 * b->size * sizeof *at);

    if (at != NULL) {
        b->old = b->at;
        b->at = at;
        b->size *= 2;
        b->moved = 0;
    }
}

void buckets_add(struct buckets *b, struct hashed *element, uint64_t hash)
{
    if (b->size == 0) {
        list_init(&b->only);
        b->at = &b->only;
        b->size = 1;
    }
    if (b->old == NULL && b->n >= b->size) {
        grow(b);
    }
    for (unsigned i = 0; i < MOVES && b->old != NULL; i++) {
        move_bucket(b);
    }
    element->hash = hash;
    list_push(bucket_of(b, hash), &element->link);
    b->n++;
}

void buckets_move_before(struct hashed *element, struct hashed *other)
{
    assert(element != other);
    assert(element->hash == other->hash);
    list_remove(&element->link);
    list_push(&other->link, &element->link);
}

void buckets_remove(struct buckets *b, struct hashed *element)
{
    if (!list_empty(&element->link)) {
        list_remove(&element->link);
        b->n--;
    }
}

static struct hashed *find_behind(const struct list *bucket, const struct list *l, uint64_t hash)
{
    for (l = l->next; l != bucket; l = l->next) {
        struct hashed *element = LIST_OWNER(l, struct hashed, link);
        if (element->hash == hash) {
            return element;
        }
    }
    return NULL;
}

struct hashed *buckets_first(const struct buckets *b, uint64_t hash)
{
    const struct list *bucket = b->n > 0 ? bucket_of(b, hash) : NULL;

    return bucket != NULL ? find_behind(bucket, bucket, hash) : NULL;
}

struct hashed *buckets_next(const struct buckets *b, const struct hashed *element)
{
    return find_behind(bucket_of(b, element->hash), &element->link, element->hash);
}

static struct hashed *find_before(const struct list *bucket, const struct list *l, uint64_t hash)
{
    for (l = l->prev; l != bucket; l = l->prev) {
        struct hashed *element = LIST_OWNER(l, struct hashed, link);
        if (element->hash == hash) {
            return element;
        }
    }
    return NULL;
}

struct hashed *buckets_previous(const struct buckets *b, const struct hashed *element)
{
    return find_before(bucket_of(b, element->hash), &element->link, element->hash);
}

struct hashed *buckets_last(const struct buckets *b, uint64_t hash)
{
    const struct list *bucket = b->n > 0 ? bucket_of(b, hash) : NULL;

    return bucket != NULL ? find_before(bucket, bucket, hash) : NULL;
}

void buckets_each(const struct buckets *b, void (*visit)(void *ctx, struct hashed *element), void *ctx)
{
    for (size_t i = 0; i < b->size; i++) {
        if (b->old != NULL && i >= b->size / 2 + b->moved) {
            break; /* the remaining buckets still share old buckets, which were visited */
        }
        const struct list *bucket = bucket_of(b, i);
        for (struct list *l = bucket->next, *next; l != bucket; l = next) {
            next = l->next;
            visit(ctx, LIST_OWNER(l, struct hashed, link));
        }
    }
}
