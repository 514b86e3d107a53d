/* The first group records the new one. A node at its home restarts, and leads the new group. Then the other nodes
 * restart, one after the other, and follow it. The command can be interrupted, and run again.
 *
 * If that node is lost before any other has a copy, the command asks for the group once more, and it begins on another
 * node, with another uuid.
 *
 * With shards, this happens in one after the other, and the first shard has all slots of the new group.
 *
 * Merge groups are added together. All are recorded and begun before any node follows one, so a node restarts at most
 * twice. */
#include "cmd/lockstep/cluster/regions/group_add.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/new_group.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/cluster/regions/origins.h"
#include "cmd/lockstep/cluster/regions/steps.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "consensus/members/region.h"

struct wanted {
    char name[NODE_GROUP_NAME_MAX + 1], home[NODE_GROUP_NAME_MAX + 1]; /* if too long, they stay so */
    char uuid[NODE_GROUP_UUID_BYTES];
    bool has_begun; /* a node at home has answered, and may be restarting with the group now */
};

struct addition {
    const struct group_add_options *options;
    struct wanted wanted[1 + REGIONS_MAX];
    unsigned n;
    struct cluster_view view;
    struct regions regions;
    struct nodes_up up;          /* when the command began */
    char text[LEADER_REPLY_MAX]; /* what the command waits for, or why it was refused */
};

/* What node `i` says of a new group; NULL: it has none, or one that was replaced. */
static const struct node_group *find_group(const struct addition *a, unsigned i, const char *name)
{
    const struct cluster_node *node = &a->view.nodes[i];
    const struct node_group *group = node->up ? node_status_group(&node->status, name) : NULL;

    return group != NULL && group->successor.uuid[0] == '\0' ? group : NULL;
}

/* The group as a node says it that knows its leader, or else one that has a copy; NULL: nobody has. */
static const struct node_group *newest_group(const struct addition *a, const char *name)
{
    const struct node_group *newest = NULL;

    for (unsigned i = 0; i < a->view.n; i++) {
        const struct node_group *group = find_group(a, i, name);
        if (group != NULL && group->n_members > 0 && (newest == NULL || group->leader != 0)) {
            newest = group;
        }
    }
    return newest;
}

static bool is_led(const struct addition *a, const char *name)
{
    const struct node_group *group = newest_group(a, name);

    return group != NULL && group->leader != 0;
}

/* Does a new group wait for its first copy wherever it is? The node on which it began is lost. */
static bool begins_again(const struct addition *a)
{
    bool does = false;

    for (unsigned w = 0; w < a->n; w++) {
        const struct region_group *group = regions_group(&a->regions, a->wanted[w].name);
        does = does || (group != NULL && group->n_voters == 0);
    }
    return does;
}

/* Another group whose copies won't catch up before this command has ended: it is lost, or begins again after this one.
 * `lockstep region recover` may wait for this command. */
static bool is_left_out(const struct addition *a, const struct node_group *said)
{
    const struct region_group *group = regions_group(&a->regions, said->name);

    if (said->successor.uuid[0] != '\0' || group == NULL) {
        return true;
    }
    return group->n_voters == 0 ? begins_again(a) : !regions_is_served(&a->view, group->state);
}

/* Does nobody have to wait for what the node says of a group? A new group without a leader does not count, nor does one
 * that was replaced. */
static bool is_fresh_or_new(const struct addition *a, const struct node_group *said)
{
    bool is_new = false;

    for (unsigned w = 0; w < a->n; w++) {
        is_new = is_new || strcmp(said->name, a->wanted[w].name) == 0;
    }
    return regions_is_fresh(said) ||
           (is_new ? !is_led(a, said->name) || said->successor.uuid[0] != '\0' : is_left_out(a, said));
}

/* Has each node that answers caught up with its groups? Then the next one may restart. */
static bool is_calm(struct addition *a)
{
    for (unsigned i = 0; i < a->view.n; i++) {
        const struct cluster_node *node = &a->view.nodes[i];
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct node_group *said = &node->status.groups[g];
            if (!is_fresh_or_new(a, said)) {
                snprintf(a->text, sizeof a->text,
                         said->n_members == 0 && !is_led(a, said->name)
                             ? "node %" PRIu64
                               " waits for a copy of %s. If that group was added, and the node on which "
                               "it began is lost, first run `lockstep group add` for it again"
                             : "node %" PRIu64 " catches up with %s",
                         node->member.id, said->name);
                return false;
            }
        }
    }
    return true;
}

static enum result tell_first(struct addition *a, int argc, const char *const *argv)
{
    const struct address *leader = regions_leader(&a->view, &a->regions.groups[0]);
    char reply[LEADER_REPLY_MAX];

