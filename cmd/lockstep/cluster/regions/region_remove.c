/* The nodes leave the first group one after the other. The leaders of the other groups follow by themselves.
 *
 * The region's merge group moves to another region first, and so outlives the nodes. When they are gone, it
 * takes no more writes, and so ends (ending.h) without the loss of any write. Regions merge only slots that they have
 * in the same shard, and aligning them needs the group in every shard. So it ends nowhere before all are merged. */
#include "cmd/lockstep/cluster/regions/region_remove.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstep/cluster/regions/absence.h"
#include "cmd/lockstep/cluster/regions/ending.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "consensus/members/region.h"
#include "store/merge.h"

/* A group that survives the loss of a region needs so many of them. */
#define REGIONS_MIN 3u

/* Each pass visits all shards. */
enum pass { PASS_CHECK, PASS_LEAVE, PASS_END };

/* What holds for any of the shards that were visited. */
struct findings {
    bool has_region, has_merge_group, lacks_merge_group;
    struct seeds remaining; /* nodes of the last one, since --addr may name only those that are removed */
};

struct removal {
    enum pass pass;
    struct findings *found;
    const struct seeds *seeds;
    const char *region;
    unsigned timeout_ms;
    struct cluster_view view;
    struct regions regions;
    struct ending ending; /* of the region's merge group; its name is NULL until the nodes are gone */
    char name[NODE_GROUP_NAME_MAX], uuid[NODE_GROUP_UUID_BYTES];
    struct nodes_up up; /* when they were */
    time_t began;
    bool has_answered;             /* a node has, so silence is no sign of a wrong --addr */
    char text[REGION_WARNING_MAX]; /* what the command waits for, or why it was refused */
};

static bool look(struct removal *r)
{
    return steps_look(r->seeds, r->timeout_ms, &r->view, &r->regions, r->text);
}

/* The merge group of the region (`is_own`), or one of another region that has a leader; NULL: there is none. */
static const struct region_group *find_merge_group(const struct removal *r, bool is_own)
{
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const struct region_group *group = &r->regions.groups[g];
        const char *name = group->state->name;
        if (store_is_merge_group(name) && region_has_merge_group(r->region, name) == is_own &&
            (is_own || group->leader != 0)) {
            return group;
        }
    }
    return NULL;
}

static bool has_ended(const struct removal *r, const struct region_group *group)
{
    return region_has_merge_group(r->region, group->state->name) &&
           ending_has_begun(&r->view, group->state->name, NULL);
}

/* Then it is not clear of which group a node says that it has ended. */
static bool is_outdated(struct removal *r, const struct region_group *own)
{
    if (own != NULL && own->outdated != 0) {
        regions_warn(&r->regions, own, r->text);
    }
    return own != NULL && own->outdated != 0;
}

/* Looks at the nodes. The command waits for a group that is just electing a leader, and for a node that an earlier run
 * may have restarted. */
static enum result look_first(void *ctx)
{
    struct removal *r = ctx;

    if (!look(r)) {
        return r->has_answered ? WAITS : REFUSED;
    }
    r->has_answered = true;
    const struct region_group *own = find_merge_group(r, true);
    const bool is_resumed = own != NULL && has_ended(r, own);
    for (unsigned i = 0; i < r->view.n && is_resumed; i++) {
        if (absence_is_restart(&r->view, r->view.nodes[i].member.id) ||
            (!r->view.nodes[i].up && time(NULL) <= r->began + STEPS_RESTART_S)) {
            snprintf(r->text, sizeof r->text, "node %s does not answer",
                     NODE_NAME(r->view.nodes[i].member.id, r->view.shard));
            return WAITS;
        }
    }
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const struct region_group *group = &r->regions.groups[g];
        if (group->leader == 0 && (group->is_served || is_resumed) && !has_ended(r, group)) {
            snprintf(r->text, sizeof r->text, "the group %s has no leader yet%s", group->state->name,
                     group->is_served ? "" : ". If its voters don't restart, run this first: lockstep region recover");
            return WAITS;
        }
    }
    r->text[0] = '\0';
    return DONE;
}

/* Says what has to be done before, if anything. */
static bool is_allowed(struct removal *r)
{
    if (is_outdated(r, find_merge_group(r, true))) {
        return false;
    }
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const struct region_group *group = &r->regions.groups[g];
        const char *name = group->state->name;
        if (has_ended(r, group)) {
            continue;
        }
        if (group->leader == 0) {
            snprintf(
                r->text, sizeof r->text,
                "the group %s has no leader. If most of its voters are lost for good, run this first: lockstep region "
                "recover",
                name);
            return false;
        }
        if (region_has_merge_group(r->region, name) && find_merge_group(r, false) == NULL) {
            snprintf(r->text, sizeof r->text,
                     "only %s has the keys of the merge prefixes. Give the other regions merge groups first: lockstep "
                     "prefix merge PREFIX",
                     name);
            return false;
        }
        if (strcmp(group->state->home, r->region) == 0 && !region_has_merge_group(r->region, name)) {
            snprintf(r->text, sizeof r->text,
                     "%s is the home of the group %s. Move the group first: lockstep region move %s REGION", r->region,
                     name, name);
            return false;
        }
        if (group->state->survives_region && r->regions.n <= REGIONS_MIN &&
            regions_find(&r->regions, r->region) < r->regions.n) {
            snprintf(
                r->text, sizeof r->text,
                "the group %s survives the loss of a region, which takes three regions. Add nodes in another region "
                "first, or let it survive the loss of a node only: lockstep group set %s survives node",
                name, name);
            return false;
        }
    }
    return true;
}

