/* Asks the leaders of all shards for their members, and has them begin replacements. Every node offers the two services
 * for that. Format: docs/internals/FORMATS.md, section Pool. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_POLL_H
#define LOCKSTEP_LOCKSTEPD_POOL_POLL_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/topology/pool_message.h"

struct pool_poll_member {
    uint64_t id;
    uint64_t down_ms; /* since the leader lost its link, at least 1; 0: it is up */
    struct pool_address address;
    struct place place;
};

struct pool_poll_report {
    uint64_t data_bytes, limit_bytes, leader;
    uint64_t leaving, arriving; /* the ids of a replacement that is under way; 0: none, or not yet */
    uint64_t n, next_id, history;
    uint8_t uuid[16];
    struct pool_address arriving_address; /* no host: there is no replacement */
    struct pool_poll_member members[REPLICA_SERVERS_MAX];
};

struct pool_poll_shard {
    struct pool_poll_report report; /* the newest; without members: there is none */
    bool is_fresh;                  /* it is from the last round */
    /* private */
    bool is_called, is_new;
    uint64_t identity, round, called_round;
};

/* Embedded by the pool. */
struct pool_poll {
    struct pool_poll_shard *shards; /* STORE_SHARDS_MAX, by number; NULL before the first round */
    /* private */
    struct node *node;
    struct shard_service members, replace;
    uint64_t round;
};

void pool_poll_init(struct pool_poll *poll, struct node *node);
/* After the shards have stopped. */
void pool_poll_fini(struct pool_poll *poll);
/* False: out of memory. */
bool pool_poll_begin(struct pool_poll *poll);
bool pool_poll_is_complete(const struct pool_poll *poll);
/* Sets `is_fresh`. */
void pool_poll_end(struct pool_poll *poll);
/* After a round: true if it was one of today's shards. */
bool pool_poll_has_all_shards(const struct pool_poll *poll);
/* A later round shows whether the replacement has begun. `by` NULL: `id` is its new node, and it is cancelled. */
void pool_poll_replace(struct pool_poll *poll, unsigned shard, uint64_t id, const struct config_member *by);
/* "first" also without shards. NULL: there is no such shard. */
const char *pool_poll_shard_name(const struct pool_poll *poll, unsigned shard);

#endif
