#include "cmd/lockstepd/join/learners.h"

#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/join/named_address.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/session/permissions.h"

/* A node that answers is probed at most once in this time. */
#define INTERVAL_MS 300u

static void check_learner(struct gate *gate, struct learner *learner, const char *address, struct gate_candidate *c)
{
    c->key = c->result->key;
    c->credential = named_address_matches(gate->first_group, address) ? CREDENTIAL_COMMAND
                    : c->key[0] != '\0'                               ? CREDENTIAL_CERTIFICATE
                                                                      : CREDENTIAL_NONE;
    const bool is_refused = !gate_check(gate, c);
    if (learner->process != c->result->profile.process || learner->is_refused != is_refused) {
        learner->process = c->result->profile.process;
        learner->is_refused = is_refused;
        gate_report(gate, NULL, c);
    }
    gate_notify(gate, c);
}

static void check(struct gate *gate, struct learner *learner, const struct replica_server *server)
{
    const uint64_t now_ms = uv_now(gate->loop);
    struct gate_candidate c = {.kind = APPLICANT_MEMBER, .node.id = server->id, .is_expected = true};

    if (learner->id != server->id) {
        *learner = (struct learner){.id = server->id, .since_ms = now_ms + INTERVAL_MS};
    }
    if (now_ms < learner->since_ms || !address_parse(server->address, &c.node) ||
        probes_is_under_way(&gate->probes, &c.node)) {
        return;
    }
    c.result = probes_result(&gate->probes, &c.node, learner->since_ms);
    if (c.result == NULL) {
        probes_begin(&gate->probes, &c.node, NULL);
        return;
    }
    learner->since_ms = now_ms + INTERVAL_MS;
    if (c.result->outcome == JOIN_PROBE_ANSWERED && c.result->profile.id == server->id &&
        c.result->profile.waits != 0) {
        check_learner(gate, learner, server->address, &c);
    }
}

void learners_tick(struct gate *gate)
{
    struct group *first = gate->first_group;
    struct replica_info info;

    if (!replica_is_leader(group_replica(first)) || !group_is_current(first) || gate->permissions->users_unknown) {
        return;
    }
    replica_info(group_replica(first), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const struct replica_server *server = &info.servers[i];
        if (!server->voter && server->id != info.id && known_nodes_copy(group_known_nodes(first), server->id) == 0) {
            check(gate, &gate->learners.list[i], server);
        }
    }
}
