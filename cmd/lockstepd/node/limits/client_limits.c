#include "cmd/lockstepd/node/limits/client_limits.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/limits/traffic.h"
#include "cmd/lockstepd/node/node.h"

/* About what an idle connection and its session take. */
#define IDLE_CLIENT_BYTES ((uint64_t)3 * 1024)
/* What the kernel keeps for a socket in any case. */
#define SOCKET_BYTES_MIN ((uint64_t)3 * 1024)
/* Where the limit counts the buffers of sockets, they are sized for this part of it. */
#define SOCKETS_PART 8u
/* A node that has nothing left still serves an operator. */
#define CLIENTS_BYTES_MIN ((uint64_t)512 * 1024)

struct server_stats client_limits_stats(const struct node_memory *m)
{
    struct server_stats stats = {0};

    if (node_server(m->node) != NULL) {
        server_stats(node_server(m->node), &stats);
        stats.sockets += node_config(m->node)->sentinel_sockets;
        stats.promised_bytes += node_config(m->node)->sentinel_promised_bytes;
    }
    return stats;
}

static uint64_t used_without_clients(const struct node_memory *m)
{
    return saturating_sub(m->account.used_bytes, client_limits_stats(m).memory);
}

/* What clients may keep although the account is short, so that a passing peak closes none of them: their connections,
 * and a sixteenth of the budget, but only while as much stays free below the ceiling.
 *
 * Their count misses some bookkeeping, such as that of requests to other shards. That part is measured like any other
 * memory, and so lowers this amount. That does not apply under a ulimit: closing small clients gives no address space
 * back. */
static uint64_t clients_least(const struct node_memory *m)
{
    const uint64_t idle = client_limits_stats(m).current * IDLE_CLIENT_BYTES, usual = idle + m->budget.bytes / 16;
    const uint64_t left = saturating_sub(traffic_ceiling(&m->account), used_without_clients(m));
    const uint64_t safe = max_u64(min_u64(left, (left + idle) / 2), CLIENTS_BYTES_MIN);

    return m->budget.counts_mappings ? usual : min_u64(usual, safe);
}

/* The memory for clients: the planned amount, less if the account is short. */
static uint64_t clients_left(const struct node_memory *m)
{
    const uint64_t planned = memory_budget_clients_left(&m->budget, m->held_bytes);
    const uint64_t left = saturating_sub(m->account.limit_bytes, used_without_clients(m));

    return min_u64(max_u64(left, clients_least(m)), planned);
}

/* Returns what clients may keep if the input buffers of all their sockets fill at once. The node can't stop that. If
 * idle clients must go, each takes its buffer along, so only as many go as that requires. */
static uint64_t clients_left_beside_input(const struct node_memory *m)
{
    const struct server_stats stats = client_limits_stats(m);
    struct config *c = node_config(m->node);

    c->socket_lacking_bytes = 0;
    if (stats.promised_bytes == 0) {
        return UINT64_MAX;
    }
    const uint64_t input = stats.promised_bytes + stats.sockets * SOCKET_BYTES_MIN;
    const uint64_t idle = min_u64(stats.current * IDLE_CLIENT_BYTES, stats.memory);
    uint64_t others = saturating_sub(used_without_clients(m), stats.sockets * SOCKET_BYTES_MIN);
    if (others + input + stats.memory > traffic_ceiling(&m->account)) { /* what has arrived must not count twice */
        others = saturating_sub(others, min_u64(server_probe_sockets(node_server(m->node)), m->kernel_bytes));
    }
    const uint64_t left = saturating_sub(traffic_ceiling(&m->account), others);
    /* The Sentinel port gives way first. */
    const uint64_t kept = input - saturating_sub(c->sentinel_promised_bytes, m->budget.bytes / CONFIG_SENTINEL_PART);
    const uint64_t part = (uint64_t)((double)left * (double)idle / (double)(idle + kept));

    c->socket_lacking_bytes = saturating_sub(input + idle + m->budget.bytes / 32, left);
    return max_u64(max_u64(saturating_sub(left, kept), min_u64(part, idle)), CLIENTS_BYTES_MIN);
}

void client_limits_set(void *ctx)
{
    struct node_memory *m = ctx;
    struct config *c = node_config(m->node);
    const uint64_t most = memory_budget_clients(m->budget.bytes, c->client_output_bytes);
    const uint64_t left = clients_left(m);

    c->maxmemory_clients_safe = left < most ? left : most;
    /* Clients count buffers that they have not filled yet, so the rest may seem too small. */
    const uint64_t others = max_u64(used_without_clients(m), node_memory_calm(m));
    const uint64_t fatal = saturating_sub(m->account.limit_bytes, others);
    c->maxmemory_clients_most = max_u64(fatal, c->maxmemory_clients_safe);
    const uint64_t last = saturating_sub(m->account.fatal_bytes - m->account.fatal_bytes / 16, others);
    c->maxmemory_clients_exempt = max_u64(last, c->maxmemory_clients_most);
    const uint64_t beside_input = clients_left_beside_input(m);
    c->maxmemory_clients_safe = min_u64(c->maxmemory_clients_safe, beside_input);
    c->maxmemory_clients_most = min_u64(c->maxmemory_clients_most, beside_input);
    c->maxmemory_clients_exempt = min_u64(c->maxmemory_clients_exempt, beside_input);
    const uint64_t beside = node_buffers_left_for_clients(m);
    if (beside != 0) {
        c->maxmemory_clients_safe = c->maxmemory_clients_most = min_u64(beside, c->maxmemory_clients_safe);
        c->maxmemory_clients_exempt = beside;
    }
    c->socket_memory_bytes = m->budget.cgroup[0] != '\0' ? m->budget.bytes / SOCKETS_PART : 0;
    c->socket_used_bytes = saturating_sub(m->kernel_bytes, client_limits_stats(m).sockets * SOCKET_BYTES_MIN);
    if (node_server(m->node) != NULL) {
        server_set_memory_max(node_server(m->node), config_maxmemory_clients(c));
        server_limit_sockets(node_server(m->node), c->socket_memory_bytes, c->socket_used_bytes);
    }
}
