/* The sources of the rows of table.def that are about shards. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_SHARDS_H
#define LOCKSTEP_LOCKSTEPD_METRICS_SHARDS_H

#include "cmd/lockstepd/metrics/table.h"
#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/observe/crossing.h"
#include "cmd/lockstepd/router/router.h"

struct shard_counts {
    unsigned shards, without_leader; /* 1 and 0 while shards are off */
};
struct shard_counts shard_counts(const struct sample *s);
/* The move statistics of all groups: sums, and the longest of the last pauses. */
struct move_stats shard_move_stats(const struct sessions *owner);
const char *shard_own_name(const struct sample *s);
unsigned shard_own_slots(const struct sample *s);
unsigned shard_moving_slots(const struct sample *s);
metric_writer shard_status_write;

/* Call it every second: it advances the windows of the last minute. */
void shard_counters_tick(struct sessions *owner);
/* Request counts since the node has started, and in the last minute. */
struct crossing_counts shard_requests(const struct sessions *owner);
struct crossing_counts shard_recent_requests(const struct sessions *owner);
struct router_stats shard_routed(const struct sessions *owner);

struct shard_locks {
    unsigned slots;
    uint64_t age_s;
    const char *coordinator; /* the name of the shard that decides the oldest batch; "": there is none */
};
/* Returns this group's locked slots, or zeros while it has no leader, since its replica may then be stale. */
struct shard_locks shard_group_locks(struct sessions *owner, unsigned number);
/* The locked slots of all groups: their sum, and the highest age. */
struct shard_locks shard_locks(struct sessions *owner);

#endif
