#include "cmd/lockstepd/control/regions/inheritance.h"

#include <string.h>

#include "cmd/files/dataset.h"
#include "store/arg.h"
#include "store/merge.h"
#include "store/prefixes.h"
#include "store/succession.h"

#define LINE_BYTES (2 * STORE_PREFIX_BYTES_MAX + STORE_PREFIX_GROUP_BYTES_MAX + 16)

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void write_line(FILE *order, const char *kind, const char *group, struct iovec prefix)
{
    const unsigned char *bytes = prefix.iov_base;

    (void)fprintf(order, "%s %s ", kind, group);
    for (size_t i = 0; i < prefix.iov_len; i++) {
        (void)fprintf(order, "%02x", bytes[i]);
    }
    (void)fprintf(order, "\n");
}

/* Returns the owner of an open row's keys: the group's name, or the rules of a merge prefix. Valid until the next
 * call. */
static const char *holder_of(struct group *group, const struct store_prefix *row)
{
    static char word[STORE_PREFIX_GROUP_BYTES_MAX + 1];

    if (store_merge_rules_of(row->group) == 0) {
        return group_name(group);
    }
    (void)snprintf(word, sizeof word, "%.*s", (int)row->group.iov_len, (const char *)row->group.iov_base);
    return word;
}

/* Returns the name of the surviving group that owns the keys of a row of group `k`, or else that of group `i`. */
static const char *owner_of(struct node *node, unsigned i, unsigned k, const struct store_prefix *row)
{
    for (unsigned g = 0; g < node_groups(node); g++) {
        struct group *group = node_group(node, g);
        const char *name = group_name(group);
        const bool owns = row->state == STORE_PREFIX_AWAY ? strlen(name) == row->group.iov_len &&
                                                                memcmp(name, row->group.iov_base, strlen(name)) == 0
                                                          : g == k;
        if (owns && !group_is_retired(group)) {
            return holder_of(group, row);
        }
    }
    return group_name(node_group(node, i));
}

void inheritance_write(FILE *order, struct node *node, unsigned i)
{
    const struct iovec rest = {.iov_base = ""};
    struct store_prefix row = {.state = STORE_PREFIX_OPEN};

    if (store_is_merge_group(group_name(node_group(node, i)))) {
        return; /* it shares its prefixes with the other merge groups, and never gives any away */
    }
    if (i > 0) {
        write_line(order, "away", group_name(node_group(node, 0)), rest);
        write_line(order, "owner", owner_of(node, i, 0, &row), rest);
    }
    for (unsigned k = 0; k < node_groups(node); k++) {
        struct group *group = node_group(node, k);
        for (unsigned r = 0; k != i && store_prefix_at(group_store(group), r, &row); r++) {
            if (row.state == STORE_PREFIX_OPEN) { /* also for a lost group: its successor has the row, too */
                write_line(order, "away", holder_of(group, &row), row.prefix);
            }
            if (!group_is_retired(group)) {
                write_line(order, "owner", owner_of(node, i, k, &row), row.prefix);
            }
        }
    }
}

/* True if some group has given the group `name` a shorter prefix that covers `prefix`. */
static bool is_part_of_gift(struct node *node, const char *name, struct iovec prefix)
{
    struct store_prefix row;

    for (unsigned k = 0; k < node_groups(node); k++) {
        for (unsigned r = 0; store_prefix_at(group_store(node_group(node, k)), r, &row); r++) {
            if (row.state == STORE_PREFIX_AWAY && arg_equal(row.group, arg_of(name)) &&
                prefix.iov_len > row.prefix.iov_len && arg_begins_with(prefix, row.prefix)) {
                return true;
            }
        }
    }
    return false;
}

void inheritance_write_parts(FILE *order, struct node *node, const char *name)
{
    const struct iovec rest = {.iov_base = ""};
    struct store_prefix row;
    bool found = false;

    for (unsigned k = 0; k < node_groups(node); k++) {
        struct group *group = node_group(node, k);
        for (unsigned r = 0; strcmp(group_name(group), name) != 0 && store_prefix_at(group_store(group), r, &row);
             r++) {
            if (row.state == STORE_PREFIX_OPEN && is_part_of_gift(node, name, row.prefix)) {
                write_line(order, "away", holder_of(group, &row), row.prefix);
                found = true;
            }
        }
    }
    if (found) { /* a group that has any row also needs the row of the empty prefix */
        write_line(order, "away", group_name(node_group(node, 0)), rest);
    }
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* Parses a line of the order, and records it in `copy` ("away") or in `owners` ("owner"). */
static bool take_line(const char *line, struct store *copy, struct store *owners)
{
    char kind[8], group[STORE_PREFIX_GROUP_BYTES_MAX + 1], hex[2 * STORE_PREFIX_BYTES_MAX + 1] = "";
    unsigned char prefix[STORE_PREFIX_BYTES_MAX];
    size_t len = 0;

    if (sscanf(line, "%7s %16s %256s", kind, group, hex) < 2) {
        return false;
    }
    for (unsigned byte; sscanf(hex + 2 * len, "%2x", &byte) == 1; len++) {
        prefix[len] = (unsigned char)byte;
    }
    const bool is_owner = strcmp(kind, "owner") == 0;
    return (is_owner || strcmp(kind, "away") == 0) &&
           store_succession_away(is_owner ? owners : copy, (struct iovec){prefix, len},
                                 (struct iovec){group, strlen(group)});
}

/* Gives up the prefixes that are open in `copy` but have another owner. That happens if the group that handed one over
 * was lost, too, and was replaced from an older replica: its clients have used the keys since. */
static bool leave_claimed(const char *group, struct store *copy, const struct store *owners)
{
    struct store_prefix own, row;

    for (unsigned i = 0; store_prefix_at(copy, i, &own); i++) {
        if (own.state == STORE_PREFIX_OPEN && store_prefix_of_key(owners, own.prefix, &row) &&
            !arg_equal(row.group, arg_of(group)) && !store_succession_away(copy, own.prefix, row.group)) {
            return false;
        }
    }
    return true;
}

static bool adapt(FILE *order, const char *group, struct store *copy, struct store *owners)
{
    char line[LINE_BYTES];

    while (fgets(line, sizeof line, order) != NULL && strcmp(line, "end\n") != 0) {
        if (!take_line(line, copy, owners)) {
            return false;
        }
    }
    if (!leave_claimed(group, copy, owners)) {
        return false;
    }
    if (!store_is_merge_group(group)) {
        (void)store_succession_drop(copy);
    }
    return store_succession_freeze(copy);
}

bool inheritance_take(FILE *order, const char *group, struct store *store)
{
    struct dataset owners = {.store = NULL};

    const bool ok = dataset_empty(&owners) && adapt(order, group, store, owners.store);
    dataset_fini(&owners);
    return ok;
}
