#include "cmd/topology/report/regions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/merge_uuid.h"

/* The fewest voters with which a group survives the loss of one, if all of them are in its home region. */
#define VOTERS_MIN 3u
/* A copy that is not older than this has caught up. */
#define FRESH_MS 5000u
/* The election timeout must be at least this many round trips between any two voters. */
#define TIMEOUT_TRIPS 4u

unsigned regions_find(const struct regions *regions, const char *name)
{
    unsigned i = 0;

    while (i < regions->n && strcmp(regions->list[i].name, name) != 0) {
        i++;
    }
    return i;
}

const struct region_group *regions_group(const struct regions *regions, const char *name)
{
    for (unsigned i = 0; i < regions->n_groups; i++) {
        if (strcmp(regions->groups[i].state->name, name) == 0) {
            return &regions->groups[i];
        }
    }
    return NULL;
}

const struct address *regions_leader(const struct cluster_view *view, const struct region_group *group)
{
    for (unsigned i = 0; i < view->n; i++) {
        if (group->leader != 0 && view->nodes[i].member.id == group->leader) {
            return &view->nodes[i].member.address;
        }
    }
    return NULL;
}

bool regions_has_copy(const struct cluster_view *view, const char *group, uint64_t id)
{
    for (unsigned i = 0; i < view->n; i++) {
        const struct cluster_node *node = &view->nodes[i];
        const struct node_group *said =
            node->member.id == id && node->up ? node_status_group(&node->status, group) : NULL;
        if (said != NULL) {
            return (said->last > 0 && said->repair < REPAIR_WAITING) || node_group_is_loading(said);
        }
    }
    return cluster_view_is_up(view, id);
}

uint64_t regions_placeholder_node(const struct cluster_view *view, const struct region_group *group)
{
    uint64_t id = 0;

    for (unsigned i = 0; i < view->n && group->leader != 0 && id == 0; i++) {
        const struct cluster_node *node = &view->nodes[i];
        id = node->up && !regions_has_copy(view, group->state->name, node->member.id) ? node->member.id : 0;
    }
    return id;
}

bool regions_is_served(const struct cluster_view *view, const struct node_group *state)
{
    unsigned answer = 0, voters = 0;

    for (unsigned i = 0; i < state->n_members; i++) {
        voters += state->members[i].voter;
        answer += state->members[i].voter && regions_has_copy(view, state->name, state->members[i].id);
    }
    return 2 * answer > voters;
}

bool regions_is_served_as(const struct cluster_view *view, const char *group, const char *uuid)
{
    for (unsigned i = 0; i < view->n; i++) {
        const struct node_group *said = view->nodes[i].up ? node_status_group(&view->nodes[i].status, group) : NULL;
        if (said != NULL && strcmp(said->cluster, uuid) == 0 && regions_is_served(view, said)) {
            return true;
        }
    }
    return false;
}

uint64_t regions_leader_in_contact(const struct cluster_view *view, uint64_t id)
{
    for (unsigned i = 0; i < view->n; i++) {
        for (unsigned g = 0; view->nodes[i].up && g < view->nodes[i].status.n_groups; g++) {
            const struct node_group *said = &view->nodes[i].status.groups[g];
            for (unsigned k = 0; k < said->n_members; k++) {
                if (said->members[k].id == id && said->members[k].heard) {
                    return view->nodes[i].member.id;
                }
            }
        }
    }
    return 0;
}

bool node_set_has(const struct node_set *up, uint64_t id)
{
    for (unsigned i = 0; i < up->n; i++) {
        if (up->ids[i] == id) {
            return true;
        }
    }
    return false;
}

void node_set_add(struct node_set *set, uint64_t id)
{
    if (!node_set_has(set, id) && set->n < NODE_STATUS_MEMBERS_MAX) {
        set->ids[set->n++] = id;
    }
}

void node_set_note(struct node_set *up, const struct cluster_view *view)
{
    up->n = 0;
    for (unsigned i = 0; i < view->n && up->n < NODE_STATUS_MEMBERS_MAX; i++) {
        if (view->nodes[i].up) {
            up->ids[up->n++] = view->nodes[i].member.id;
        }
    }
}

