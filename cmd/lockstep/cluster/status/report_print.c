#include "cmd/lockstep/cluster/status/report.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstep/cluster/status/advice.h"
#include "cmd/lockstep/cluster/status/crossing.h"
#include "cmd/files/point.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_print.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/cluster/status/hosts.h"
#include "cmd/lockstep/cluster/status/warnings.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/table.h"
#include "store/merge.h"

#define DAY_MS 86400000u
#define SCRUB_SHOWN_S 60u

/* The columns of hosts and zones are shown only if some node names one. */
struct labels {
    bool has_hosts, has_zones;
};

static void row_add(struct table *table, const struct cluster_view *view, const struct cluster_node *node,
                    struct labels labels)
{
    const struct node_status *status = &node->status;
    char address[ADDRESS_TEXT_MAX], span[SPAN_BYTES];

    address_format(address, &node->member.address);
    table_add(table, "%s", NODE_NAME(node->member.id, view->shard));
    table_add(table, "%s", address);
    table_add(table, "%s", labels.has_hosts ? node_member_host(&node->member) : "");
    table_add(table, "%s", labels.has_zones && node->member.place.zone[0] == '\0' ? "-" : node->member.place.zone);
    table_add(table, "%s", cluster_view_region(view, node->member.id));
    table_add(table, "%s", cluster_node_role(node));
    if (node->up) {
        table_add(table, "%" PRIu64, status->term);
        table_add(table, "%" PRIu64, status->applied);
        if (view->leader != NULL) {
            table_add(table, "%" PRIu64, cluster_view_lag(view, node));
        } else {
            table_add(table, "-");
        }
        table_add(table, "%s", strcmp(status->local_reads, "yes") == 0 ? "local" : status->local_reads);
        table_add(table, "%s", span_format(span, status->uptime_ms / 1000));
        table_add(table, "%s", status->version[0] != '\0' ? status->version : "-");
    }
    table_end_row(table);
}

static void nodes_print(const struct cluster_status *cluster_status)
{
    static const char *const headings[] = {"node", "address", "host", "zone",  "region",  "role",
                                           "term", "applied", "lag",  "reads", "up-time", "version"};
    struct table table = {.headings = headings, .n_columns = sizeof headings / sizeof headings[0], .n_left = 6};
    struct labels labels = {0};

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_member *member = &at.node->member;
        const struct address *listed = at.node->moved ? &at.node->expected : &member->address;
        labels.has_hosts =
            labels.has_hosts || (member->place.host[0] != '\0' && strcmp(member->place.host, listed->host) != 0);
        labels.has_zones = labels.has_zones || member->place.zone[0] != '\0';
    }
    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        row_add(&table, at.view, at.node, labels);
    }
    table_print(&table);
}

static void moved_print(const struct cluster_node *node, const char *shard, const char *seed)
{
    char text[ADDRESS_TEXT_MAX + 200], address[ADDRESS_TEXT_MAX];

    if (!node->moved || strcmp(node->status.role, "refused") == 0) {
        return;
    }
    address_format(address, &node->expected);
    snprintf(text, sizeof text,
             "the cluster expects node %s at %s. If it has moved, remove its member line from all nodes that have one, "
             "restart them, and run:",
             NODE_NAME(node->member.id, shard), address);
    text_print(text);
    address_format(address, &node->member.address);
    printf("    lockstep member %s--addr %s address %s %s\n", options_tls_given(), seed,
           NODE_NAME(node->member.id, shard), address);
}

/* Prints a leadership transfer that the node began by itself within the last day. */
static void handover_print(const struct cluster_node *node, const char *shard)
{
    const struct node_handover *h = &node->status.handover;
    char text[sizeof h->why + 300], when[40];
    const uint64_t now_ms = wall_ms();

    if (!node->up || h->to == 0 || now_ms > h->time_ms + DAY_MS) {
        return;
    }
    point_format_time(when, h->time_ms);
    (void)snprintf(text, sizeof text, "%s node %s handed leadership%s%s to node %s by itself: %s", when,
                   NODE_NAME(node->member.id, shard), h->group[0] != '\0' ? " of " : "", h->group,
                   NODE_NAME(h->to, shard), h->why);
    text_print(text);
}

static void damage_print(const struct cluster_node *node, const char *shard)
{
    const struct node_damage *d = &node->status.damage;
    char text[sizeof d->last + 200];

    if (node->up && d->files > 0) {
        (void)snprintf(text, sizeof text, "node %s has found %" PRIu64 " damaged file%s since its start: %s",
                       NODE_NAME(node->member.id, shard), d->files, d->files > 1 ? "s" : "", d->last);
        text_print(text);
    } else if (node->up && d->recent_repairs > 0) {
        printf("node %s has found damaged files within the last day\n", NODE_NAME(node->member.id, shard));
    }
}

static void spares_print(const struct node_spares *spares, const char *shard)
{
    const struct node_replacement *r = &spares->replacement;
    char text[sizeof *r + 200];

    for (const struct node_spare *spare = spares->at; spare < spares->at + spares->n; spare++) {
        printf("spare%s%s: %s%s%s\n", shard[0] != '\0' ? " of shard " : "", shard, spare->address,
               spare->region[0] != '\0' ? " in " : "", spare->region);
    }
    if (strcmp(r->state, "running") == 0) {
        (void)snprintf(text, sizeof text, "replacing node %s by %s%s%s", NODE_NAME(r->old_id, shard), r->address,
                       r->waits[0] != '\0' ? ": " : "", r->waits);
        text_print(text);
    } else if (strcmp(r->state, "done") == 0) {
        printf("node %s has replaced node %s\n", NODE_NAME(r->new_id, shard), NODE_NAME(r->old_id, shard));
    }
}

