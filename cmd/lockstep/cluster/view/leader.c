#include "cmd/lockstep/cluster/view/leader.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/ask.h"

/* Returns the explanation for a node that names no leader. */
static const char *why_no_leader(const struct node_status *status)
{
    if (status->n_members == 0) {
        return "belongs to no cluster yet: ask a member of the cluster that it is to join";
    }
    return strcmp(status->role, "removed") == 0 ? "was removed from its cluster: ask a member" : "knows no leader";
}

/* Fetches the status and address of the leader, according to the `status` of the node at `at`. */
static bool leader_of(const struct node_status *status, const struct address *at, unsigned timeout_ms,
                      struct node_status *leader, struct address *address, char error[CONNECTION_ERROR_MAX])
{
    char why[CONNECTION_ERROR_MAX] = "it does not lead any more";

    if (strcmp(status->role, "leader") == 0) {
        *leader = *status;
        *address = *at;
        return true;
    }
    const struct node_member *m = node_status_member(status, status->leader);
    if (m != NULL) {
        if (node_status_fetch(&m->address, timeout_ms, leader, why) && strcmp(leader->role, "leader") == 0) {
            *address = m->address;
            return true;
        }
        snprintf(error, CONNECTION_ERROR_MAX, "the leader, node %s at %.100s:%u: %.100s",
                 NODE_NAME(m->id, status->shard), m->address.host, m->address.port, why);
        return false;
    }
    snprintf(error, CONNECTION_ERROR_MAX, "node %s at %.100s:%u %s", NODE_NAME(status->id, status->shard), at->host,
             at->port, why_no_leader(status));
    return false;
}

bool leader_find(const struct seeds *seeds, unsigned timeout_ms, struct node_status *leader, struct address *address,
                 char error[CONNECTION_ERROR_MAX])
{
    for (unsigned i = 0; i < seeds->n; i++) {
        const struct address *seed = &seeds->at[i];
        struct node_status status;
        char why[CONNECTION_ERROR_MAX];
        if (!node_status_fetch(seed, timeout_ms, &status, why)) {
            snprintf(error, CONNECTION_ERROR_MAX, "%.100s:%u: %.180s", seed->host, seed->port, why);
        } else if (leader_of(&status, seed, timeout_ms, leader, address, error)) {
            return true;
        }
    }
    return false;
}

bool leader_find_current(const struct leader_search *search, struct node_status *leader, struct address *address,
                         char error[CONNECTION_ERROR_MAX])
{
    if (!leader_find(search->seeds, search->timeout_ms, leader, address, error) ||
        !node_status_confirm(address, "", search->timeout_ms, leader, error)) {
        return false;
    }
    snprintf(error, CONNECTION_ERROR_MAX, "the leader at %.100s:%u is not part of the shard %.32s", address->host,
             address->port, search->shard);
    return search->shard[0] == '\0' || strcmp(leader->shard, search->shard) == 0;
}

bool leader_ask(const struct address *address, unsigned timeout_ms, int argc, const char *const *argv,
                char reply[LEADER_REPLY_MAX])
{
    struct ask ask = {.argc = argc, .argv = argv, .timeout_ms = timeout_ms};
    struct reply_item item;
    const bool answered = ask_item(&ask, address, &item);

    if (answered) {
        snprintf(reply, LEADER_REPLY_MAX, "%c%.*s", item.type, item.len < 280 ? (int)item.len : 280,
                 item.text == NULL ? "" : item.text);
    } else {
        snprintf(reply, LEADER_REPLY_MAX, "!%.280s", ask.error);
    }
    ask_fini(&ask);
    return answered && item.type != '-';
}
