#include "cmd/lockstepd/node/groups/routing.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"

static bool is_named(struct group *group, struct iovec name)
{
    return strlen(group_name(group)) == name.iov_len && memcmp(group_name(group), name.iov_base, name.iov_len) == 0;
}

/* Returns the index of the group that owns a prefix according to a row of group `i`, or node_groups() if this node
 * lacks that group. */
static unsigned owner_of(struct node *node, unsigned i, const struct store_prefix *row)
{
    unsigned owner = 0;

    if (store_merge_rules_of(row->group) != 0) {
        const struct group *own = merge_group_own(node);
        return own != NULL ? node_number_of(node, own) : node_groups(node);
    }
    if (row->state != STORE_PREFIX_AWAY) {
        return i;
    }
    while (owner < node_groups(node) && !is_named(node_group(node, owner), row->group)) {
        owner++;
    }
    return owner;
}

/* Find the group that owns a key. This node's replicas may lag by different amounts. If two have a row for the same
 * prefix, an open or away row is newer than a frozen one; open and away rows agree on the owner. If this node lacks the
 * owner, the key goes to the group with the row, which refuses it. Rows of other regions' merge groups are ignored,
 * since those groups would accept the key. */
static unsigned find(struct node *node, struct iovec key, bool *missing, struct store_prefix *found)
{
    const unsigned n = node_groups(node);
    unsigned owner = 0;
    size_t longest = 0; /* the length of the longest prefix plus 1, or 0 if there was none */

    *missing = false;
    *found = (struct store_prefix){.state = STORE_PREFIX_OPEN};
    for (unsigned i = 0; n > 1 && i < n; i++) {
        struct store_prefix row;
        struct group *group = node_group(node, i);
        if (store_prefix_of_key(group_store(group), key, &row) && row.prefix.iov_len + 1 > longest &&
            (i == 0 || !merge_group_is_foreign(node, group))) {
            owner = owner_of(node, i, &row);
            *found = row;
            *missing = owner == n;
            owner = *missing ? i : owner;
            longest = row.prefix.iov_len + (row.state != STORE_PREFIX_FROZEN);
        }
    }
    return owner;
}

unsigned routing_find(struct node *node, struct iovec key)
{
    struct store_prefix row;
    bool missing;

    return find(node, key, &missing, &row);
}

unsigned routing_find_with_rules(struct node *node, struct iovec key, unsigned *rules)
{
    struct store_prefix row;
    bool missing;
    const unsigned owner = find(node, key, &missing, &row);

    *rules = store_merge_rules_of(row.group);
    return owner;
}

unsigned routing_merge_rules(struct node *node, struct iovec key, size_t *prefix_len)
{
    struct store_prefix row;
    bool missing;

    (void)find(node, key, &missing, &row);
    *prefix_len = row.prefix.iov_len;
    return store_merge_rules_of(row.group);
}

enum executor_key_location routing_locate(struct node *node, const struct group *group, struct iovec key)
{
    struct store_prefix row;
    bool missing;
    const struct group *owner = node_group(node, find(node, key, &missing, &row));

    return owner != group ? EXECUTOR_ELSEWHERE : missing ? EXECUTOR_NOWHERE : EXECUTOR_HERE;
}

bool routing_find_missing(struct node *node, struct group *from, struct iovec key, struct store_prefix *row)
{
    return store_prefix_of_key(group_store(from), key, row) && owner_of(node, 0, row) == node_groups(node);
}

static bool is_open_in(struct group *group, struct iovec prefix)
{
    struct store_prefix row;

    return store_prefix_of_key(group_store(group), prefix, &row) && row.prefix.iov_len == prefix.iov_len &&
           row.state == STORE_PREFIX_OPEN;
}

struct group *routing_find_unopened(struct node *node, struct iovec prefix)
{
    for (unsigned i = 1; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (group_merges(group) && merge_group_has_region(node, group) && !is_open_in(group, prefix)) {
            return group;
        }
    }
    return NULL;
}

/* Several groups have a row for a merge prefix. True if group `i` is the first of them. */
static bool is_first_row(struct node *node, unsigned i, struct iovec prefix)
{
    struct store_prefix row;

    for (unsigned k = 0; k < i; k++) {
        if (store_prefix_of_key(group_store(node_group(node, k)), prefix, &row) &&
            row.prefix.iov_len == prefix.iov_len && store_merge_rules_of(row.group) != 0) {
            return false;
        }
    }
    return true;
}

static void show(struct node *node, unsigned i, const struct store_prefix *row,
                 void (*each)(void *ctx, const struct routing_row *row), void *ctx)
{
    const unsigned owner = owner_of(node, i, row);
    char name[STORE_PREFIX_GROUP_BYTES_MAX + 1];
    struct routing_row shown = {.prefix = row->prefix, .group = name, .state = ROUTING_MISSING};

    (void)snprintf(name, sizeof name, "%.*s", (int)row->group.iov_len, (const char *)row->group.iov_base);
    if (store_merge_rules_of(row->group) != 0) {
        if (!is_first_row(node, i, row->prefix)) {
            return;
        }
        if (owner < node_groups(node)) {
            shown.state = is_open_in(node_group(node, owner), row->prefix) ? ROUTING_OPEN : ROUTING_WAITS;
        }
    } else if (owner < node_groups(node)) {
        if (row->state == STORE_PREFIX_AWAY && is_open_in(node_group(node, owner), row->prefix)) {
            return; /* the owner's own row reports this prefix */
        }
        shown.group = group_name(node_group(node, owner));
        shown.state = row->state == STORE_PREFIX_OPEN ? ROUTING_OPEN : ROUTING_WAITS;
    }
    each(ctx, &shown);
}

void routing_each(struct node *node, void (*each)(void *ctx, const struct routing_row *row), void *ctx)
{
    const struct routing_row rest = {
        .prefix = {.iov_base = ""}, .group = group_name(node_group(node, 0)), .state = ROUTING_OPEN};
    struct store_prefix row;

    if (!routing_find_missing(node, node_group(node, 0), rest.prefix, &row)) {
        each(ctx, &rest);
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        for (unsigned r = 0; store_prefix_at(group_store(node_group(node, i)), r, &row); r++) {
            if (row.prefix.iov_len > 0 || owner_of(node, i, &row) == node_groups(node)) {
                show(node, i, &row, each, ctx);
            }
        }
    }
}

static void note_missing_cb(void *ctx, const struct routing_row *row)
{
    *(bool *)ctx |= row->state == ROUTING_MISSING;
}

bool routing_lacks_group(struct node *node)
{
    bool lacks = false;

    if (group_is_current(node_first_group(node))) {
        routing_each(node, note_missing_cb, &lacks);
    }
    return lacks;
}
