/* Asks the leaders of all shards for their members, and has them begin replacements. Every node offers the two services
 * for that. Format: docs/internals/FORMATS.md, section Pool. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_SURVEY_H
#define LOCKSTEP_LOCKSTEPD_POOL_SURVEY_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/topology/pool_message.h"

struct survey_member {
    uint64_t id;
    uint64_t down_ms; /* since the leader lost its link, at least 1; 0: it is up */
    struct pool_address address;
    struct place place;
};

struct survey_report {
    uint64_t data_bytes, limit_bytes, leader;
    uint64_t leaving, arriving; /* the ids of a replacement that is under way; 0: none, or not yet */
    uint64_t n;
    struct pool_address arriving_address; /* no host: there is no replacement */
    struct survey_member members[REPLICA_SERVERS_MAX];
};

struct surveyed_shard {
    struct survey_report report; /* the newest; without members: there is none */
    bool is_fresh;               /* it is from the last round */
    /* private */
    bool is_called, is_new;
    uint64_t identity, round, called_round;
};

/* Embedded by the pool. */
struct survey {
    struct surveyed_shard *shards; /* STORE_SHARDS_MAX, by number; NULL before the first round */
    /* private */
    struct node *node;
    struct shard_service members, replace;
    uint64_t round;
};

void survey_init(struct survey *survey, struct node *node);
/* After the shards have stopped. */
void survey_fini(struct survey *survey);
/* False: out of memory. */
bool survey_begin(struct survey *survey);
bool survey_is_complete(const struct survey *survey);
/* Sets `is_fresh`. */
void survey_end(struct survey *survey);
/* After a round: true if it was one of today's shards. */
bool survey_has_all_shards(const struct survey *survey);
/* A later round shows whether the replacement has begun. */
void survey_replace(struct survey *survey, unsigned shard, uint64_t id, const struct config_member *by);
/* "first" also without shards. NULL: there is no such shard. */
const char *survey_shard_name(const struct survey *survey, unsigned shard);

#endif
