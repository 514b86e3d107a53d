#include "cmd/lockstep/cluster/regions/merge_status.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/format.h"
#include "store/merge.h"

/* These thresholds match those of the server's warnings. */
#define LAG_MS_MAX 10000u
#define SKEW_MS_MAX 1000

static const struct node_merge_peer *peer_of(const struct node_merge *merge, const char *group)
{
    for (unsigned i = 0; i < merge->n_peers; i++) {
        if (strcmp(merge->peers[i].group, group) == 0) {
            return &merge->peers[i];
        }
    }
    return NULL;
}

static void lag_print(const struct region_group *group, const struct region_group *from)
{
    const struct node_merge_peer *peer = group->merge != NULL ? peer_of(group->merge, from->state->name) : NULL;
    char text[48];

    if (peer == NULL) {
        (void)snprintf(text, sizeof text, "%s", group == from ? "-" : "unknown");
    } else if (peer->is_compared) {
        (void)snprintf(text, sizeof text, "resync %u %%", peer->percent);
    } else {
        (void)snprintf(text, sizeof text, "%" PRIu64, peer->lag_ms);
    }
    printf("  %12s", text);
}

/* Prints the lags, with a row for each merge group, and a column for each that it merges from. */
static void lags_print(const struct region_group *const *groups, unsigned n)
{
    printf("\n%-16s  %-7s", "merge lag in ms", "leader");
    for (unsigned from = 0; from < n; from++) {
        char title[32];
        (void)snprintf(title, sizeof title, "from %s", groups[from]->state->name);
        printf("  %12s", title);
    }
    putchar('\n');
    for (unsigned g = 0; g < n; g++) {
        char leader[32] = "none";
        if (groups[g]->leader != 0) {
            (void)snprintf(leader, sizeof leader, "node %" PRIu64, groups[g]->leader);
        }
        printf("%-16s  %-7s", groups[g]->state->name, leader);
        for (unsigned from = 0; from < n; from++) {
            lag_print(groups[g], groups[from]);
        }
        putchar('\n');
    }
}

static void counts_print(const struct node_merge *merge)
{
    const uint64_t *counts = merge->counts;
    char bytes[16];
    unsigned n = 0;

    bytes_format(bytes, sizeof bytes, counts[NODE_MERGE_CELL_BYTES]);
    printf("%-16s  %11" PRIu64 "  %7" PRIu64 "  %11s  %7" PRIu64 " ", merge->group, counts[NODE_MERGE_HIDDEN_KEYS],
           counts[NODE_MERGE_MARKERS], bytes,
           counts[NODE_MERGE_REFUSED_NO_FUNDS] + counts[NODE_MERGE_REFUSED_OUT_OF_REACH]);
    for (unsigned i = NODE_MERGE_CONFLICTS; i < NODE_MERGE_COUNTS; i++) {
        if (counts[i] > 0) {
            printf("%s %" PRIu64 " %s", n++ > 0 ? "," : "", counts[i],
                   node_merge_count_names[i] + strlen(NODE_MERGE_CONFLICTS_PREFIX));
        }
    }
    puts(n > 0 ? "" : " none");
}

void merge_status_print(const struct regions *regions)
{
    const struct region_group *groups[NODE_GROUPS_MAX];
    unsigned n = 0;

    for (unsigned g = 0; g < regions->n_groups; g++) {
        if (store_is_merge_group(regions->groups[g].state->name)) {
            groups[n++] = &regions->groups[g];
        }
    }
    if (n == 0) {
        return;
    }
    lags_print(groups, n);
    printf("\n%-16s  hidden keys  markers  cell memory  refused  conflicts\n", "merge group");
    for (unsigned g = 0; g < n; g++) {
        if (groups[g]->merge != NULL) {
            counts_print(groups[g]->merge);
        }
    }
}

json_t *merge_status_json(const struct node_merge *merge)
{
    json_t *object = json_object(), *from = json_object();

    for (unsigned i = 0; i < merge->n_peers; i++) {
        const struct node_merge_peer *peer = &merge->peers[i];
        json_object_set_new(from, peer->group,
                            json_pack("{s:I, s:I, s:o}", "lag_ms", (json_int_t)peer->lag_ms, "skew_ms",
                                      (json_int_t)peer->skew_ms, "comparison_percent",
                                      peer->is_compared ? json_integer(peer->percent) : json_null()));
    }
    json_object_set_new(object, "from", from);
    for (unsigned i = 0; i < NODE_MERGE_COUNTS; i++) {
        json_object_set_new(object, node_merge_count_names[i], json_integer((json_int_t)merge->counts[i]));
    }
    return object;
}

void merge_status_warn(const struct node_merge *merge, char text[REGION_WARNING_MAX])
{
    const struct node_merge_peer *late = NULL, *skewed = NULL;

    for (const struct node_merge_peer *peer = merge->peers; peer < merge->peers + merge->n_peers; peer++) {
        late = peer->lag_ms >= (late != NULL ? late->lag_ms : LAG_MS_MAX) ? peer : late;
        skewed = imaxabs(peer->skew_ms) > SKEW_MS_MAX ? peer : skewed;
    }
    text[0] = '\0';
    if (late != NULL) {
        (void)snprintf(text, REGION_WARNING_MAX, "%s lacks the writes of %s of the last %" PRIu64 " s. %s",
                       merge->group, late->group, late->lag_ms / 1000,
                       late->is_compared ? "It is catching up." : "It catches up when the regions reach each other.");
    } else if (skewed != NULL) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "The clock of %s is at least %jd ms %s that of %s, so the wrong write may win a conflict. "
                       "Synchronise the clocks of the hosts.",
                       skewed->group, imaxabs(skewed->skew_ms), skewed->skew_ms > 0 ? "ahead of" : "behind",
                       merge->group);
    } else if (merge->counts[NODE_MERGE_FROZEN_UNITS] > 0) {
        (void)snprintf(text, REGION_WARNING_MAX,
                       "%s has %" PRIu64 " units of bounded counters that are frozen in the shares of a lost region. "
                       "Give them to an heir, or write them off: lockstep region thaw",
                       merge->group, merge->counts[NODE_MERGE_FROZEN_UNITS]);
    }
}