    if (leader == NULL || leader_ask(leader, a->options->timeout_ms, argc, argv, reply) || leader_ask_again(reply)) {
        return WAITS;
    }
    snprintf(a->text, sizeof a->text, "%.280s", leader_reason(reply));
    return REFUSED;
}

/* The group begins on a node at home. */
static enum result record(struct addition *a, struct wanted *w)
{
    const char *home = w->home;
    char id[24] = "", lost[24];
    const char *const words[] = {"LOCKSTEP", "RECOVER", "ADD", w->name, w->uuid, home, id, lost};

    snprintf(lost, sizeof lost, "%" PRIu64, a->options->without);

    for (unsigned i = 0; i < a->view.n && id[0] == '\0'; i++) {
        const struct cluster_node *node = &a->view.nodes[i];
        if (node->up && strcmp(node_group_region(a->regions.groups[0].state, node->member.id), home) == 0) {
            snprintf(id, sizeof id, "%" PRIu64, node->member.id);
        }
    }
    if (id[0] == '\0') {
        snprintf(a->text, sizeof a->text, "no node of a region \"%.16s\" answers: lockstep region status shows them",
                 home);
        return w->has_begun ? WAITS : REFUSED;
    }
    w->has_begun = true;
    snprintf(a->text, sizeof a->text, "a node in %s begins the group", home);
    return tell_first(a, a->options->without != 0 ? 8 : 7, words); /* older versions take only seven words */
}

/* The first of the new groups that node `i` lacks; NULL: it has all, or does not answer. */
static const char *find_lacking(const struct addition *a, unsigned i)
{
    for (unsigned w = 0; w < a->n && a->view.nodes[i].up; w++) {
        if (find_group(a, i, a->wanted[w].name) == NULL) {
            return a->wanted[w].name;
        }
    }
    return NULL;
}

/* The next node that lacks a group restarts. The nodes know whose turn it is at first. */
static void renew(struct addition *a, bool all)
{
    static const char *const words[] = {"LOCKSTEP", "RECOVER", "RENEW"};
    char reply[LEADER_REPLY_MAX];

    for (unsigned i = 0; i < a->view.n; i++) {
        const struct cluster_node *node = &a->view.nodes[i];
        if (find_lacking(a, i) == NULL) {
            continue;
        }
        (void)leader_ask(&node->member.address, a->options->timeout_ms, 3, words, reply);
        if (strstr(reply, "this node restarts") != NULL) { /* now, or already */
            snprintf(a->text, sizeof a->text, "node %" PRIu64 " restarts with the group%s", node->member.id,
                     a->n > 1 ? "s" : "");
            return;
        }
        if (!all || reply[0] == '!') {
            return;
        }
    }
}

/* All new groups have leaders. */
static enum result follow(struct addition *a)
{
    enum result result = DONE;

    for (unsigned w = 0; w < a->n && result != REFUSED; w++) {
        const char *name = a->wanted[w].name;
        const char *const words[] = {"LOCKSTEP", "RECOVER", "FOLLOW", newest_group(a, name)->cluster};
        unsigned lack = 0;
        for (unsigned i = 0; i < a->view.n; i++) {
            lack += a->view.nodes[i].up && find_group(a, i, name) == NULL;
        }
        result = lack > 0 ? tell_first(a, 4, words) : result;
    }
    if (result == WAITS) {
        renew(a, false);
    }
    return result;
}

/* DONE: all new groups have leaders. */
static enum result begin(struct addition *a)
{
    enum result result = DONE;

    for (struct wanted *w = a->wanted; w < a->wanted + a->n; w++) {
        if (newest_group(a, w->name) != NULL && !is_led(a, w->name)) {
            snprintf(
                a->text, sizeof a->text,
                "%.64s has no leader. If most of its voters are lost for good, first run `lockstep region recover`",
                w->name);
            return WAITS;
        }
    }
    for (struct wanted *w = a->wanted; w < a->wanted + a->n && result != REFUSED; w++) {
        result = is_led(a, w->name) ? result : record(a, w);
    }
    if (result == WAITS) {
        renew(a, true);
    }
    return result;
}

static void want(struct addition *a, const char *name, const char *home)
{
    struct wanted *w = &a->wanted[a->n++];
    uint8_t uuid[16] = {0};

    snprintf(w->name, sizeof w->name, "%s", name);
    snprintf(w->home, sizeof w->home, "%s", home);
    if (new_group_uuid(uuid)) {
        hex_format(w->uuid, uuid, sizeof uuid);
    }
    if (origins_find(a->options->origins, name) != NULL) {
        origins_share(a->options->origins, name, w->uuid);
    }
}

static bool adds_merge_groups(const struct addition *a)
{
    return a->options->name == NULL || a->options->with_merge_groups;
}

