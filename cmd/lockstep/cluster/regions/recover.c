/* What is to be done next follows from what the nodes answer, so the command can be interrupted, and run again. The
 * steps for one group:
 *
 *   close    all other groups record that the group is lost; all nodes retire their copies of it
 *   source   all other groups record whose copy the new group begins with: the one with the newest entry
 *   renew    that node restarts, and leads the new group
 *   follow   the other nodes restart, one after the other, and follow the new group
 *
 * A merge group whose region has no node left gets no new group: it ends (ending.h). */
#include "cmd/lockstep/cluster/regions/recover.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/files/merge_uuid.h"
#include "cmd/files/new_group.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/regions/absence.h"
#include "cmd/lockstep/cluster/regions/copy.h"
#include "cmd/lockstep/cluster/regions/ending.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"

#define NAMED(r, id) NODE_NAME(id, (r)->options->shard)
#define POLL_MS 100
/* Nodes forget a leader that is silent for two election timeouts. */
#define SILENCE_S 15
/* The ids of all nodes, each with a blank or a comma. */
#define IDS_BYTES (NODE_GROUP_MEMBERS_MAX * sizeof(struct node_name_text) + 1)

struct recovery {
    const struct recover_options *options;
    struct cluster_view view;
    struct regions regions;
    struct lost_group {
        char name[NODE_GROUP_NAME_MAX];
        char uuid[NODE_GROUP_UUID_BYTES];      /* of the lost group ... */
        char successor[NODE_GROUP_UUID_BYTES]; /* ... and of the new one */
        char home[NODE_GROUP_NAME_MAX];
        char given_up[NODE_GROUP_UUID_BYTES]; /* a new group of an earlier run whose source was lost, too; "": none */
        uint64_t renewed;                     /* the node that was asked last to restart with the new group */
        struct ending ending;                 /* of a merge group that gets no new group; else its name is NULL */
        bool has_ended;                       /* a node has said so */
        bool is_outdated;                     /* it ended earlier, and a new group of its name exists */
        bool is_alive;                        /* it is replaced for the sake of its origin */
    } lost[NODE_GROUPS_MAX];
    unsigned n_lost;
    struct nodes_up up;        /* when the command began */
    struct nodes_up silent;    /* voters of lost groups, and nodes of lost regions: the operator was told of them */
    char text[STEPS_TEXT_MAX]; /* what the command waits for, or why it was refused */
};

/* --- What the nodes say ------------------------------------------------------------------------------------------- */

static bool look(struct recovery *r)
{
    return steps_look(r->options->seeds, r->options->timeout_ms, &r->view, &r->regions, r->text);
}

/* What node `i` says of a group; NULL: it does not answer. */
static const struct node_group *answer_of(const struct recovery *r, unsigned i, const char *name)
{
    return r->view.nodes[i].up ? node_status_group(&r->view.nodes[i].status, name) : NULL;
}

/* Is it a merge group of whose region no node answers? */
static bool is_deserted(const struct recovery *r, const struct region_group *group)
{
    return store_is_merge_group(group->state->name) && ending_living_region(&r->regions, group->state->name) == NULL;
}

/* Does every node that has a group wait for its first copy? The group was added, and the node on which it began is
 * lost: `lockstep group add` lets it begin again. */
static bool is_awaited(const struct recovery *r, const struct region_group *group)
{
    bool is_loading = group == NULL;

    for (unsigned i = 0; i < r->view.n && !is_loading; i++) {
        const struct node_group *said = answer_of(r, i, group->state->name);
        is_loading = (said != NULL && strcmp(said->role, "loading") == 0);
    }
    return !is_loading && group->n_voters == 0 && !copy_any_is_retired(&r->view, group) && !is_deserted(r, group);
}

static bool is_lost(const struct recovery *r, const struct region_group *group)
{
    return copy_any_is_retired(&r->view, group) ||
           (!regions_is_served(&r->view, group->state) && !is_awaited(r, group));
}

static bool is_given_up(const struct recovery *r, uint64_t id)
{
    for (unsigned i = 0; i < r->options->n_without; i++) {
        if (r->options->without[i] == id) {
            return true;
        }
    }
    return false;
}

/* Most of the voters don't answer this command, but node `i` hears of a leader. Either it was lost a moment ago, or it
 * can only not be reached from here. */