/* A node of the region that a group still has; 0: none. */
static uint64_t find_member(const struct removal *r, const struct region_group *group)
{
    for (unsigned i = 0; i < group->state->n_members; i++) {
        if (strcmp(group->state->members[i].region, r->region) == 0) {
            return group->state->members[i].id;
        }
    }
    return 0;
}

static enum result remove_node(struct removal *r, const struct region_group *first, uint64_t id)
{
    const struct address *leader = regions_leader(&r->view, first);
    char number[24], reply[LEADER_REPLY_MAX];
    const char *const words[] = {"LOCKSTEP", "MEMBER", "REMOVE", number};

    snprintf(number, sizeof number, "%" PRIu64, id);
    snprintf(r->text, sizeof r->text, "removing node %s", NODE_NAME(id, r->view.shard));
    if (leader == NULL || first->state->change_pending || leader_ask(leader, r->timeout_ms, 4, words, reply) ||
        leader_ask_again(reply) || strncmp(reply, "-ERR it leads", 13) == 0 ||
        strstr(reply, "not a member") != NULL) { /* it has just been removed */
        return WAITS;
    }
    snprintf(r->text, sizeof r->text, "node %s: %.230s", NODE_NAME(id, r->view.shard), leader_reason(reply));
    return REFUSED;
}

/* DONE: the region has no voter of its merge group any more. */
static enum result move_out(struct removal *r, const struct region_group *own)
{
    const struct region_group *other = find_merge_group(r, false);
    const struct address *leader = regions_leader(&r->view, own);
    const unsigned region = regions_find(&r->regions, r->region);
    const bool is_home = strcmp(own->state->home, r->region) == 0;
    char reply[LEADER_REPLY_MAX];

    if (region == r->regions.n || (!is_home && leader != NULL && own->voters[region] == 0)) {
        return DONE;
    }
    snprintf(r->text, sizeof r->text, "%s moves out of %.16s%s%s", own->state->name, r->region,
             own->state->move_waits[0] != '\0' ? ": " : "", own->state->move_waits);
    if (!is_home || leader == NULL || other == NULL) {
        return WAITS;
    }
    const char *const words[] = {"LOCKSTEP", "GROUP", own->state->name, "HOME", other->state->home};
    if (leader_ask(leader, r->timeout_ms, 5, words, reply) || leader_ask_again(reply)) {
        return WAITS;
    }
    snprintf(r->text, sizeof r->text, "%s: %.280s", own->state->name, leader_reason(reply));
    return REFUSED;
}

/* Has the leader's copy all writes of the group? The other groups are compared with it before the group is deleted. */
static bool is_current(struct removal *r, const struct region_group *group)
{
    const struct address *leader = regions_leader(&r->view, group);
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];

    snprintf(r->text, sizeof r->text, "the group %s has no leader yet", group->state->name);
    return leader != NULL && node_status_confirm(leader, group->state->name, r->timeout_ms, &status, error);
}

/* Once the group has ended in a shard, its slots stay behind those that move. PASS_LEAVE has seen them merged. */
static bool is_merged(struct removal *r, const struct region_group *own, const struct region_group *into)
{
    const enum ending_progress progress = ending_ask(&r->ending, into, regions_leader(&r->view, own));

    return progress == ENDING_MERGED || (progress == ENDING_OTHER_SLOTS && r->found->lacks_merge_group);
}

static enum result end_merge_group(struct removal *r, const struct region_group *own)
{
    if (r->ending.name == NULL) {
        r->ending = (struct ending){&r->view, &r->regions, r->timeout_ms, r->text, r->name, r->uuid};
        memcpy(r->name, own->state->name, sizeof r->name);
        memcpy(r->uuid, own->state->cluster, sizeof r->uuid);
        nodes_up_note(&r->up, &r->view);
    }
    const bool has_begun = own == NULL || ending_has_begun(&r->view, r->name, r->uuid);
    if (!has_begun && !is_current(r, own)) {
        return WAITS;
    }
    for (unsigned g = 0; g < r->regions.n_groups && !has_begun; g++) {
        const struct region_group *into = &r->regions.groups[g];
        if (into != own && store_is_merge_group(into->state->name) && !is_merged(r, own, into)) {
            return WAITS;
        }
    }
    if (r->pass == PASS_LEAVE) {
        return DONE;
    }
    /* No sale of the region is lost, so another one may sell its shares. Once a group has the record, that counts. */
    const struct region_group *heir = has_begun ? NULL : find_merge_group(r, false);
    const enum result result = ending_close(&r->ending, heir);
    return result != DONE ? result : ending_drop(&r->ending, &r->up);
}

