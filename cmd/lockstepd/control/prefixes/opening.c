#include "cmd/lockstepd/control/prefixes/opening.h"

#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/control/regions/endings.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/arg.h"
#include "store/libraries.h"
#include "store/prefixes.h"
#include "store/reply_record.h"
#include "store/slots.h"

static void changed_cb(void *ctx, const struct reply_element *reply)
{
    struct opening *p = ctx;

    (void)reply; /* whatever the outcome, the replicated state determines the next step */
    p->changing = false;
    p->again = true;
}

/* Builds the first row of a first group that has only merge groups beside it: it owns all keys. */
static unsigned all_keys_args(struct iovec *argv)
{
    argv[1] = arg_of("copy");
    argv[2] = argv[3] = arg_of("");
    return 4;
}

/* Builds the command for the first prefixes of group `p->group`, and returns argc. `names` stores the prefixes. */
static unsigned first_args(const struct opening *p, struct iovec *argv, char names[GROUPS_MAX][32])
{
    const unsigned n = node_groups(p->node);
    unsigned argc = 2;

    argv[0] = arg_of(STORE_PREFIX_COMMAND);
    argv[1] = arg_of("first");
    for (unsigned i = 1; i < n && p->group == 0; i++) {
        const char *name = group_name(node_group(p->node, i));
        if (!store_is_merge_group(name)) {
            (void)snprintf(names[i], sizeof names[i], "%s:", name);
            argv[argc++] = arg_of(names[i]);
            argv[argc++] = arg_of(name);
        }
    }
    if (p->group > 0) {
        argv[argc++] = arg_of("");
        argv[argc++] = arg_of(group_name(node_group(p->node, 0)));
    }
    return argc > 2 ? argc : all_keys_args(argv);
}

/* Builds the command for a node that has only one group, and leads it. If others were added while the node was away,
 * the prefixes stay as they are: they say which keys those groups own. A group without prefixes gets its first one,
 * since nodes with all groups wait for it. Only a cluster with regions has groups that were added. The dataset may also
 * come from a backup of such a cluster. */
static unsigned only_group_args(const struct opening *p, struct iovec *argv, char names[GROUPS_MAX][32])
{
    struct group *group = node_group(p->node, 0);
    const bool is_empty = store_prefixes_digest(group_store(group)) == 0;
    struct addition a;

    argv[0] = arg_of(STORE_PREFIX_COMMAND);
    if (group_name(group)[0] == '\0' || !addition_find(p->node, &a)) {
        argv[1] = arg_of("only");
        return is_empty ? 0 : 2;
    }
    if (!is_empty || store_keys(group_store(group)) > 0 || !a.runs) {
        return 0;
    }
    if (store_is_merge_group(a.name)) {
        return all_keys_args(argv);
    }
    (void)snprintf(names[0], sizeof names[0], "%s:", a.name);
    (void)snprintf(names[1], sizeof names[1], "%s", a.name);
    argv[1] = arg_of("first");
    argv[2] = arg_of(names[0]);
    argv[3] = arg_of(names[1]);
    return 4;
}

/* Copies some of a prefix's idempotency records before the prefix is opened. Returns true if none are left to copy.
 * `gift` is unique for each handover of each group. */
static bool has_idmp_records(struct opening *p, const struct store_prefix_opening *opening, struct iovec prefix,
                             uint64_t gift)
{
    static struct store_prefix_idmp_records found; /* too large for the stack */

    if (gift != p->records_of) {
        p->records_of = gift;
        p->cursor = 0;
        p->found_some = false;
    }
    store_prefix_idmp_records_next(opening, prefix, &p->cursor, &found);
    p->found_some = p->found_some || found.argc > 0;
    if (found.argc > 0) {
        p->changing =
            executor_call(group_executor(node_group(p->node, p->group)), found.argv, found.argc, changed_cb, p);
        return false;
    }
    p->again = p->cursor != 0 || p->found_some;
    p->found_some = p->found_some && p->cursor != 0;
    return !p->again;
}

/* Builds the command that opens the prefixes which group `giver` has handed over to this one. */
static unsigned open_args(struct opening *p, unsigned giver, struct iovec *argv,
                          char numbers[2][STORE_PREFIX_NUMBER_BYTES])
{
    struct group *from = node_group(p->node, giver), *to = node_group(p->node, p->group);
    const struct store_prefix_opening opening = {.giver = group_store(from),
                                                 .receiver = group_store(to),
                                                 .giver_name = arg_of(group_name(from)),
                                                 .receiver_name = arg_of(group_name(to))};

    const unsigned argc = store_prefix_open_next(&opening, argv, numbers);
    const uint64_t gift = argc > 0 ? strtoull(numbers[0], NULL, 10) * GROUPS_MAX + giver : 0;
    return argc > 0 && has_idmp_records(p, &opening, argv[2], gift) ? argc : 0;
}

/* True if the replica can be trusted. A dropped one still has its prefixes, but neither keys nor idempotency records,
 * and a disputed one may be wrong. */
static bool is_readable(struct group *group)
{
    return !replica_reads_refused(group_replica(group));
}

