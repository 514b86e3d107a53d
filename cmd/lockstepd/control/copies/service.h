/* The service COPIES_CHANGE: the first shard's leader executes a change of users, options or functions for a client of
 * any node. That node may lag, so it sends the ACL rules against which it checked its client, and the old rules of the
 * users to be changed. If the leader has different rules, it executes nothing. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SERVICE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SERVICE_H

#include "cmd/lockstepd/control/copies/copies.h"

/* The number of arguments of a COPIES_CHANGE call that precede the command. */
#define COPIES_CHANGE_ARGS 4u

/* The owner embeds this struct. */
struct copies_service {
    /* private */
    struct shards *shards;
    struct shard_service service;
    struct list executions;
};

void copies_service_init(struct copies_service *service, struct shards *shards);
/* Cancels the requests that this service is still answering. */
void copies_service_stop(struct copies_service *service);

#endif