/* Notes that a region still serves merge prefixes although the first group has no leader: the table hides that. */
static void serving_print(const struct cluster_view *view, const struct cluster_node *node)
{
    for (unsigned i = 0; view->leader == NULL && node->up && i < node->status.n_groups; i++) {
        const struct node_group *group = &node->status.groups[i];
        if (store_is_merge_group(group->name) && strcmp(group->role, "leader") == 0) {
            printf("%s still serves merge prefixes: node %s leads %s\n", cluster_view_region(view, node->member.id),
                   NODE_NAME(node->member.id, view->shard), group->name);
        }
    }
}

static void notes_print(const struct cluster_view *view, bool is_own)
{
    const struct cluster_node *speaker = cluster_view_best_node(view);
    char seed[ADDRESS_TEXT_MAX];

    if (speaker == NULL) {
        return;
    }
    address_format(seed, &speaker->member.address);
    if (is_own && cluster_view_region(view, speaker->member.id)[0] != '\0') {
        printf("role, term, lag and reads are those of the first group; for all of them:\nlockstep region status "
               "%s--addr %s\n",
               options_tls_given(), seed);
    }
    for (unsigned i = 0; i < view->n; i++) {
        serving_print(view, &view->nodes[i]);
        moved_print(&view->nodes[i], view->shard, seed);
        handover_print(&view->nodes[i], view->shard);
        damage_print(&view->nodes[i], view->shard);
    }
    spares_print(&speaker->status.spares, view->shard);
    if (is_own && view->n == 1 && speaker->status.n_members == 0 && speaker->status.founding.stage[0] == '\0' &&
        speaker->status.damage.repair == REPAIR_NONE) {
        printf("This node waits to be added to a cluster:\n    lockstep member %s--addr ANY-MEMBER add %" PRIu64
               " %s\n",
               options_tls_given(), speaker->member.id, seed);
    }
}

static void founding_advice_print(const struct cluster_status *cluster_status)
{
    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        if (at.node->up && at.node->status.founding.lacks_option && at.view->leader != NULL &&
            (at.view->n > 1 || cluster_status->list != NULL)) {
            text_print("note: add `wait-for-init yes` to the configuration of every node. Without it, nodes that lose "
                       "their disks can found a second, empty cluster");
            return;
        }
    }
}

static void backups_print(struct backup_times backups)
{
    char span[SPAN_BYTES];

    if (backups.point.time_s != 0) {
        printf("newest restore point: %s old\n", span_format(span, backups.point.age_s));
    }
    if (backups.rehearsal.time_s != 0) {
        printf("last good rehearsal of a restore: %s old\n", span_format(span, backups.rehearsal.age_s));
    }
}

static uint64_t unscrubbed_s(const struct node_status *status)
{
    return status->damage.is_scrubbed ? status->damage.scrub_age_s : status->uptime_ms / 1000;
}

/* Prints the state of the scrubs, unless all files were just read and are intact. */
static void scrub_print(const struct cluster_status *cluster_status)
{
    struct cluster_cursor oldest = {0};
    bool has_damage = false;
    char span[SPAN_BYTES];

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_status *status = &at.node->status;
        if (at.node->up && status->damage.is_known) {
            has_damage = has_damage || status->damage.files > 0;
            oldest = oldest.node == NULL || unscrubbed_s(status) > unscrubbed_s(&oldest.node->status) ? at : oldest;
        }
    }
    if (oldest.node != NULL && (has_damage || unscrubbed_s(&oldest.node->status) >= SCRUB_SHOWN_S)) {
        printf("oldest complete scrub: %s%s ago, on node %s\n",
               oldest.node->status.damage.is_scrubbed ? "" : "none since the start ",
               span_format(span, unscrubbed_s(&oldest.node->status)),
               NODE_NAME(oldest.node->member.id, oldest.view->shard));
    }
}

void status_report_print(const struct status_report *report)
{
    const struct cluster_status *cluster_status = report->cluster_status;

    nodes_print(cluster_status);
    for (size_t i = 0; i < json_array_size(report->problems); i++) {
        text_print(json_string_value(json_array_get(report->problems, i)));
    }
    for (unsigned i = 0; i < cluster_status->n; i++) {
        notes_print(&cluster_status->shards[i].view, &cluster_status->shards[i] == cluster_status->own);
    }
    if (cluster_status->list != NULL) {
        putchar('\n');
        shard_print_status(cluster_status->list);
        crossing_print(cluster_status);
    }
    backups_print(health_backup_times(cluster_status));
    scrub_print(cluster_status);
    founding_advice_print(cluster_status);
    json_t *warnings = hosts_filter_warnings(cluster_status, report->warnings);
    warnings_print(warnings);
    json_decref(warnings);
    json_t *advice = advice_find(cluster_status);
    warnings_print(advice);
    json_decref(advice);
}
