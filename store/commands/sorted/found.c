#include "store/commands/sorted/found.h"

#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/commands/merge_sort.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/keyspace.h"
#include "store/value/zset.h"

#define CAPACITY_FIRST 64u

void found_init(struct found *found, struct store_call *call)
{
    *found = (struct found){.call = call};
}

void found_fini(struct found *found)
{
    free(found->members);
}

/* As realloc, for `n` members. Without memory a read or a speculation gets an error. A write ends the process, or else
 * replicas would differ. */
static void *allocate(const struct found *found, void *old, size_t n)
{
    const size_t bytes = n * sizeof *found->members;
    const bool is_admitted = keyspace_admits(found->call->store, 0, bytes + found->capacity * sizeof *found->members);
    void *members = is_admitted ? realloc(old, bytes) : NULL;
    if (members == NULL && is_admitted && (found->call->command->flags & COMMAND_WRITE) != 0) {
        memory_exhausted(bytes);
    } else if (members == NULL) {
        reply_error(found->call, "OOM not enough memory for that many members");
    }
    return members;
}

bool found_add(struct found *found, const struct found_member *member)
{
    if (found->n == FOUND_MEMBERS_MAX) {
        reply_error(found->call, "ERR more than %u members were found: search a smaller area, or use COUNT with ANY",
                    FOUND_MEMBERS_MAX);
        return false;
    }
    if (found->n == found->capacity) {
        const size_t capacity = found->capacity == 0 ? CAPACITY_FIRST : 2 * found->capacity;
        struct found_member *grown = allocate(found, found->members, capacity);
        if (grown == NULL) {
            return false;
        }
        found->members = grown;
        found->capacity = capacity;
    }
    found->members[found->n++] = *member;
    return keyspace_should_continue(found->call->store, KEYSPACE_WORK_ELEMENT);
}

static int compare_orders(void *ctx, const void *a, const void *b)
{
    const struct found_member *left = a, *right = b;
    (void)ctx;
    return (left->order > right->order) - (left->order < right->order);
}

static int compare_orders_and_names(void *ctx, const void *a, const void *b)
{
    const int order = compare_orders(ctx, a, b);
    return order != 0 ? order
                      : arg_compare(((const struct found_member *)a)->name, ((const struct found_member *)b)->name);
}

bool found_sort(struct found *found, bool by_name)
{
    const struct merge_sort by = {.item_bytes = sizeof *found->members,
                                  .compare = by_name ? compare_orders_and_names : compare_orders};
    void *arrays[2] = {found->members, allocate(found, NULL, found->n + 1)};
    if (arrays[1] == NULL) {
        return false;
    }
    const bool goes_on = merge_sort(found->call->store, arrays, found->n, &by);
    found->capacity = arrays[0] != found->members ? found->n + 1 : found->capacity;
    found->members = arrays[0];
    free(arrays[1]);
    return goes_on;
}

void found_store(struct found *found, struct iovec name, enum store_event event)
{
    struct value_change zset;
    value_change_begin_new(&zset, found->call->store, name, KEYSPACE_ZSET);
    for (size_t i = 0;
         i < found->n && keyspace_admits(zset.store, value_bytes(&zset.value) + found->members[i].name.iov_len, 0);
         i++) {
        zset_insert(&zset, found->members[i].name, found->members[i].score);
        (void)keyspace_should_continue(found->call->store, KEYSPACE_WORK_KEY);
    }
    zset_forget_signs(&zset);
    value_change_end(&zset, event);
    reply_integer(found->call, (int64_t)found->n);
}
