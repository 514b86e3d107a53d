#include "cmd/lockstep/cluster/regions/region_status.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/cluster/regions/merge_status.h"
#include "cmd/lockstep/format.h"
#include "store/merge.h"

/* True for a merge group. Merge groups are printed in separate tables. */
static bool merges(const struct region_group *group)
{
    return store_is_merge_group(group->state->name);
}

/* Writes the group's warning. Problems with merging take precedence over advice about voters, unless there is no
 * leader. */
static void warn(const struct regions *regions, const struct region_group *group, char text[REGION_WARNING_MAX])
{
    text[0] = '\0';
    if (group->merge != NULL && group->leader != 0 && group->outdated == 0) {
        merge_status_warn(group->merge, text);
    }
    if (text[0] == '\0') {
        regions_warn(regions, group, text);
    }
}

static void warn_region(const struct regions *regions, const struct region *region, char text[REGION_WARNING_MAX])
{
    text[0] = '\0';
    if (regions_lacks_merge_group(regions, region)) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "Clients in %s can't use merge prefixes yet. For any one of them, run: lockstep prefix merge",
                       region->name);
    }
}

/* Formats the number of voters per region, such as "3 eu 1 us". */
static void voters_format(const struct regions *regions, const struct region_group *group, char *text, size_t size)
{
    size_t len = 0;

    text[0] = '\0';
    for (unsigned r = 0; r < regions->n && len < size; r++) {
        if (group->voters[r] > 0) {
            len += (size_t)snprintf(text + len, size - len, "%s%u %s", len > 0 ? " " : "", group->voters[r],
                                    regions->list[r].name);
        }
    }
}

static void regions_print(const struct regions *regions)
{
    printf("%-16s  %-7s  %s\n", "region", "nodes", "home of");
    for (unsigned r = 0; r < regions->n; r++) {
        const struct region *region = &regions->list[r];
        char nodes[32];
        (void)snprintf(nodes, sizeof nodes, "%u of %u", region->up, region->nodes);
        printf("%-16s  %-7s ", region->name, nodes);
        bool is_home = false;
        for (unsigned g = 0; g < regions->n_groups; g++) {
            if (strcmp(regions->groups[g].state->home, region->name) == 0) {
                printf(" %s", regions->groups[g].state->name);
                is_home = true;
            }
        }
        puts(is_home ? "" : " -");
    }
}

static void groups_print(const struct regions *regions)
{
    printf("\n%-16s  %-7s  %-20s  %-8s  %s\n", "group", "leader", "voters", "survives", "if its home is lost");
    for (unsigned g = 0; g < regions->n_groups; g++) {
        const struct region_group *group = &regions->groups[g];
        const unsigned heir = regions_failover_target(regions, group, regions_find(regions, group->state->home));
        char leader[64] = "none", voters[128];
        if (merges(group)) {
            continue;
        }
        if (group->leader != 0) {
            (void)snprintf(leader, sizeof leader, "%s%s", regions->shard[0] != '\0' ? "" : "node ",
                           NODE_NAME(group->leader, regions->shard));
        }
        voters_format(regions, group, voters, sizeof voters);
        printf("%-16s  %-7s  %-20s  %-8s  %s%s\n", group->state->name, leader, voters,
               group->state->survives_region ? "a region" : "a node",
               heir < regions->n ? regions->list[heir].name : "its writes stop",
               heir < regions->n ? " takes over" : "");
    }
}

/* Prints the lag of each group, with one column for each region. */
static void ages_print(const struct regions *regions)
{
    printf("\n%-16s", "lag in ms");
    for (unsigned r = 0; r < regions->n; r++) {
        printf("  %8s", regions->list[r].name);
    }
    putchar('\n');
    for (unsigned g = 0; g < regions->n_groups; g++) {
        if (merges(&regions->groups[g])) {
            continue;
        }
        printf("%-16s", regions->groups[g].state->name);
        for (unsigned r = 0; r < regions->n; r++) {
            const uint64_t age_ms = regions->groups[g].age_ms[r];
            if (regions->list[r].up == 0) {
                printf("  %8s", "down");
            } else if (age_ms == REGION_AGE_UNKNOWN) {
                printf("  %8s", "unknown");
            } else {
                printf("  %8" PRIu64, age_ms);
            }
        }
        putchar('\n');
    }
}

