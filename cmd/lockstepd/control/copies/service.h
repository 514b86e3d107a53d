/* The service COPIES_CHANGE: the first shard's leader executes a change of users, options or functions for a client of
 * any node. That node may lag. So it sends the rules by which it has judged its client, and the rules of the users that
 * it changes. If the leader has others, nothing is executed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SERVICE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SERVICE_H

#include "cmd/lockstepd/control/copies/copies.h"

/* Words of a call before those of the command. */
#define COPIES_CHANGE_WORDS 4u

/* Embedded by its owner. */
struct copies_service {
    /* private */
    struct shards *shards;
    struct shard_service service;
    struct list executions;
};

void copies_service_init(struct copies_service *service, struct shards *shards);
/* End all answers. */
void copies_service_stop(struct copies_service *service);

#endif