static bool is_heard(struct recovery *r, const struct region_group *group, unsigned i)
{
    const struct node_group *said = answer_of(r, i, group->state->name);

    if (said == NULL || said->leader == 0) {
        return false;
    }
    snprintf(r->text, sizeof r->text,
             "%s is not lost: node %s hears from its leader, node %s. Run this command where that node can be reached",
             group->state->name, NAMED(r, r->view.nodes[i].member.id), NAMED(r, said->leader));
    return true;
}

/* Which copy of a lost group is the newest can only be said when all are loaded. */
static bool is_loading(struct recovery *r, const struct region_group *group, unsigned i)
{
    const struct node_group *said = answer_of(r, i, group->state->name);
    const uint64_t id = r->view.nodes[i].member.id;

    if (said == NULL || strcmp(said->role, "loading") != 0 || is_given_up(r, id)) {
        return false;
    }
    snprintf(r->text, sizeof r->text,
             "node %s is still loading its copy of %s, which may be the newest one. Run this command again in a "
             "moment, or with --without %s",
             NAMED(r, id), group->state->name, NAMED(r, id));
    return true;
}

/* Can't it be said yet whether a group is lost, or what is left of it? */
static bool is_unclear(struct recovery *r)
{
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const struct region_group *group = &r->regions.groups[g];
        if (!is_lost(r, group) || copy_any_is_retired(&r->view, group)) {
            continue;
        }
        if (group->n_voters == 0 && !is_deserted(r, group)) {
            snprintf(r->text, sizeof r->text,
                     "no node that answers knows the members of %s: it is still loading. Run this command again in a "
                     "moment, or start more nodes",
                     group->state->name);
            return true;
        }
        for (unsigned i = 0; i < r->view.n; i++) {
            if (is_heard(r, group, i) || is_loading(r, group, i)) {
                return true;
            }
        }
    }
    return false;
}

/* Would the recovery give up a node that may be alive? */
static bool awaits_node(struct recovery *r)
{
    for (const struct region_group *g = r->regions.groups; g < r->regions.groups + r->regions.n_groups; g++) {
        for (unsigned i = 0; i < r->view.n && is_lost(r, g); i++) {
            const uint64_t id = r->view.nodes[i].member.id;
            const char *why =
                absence_explain(&r->view, id, g->is_served || copy_any_is_retired(&r->view, g) ? NULL : g->state);
            if (why != NULL && !is_given_up(r, id)) {
                snprintf(r->text, sizeof r->text,
                         "node %s %s. If it is lost for good, run this command with --without %s", NAMED(r, id), why,
                         NAMED(r, id));
                return true;
            }
        }
    }
    return false;
}

/* Is a group lost, and has no other one a leader that could record that? An election may be under way. */
static bool is_leaderless(const struct recovery *r)
{
    bool lost = false, led = false;

    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        lost = lost || is_lost(r, &r->regions.groups[g]);
        led = led || r->regions.groups[g].leader != 0;
    }
    return lost && !led;
}

static struct lost_group *find_lost(struct recovery *r, const char *name)
{
    for (unsigned i = 0; i < r->n_lost; i++) {
        if (strcmp(r->lost[i].name, name) == 0) {
            return &r->lost[i];
        }
    }
    return NULL;
}

/* The node with the newest copy of a group, except those that are not to be used; view.n: nobody has a copy. */
static unsigned newest_copy(const struct recovery *r, const char *name)
{
    const struct node_group *best = NULL;
    unsigned at = r->view.n;

    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, name);
        if (said != NULL && said->last > 0 && !is_given_up(r, r->view.nodes[i].member.id) &&
            (best == NULL || copy_is_newer(said, best))) {
            best = said;
            at = i;
        }
    }
    return at;
}

/* --- Telling the nodes -------------------------------------------------------------------------------------------- */

/* Let every other group record a step: LOCKSTEP RECOVER `words` GROUP name. */
static enum result record(struct recovery *r, const struct lost_group *lost, unsigned n, const char *const *words)
{
    const struct steps_record step = {lost->name, words, n, r->options->timeout_ms};

    return steps_record(&r->view, &r->regions, &step, r->text);
}

