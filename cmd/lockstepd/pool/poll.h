/* Asks the leaders of all shards for their members, and has them begin replacements. Every node offers the two services
 * for that. Format: docs/internals/FORMATS.md, section Pool. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_POLL_H
#define LOCKSTEP_LOCKSTEPD_POOL_POLL_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/topology/pool_message.h"

struct pool_poll_member {
    uint64_t id;
    uint64_t down_ms; /* the time since the leader lost its link to the member, at least 1; 0 if the link is up */
    struct pool_address address;
    struct place place;
};

struct pool_poll_report {
    uint64_t data_bytes, limit_bytes, leader;
    uint64_t leaving, arriving; /* the ids of a replacement that is under way; 0: none, or not yet */
    uint64_t n, next_id, history;
    uint8_t uuid[16];
    struct pool_address arriving_address; /* has no host unless a replacement is under way */
    struct pool_poll_member members[REPLICA_SERVERS_MAX];
};

struct pool_poll_shard {
    struct pool_poll_report report; /* the newest report; it has no members if none has arrived */
    bool is_fresh;                  /* the report is from the last round */
    /* private */
    bool is_called, is_new;
    uint64_t identity, round, called_round;
};

/* Embedded by the pool. */
struct pool_poll {
    struct pool_poll_shard *shards; /* STORE_SHARDS_MAX entries, by shard number; NULL before the first round */
    /* private */
    struct node *node;
    struct shard_service members, replace;
    uint64_t round;
};

void pool_poll_init(struct pool_poll *poll, struct node *node);
/* Call it after the shards have stopped. */
void pool_poll_fini(struct pool_poll *poll);
/* Begins a round of calls to all leaders. Returns false if out of memory. */
bool pool_poll_begin(struct pool_poll *poll);
bool pool_poll_is_complete(const struct pool_poll *poll);
/* Ends the round, and sets `is_fresh` of each shard. */
void pool_poll_end(struct pool_poll *poll);
/* Call it after a round. True if the round has covered exactly the shards that exist now. */
bool pool_poll_has_all_shards(const struct pool_poll *poll);
/* Asks a shard's leader to replace member `id` by the node `by`; a later round shows whether that has begun. If `by` is
 * NULL, cancels the replacement whose new node is `id`. */
void pool_poll_replace(struct pool_poll *poll, unsigned shard, uint64_t id, const struct config_member *by);
/* Returns the shard's name, or NULL if there is no such shard. Shard 0 is "first" even while shards are off. */
const char *pool_poll_shard_name(const struct pool_poll *poll, unsigned shard);

#endif
