#include "cmd/lockstep/cluster/status/warnings.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/cluster/status/hosts.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/parallel.h"
#include "cmd/topology/report/object.h"

#define LINE_MAX 1200u

/* The warning for a user who may not run LOCKSTEP WARNINGS: an empty list would look like a healthy cluster. */
static json_t *denial(void)
{
    return json_pack("[{s:s, s:s, s:n, s:s, s:b, s:s, s:[]}]", "severity", "warning", "code", "not-permitted", "node",
                     "title", "Slots, protection and other warnings were not checked.", "hurts", false, "text",
                     "This user lacks the permission +lockstep|warnings.", "steps");
}

static json_t *ask_warnings(const struct cluster_node *node, unsigned timeout_ms)
{
    struct ask ask = {.argc = 2, .argv = (const char *[]){"LOCKSTEP", "WARNINGS"}, .timeout_ms = timeout_ms};
    struct reply_item item;
    json_t *warnings = NULL;

    if (ask_item(&ask, &node->member.address, &item)) {
        const bool is_denied = item.type == '-' && item.len >= 6 && memcmp(item.text, "NOPERM", 6) == 0;
        warnings = item.type == '$' ? json_loadb(item.text, item.len, 0, NULL) : is_denied ? denial() : NULL;
    }
    ask_fini(&ask);
    if (!json_is_array(warnings)) {
        json_decref(warnings);
        return NULL;
    }
    return warnings;
}

struct inquiry {
    const struct cluster_status *cluster_status;
    unsigned timeout_ms;
    json_t **replies; /* each shard's reply, or NULL if it gave none */
};

/* Adds the warnings that only a follower itself knows of: it has an option that the cluster's level does not allow, or
 * it leads another group, in which nodes are stalled. */
static void ask_follower(const struct cluster_node *node, unsigned timeout_ms, json_t *warnings)
{
    bool may_know = node->up && node->status.feature_level < node->status.feature_level_max;

    for (unsigned i = 0; node->up && i < node->status.n_groups; i++) {
        may_know = may_know || strcmp(node->status.groups[i].role, "leader") == 0;
    }
    json_t *own = may_know ? ask_warnings(node, timeout_ms) : NULL;
    for (size_t i = 0; i < json_array_size(own); i++) {
        if (object_is(json_array_get(own, i), "code", "dormant-option") ||
            object_is(json_array_get(own, i), "code", "stalled")) {
            (void)json_array_append(warnings, json_array_get(own, i));
        }
    }
    json_decref(own);
}

/* Each shard is asked, since a node of version 0.3 knows only its own, and so does one that is cut off. */
static void shard_ask_cb(void *ctx, unsigned index)
{
    const struct inquiry *inquiry = ctx;
    const struct cluster_view *view = &inquiry->cluster_status->shards[index].view;
    json_t *warnings = view->leader != NULL ? ask_warnings(view->leader, inquiry->timeout_ms) : NULL;

    for (unsigned i = 0; i < view->n && warnings == NULL; i++) {
        if (view->nodes[i].up && &view->nodes[i] != view->leader && cluster_node_knows_shard(view, &view->nodes[i])) {
            warnings = ask_warnings(&view->nodes[i], inquiry->timeout_ms);
        }
    }
    for (unsigned i = 0; i < view->n && view->leader != NULL; i++) {
        if (&view->nodes[i] != view->leader) {
            ask_follower(&view->nodes[i], inquiry->timeout_ms, warnings);
        }
    }
    for (size_t i = 0; i < json_array_size(warnings) && view->shard[0] != '\0'; i++) {
        json_t *warning = json_array_get(warnings, i);
        if (json_object_get(warning, "shard") == NULL && !object_is(warning, "code", "shard-down")) {
            (void)json_object_set_new(warning, "shard", json_string(view->shard));
        }
    }
    inquiry->replies[index] = warnings;
}

static bool is_listed(const json_t *warnings, size_t n, const json_t *warning)
{
    for (size_t i = 0; i < n; i++) {
        const json_t *other = json_array_get(warnings, i);
        const bool has_shards = !object_is(warning, "shard", "") && !object_is(other, "shard", "");
        const char *field = has_shards ? "shard" : "title";
        if (object_is(other, "code", object_text(warning, "code")) &&
            object_is(other, field, object_text(warning, field)) &&
            object_number(other, "node") == object_number(warning, "node")) {
            return true;
        }
    }
    return false;
}

/* True if the shard `about` has answered itself, and so outdates what another shard says of it. Other shards repeat its
 * last report, which may be seconds old. Only they can tell that they don't reach it or one of its nodes. */