static enum result renew(struct recovery *r, unsigned i, struct lost_group *lost)
{
    static const char *const words[] = {"LOCKSTEP", "RECOVER", "RENEW"};
    static const char waits[] = "+OK nothing to do yet: ";
    const struct cluster_node *node = &r->view.nodes[i];
    char reply[LEADER_REPLY_MAX];

    (void)leader_ask(&node->member.address, r->options->timeout_ms, 3, words, reply);
    snprintf(r->text, sizeof r->text, "%s: node %s restarts with the new group", lost->name, NAMED(r, node->member.id));
    if (strncmp(reply, waits, sizeof waits - 1) == 0 && lost->renewed != node->member.id) {
        snprintf(r->text, sizeof r->text, "%s: node %s does not begin the new group yet: %.200s", lost->name,
                 NAMED(r, node->member.id), reply + sizeof waits - 1);
    }
    if (strncmp(reply, "+OK this node", 13) != 0) {
        return WAITS; /* it is restarting, or does not know yet what to do */
    }
    if (lost->renewed == node->member.id) {
        snprintf(r->text, sizeof r->text,
                 "node %s can't change to the new group of %s: its log says why. To begin with the copy of "
                 "another node, run this command with --without %s",
                 NAMED(r, node->member.id), lost->name, NAMED(r, node->member.id));
        return REFUSED;
    }
    lost->renewed = node->member.id;
    return WAITS;
}

/* --- The steps ---------------------------------------------------------------------------------------------------- */

/* An earlier run may have chosen the new group: then that one counts. Only nodes with an old copy name it. */
static void adopt_successor(const struct recovery *r, struct lost_group *lost)
{
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, lost->name);
        if (said != NULL && said->successor.uuid[0] != '\0' && strcmp(said->successor.uuid, lost->given_up) != 0) {
            memcpy(lost->successor, said->successor.uuid, sizeof lost->successor);
            memcpy(lost->home, said->successor.home, sizeof lost->home);
        }
    }
}

/* Does every node that answers know that the group is lost, or have the new one? */
static bool is_closed(const struct recovery *r, struct lost_group *lost)
{
    bool all = true;

    adopt_successor(r, lost);
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, lost->name);
        all = all && (said == NULL || strcmp(said->cluster, lost->successor) == 0 ||
                      (copy_is_retired(said) && strcmp(said->successor.uuid, lost->successor) == 0));
    }
    return all;
}

static enum result close_group(struct recovery *r, const struct lost_group *lost)
{
    const char *const words[] = {lost->is_alive ? "REPLACE" : "CLOSE", lost->uuid, lost->successor, lost->home};

    return record(r, lost, 4, words);
}

/* Has every other group recorded all that was decided? Groups that were lost, too, record it when they have been
 * replaced. */
static bool is_agreed(const struct recovery *r, const struct lost_group *lost)
{
    bool all = true;

    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, lost->name);
        all = all && (!copy_is_retired(said) || said->successor.is_agreed);
    }
    return all;
}

static enum result record_source(struct recovery *r, const struct lost_group *lost, uint64_t source)
{
    char id[24];
    const char *const words[] = {"SOURCE", lost->successor, id};

    snprintf(id, sizeof id, "%" PRIu64, source);
    return record(r, lost, 3, words);
}

/* Any node may have the newest copy. So all must answer, except those that the operator has given up: the lost voters
 * and regions, which this command has named, and the nodes of --without. */
static bool all_answer(struct recovery *r)
{
    char nodes[IDS_BYTES] = "", all[2 * IDS_BYTES] = "";
    size_t len = 0, all_len = 0;
    unsigned n = 0;

    for (unsigned i = 0; i < r->options->n_without; i++) {
        all_len += (size_t)snprintf(all + all_len, sizeof all - all_len, "%s,", NAMED(r, r->options->without[i]));
    }
    for (unsigned i = 0; i < r->view.n; i++) {
        const uint64_t id = r->view.nodes[i].member.id, witness = regions_who_hears(&r->view, id);
        if (r->view.nodes[i].up || is_given_up(r, id)) {
            continue;
        }
        if (witness != 0) {
            snprintf(r->text, sizeof r->text,
                     "node %s does not answer here, but node %s hears from it: run this command where all nodes can be "
                     "reached",
                     NAMED(r, id), NAMED(r, witness));
            return false;
        }
        if (!nodes_up_has(&r->silent, id) && n++ < NODE_GROUP_MEMBERS_MAX) {
            len += (size_t)snprintf(nodes + len, sizeof nodes - len, " %s", NAMED(r, id));
            all_len += (size_t)snprintf(all + all_len, sizeof all - all_len, "%s,", NAMED(r, id));
        }
    }
    if (n > 0) {
        all[all_len - 1] = '\0';
        snprintf(
            r->text, sizeof r->text,
            "these nodes don't answer, and may have the newest copy:%s. Start them. If they are lost for good, run "
            "this command with --without %s",
            nodes, all);
    }
    return n == 0;
}