bool regions_is_fresh(const struct node_group *said)
{
    if (said->health == HEALTH_UNKNOWN) { /* an older version */
        return said->leader != 0 && said->age_ms <= FRESH_MS && !node_repair_has_vote_floor(said->repair);
    }
    return said->leader != 0 && !health_is_failed(said->health);
}

/* --- What the nodes have answered --------------------------------------------------------------------------------- */

static void count_nodes(const struct cluster_view *view, const struct node_group *group, struct regions *regions)
{
    for (unsigned i = 0; i < group->n_members; i++) {
        const struct group_member *member = &group->members[i];
        const unsigned r = regions_find(regions, member->region);
        if (r == regions->n) {
            memcpy(regions->list[r].name, member->region, sizeof member->region);
            regions->list[r].read_modes = "";
            regions->n++;
        }
        regions->list[r].nodes++;
        for (unsigned k = 0; k < view->n; k++) {
            const struct node_status *status = &view->nodes[k].status;
            if (view->nodes[k].member.id != member->id || !view->nodes[k].up) {
                continue;
            }
            regions->list[r].up++;
            regions->list[r].read_modes =
                status->prefix_read_modes[0] != '\0' ? status->prefix_read_modes : regions->list[r].read_modes;
        }
    }
}

/* True if report `a` is more reliable than `b`. The leader's is best, and then that with the highest term. A node that
 * is loading knows no members, so it comes last. */
static bool knows_more(const struct node_group *a, const struct node_group *b)
{
    const bool a_leads = strcmp(a->role, "leader") == 0, b_leads = strcmp(b->role, "leader") == 0;

    if (node_group_is_loading(a) != node_group_is_loading(b)) {
        return node_group_is_loading(b);
    }
    return a_leads != b_leads ? a_leads : a->term > b->term;
}

/* Adds one node's report on one group. */
static void add_answer(struct regions *regions, const struct cluster_node *node, const struct node_group *answer)
{
    struct region_group *group = (struct region_group *)regions_group(regions, answer->name);
    const unsigned r = regions_find(regions, node_group_region(answer, node->member.id));

    if (group == NULL && regions->n_groups < NODE_GROUPS_MAX) {
        group = &regions->groups[regions->n_groups++];
        *group = (struct region_group){.state = answer};
    }
    if (group == NULL) {
        return;
    }
    group->state = knows_more(answer, group->state) ? answer : group->state;
    if (strcmp(node->status.merge.group, answer->name) == 0 && (group->merge == NULL || group->state == answer)) {
        group->merge = &node->status.merge;
    }
    if (r < regions->n && answer->age_ms > group->age_ms[r]) {
        group->age_ms[r] = answer->age_ms;
    }
}

/* Records the round-trip times between regions. The leader of any group knows its own to all other nodes. */
static void add_distances(struct regions *regions, const struct cluster_node *node, const struct node_group *answer)
{
    const unsigned from = regions_find(regions, node_group_region(answer, node->member.id));

    for (unsigned i = 0; i < answer->n_members && from < regions->n && strcmp(answer->role, "leader") == 0; i++) {
        const unsigned to = regions_find(regions, answer->members[i].region);
        const uint64_t rtt_us = answer->members[i].rtt_us;
        if (to < regions->n && rtt_us > regions->rtt_us[from][to]) {
            regions->rtt_us[from][to] = regions->rtt_us[to][from] = rtt_us;
        }
    }
}

static void count_voters(struct regions *regions, struct region_group *group)
{
    const struct node_group *state = group->state;

    for (unsigned i = 0; i < state->n_members; i++) {
        const unsigned r = regions_find(regions, state->members[i].region);
        if (state->members[i].voter && r < regions->n) {
            group->voters[r]++;
            group->n_voters++;
        }
    }
    group->leader = strcmp(state->role, "leader") == 0 ? state->leader : 0;
}

/* Returns a node that reports that a group of this name (and `uuid`, unless NULL) has ended, or 0 if none does. */
static uint64_t who_has_ended(const struct cluster_view *view, const char *name, const char *uuid)
{
    const size_t origin_at = 2 * (size_t)MERGE_UUID_SHARED;

    for (unsigned i = 0; i < view->n; i++) {
        const struct node_group *said = view->nodes[i].up ? node_status_group(&view->nodes[i].status, name) : NULL;
        if (said != NULL && merge_uuid_text_is_tombstone(said->successor.uuid) &&
            (uuid == NULL || strcmp(said->successor.uuid + origin_at, uuid + origin_at) == 0)) {
            return view->nodes[i].member.id;
        }
    }
    return 0;
}

