/* The newest configuration in the log of this node, committed or not: the members of the cluster, and which of them
 * vote. Elections, leases and reads count these voters. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_MEMBERS_H
#define LOCKSTEP_CONSENSUS_MEMBERS_MEMBERS_H

#include "consensus/replica.h"
#include "consensus/members/configuration.h"
#include "consensus/wal/wal.h"

struct replica_members {
    /* public: changed by members.c alone */
    struct replica_server servers[REPLICA_SERVERS_MAX];
    unsigned n; /* the number of servers */
    unsigned n_voters;
    bool is_voter;    /* this node is a voter */
    uint64_t next_id; /* lowest id that no server has ever had */
};

/* Call when a configuration entry has been appended. */
void replica_members_appended(struct replica *r, const struct wal_entry *entry);
/* Call when libraft's newest configuration has changed, to update the list of members. */
void replica_members_refresh(struct replica *r);
/* Both return the member with this id or address, or NULL if there is none. Valid until the next configuration. */
const struct replica_server *replica_members_find(const struct replica *r, uint64_t id);
const struct replica_server *replica_members_at(const struct replica *r, const char *address);
/* Record that all ids below `next_id` have been used. */
void replica_members_used_ids(struct replica *r, uint64_t next_id);

/* Encode a configuration entry. Gives malloc'd *data. Returns REPLICA_CONFIG if an id or address is listed twice. */
enum replica_status replica_configuration_encode(const struct replica_server *servers, unsigned n,
                                                 const struct configuration_settings *settings, void **data,
                                                 size_t *len);
/* Returns the settings of the newest configuration, or those of a new group if there is none. */
struct configuration_settings replica_own_settings(const struct replica *r);
/* True if `settings` has the same bound on clock drift (rho_ppm) as this node. */
bool replica_same_rates(const struct replica *r, const struct configuration_settings *settings);
/* Decode a configuration entry. Returns false if it is malformed, or written by a newer version. */
bool replica_settings_decode(const void *data, size_t len, struct configuration_settings *settings);

#endif