/* Does the node have a new copy of every group that serves? From these it learns which prefixes the lost group had
 * given away. A node that was down while a group was added lacks it until it is started again. */
static bool knows_all_groups(struct recovery *r, const struct cluster_node *source, const struct lost_group *lost)
{
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct cluster_node *node = &r->view.nodes[i];
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct node_group *said = &node->status.groups[g];
            const struct node_group *own = node_status_group(&source->status, said->name);
            if (said->leader == 0 || find_lost(r, said->name) != NULL || (own != NULL && regions_is_fresh(own))) {
                continue;
            }
            snprintf(r->text, sizeof r->text, "node %s has the newest copy of %s, and %s the group %s%s",
                     NAMED(r, source->member.id), lost->name, own == NULL ? "lacks" : "catches up with", said->name,
                     own == NULL ? ": restart that node" : "");
            return false;
        }
    }
    return true;
}

static enum result choose_source(struct recovery *r, const struct lost_group *lost)
{
    const unsigned newest = newest_copy(r, lost->name);

    if (!all_answer(r)) {
        return WAITS;
    }
    if (newest == r->view.n) {
        snprintf(r->text, sizeof r->text, "no node has a copy of %s", lost->name);
        return REFUSED;
    }
    if (!knows_all_groups(r, &r->view.nodes[newest], lost)) {
        return WAITS;
    }
    return record_source(r, lost, r->view.nodes[newest].member.id);
}

/* All nodes that were up are up, and have caught up with all groups. */
static bool is_calm(struct recovery *r)
{
    if (!nodes_up_answer(&r->up, &r->view, r->text, sizeof r->text)) {
        return false;
    }
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct cluster_node *node = &r->view.nodes[i];
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct node_group *said = &node->status.groups[g];
            const struct lost_group *lost = find_lost(r, said->name);
            if (lost != NULL ? strcmp(said->cluster, lost->successor) != 0
                             : is_awaited(r, regions_group(&r->regions, said->name))) {
                continue;
            }
            if (!regions_is_fresh(said)) {
                snprintf(r->text, sizeof r->text, "node %s catches up with %s", NAMED(r, node->member.id), said->name);
                return false;
            }
        }
    }
    return true;
}

/* Has the new group a leader? */
static bool has_leader(const struct recovery *r, const struct lost_group *lost)
{
    const struct region_group *group = regions_group(&r->regions, lost->name);

    return group != NULL && group->leader != 0 && strcmp(group->state->cluster, lost->successor) == 0;
}

/* The source makes the new group. */
static enum result renew_source(struct recovery *r, struct lost_group *lost, const struct group_successor *s)
{
    const uint64_t source = s->source;

    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, lost->name);
        if (r->view.nodes[i].member.id != source || (said != NULL && strcmp(said->cluster, lost->successor) == 0)) {
            continue;
        }
        if (said == NULL && has_leader(r, lost)) {
            continue; /* other nodes have votes by now */
        }
        if (said == NULL && lost->renewed == source) {
            snprintf(r->text, sizeof r->text,
                     "%s: node %s makes the new group. If it does not come back, run this command with "
                     "--without %s",
                     lost->name, NAMED(r, source), NAMED(r, source));
            return WAITS;
        }
        if (said == NULL) {
            snprintf(r->text, sizeof r->text,
                     "%s: node %s, %s, does not answer: start it. If it is lost for good, run this command "
                     "with --without %s",
                     lost->name, NAMED(r, source),
                     s->runs ? "on which the new group runs" : "with whose copy the new group begins",
                     NAMED(r, source));
            return WAITS;
        }
        if (is_agreed(r, lost)) {
            return renew(r, i, lost);
        }
        const enum result result = close_group(r, lost);
        return result == WAITS ? record_source(r, lost, source) : result;
    }
    return DONE;
}

