/* The members of the cluster, as INFO and CLUSTER show them to clients. Addresses come from the replicated
 * configuration, roles and progress from the replica of the first group. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_MEMBERS_H
#define LOCKSTEP_LOCKSTEPD_NODE_MEMBERS_H

#include "cmd/lockstepd/node/node.h"

#define NODE_NAME_LEN 40u /* hexadecimal digits of a node's name towards Redis clients */

struct member {
    uint64_t id;
    char host[128];
    char region[CONFIG_REGION_MAX + 1]; /* its region, or "" in a cluster without regions */
    unsigned port, peer_port;
    bool self, leader, voter;
    /* The leader as it is reported to clients. While none is known, it is the last leader or else this node: a client
     * that finds no leader may give up for long, although the cluster elects one within a second. */
    bool primary;
    bool connected;   /* this node's link to it is up */
    uint64_t match;   /* newest entry stored there. The leader knows it of all members, others only of themselves */
    uint64_t applied; /* newest entry applied there; known to the same nodes as `match` */
    uint64_t rtt_us;
    uint64_t ack_age_us; /* the time since its last heartbeat response, or UINT64_MAX if there was none */
    /* The next two are known to the leader alone. */
    bool differs;           /* its dataset differs from that of a majority */
    uint64_t grant_left_us; /* it may answer linearizable reads from memory for at most this long */
};

/* Fills in `info`, and all members in the order of the configuration. Returns the number of members. */
unsigned members_get(struct node *node, struct replica_info *info, struct member members[REPLICA_SERVERS_MAX]);
/* Like members_get, with the roles and progress in `group` instead of the first group. */
unsigned members_get_in(struct node *node, struct group *group, struct replica_info *info,
                        struct member members[REPLICA_SERVERS_MAX]);
/* Returns this node's role as operators see it: that of the replica, or "refused" if members refuse this node and it
 * knows no leader. */
const char *members_own_role(const struct replica_info *info, const struct node_stats *stats);
/* Looks up one member. Returns false if the id is unknown. */
bool member_find(struct node *node, uint64_t id, struct member *member);
bool member_find_in(struct node *node, struct group *group, uint64_t id, struct member *member);
/* If the member's host is a wildcard address, replace it by the address to which this client has connected. */
void member_replace_wildcard(struct member *member, const struct conn *conn);
/* Writes the 40 hexadecimal digits that name a node in CLUSTER replies: the id, then part of the cluster's uuid. */
void member_name(struct node *node, uint64_t id, char name[NODE_NAME_LEN + 1]);
/* Like member_name, for a node of the shard with this uuid. */
void member_name_in(const uint8_t *uuid, uint64_t id, char name[NODE_NAME_LEN + 1]);

#endif