static void timeouts_print(const struct regions *regions)
{
    printf("\nelection timeout");
    for (unsigned g = 0; g < regions->n_groups; g++) {
        const struct node_group *group = regions->groups[g].state;
        printf("%s %s %" PRIu64, g > 0 ? "," : "", group->name, group->election_timeout_ms);
        if (group->election_timeout_next_ms != group->election_timeout_ms) {
            printf(" to %" PRIu64, group->election_timeout_next_ms);
        }
        printf(" ms");
    }
    putchar('\n');
}

static void note(const char *text, bool *noted)
{
    if (text[0] != '\0') {
        printf("%s", *noted ? "" : "\n");
        text_print(text);
        *noted = true;
    }
}

void region_status_print(const struct regions *regions)
{
    bool noted = false;

    regions_print(regions);
    groups_print(regions);
    ages_print(regions);
    merge_status_print(regions);
    timeouts_print(regions);
    for (unsigned r = 0; r < regions->n; r++) {
        char text[NODE_STATUS_WHY_MAX + 100];
        if (regions->list[r].read_modes[0] != '\0') {
            (void)snprintf(text, sizeof text, "Clients in %s that don't use READMODE read some keys in other modes: %s",
                           regions->list[r].name, regions->list[r].read_modes);
            note(text, &noted);
        }
        char warning[REGION_WARNING_MAX];
        warn_region(regions, &regions->list[r], warning);
        note(warning, &noted);
    }
    for (unsigned g = 0; g < regions->n_groups; g++) {
        const struct region_group *group = &regions->groups[g];
        char text[REGION_WARNING_MAX];
        if (group->state->reads_everywhere) {
            (void)snprintf(text, sizeof text,
                           "%s is read from memory in all regions, so each of its writes waits for all of them.",
                           group->state->name);
            note(text, &noted);
        }
        warn(regions, group, text);
        note(text, &noted);
    }
}

bool region_status_is_well(const struct regions *regions)
{
    char text[REGION_WARNING_MAX] = "";

    for (unsigned r = 0; r < regions->n; r++) {
        if (regions->list[r].up < regions->list[r].nodes || regions_lacks_merge_group(regions, &regions->list[r])) {
            return false;
        }
    }
    for (unsigned g = 0; g < regions->n_groups && text[0] == '\0'; g++) {
        warn(regions, &regions->groups[g], text);
    }
    return text[0] == '\0';
}

/* --- JSON --------------------------------------------------------------------------------------------------------- */

static json_t *group_json(const struct regions *regions, const struct region_group *group)
{
    json_t *voters = json_object(), *lag = json_object();
    const unsigned heir = regions_failover_target(regions, group, regions_find(regions, group->state->home));
    char warning[REGION_WARNING_MAX];

    warn(regions, group, warning);
    for (unsigned r = 0; r < regions->n; r++) {
        const uint64_t age_ms = group->age_ms[r];
        const bool known = regions->list[r].up > 0 && age_ms != REGION_AGE_UNKNOWN;
        json_object_set_new(voters, regions->list[r].name, json_integer(group->voters[r]));
        json_object_set_new(lag, regions->list[r].name, known ? json_integer((json_int_t)age_ms) : json_null());
    }
    return json_pack("{s:s, s:s, s:o, s:s, s:s, s:o, s:o, s:o, s:I, s:s, s:o*}", "group", group->state->name, "home",
                     group->state->home, "leader",
                     group->leader != 0 ? json_integer((json_int_t)group->leader) : json_null(), "survives",
                     group->state->survives_region ? "region" : "node", "reads",
                     group->state->reads_everywhere ? "everywhere" : "home", "heir",
                     heir < regions->n ? json_string(regions->list[heir].name) : json_null(), "voters", voters,
                     "lag_ms", lag, "election_timeout_ms", (json_int_t)group->state->election_timeout_ms, "warning",
                     warning, "merge", group->merge != NULL ? merge_status_json(group->merge) : NULL);
}

json_t *region_status_json(const struct regions *regions)
{
    json_t *list = json_array(), *groups = json_array();

    for (unsigned r = 0; r < regions->n; r++) {
        const struct region *region = &regions->list[r];
        char warning[REGION_WARNING_MAX];
        warn_region(regions, region, warning);
        json_array_append_new(list,
                              json_pack("{s:s, s:i, s:i, s:s*}", "region", region->name, "nodes", (int)region->nodes,
                                        "up", (int)region->up, "warning", warning[0] != '\0' ? warning : NULL));
    }
    for (unsigned g = 0; g < regions->n_groups; g++) {
        json_array_append_new(groups, group_json(regions, &regions->groups[g]));
    }
    return json_pack("{s:o, s:o}", "regions", list, "groups", groups);
}