/* The source first, then one node after the other. */
static enum result renew_nodes(struct recovery *r, struct lost_group *lost, const struct group_successor *s)
{
    const char *const follow[] = {"FOLLOW", lost->successor};
    const struct region_group *group = regions_group(&r->regions, lost->name);
    const enum result source = renew_source(r, lost, s);

    if (source != DONE) {
        return source;
    }
    if (!is_calm(r) || group == NULL || group->leader == 0) {
        return WAITS;
    }
    if (!s->runs) {
        return record(r, lost, 2, follow);
    }
    for (unsigned i = 0; i < r->view.n; i++) {
        if (copy_is_retired(answer_of(r, i, lost->name))) {
            return renew(r, i, lost);
        }
    }
    return WAITS;
}

static enum result recover_group(struct recovery *r, struct lost_group *lost)
{
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, lost->name);
        if (said != NULL && copy_is_uninformed(said) && strcmp(said->cluster, lost->successor) != 0) {
            snprintf(r->text, sizeof r->text, "node %s learns of the new group %s",
                     NAMED(r, r->view.nodes[i].member.id), lost->name);
            return WAITS;
        }
        if (said == NULL || said->successor.uuid[0] == '\0') {
            continue; /* it has the new group */
        }
        if (said->successor.source != 0) {
            return renew_nodes(r, lost, &said->successor);
        }
        return is_agreed(r, lost) ? choose_source(r, lost) : close_group(r, lost);
    }
    return is_calm(r) ? DONE : WAITS;
}

/* A group that was added has to begin again first: the lost groups may have given prefixes to it. But its records are
 * in the first group. If that one is lost, it comes first. The groups with which the cluster began have the names of
 * regions. They can't begin again, but nodes keep the files of older copies. */
static bool is_addition_due(struct recovery *r)
{
    static const char added[] =
        "%s was added, and the node on which it began is lost. First run `lockstep group add %s "
        "REGION`",
                      empty[] = "all copies of %s that answer are empty. Start a node that has its data. If there is "
                                "none any more, put back an older copy of %s: docs/guides/regions.md says how";

    if (find_lost(r, r->regions.groups[0].state->name) != NULL) {
        return false;
    }
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const char *name = r->regions.groups[g].state->name;
        if (is_awaited(r, &r->regions.groups[g]) && find_lost(r, name) == NULL) {
            const bool is_first = regions_find(&r->regions, name) < r->regions.n;
            snprintf(r->text, sizeof r->text, is_first ? empty : added, name, name);
            return true;
        }
    }
    return false;
}

/* A node that can't use its copy of a group does not learn what the group records. */
static bool is_repair_due(struct recovery *r)
{
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const char *name = r->regions.groups[g].state->name;
        const uint64_t id = regions_stand_in(&r->view, &r->regions.groups[g]);
        if (id != 0 && find_lost(r, name) == NULL) {
            snprintf(r->text, sizeof r->text,
                     "node %s can't use its copy of %s: first run `lockstep group repair %s %s`", NAMED(r, id), name,
                     name, NAMED(r, id));
            return true;
        }
    }
    return false;
}

static bool ends(const struct lost_group *lost)
{
    return lost->ending.name != NULL;
}

/* First each merge group that serves takes what its leader's copy has. */
static enum result close_for_good(struct recovery *r, struct lost_group *lost)
{
    lost->has_ended = lost->has_ended || ending_has_begun(&r->view, lost->name, NULL);
    for (unsigned g = 0; g < r->regions.n_groups && !lost->has_ended; g++) {
        const struct region_group *group = &r->regions.groups[g];
        if (store_is_merge_group(group->state->name) && find_lost(r, group->state->name) == NULL &&
            !is_given_up(r, group->leader) &&
            !ending_is_merged(&lost->ending, group, regions_leader(&r->view, group))) {
            return WAITS;
        }
    }
    return ending_close(&lost->ending, NULL);
}

static enum result step(void *ctx)
{
    struct recovery *r = ctx;