/* When the cluster is seen for the first time. */
static void choose(struct addition *a)
{
    char name[REGION_NAME_MAX + 1];

    nodes_up_note(&a->up, &a->view);
    if (a->options->name != NULL) {
        want(a, a->options->name, a->options->home);
    }
    for (unsigned i = 0; i < a->regions.n && adds_merge_groups(a); i++) {
        region_merge_group(a->regions.list[i].name, name);
        want(a, name, a->regions.list[i].name);
    }
}

static enum result step(void *ctx)
{
    struct addition *a = ctx;

    if (!steps_look(a->options->seeds, a->options->timeout_ms, &a->view, &a->regions, a->text)) {
        return WAITS;
    }
    if (a->regions.n == 0 && a->n > 0) {
        snprintf(a->text, sizeof a->text, "the nodes that answer are still loading");
        return WAITS;
    }
    if (a->regions.n == 0) {
        snprintf(a->text, sizeof a->text, "this cluster has no regions");
        return REFUSED;
    }
    if (a->n == 0) {
        choose(a);
    }
    for (unsigned i = 0; i < a->regions.n && adds_merge_groups(a); i++) {
        if (a->regions.list[i].up == 0) { /* an earlier run may have restarted its node */
            snprintf(a->text, sizeof a->text, "no node of %s answers", a->regions.list[i].name);
            return WAITS;
        }
    }
    if (!nodes_up_answer(&a->up, &a->view, a->text, sizeof a->text) || !is_calm(a)) {
        return WAITS;
    }
    const enum result result = begin(a);
    return result == DONE ? follow(a) : result;
}

static const char *command_of(const struct group_add_options *options)
{
    return options->name != NULL ? "group" : "prefix";
}

static bool add_in_shard(const struct group_add_options *options)
{
    static struct addition a; /* too large for the stack */

    a = (struct addition){.options = options};
    const enum result result = steps_run(step, &a, a.text, options->wait_s);
    if (result == DONE) {
        origins_note(options->origins, &a.regions);
    }
    cluster_view_free(&a.view);
    if (result != DONE) {
        fprintf(stderr, "lockstep %s: not done yet: %s\n", command_of(options), a.text);
    }
    return result == DONE;
}

/* Older nodes forward no request to a node that has more groups than they have. */
static int check_shard_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    static struct node_status status; /* too large for the stack */
    const struct group_add_options *options = ctx;
    char error[CONNECTION_ERROR_MAX];
    unsigned at;

    if (shard == NULL) {
        return EXIT_OK;
    }
    const bool answers = node_status_first(seeds, options->timeout_ms, &status, &at, error);
    if (!answers || status.feature_level < SHARD_LEVEL_NEW_GROUPS) {
        fprintf(stderr, "lockstep %s: shard %s: %s\n", command_of(options), shard,
                answers ? "new groups need feature level 9: upgrade all nodes, then run lockstep upgrade" : error);
        return EXIT_FAILED;
    }
    return EXIT_OK;
}

static int add_in_shard_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    struct group_add_options options = *(const struct group_add_options *)ctx;
    char named[NODE_SHARD_BYTES];

    if (shard != NULL && options.without != 0) { /* ids repeat: it is a node of the shard that --addr names */
        if (!shard_of_seeds_name("group", options.seeds, options.timeout_ms, named)) {
            return EXIT_FAILED;
        }
        options.without = strcmp(shard, named) == 0 ? options.without : 0;
    }
    options.seeds = seeds;
    return add_in_shard(&options) ? EXIT_OK : EXIT_FAILED;
}

bool groups_add(const struct group_add_options *options)
{
    struct origins origins = {.n = 0};
    struct group_add_options shared = *options;
    const struct shard_visit add = {.command = command_of(options),
                                    .seeds = options->seeds,
                                    .timeout_ms = options->timeout_ms,
                                    .run = add_in_shard_cb,
                                    .ctx = &shared};
    struct shard_visit check = add;

    shared.origins = &origins;
    check.run = check_shard_cb;
    check.is_quiet = check.goes_on = true;
    return shard_list_visit(&check) == EXIT_OK && shard_list_visit(&add) == EXIT_OK;
}

int group_add(const struct group_add_options *options)
{
    if (strchr(options->name, '+') != NULL) {
        fprintf(stderr,
                "lockstep group: only merge groups have a '+' in their names: `lockstep prefix merge` adds them\n");
        return EXIT_FAILED;
    }
    if (!groups_add(options)) {
        return EXIT_FAILED;
    }
    printf("done: all nodes have the group %s. Give it prefixes: lockstep prefix give PREFIX %s\n", options->name,
           options->name);
    return EXIT_OK;
}
