#include "cmd/lockstepd/node/members.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstepd/node/address.h"

/* Sets the member's address from the replicated configuration, or from this node's own if that one is malformed. */
static void set_address(const struct config *config, const char *address, struct member *member)
{
    struct config_member m = {.id = config->id, .port = config_client_port(config), .peer_port = config->peer_port};
    bool known = address_parse(address, &m);

    for (unsigned i = 0; i < config->n_members && !known; i++) {
        known = config->members[i].id == member->id;
        m = known ? config->members[i] : m;
    }
    if (!known && member->id != config->id) {
        return;
    }
    (void)snprintf(member->host, sizeof member->host, "%s", known ? m.host : config->host);
    (void)snprintf(member->region, sizeof member->region, "%s", m.region);
    member->port = m.port;
    member->peer_port = m.peer_port;
}

static void set_primary(uint64_t last_leader, const struct replica_info *info, struct member *members)
{
    const uint64_t leader = info->leader != 0 ? info->leader : last_leader;
    struct member *primary = info->n_servers > 0 ? &members[0] : NULL; /* the fallback if this node is no member */

    for (unsigned i = 0; i < info->n_servers; i++) {
        primary = members[i].self ? &members[i] : primary;
    }
    for (unsigned i = 0; i < info->n_servers; i++) {
        primary = members[i].id == leader ? &members[i] : primary;
    }
    if (primary != NULL) {
        primary->primary = true;
    }
}

unsigned members_get(struct node *node, struct replica_info *info, struct member members[REPLICA_SERVERS_MAX])
{
    return members_get_in(node, node_first_group(node), info, members);
}

unsigned members_get_in(struct node *node, struct group *group, struct replica_info *info,
                        struct member members[REPLICA_SERVERS_MAX])
{
    replica_info(group_replica(group), info);
    for (unsigned i = 0; i < info->n_servers; i++) {
        const struct replica_peer_info *peer = &info->peers[i];
        struct member *m = &members[i];
        *m = (struct member){
            .id = info->servers[i].id,
            .self = info->servers[i].id == info->id,
            .leader = info->servers[i].id == info->leader,
            .voter = info->servers[i].voter,
            .connected = peer->connected,
            .match = peer->match,
            .applied = peer->applied,
            .rtt_us = peer->rtt_us,
            .ack_age_us = peer->ack_age_us,
            .grant_left_us = peer->grant_left_us,
            .differs = peer->differs,
        };
        if (m->self) {
            m->connected = true;
            m->match = info->last;
            m->applied = info->applied;
        }
        set_address(node_config(node), info->servers[i].address, m);
    }
    set_primary(node_last_leader(node, group), info, members);
    return info->n_servers;
}

const char *members_own_role(const struct replica_info *info, const struct node_stats *stats)
{
    return stats->refused_by > 0 && info->leader == 0 && info->role != REPLICA_REMOVED ? "refused"
                                                                                       : replica_role_name(info->role);
}

bool member_find(struct node *node, uint64_t id, struct member *member)
{
    return member_find_in(node, node_first_group(node), id, member);
}

bool member_find_in(struct node *node, struct group *group, uint64_t id, struct member *member)
{
    struct replica_info info;
    struct member members[REPLICA_SERVERS_MAX];
    unsigned n = members_get_in(node, group, &info, members);
    for (unsigned i = 0; i < n; i++) {
        if (members[i].id == id) {
            *member = members[i];
            return members[i].port != 0;
        }
    }
    return false;
}

void member_replace_wildcard(struct member *member, const struct conn *conn)
{
    if (!member->self || !address_is_wildcard(member->host)) {
        return;
    }
    const char *local = conn_local_name(conn);
    if (local[0] == '/') { /* a Unix socket */
        local = strchr(member->host, ':') != NULL ? "[::1]:0" : "127.0.0.1:0";
    }
    const char *colon = strrchr(local, ':');
    size_t len = colon != NULL ? (size_t)(colon - local) : strlen(local);
    if (len > 1 && local[0] == '[' && local[len - 1] == ']') {
        local++;
        len -= 2;
    }
    (void)snprintf(member->host, sizeof member->host, "%.*s", (int)len, local);
}

void member_name(struct node *node, uint64_t id, char name[NODE_NAME_LEN + 1])
{
    member_name_in(group_uuid(node_first_group(node)), id, name);
}

void member_name_in(const uint8_t *uuid, uint64_t id, char name[NODE_NAME_LEN + 1])
{
    (void)snprintf(name, NODE_NAME_LEN + 1, "%016" PRIx64, id);
    hex_format(name + 16, uuid, (NODE_NAME_LEN - 16) / 2);
}