    if (!look(r) || is_repair_due(r)) {
        return WAITS;
    }
    for (unsigned i = 0; i < r->n_lost; i++) {
        struct lost_group *lost = &r->lost[i];
        const enum result result = ends(lost)           ? close_for_good(r, lost)
                                   : is_closed(r, lost) ? DONE
                                                        : close_group(r, lost);
        if (result != DONE) {
            return result;
        }
    }
    if (is_addition_due(r)) {
        return WAITS;
    }
    enum result result = DONE;
    for (unsigned i = 0; i < r->n_lost && result == DONE; i++) {
        result = ends(&r->lost[i]) ? DONE : recover_group(r, &r->lost[i]);
    }
    for (unsigned i = 0; i < r->n_lost && result == DONE; i++) {
        result = ends(&r->lost[i]) ? ending_drop(&r->lost[i].ending, &r->up) : DONE;
    }
    return result;
}

/* --- The operator ------------------------------------------------------------------------------------------------- */

static void choose_home(const struct recovery *r, char home[NODE_GROUP_NAME_MAX])
{
    unsigned best = 0;

    for (unsigned i = 1; i < r->regions.n; i++) {
        best = r->regions.list[i].up > r->regions.list[best].up ? i : best;
    }
    snprintf(home, NODE_GROUP_NAME_MAX, "%s", r->options->home != NULL ? r->options->home : r->regions.list[best].name);
}

/* An earlier run has chosen the copy of a node that is lost, too, or that can't be read. */
static void give_up(const struct recovery *r, struct lost_group *lost)
{
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, lost->name);
        if (copy_is_retired(said) && is_given_up(r, said->successor.source) &&
            !regions_is_served_as(&r->view, lost->name, said->successor.uuid)) {
            memcpy(lost->given_up, said->successor.uuid, sizeof lost->given_up);
            memcpy(lost->uuid, said->successor.uuid, sizeof lost->uuid);
        }
    }
}

/* The new group of a lost merge group is at home in its own region. If no node answers there, the group ends, unless it
 * is the only one that has the keys. */
static void choose_fate(struct recovery *r, const struct region_group *group, struct lost_group *lost)
{
    const struct region *own = ending_living_region(&r->regions, lost->name);
    const bool has_successor = copy_any_is_retired(&r->view, group) && lost->given_up[0] == '\0';
    const bool has_others = ending_has_heir(&r->view, &r->regions, lost->name);

    if (ending_has_begun(&r->view, lost->name, lost->uuid) || (own == NULL && !has_successor && has_others)) {
        lost->ending = (struct ending){&r->view, &r->regions, r->options->timeout_ms, r->text, lost->name, lost->uuid};
    } else if (own != NULL) {
        memcpy(lost->home, own->name, sizeof lost->home);
    }
}

/* Has this run of the command given the merge group its origin? */
static bool has_new_origin(const struct recovery *r, const struct region_group *group)
{
    const struct origin *new = origins_find(r->options->successors, group->state->name);

    return new != NULL &&origin_is_of(new, group->state->cluster);
}

static bool needs_new_origin(const struct recovery *r, const struct region_group *group)
{
    const struct origin *found =
        r->options->living != NULL ? origins_find(r->options->living, group->state->name) : NULL;

    return found != NULL && found->differs && !is_deserted(r, group) && !has_new_origin(r, group);
}

static void add_lost(struct recovery *r, const struct region_group *group)
{
    struct lost_group *lost = &r->lost[r->n_lost++];
    uint8_t uuid[16] = {0};

    *lost = (struct lost_group){.name = ""};
    memcpy(lost->name, group->state->name, sizeof lost->name);
    memcpy(lost->uuid, group->state->cluster, sizeof lost->uuid);
    give_up(r, lost);
    choose_home(r, lost->home);
    if (new_group_uuid(uuid)) {
        hex_format(lost->successor, uuid, sizeof uuid);
    }
    /* The groups of one name in all shards must still hash keys alike, and so must all merge groups. */
    const bool merges = store_is_merge_group(lost->name);
    if ((merges || cluster_view_is_sharded(&r->view)) && strlen(lost->uuid) == strlen(lost->successor)) {
        memcpy(lost->successor, lost->uuid, 2 * (SHARD_CLUSTER_BYTES + sizeof(uint32_t)));
    }
    if (merges) {
        lost->is_outdated = group->outdated != 0;
        lost->is_alive = !is_lost(r, group);
        choose_fate(r, group, lost);
    }
    if (merges && r->options->successors != NULL && !has_new_origin(r, group)) {
        origins_share(r->options->successors, lost->name, lost->successor);
    }
    if (!ends(lost)) {
        adopt_successor(r, lost); /* the last old copy may be gone at the next look */
    }
}