/* Returns a node that still has an ended group of this name while another node has a newer one, or 0. Such a node was
 * down while the group ended and its region returned. */
static uint64_t find_outdated(const struct cluster_view *view, const char *name)
{
    for (unsigned i = 0; i < view->n; i++) {
        const struct node_group *said = view->nodes[i].up ? node_status_group(&view->nodes[i].status, name) : NULL;
        if (said != NULL && said->successor.uuid[0] == '\0' && who_has_ended(view, name, said->cluster) == 0) {
            return who_has_ended(view, name, NULL);
        }
    }
    return 0;
}

static uint64_t find_lacking(const struct cluster_view *view, const char *name)
{
    for (unsigned i = 0; i < view->n; i++) {
        if (view->nodes[i].up && node_status_group(&view->nodes[i].status, name) == NULL) {
            return view->nodes[i].member.id;
        }
    }
    return 0;
}

void regions_of(const struct cluster_view *view, struct regions *regions)
{
    *regions = (struct regions){0};
    memcpy(regions->shard, view->shard, sizeof regions->shard);
    for (unsigned i = 0; i < view->n && regions->n == 0; i++) {
        if (view->nodes[i].up && view->nodes[i].status.n_groups > 0) {
            count_nodes(view, &view->nodes[i].status.groups[0], regions);
        }
    }
    for (unsigned i = 0; i < view->n; i++) {
        for (unsigned g = 0; view->nodes[i].up && g < view->nodes[i].status.n_groups; g++) {
            add_answer(regions, &view->nodes[i], &view->nodes[i].status.groups[g]);
            add_distances(regions, &view->nodes[i], &view->nodes[i].status.groups[g]);
        }
    }
    for (unsigned g = 0; g < regions->n_groups; g++) {
        count_voters(regions, &regions->groups[g]);
        regions->groups[g].is_served = regions_is_served(view, regions->groups[g].state);
        regions->groups[g].outdated = find_outdated(view, regions->groups[g].state->name);
        regions->groups[g].lacking = find_lacking(view, regions->groups[g].state->name);
    }
}

/* --- What follows ------------------------------------------------------------------------------------------------- */

bool regions_lacks_merge_group(const struct regions *regions, const struct region *region)
{
    bool lacks = false;

    for (unsigned g = 0; g < regions->n_groups; g++) {
        const struct node_group *state = regions->groups[g].state;
        if (region_has_merge_group(region->name, state->name) && !merge_uuid_text_is_tombstone(state->successor.uuid)) {
            return false;
        }
        lacks = lacks || store_is_merge_group(state->name);
    }
    return lacks && region->up > 0;
}

unsigned regions_failover_target(const struct regions *regions, const struct region_group *group, unsigned lost)
{
    unsigned heir = regions->n, left = group->n_voters;

    left -= lost < regions->n ? group->voters[lost] : 0;
    for (unsigned r = 0; r < regions->n; r++) {
        if (r != lost && group->voters[r] > (heir < regions->n ? group->voters[heir] : 0)) {
            heir = r;
        }
    }
    return 2 * left > group->n_voters ? heir : regions->n;
}

static void warn_no_leader(const struct regions *regions, const struct region_group *group,
                           char text[REGION_WARNING_MAX])
{
    char down[REGION_WARNING_MAX / 2] = "";
    size_t len = 0;

    for (unsigned r = 0; r < regions->n && len < sizeof down; r++) {
        if (group->voters[r] > 0 && regions->list[r].up < regions->list[r].nodes) {
            len += (size_t)snprintf(down + len, sizeof down - len, " %s", regions->list[r].name);
        }
    }
    (void)snprintf(text, REGION_WARNING_MAX, "%s has no leader: %s. %s%s", group->state->name,
                   store_is_merge_group(group->state->name)
                       ? "its region is cut off from here, or can't write merge prefixes. Other regions don't need it"
                       : "its keys can't be written, and only be read in the modes session and stale",
                   len > 0 ? "Start the nodes with its voters again:"
                   : group->is_served || group->n_voters == 0
                       ? "Its nodes are up, and elect a leader as soon as most of its voters reach each "
                         "other."
                       : "Most of its voters can't use their copies: their logs say why. If that can't "
                         "be mended, run: lockstep region recover",
                   down);
}

