#include "cmd/lockstepd/pool/roster.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/topology/planners/fleet.h"

#define FORGET_MS 4000u
#define RECHECK_MS 10000u
#define RECHECK_REFUSED_MS 2000u
/* The limit for the roster's probes. The gate keeps only a few probe results, and spares need some of them. */
#define PROBES_MAX (JOIN_PROBES_MAX / 3)

void roster_clear(struct roster *roster)
{
    free(roster->nodes);
    *roster = (struct roster){0};
}

static struct roster_node *add(struct roster *roster)
{
    if (roster->n == roster->capacity && roster->n < FLEET_NODES_MAX) {
        const unsigned capacity = roster->n > 0 ? 2 * roster->n : 16;
        struct roster_node *nodes = realloc(roster->nodes, capacity * sizeof *nodes);
        roster->capacity = nodes != NULL ? capacity : roster->capacity;
        roster->nodes = nodes != NULL ? nodes : roster->nodes;
    }
    if (roster->nodes == NULL || roster->n == roster->capacity) {
        return NULL;
    }
    roster->nodes[roster->n] = (struct roster_node){0};
    return &roster->nodes[roster->n++];
}

const struct roster_node *roster_note(struct roster *roster, struct gate *gate, const struct pool_notice *notice)
{
    char line[POOL_MEMBERS_BYTES] = "";
    const char *text = line;
    struct config_member address;
    struct roster_node *node = NULL;

    if (!pool_members_add(line, &notice->address) || !pool_members_next(&text, &address) || text[0] != '\0' ||
        notice->place.pool_nodes == 0) {
        return NULL;
    }
    for (unsigned i = 0; i < roster->n && node == NULL; i++) {
        node = config_members_clash(&roster->nodes[i].address, &address) ? &roster->nodes[i] : NULL;
    }
    if (node == NULL && (node = add(roster)) == NULL) {
        return NULL;
    }
    if (node->notice.process != notice->process) {
        *node = (struct roster_node){.reserved_until_ms = node->reserved_until_ms};
    }
    node->address = address;
    node->notice = *notice;
    node->seen_ms = uv_now(gate->loop);
    log_clean(node->notice.problem);
    log_clean(node->notice.place.host);
    log_clean(node->notice.place.zone);
    return node;
}

const char *roster_problem(const struct roster_node *node)
{
    return node->refusal[0] != '\0' ? node->refusal : node->notice.problem;
}

/* Runs the admission checks on a probed node. Whether the data fits is left to the planner, and later to the shard. */
static void check(struct gate *gate, struct roster_node *node, const struct join_probe_result *result)
{
    struct gate_candidate c = {.kind = APPLICANT_SHARD,
                               .node = node->address,
                               .credential = result->key[0] != '\0' ? CREDENTIAL_CERTIFICATE : CREDENTIAL_NONE,
                               .key = result->key,
                               .result = result};

    if (gate_check(gate, &c) &&
        (result->outcome != JOIN_PROBE_ANSWERED || result->profile.process != node->notice.process)) {
        (void)snprintf(c.refusal, sizeof c.refusal,
                       "it does not answer at its peer port: check bind, pool and the firewall");
    }
    if (c.refusal[0] != '\0' && !rules_is_same_reason(c.refusal, node->refusal)) {
        gate_report(gate, NULL, &c);
    }
    memcpy(node->refusal, c.refusal, sizeof c.refusal);
    node->bytes = result->profile.data_bytes;
    node->is_checked = true;
    node->checked_ms = uv_now(gate->loop);
}

static bool is_due(const struct roster_node *node, uint64_t now_ms)
{
    return node->probed_ms == 0 && now_ms >= node->reserved_until_ms &&
           (!node->is_checked ||
            now_ms - node->checked_ms >= (node->refusal[0] != '\0' ? RECHECK_REFUSED_MS : RECHECK_MS));
}

void roster_tick(struct roster *roster, struct gate *gate)
{
    const uint64_t now_ms = uv_now(gate->loop);
    unsigned n = 0, n_probes = 0;

    for (unsigned i = 0; i < roster->n; i++) {
        struct roster_node *node = &roster->nodes[i];
        const struct join_probe_result *result =
            node->probed_ms != 0 ? probes_result(&gate->probes, &node->address, node->probed_ms) : NULL;
        if (result != NULL && !gate->permissions->users_unknown) {
            check(gate, node, result);
        }
        node->probed_ms = result != NULL || now_ms - node->probed_ms > GATE_WAIT_MS ? 0 : node->probed_ms;
        n_probes += node->probed_ms != 0;
        if (now_ms - node->seen_ms < FORGET_MS) {
            roster->nodes[n++] = *node;
        }
    }
    roster->n = n;
    for (unsigned i = 0; i < n && n_probes < PROBES_MAX; i++) {
        if (is_due(&roster->nodes[i], now_ms)) {
            roster->nodes[i].probed_ms = now_ms;
            probes_begin(&gate->probes, &roster->nodes[i].address, NULL);
            n_probes++;
        }
    }
}
