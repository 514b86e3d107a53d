/* Forms new shards from the pool, one at a time. A setting of the first shard names the chosen nodes:
 *
 *   stored --> each node gets POOL_FOUND --> all answer as members --> listed as a shard --> the setting is removed
 *
 * A shard that is not listed in time is given up, and its nodes return to the pool (release.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_FORMING_H
#define LOCKSTEP_LOCKSTEPD_POOL_FORMING_H

#include "cmd/lockstepd/control/balancer/admin.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/topology/pool_message.h"

struct balancer;

struct forming {
    char name[SHARD_NAME_MAX + 1];
    uint64_t since_ms; /* since 1970 */
    char layout[ADMIN_LAYOUT_BYTES], together[TOGETHER_TEXT_BYTES];
    char members[POOL_MEMBERS_BYTES];
};

/* Reads the setting. Returns false if no shard is being founded. */
bool forming_read(struct group *first, struct forming *forming);
/* Submits the setting, unless there is one. */
void forming_store(struct group *first, const struct forming *forming);
/* Returns the id that the node at this address gets in the shard that is being founded, or 0 if it gets none. */
uint32_t forming_id_of(struct group *first, const struct config_member *address);
/* Returns a salt that makes the uuids differ if the same nodes found several shards, one after the other. */
uint64_t forming_salt(const struct forming *forming);

/* Starts as zeros. */
struct forming_request {
    bool is_open; /* a request to add the shard is pending at the balancer */
    char error[200];
};
void forming_tick(struct gate *gate, struct balancer *balancer, struct forming_request *request);

#endif