static bool has_open_prefix(const struct store *store)
{
    struct store_prefix row;
    bool has = false;

    for (unsigned i = 0; !has && store_prefix_at(store, i, &row); i++) {
        has = row.state == STORE_PREFIX_OPEN;
    }
    return has;
}

/* An added group needs the cluster's options and functions before `argv` opens its first prefix. So this may replace
 * `argv` by a command that copies a library. Returns the argc to propose, or 0 to wait. */
static unsigned prepare_args(const struct opening *p, struct iovec *argv, unsigned argc)
{
    struct group *group = node_group(p->node, p->group);
    const struct store *store = group_store(group);
    struct store_library library, known;

    if (has_open_prefix(store) || (!group_merges(group) && addition_is_first(p->node, group_name(group)))) {
        return argc;
    }
    if (!cluster_options_are_in(node_first_group(p->node), group)) {
        return 0; /* cluster_options_copy is about to copy the options */
    }
    for (unsigned cursor = 0; store_library_next(group_store(node_first_group(p->node)), &cursor, &library);) {
        if (!store_library_find(store, library.name, &known) || !arg_equal(known.text, library.text)) {
            argv[0] = arg_of(STORE_LIBRARY_COMMAND);
            argv[1] = arg_of("library");
            argv[2] = library.name;
            argv[3] = library.text;
            return 4;
        }
    }
    return argc;
}

/* Restarts the scans for idempotency records in group `giver`, whose replica may be replaced. */
static void forget_searches(struct openings *prefixes, unsigned giver)
{
    for (unsigned i = 0; i < GROUPS_MAX; i++) {
        if (prefixes->at[i].records_of % GROUPS_MAX == giver) {
            prefixes->at[i].cursor = 0;
        }
    }
}

static void advance_opening(struct opening *p)
{
    static struct iovec argv[STORE_PREFIX_OPENING_MAX]; /* too large for the stack */
    struct group *group = node_group(p->node, p->group);
    const struct store *store = group_store(group);
    static char names[GROUPS_MAX][32], numbers[2][STORE_PREFIX_NUMBER_BYTES];
    unsigned argc = 0;

    if (p->changing || group_is_retired(group) || !replica_is_leader(group_replica(group)) || !is_readable(group)) {
        return;
    }
    if (node_groups(p->node) == 1) {
        argc = only_group_args(p, argv, names);
    } else if (node_is_in_further_shard(p->node)) {
        return; /* this shard follows the first shard (control/prefixes/prefix_copy.h) */
    } else if (store_prefixes_digest(store) == 0 && store_keys(store) == 0 && !store_is_sharded(store)) {
        argc = first_args(p, argv, names);
    } else if (store_prefixes_digest(store) == 0 && p->group == 0 &&
               replica_feature_level(group_replica(group)) >= LEVEL_REGION_NAMES) {
        argv[argc++] = arg_of(STORE_PREFIX_COMMAND); /* other shards can follow only a table with a row */
        argv[argc++] = arg_of("all");
    }
    const bool may_open = !merge_group_lacks_origin(group);
    for (unsigned i = 0; i < node_groups(p->node) && may_open && argc == 0 && !p->changing; i++) {
        struct group *giver = node_group(p->node, i);
        /* Skip a lost group: its replica may lack some of its handovers. */
        argc = i != p->group && !group_is_retired(giver) && is_readable(giver) ? open_args(p, i, argv, numbers) : 0;
    }
    if (argc > 0 && (arg_is(argv[1], "merge") || arg_is(argv[1], "receive"))) {
        argc = prepare_args(p, argv, argc);
    }
    if (argc > 0) {
        p->changing = executor_change_prefixes(group_executor(group), argv, argc, changed_cb, p);
    }
}

void openings_init(struct openings *prefixes, struct node *node)
{
    *prefixes = (struct openings){.seen = 0};
    for (unsigned i = 0; i < node_groups(node); i++) {
        prefixes->at[i] = (struct opening){.node = node, .group = i};
    }
}

void openings_iteration_end(struct openings *prefixes)
{
    struct node *node = prefixes->at[0].node;
    const unsigned n = node_groups(node);
    uint64_t seen = 1;
    bool again = false;

    if (n == 1) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        struct group *group = node_group(node, i);
        seen = seen * 31 + store_prefixes_digest(group_store(group)) + replica_is_leader(group_replica(group));
        if (!is_readable(group)) {
            seen += 2;
            forget_searches(prefixes, i);
        }
        again = again || prefixes->at[i].again;
        prefixes->at[i].again = false;
    }
    if (seen == prefixes->seen && !again) {
        return;
    }
    prefixes->seen = seen;
    successors_tick(node);
    endings_tick(node);
    for (unsigned i = 0; i < n; i++) {
        advance_opening(&prefixes->at[i]);
    }
}

void openings_tick(struct openings *prefixes)
{
    prefixes->seen = 0;
    if (node_groups(prefixes->at[0].node) == 1) {
        advance_opening(&prefixes->at[0]);
    }
}