static void add_silent(struct recovery *r, uint64_t id)
{
    if (!cluster_view_is_up(&r->view, id) && !nodes_up_has(&r->silent, id) && r->silent.n < NODE_STATUS_MEMBERS_MAX) {
        r->silent.ids[r->silent.n++] = id;
    }
}

/* The voters that don't answer, as any node knows them: it may have an old copy. */
static void note_silent(struct recovery *r, const char *name)
{
    for (unsigned i = 0; i < r->view.n; i++) {
        const struct node_group *said = answer_of(r, i, name);
        for (unsigned k = 0; said != NULL && k < said->n_members; k++) {
            if (said->members[k].voter) {
                add_silent(r, said->members[k].id);
            }
        }
    }
}

/* The regions of which no node answers. They may have no voters any more, since an earlier run has replaced their
 * groups. */
static void tell_silent_regions(struct recovery *r)
{
    for (unsigned i = 0; i < r->regions.n; i++) {
        const struct node_group *state = r->regions.groups[0].state;
        const unsigned before = r->silent.n;
        for (unsigned k = 0; k < state->n_members && r->regions.list[i].up == 0; k++) {
            if (strcmp(state->members[k].region, r->regions.list[i].name) == 0) {
                add_silent(r, state->members[k].id);
            }
        }
        if (r->silent.n > before) {
            printf("No node of %s answers. What only these nodes have will be lost.\n", r->regions.list[i].name);
        }
    }
}

/* False: there is nothing to do, or it can't be done; `*code` is the exit code. */
static bool find_all(struct recovery *r, int *code)
{
    unsigned living = 0;

    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        if (is_lost(r, &r->regions.groups[g])) {
            add_lost(r, &r->regions.groups[g]);
            note_silent(r, r->regions.groups[g].state->name);
        } else if (needs_new_origin(r, &r->regions.groups[g])) {
            add_lost(r, &r->regions.groups[g]);
        }
        living += r->regions.groups[g].leader != 0;
    }
    nodes_up_note(&r->up, &r->view);
    *code = EXIT_OK;
    if (r->n_lost == 0 && is_addition_due(r)) {
        *code = EXIT_FAILED;
        fprintf(stderr, "lockstep region: %s\n", r->text);
        return false;
    }
    if (r->n_lost == 0) {
        puts("Nothing to recover: every group has a leader, or will have one soon.");
        return false;
    }
    *code = EXIT_FAILED;
    if (living == 0) {
        fprintf(stderr,
                "lockstep region: no group has a leader that could record what is to be done. Start more nodes; "
                "if that is not possible, see `lockstep recover --help`\n");
        return false;
    }
    if (r->options->home != NULL && regions_find(&r->regions, r->options->home) == r->regions.n) {
        fprintf(stderr, "lockstep region: there is no region \"%.16s\": lockstep region status shows them\n",
                r->options->home);
        return false;
    }
    return true;
}

static void explain(const struct recovery *r, const struct lost_group *lost)
{
    const struct region_group *group = regions_group(&r->regions, lost->name);
    if (ends(lost)) {
        printf(lost->is_outdated ? "Some nodes still have an earlier %s, which has ended.\n"
                                 : "%s ends with its region. Writes that no other region has merged will be lost.\n",
               lost->name);
        return;
    }
    if (lost->is_alive) {
        printf("%s begins again with all its writes. Its shares of bounded counters will be frozen.\n", lost->name);
        return;
    }
    if (group->leader != 0) {
        printf("%s has a new home, which not all nodes know yet.\n", lost->name);
        return;
    }
    const unsigned newest = newest_copy(r, lost->name);
    char when[48], text[STEPS_TEXT_MAX], nodes[IDS_BYTES] = "";
    bool answers = false; /* one that has no copy */

    copy_format_end(newest < r->view.n ? answer_of(r, newest, lost->name) : NULL, when, sizeof when);
    for (unsigned i = 0, len = 0; i < group->state->n_members && len + 24 < sizeof nodes; i++) {
        const struct group_member *member = &group->state->members[i];
        if (member->voter && !regions_has_copy(&r->view, lost->name, member->id)) {
            answers = answers || cluster_view_is_up(&r->view, member->id);
            len += (unsigned)snprintf(nodes + len, sizeof nodes - len, " %s", NAMED(r, member->id));
        }
    }
    snprintf(text, sizeof text,
             "%s is lost: most of its voters don't answer%s (node%s). Its newest copy is on node %s%s. What %s has "
             "acknowledged after that will be lost. Its new home is %s.",
             lost->name, answers ? ", or can't use their copies" : "", nodes,
             NAMED(r, newest < r->view.n ? r->view.nodes[newest].member.id : 0), when, lost->name, lost->home);
    text_print(text);
}

