#include "cmd/lockstepd/observe/user_usage.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void user_usages_init(struct user_usages *usages)
{
    *usages = (struct user_usages){.nobody.name = ""};
    list_init(&usages->all);
}

void user_usages_fini(struct user_usages *usages)
{
    for (struct user_usage *row = user_usages_next(usages, NULL), *next; row != NULL; row = next) {
        next = user_usages_next(usages, row);
        user_usages_remove(usages, row);
    }
    buckets_fini(&usages->by_id);
}

struct user_usage *user_usages_find(const struct user_usages *usages, uint64_t id)
{
    struct hashed *found = buckets_first(&usages->by_id, id);

    return found != NULL ? LIST_OWNER(found, struct user_usage, by_id) : NULL;
}

struct user_usage *user_usages_get(struct user_usages *usages, uint64_t id, const char *name)
{
    struct user_usage *row = user_usages_find(usages, id);

    if (row == NULL && (row = malloc(sizeof *row + strlen(name) + 1)) != NULL) {
        *row = (struct user_usage){.id = id, .name = memcpy(row + 1, name, strlen(name) + 1)};
        list_init(&row->bucket.waiting);
        buckets_add(&usages->by_id, &row->by_id, id);
        list_push(&usages->all, &row->link);
    }
    return row;
}

void user_usages_remove(struct user_usages *usages, struct user_usage *row)
{
    assert(row->connections == 0);
    buckets_remove(&usages->by_id, &row->by_id);
    list_remove(&row->link);
    free(row);
}

struct user_usage *user_usages_next(const struct user_usages *usages, const struct user_usage *row)
{
    struct list *next = row != NULL ? row->link.next : usages->all.next;

    return next != &usages->all ? LIST_OWNER(next, struct user_usage, link) : NULL;
}

void user_usages_reset(struct user_usages *usages)
{
    for (struct user_usage *row = user_usages_next(usages, NULL); row != NULL; row = user_usages_next(usages, row)) {
        row->requests = row->cpu_ns = row->throttled_ms = row->rejected_connections = 0;
    }
}
