/* Finds the servers that hold the data, from one address: the server itself, the primary that a Sentinel monitors, or
 * all primaries of a Redis Cluster. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_TOPOLOGY_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_TOPOLOGY_H

#include "cmd/lockstep/redis/servers/source.h"
#include "store/keyslot.h"

/* A Sentinel's password, if it is not that of the servers. */
#define TOPOLOGY_SENTINEL_PASSWORD_VARIABLE "LOCKSTEP_SENTINEL_PASSWORD"

struct topology_query {
    struct source_access access;
    char *primary;      /* the primary's name at a Sentinel; NULL: the only one */
    bool is_for_a_part; /* import only this node of a Redis Cluster */
    unsigned timeout_ms;
};

struct topology {
    struct address *servers; /* the servers, in a stable order */
    unsigned n;
    uint16_t owners[KEY_SLOTS]; /* the owner of each hash slot, as an index into `servers` */
    const char *part;           /* why the servers may have only some of the data; NULL: no reason */
    bool is_moving;             /* a slot is being migrated */
};

/* Finds the servers. On failure, `error` says why. Call topology_fini in any case. */
bool topology_find(struct topology *topology, const struct topology_query *query, char error[SOURCE_ERROR_MAX]);
void topology_fini(struct topology *topology);
bool topology_has_same_servers(const struct topology *a, const struct topology *b);
/* Returns the index of the server that has this key. */
unsigned topology_owner(const struct topology *topology, struct iovec name);

#endif