static bool confirm(void)
{
    char line[8] = "";

    text_print(
        "If the nodes that don't answer still run, they may continue to serve clients, and what those write will be "
        "lost, too. So stop these nodes first. The other nodes restart, one after the other.");
    printf("Are the lost nodes stopped? Type yes to continue: ");
    (void)fflush(stdout);
    return fgets(line, sizeof line, stdin) != NULL && strcmp(line, "yes\n") == 0;
}

static int run(struct recovery *r)
{
    if (steps_run(step, r, r->text, r->options->wait_s) != DONE) {
        fprintf(stderr, "lockstep region: not done yet: %s. Run the command again\n", r->text);
        return EXIT_FAILED;
    }
    bool freezes = false;
    for (unsigned i = 0; i < r->n_lost; i++) {
        freezes = freezes || (store_is_merge_group(r->lost[i].name) && !r->lost[i].is_outdated);
        if (r->lost[i].is_outdated) {
            printf("done: the earlier %s is gone. Run `lockstep prefix merge` again\n", r->lost[i].name);
        } else if (ends(&r->lost[i])) {
            printf("done: %s has ended. If its region returns, run `lockstep prefix merge` again\n", r->lost[i].name);
        } else {
            printf("done: the home of %s is %s now\n", r->lost[i].name, r->lost[i].home);
        }
    }
    if (freezes) {
        puts("Lost shares of bounded counters are frozen: `lockstep region thaw` lists them.");
    }
    return EXIT_OK;
}

/* Polls until it is clear which groups are lost. False: it has not become clear. */
static bool survey(struct recovery *r)
{
    const time_t begin = time(NULL);

    for (time_t awaited = begin; look(r); pause_ms(POLL_MS)) {
        const time_t waited_s = time(NULL) - awaited; /* a node that has just returned gets time to settle, too */
        if (awaits_node(r) && !is_unclear(r) && time(NULL) - begin <= (time_t)r->options->wait_s) {
            progress_wait("region", r->text);
            awaited = time(NULL);
            continue;
        }
        if ((absence_lacks_voters(&r->view, &r->regions) && waited_s <= STEPS_RESTART_S) ||
            ((is_unclear(r) || is_leaderless(r) || copy_any_is_retiring(&r->view)) && waited_s <= SILENCE_S)) {
            continue;
        }
        return r->regions.n > 0 && !is_unclear(r) && !awaits_node(r);
    }
    return false;
}

int region_recover(const struct recover_options *options)
{
    static struct recovery r; /* too large for the stack */
    int code = EXIT_FAILED;

    r = (struct recovery){.options = options};
    if (!survey(&r)) {
        fprintf(stderr, "lockstep region: %s\n", r.text[0] != '\0' ? r.text : "this cluster has no regions");
        cluster_view_free(&r.view);
        return EXIT_FAILED;
    }
    if (find_all(&r, &code)) {
        bool begins = false;
        for (unsigned i = 0; i < r.n_lost; i++) {
            begins = begins || r.lost[i].is_alive || regions_group(&r.regions, r.lost[i].name)->leader == 0;
            explain(&r, &r.lost[i]);
        }
        tell_silent_regions(&r);
        (void)fflush(stdout);
        if (!begins || options->yes || confirm()) {
            code = run(&r);
        } else {
            fprintf(stderr, "lockstep region: nothing was changed\n");
        }
    }
    cluster_view_free(&r.view);
    return code;
}
