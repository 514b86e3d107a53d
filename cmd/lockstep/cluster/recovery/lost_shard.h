/* Collects what the surviving shards know about a lost shard. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_LOST_SHARD_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_LOST_SHARD_H

#include "cmd/files/point.h"
#include "cmd/files/shard_text.h"
#include "cmd/lockstep/cluster/view/node_status.h"
#include "cmd/lockstep/files/restore/new_cluster.h"
#include "store/slots.h"

/* The beginning of a row of the list of shards. */
struct listed_shard {
    char uuid[33], name[SHARD_NAME_MAX + 1];
    uint64_t since;
    int is_draining;
};
/* Parses a row. Returns false if it is empty or malformed. `members` must be zeroed, or NULL. */
bool listed_shard_parse(struct iovec row, struct listed_shard *shard, struct new_cluster *members);

/* Zero-initialize this struct. */
struct lost_shard {
    unsigned number;
    struct listed_shard row, first;
    struct new_cluster members; /* only the `nodes` of this struct are used */
    char *list;                 /* the text of the newest list */
    struct together together;
    struct address witness;    /* a node that has the newest list */
    struct node_status status; /* the status of `witness`, with its groups */
    json_t *shards;            /* that node's reply to LOCKSTEP SHARD STATUS */
    json_t *down;              /* the names of other shards that have no leader */
    uint64_t running;          /* a node of the lost shard that still answers; 0: none does */
    char error[POINT_ERROR_MAX];
};

/* The next three functions set `error` if they fail. Call lost_shard_fini in any case. */
bool lost_shard_find(struct lost_shard *lost, const struct seeds *seeds, const char *name);
/* Asks the first shard to replace the lost shard's row with this one. The lost shard must not be the first. */
bool lost_shard_replace(struct lost_shard *lost, const char *row, uint32_t wait_s);
/* Gives a store of this group the prefixes that the living shards have. */
bool lost_shard_copy_prefixes(struct lost_shard *lost, const char *group, struct store *store);

/* Gets the lost shard's slots, as the other shards last knew them. `group` is "" without regions. */
void lost_shard_slots(const struct lost_shard *lost, const char *group, struct slot_set *slots);
void lost_shard_fini(struct lost_shard *lost);

#endif