static enum result step(void *ctx)
{
    struct removal *r = ctx;

    if (!look(r) || r->regions.n_groups == 0) {
        return WAITS;
    }
    const struct region_group *own = find_merge_group(r, true);
    if (is_outdated(r, own)) {
        return WAITS;
    }
    if (r->ending.name != NULL) {
        return end_merge_group(r, own);
    }
    const enum result moved = own != NULL && !has_ended(r, own) ? move_out(r, own) : DONE;
    if (moved != DONE) {
        return moved;
    }
    for (unsigned g = 0; g < r->regions.n_groups; g++) {
        const struct region_group *group = &r->regions.groups[g];
        const uint64_t id = find_member(r, group);
        if (id != 0 && g == 0) {
            return remove_node(r, group, id);
        }
        if ((id != 0 || group->state->change_pending) && !has_ended(r, group)) {
            snprintf(r->text, sizeof r->text, "the group %s follows", group->state->name);
            return WAITS;
        }
    }
    return own != NULL ? end_merge_group(r, own) : DONE;
}

static void note_remaining(const struct removal *r)
{
    struct seeds *seeds = &r->found->remaining;

    for (seeds->n = 0; seeds->n < r->view.n && seeds->n < SEEDS_MAX; seeds->n++) {
        seeds->at[seeds->n] = r->view.nodes[seeds->n].member.address;
    }
}

static int run(struct removal *r, unsigned wait_s)
{
    if (steps_run(step, r, r->text, wait_s) != DONE) {
        fprintf(stderr, "lockstep region: not done yet: %s. Run the command again\n", r->text);
        return EXIT_FAILED;
    }
    if (r->pass == PASS_LEAVE) {
        note_remaining(r);
    }
    r->found->lacks_merge_group = r->found->lacks_merge_group || r->pass == PASS_END;
    if (r->pass == PASS_END || r->ending.name == NULL) {
        printf("done: the nodes of %s don't belong to the cluster any more. Stop those that still run\n", r->region);
    }
    return EXIT_OK;
}

struct request {
    const char *region;
    unsigned timeout_ms, wait_s;
    enum pass pass;
    struct findings *found;
};

/* A shard without the region is left alone: the command may have been interrupted. */
static int shard_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    static struct removal r; /* too large for the stack */
    const struct request *request = ctx;
    int code = EXIT_OK;

    r = (struct removal){.pass = request->pass,
                         .found = request->found,
                         .seeds = seeds,
                         .region = request->region,
                         .timeout_ms = request->timeout_ms,
                         .began = time(NULL),
                         .has_answered = request->pass != PASS_CHECK};
    const bool has_looked = steps_run(look_first, &r, r.text, request->wait_s) == DONE;
    const struct region_group *own = has_looked ? find_merge_group(&r, true) : NULL;
    const bool is_there = own != NULL || (has_looked && regions_find(&r.regions, r.region) < r.regions.n);
    r.found->has_region = r.found->has_region || is_there;
    r.found->has_merge_group = r.found->has_merge_group || own != NULL;
    r.found->lacks_merge_group = r.found->lacks_merge_group || own == NULL || has_ended(&r, own);
    if (!has_looked || (is_there && !is_allowed(&r))) {
        fprintf(stderr, "lockstep region: %s%s%s: %s\n", r.pass == PASS_END ? "not done yet" : "nothing was changed",
                shard != NULL ? " in shard " : "", shard != NULL ? shard : "", r.text);
        code = EXIT_FAILED;
    } else if (is_there && r.pass != PASS_CHECK) {
        code = run(&r, request->wait_s);
    }
    cluster_view_free(&r.view);
    return code;
}

/* No shard is changed unless all of them allow it. */
int region_remove(const struct seeds *seeds, unsigned timeout_ms, unsigned wait_s, const char *region)
{
    struct findings found = {.has_region = false};
    struct request request = {.region = region, .timeout_ms = timeout_ms, .wait_s = wait_s, .found = &found};
    struct shard_visit visit = {.command = "region",
                                .seeds = seeds,
                                .timeout_ms = timeout_ms,
                                .is_quiet = true,
                                .goes_on = true,
                                .run = shard_cb,
                                .ctx = &request};

    if (shard_list_visit(&visit) != EXIT_OK) {
        return EXIT_FAILED;
    }
    if (!found.has_region) {
        fprintf(
            stderr,
            "lockstep region: nothing was changed: there is no region \"%.16s\": lockstep region status shows them\n",
            region);
        return EXIT_FAILED;
    }
    request.pass = PASS_LEAVE;
    visit.is_quiet = visit.goes_on = false;
    const int code = shard_list_visit(&visit);
    request.pass = PASS_END;
    visit.seeds = &found.remaining;
    return code == EXIT_OK && found.has_merge_group ? shard_list_visit(&visit) : code;
}
