#include "cmd/lockstep/cluster/status/hosts.h"

#include "cmd/lockstep/format.h"
#include "cmd/topology/report/object.h"

#define GIB 1073741824.0

struct host {
    const struct cluster_node *first;
    unsigned nodes, answering;
    unsigned claimants;            /* the nodes that report a claim */
    uint64_t claimed_bytes, bytes; /* amounts of memory */
};

static struct host host_of(const struct cluster_status *cluster_status, const struct cluster_node *node)
{
    struct host host = {0};

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_status *status = &at.node->status;
        if (strcmp(node_member_host(&at.node->member), node_member_host(&node->member)) != 0) {
            /* The labels of a shard that is down are unknown, so its node may be on any host with that address. */
            host.answering += at.node->up && node->member.place.host[0] == '\0' &&
                              strcmp(at.node->member.address.host, node->member.address.host) == 0;
            continue;
        }
        host.first = host.first != NULL ? host.first : at.node;
        host.nodes++;
        host.answering += at.node->up || at.node->is_foreign;
        if (at.node->up && status->memory_claim_bytes != 0) {
            host.claimants++;
            host.claimed_bytes += status->memory_claim_bytes;
            host.bytes = status->host_memory_bytes > host.bytes ? status->host_memory_bytes : host.bytes;
        }
    }
    return host;
}

bool hosts_is_down(const struct cluster_status *cluster_status, const struct cluster_node *node)
{
    const struct host host = node->up ? (struct host){0} : host_of(cluster_status, node);

    return host.nodes > 1 && host.answering == 0;
}

void hosts_add_problems(const struct cluster_status *cluster_status, json_t *problems)
{
    char text[ADDRESS_HOST_MAX + NODE_STATUS_ERROR_MAX + 300];

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct host host = host_of(cluster_status, at.node);
        if (host.nodes > 1 && host.answering == 0 && host.first == at.node) {
            (void)snprintf(text, sizeof text,
                           "host %s is down: none of its %u nodes answers (node %s: %s). Start them, or repair the "
                           "network. If the host is lost, see %s",
                           node_member_host(&at.node->member), host.nodes,
                           NODE_NAME(at.node->member.id, at.view->shard), at.node->error,
                           at.node->member.place.pool_nodes != 0 ? "lockstep host add and lockstep host remove"
                                                                 : "lockstep member replace");
            (void)json_array_append_new(problems, json_from_text(text));
        }
    }
}

void hosts_add_warnings(const struct cluster_status *cluster_status, json_t *warnings)
{
    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct host host = host_of(cluster_status, at.node);
        const char *name = node_member_host(&at.node->member);
        if (host.first != at.node || host.claimants < 2 || host.claimed_bytes <= host.bytes) {
            continue;
        }
        json_t *title = json_sprintf("The nodes of host %s may take more memory than it has.", name);
        json_t *text = json_sprintf("Its %u nodes may take %.1f GiB together, and it has %.1f GiB. When they fill up, "
                                    "the kernel kills some of them.",
                                    host.claimants, (double)host.claimed_bytes / GIB, (double)host.bytes / GIB);
        (void)json_array_append_new(
            warnings, json_pack("{s:s, s:s, s:n, s:o, s:b, s:o, s:[{s:s, s:s, s:s}]}", "severity", "warning", "code",
                                "host-memory", "node", "title", title, "hurts", false, "text", text, "steps", "text",
                                "Limit each node to its share, with MemoryMax= in its unit or its container's memory "
                                "limit. Or lower maxmemory.",
                                "host", name, "command", ""));
    }
}

json_t *hosts_filter_warnings(const struct cluster_status *cluster_status, const json_t *warnings)
{
    json_t *kept = json_array();

    for (size_t i = 0; i < json_array_size(warnings); i++) {
        json_t *warning = json_array_get(warnings, i);
        const struct cluster_status_shard *shard = cluster_status_find(cluster_status, object_text(warning, "shard"));
        const struct cluster_node *node =
            shard != NULL ? cluster_view_node(&shard->view, object_number(warning, "node")) : NULL;
        if (node == NULL || !object_is(warning, "code", "node-down") || !hosts_is_down(cluster_status, node)) {
            (void)json_array_append(kept, warning);
        }
    }
    return kept;
}