struct region_span regions_span(const struct regions *regions, const struct region_group *group)
{
    struct region_span span = {0};

    for (unsigned a = 0; a < regions->n; a++) {
        for (unsigned b = a; b < regions->n; b++) {
            const uint64_t least_ms = (regions->rtt_us[a][b] * TIMEOUT_TRIPS + 999) / 1000;
            if (group->voters[a] > 0 && group->voters[b] > 0 && least_ms > span.timeout_ms) {
                span = (struct region_span){a, b, least_ms};
            }
        }
    }
    return span;
}

/* Warns if two voters are too far apart for the election timeout. Returns false if none are. */
static bool warn_far(const struct regions *regions, const struct region_group *group, char text[REGION_WARNING_MAX])
{
    const uint64_t timeout_ms = group->state->election_timeout_ms;
    const struct region_span span = regions_span(regions, group);

    if (timeout_ms == 0 || span.timeout_ms <= timeout_ms) {
        return false;
    }
    (void)snprintf(text, REGION_WARNING_MAX,
                   "Elections of %s may fail: a round trip between its voters in %s and %s takes %" PRIu64
                   " ms, and the election timeout of %" PRIu64
                   " ms has to be at least four of them. Run: lockstep group set %s election-timeout %" PRIu64,
                   group->state->name, regions->list[span.a].name, regions->list[span.b].name,
                   regions->rtt_us[span.a][span.b] / 1000, timeout_ms, group->state->name, span.timeout_ms);
    return true;
}

/* Warns of a merge group that an interrupted command has left half changed. Returns false if there is no warning. */
static bool warn_unfinished(const struct region_group *group, char text[REGION_WARNING_MAX])
{
    const char *name = group->state->name;
    const int len = (int)strlen(name) - 1;

    if (group->outdated != 0) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "Node %" PRIu64 " still has an earlier %s, which has ended. Run `lockstep %s again.",
                       group->outdated, name, group->leader != 0 ? "prefix merge`" : "region recover`");
    } else if (merge_uuid_text_is_tombstone(group->state->successor.uuid)) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "%s has ended, but some nodes still have it. Run: lockstep region recover", name);
    } else if (store_is_merge_group(name) && group->leader != 0 && group->lacking != 0) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "Node %" PRIu64 " lacks %s, and can't merge its writes. Run `lockstep prefix merge` again.",
                       group->lacking, name);
    } else if (store_is_merge_group(name) && group->leader != 0 && !region_has_merge_group(group->state->home, name)) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "%s has left its region. Run `lockstep region remove %.*s`, or, if the region stays, "
                       "`lockstep region move %s %.*s`.",
                       name, len, name, name, len, name);
    }
    return text[0] != '\0';
}

void regions_warn(const struct regions *regions, const struct region_group *group, char text[REGION_WARNING_MAX])
{
    const struct node_group *state = group->state;
    const unsigned home = regions_find(regions, state->home);
    const unsigned at_home = home < regions->n ? regions->list[home].nodes : 0;

    text[0] = '\0';
    if (warn_unfinished(group, text)) {
        return;
    }
    if (group->leader == 0) {
        warn_no_leader(regions, group, text);
        return;
    }
    if (warn_far(regions, group, text)) {
        return;
    }
    if (!state->survives_region && group->n_voters < VOTERS_MIN) {
        (void)snprintf(text, REGION_WARNING_MAX, "%s survives no failure: it needs three nodes at home, and %s has %u.",
                       state->name, state->home, at_home);
        return;
    }
    for (unsigned r = 0; r < regions->n && state->survives_region; r++) {
        if (regions_failover_target(regions, group, r) == regions->n) {
            (void)snprintf(text, REGION_WARNING_MAX,
                           "%s does not survive the loss of %s yet: %u of its %u voters are there. %s%s.", state->name,
                           regions->list[r].name, group->voters[r], group->n_voters,
                           state->move_waits[0] != '\0' ? "The next step waits: "
                                                        : "It needs five nodes that are up, in three regions",
                           state->move_waits);
            return;
        }
    }
}