static bool is_outdated(const struct inquiry *inquiry, const struct cluster_status_shard *about, const json_t *warning)
{
    if (about == NULL || inquiry->replies[about - inquiry->cluster_status->shards] == NULL) {
        return false;
    }
    if (about->view.leader == NULL) { /* the node that has answered may be cut off */
        return object_is(warning, "code", "shard-unknown");
    }
    return !object_is(warning, "code", "shard-down") && !object_is(warning, "code", "node-down");
}

/* Adds what each shard says of itself, or else what it says of others and the list lacks. */
static void merge(const struct inquiry *inquiry, bool own, json_t *all)
{
    for (unsigned s = 0; s < inquiry->cluster_status->n; s++) {
        const size_t before = json_array_size(all);
        for (size_t i = 0; i < json_array_size(inquiry->replies[s]); i++) {
            json_t *warning = json_array_get(inquiry->replies[s], i);
            const struct cluster_status_shard *about =
                cluster_status_find(inquiry->cluster_status, object_text(warning, "shard"));
            if (own == (about == &inquiry->cluster_status->shards[s]) &&
                (own || !is_outdated(inquiry, about, warning)) && !is_listed(all, before, warning)) {
                (void)json_array_append(all, warning);
            }
        }
    }
}

/* Adds the warning that an upgrade is unfinished, which nodes of version 0.3 don't give themselves. */
static void upgrade_warn(const struct cluster_status *cluster_status, json_t *all)
{
    const struct levels levels = health_levels(cluster_status);
    char address[ADDRESS_TEXT_MAX];

    if (levels.used == 0 || levels.used >= levels.known_by_all || warnings_have(all, "upgrade")) {
        return;
    }
    address_format(address, &cluster_status->own->view.nodes[0].member.address);
    (void)json_array_append_new(
        all, json_pack("{s:s, s:s, s:n, s:s, s:b, s:o, s:[{s:s, s:s, s:s+}]}", "severity", "warning", "code", "upgrade",
                       "node", "title", "The upgrade is not finished.", "hurts", false, "text",
                       json_sprintf("All nodes understand feature level %" PRIu64
                                    ", but the cluster uses level %" PRIu64 ".",
                                    levels.known_by_all, levels.used),
                       "steps", "text", "Unless you may go back to the old version, run:", "host", "", "command",
                       "lockstep upgrade --addr ", address));
}

json_t *warnings_fetch(const struct cluster_status *cluster_status, unsigned timeout_ms)
{
    struct inquiry inquiry = {cluster_status, timeout_ms, calloc(cluster_status->n, sizeof(json_t *))};
    json_t *all = json_array(), *sorted = json_array();
    size_t n_critical = 0;

    if (inquiry.replies != NULL) {
        parallel_run(cluster_status->n, shard_ask_cb, &inquiry);
        merge(&inquiry, true, all);
        merge(&inquiry, false, all);
        for (unsigned i = 0; i < cluster_status->n; i++) {
            json_decref(inquiry.replies[i]);
        }
    }
    upgrade_warn(cluster_status, all);
    hosts_add_warnings(cluster_status, all);
    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *warning = json_array_get(all, i);
        (void)json_array_insert(sorted, object_is(warning, "severity", "critical") ? n_critical++ : i, warning);
    }
    json_decref(all);
    free(inquiry.replies);
    return sorted;
}

bool warnings_have(const json_t *warnings, const char *code)
{
    return object_find(warnings, "code", code) != NULL;
}

static void step_print(const json_t *step)
{
    const char *host = object_text(step, "host"), *command = object_text(step, "command");

    if (object_text(step, "text")[0] != '\0') {
        text_print(object_text(step, "text"));
    }
    if (command[0] != '\0') {
        const char *addr = strstr(command, "--addr "); /* only commands that connect have it */
        printf("    %.*s%s%s%s%s\n", addr != NULL ? (int)(addr - command) : 0, command,
               addr != NULL ? options_tls_given() : "", addr != NULL ? addr : command, host[0] != '\0' ? "  # on " : "",
               host);
    }
}

void warnings_print(const json_t *warnings)
{
    char line[LINE_MAX];
    size_t i, k;
    json_t *warning, *step;

    json_array_foreach(warnings, i, warning)
    {
        /* The texts of version 0.3 name no shard. */
        const char *shard = json_object_get(warning, "node_name") == NULL ? object_text(warning, "shard") : "";
        (void)snprintf(line, sizeof line, "%s%s%s: %s %s", object_text(warning, "severity"),
                       shard[0] != '\0' ? " in shard " : "", shard, object_text(warning, "title"),
                       object_text(warning, "text"));
        putchar('\n');
        text_print(line);
        json_array_foreach(json_object_get(warning, "steps"), k, step)
        {
            step_print(step);
        }
    }
}
