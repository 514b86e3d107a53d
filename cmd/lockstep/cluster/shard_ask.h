/* Sends LOCKSTEP SHARD commands to a cluster. They may all be repeated, so they are retried while no leader answers. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_ASK_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_ASK_H

#include <jansson.h>
#include <string.h>

#include "cmd/lockstep/cluster/view/leader.h"

#define SHARD_ARGS_MAX 66u

struct shard_asker {
    struct seeds seeds;  /* the seed that answered last is moved to the front */
    uint32_t wait_s;     /* how long to retry; 0: each seed is asked once */
    uint32_t timeout_ms; /* for connecting and each reply; 0: long enough for a node that awaits the first shard */
    bool takes_unknown;  /* accept the status of a node that knows no shards, and can't confirm that there are none */
    /* Set after a failure, in the format of leader_ask's `reply`. */
    char error[2 * LEADER_REPLY_MAX];
};

/* Sends LOCKSTEP SHARD followed by `words`. Gives the reply (json_decref): the object that a bulk string holds, an
 * array of strings, or true for OK. On failure, returns NULL and sets `error`. */
json_t *shard_ask(struct shard_asker *asker, const char *const *words, unsigned n);
json_t *shard_ask_status(struct shard_asker *asker);
/* Gets the shard status for a caller that acts on it. If its state is "unknown", the nodes of the first shard are
 * asked, too. The state stays "unknown" if none of them has a confirmed status. */
json_t *shard_ask_current(struct shard_asker *asker);

/* Returns the named shard, borrowed from a reply to LOCKSTEP SHARD STATUS, or NULL if there is no such shard. */
json_t *shard_find(const json_t *status, const char *name);
/* Adds the nodes of a shard from shard_find to `seeds`, as many as fit. */
void shard_add_seeds(const json_t *shard, struct seeds *seeds);

#endif
