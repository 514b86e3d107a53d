/* The shards of a new cluster, and the data of one of them. If they have the names of the old shards, they keep
 * their slots. Otherwise each gets an equal range. Does not know where the data comes from. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_NEW_SHARDS_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_NEW_SHARDS_H

#include "cmd/files/point.h"
#include "cmd/files/shard_text.h"
#include "cmd/lockstep/files/restore/new_cluster.h"
#include "store/slots.h"

/* Size limit of the command line that is printed for the other nodes. */
#define NEW_SHARDS_AGAIN_BYTES (320u * 1024)

/* Which new shard gets each slot of a group. */
struct slot_owners {
    char group[REGION_NAME_MAX + 1];
    uint8_t shards[KEY_SLOTS];
};

struct new_shards {
    struct {
        char name[SHARD_NAME_MAX + 1];
        struct new_cluster members; /* only the `nodes` of this struct are used */
    } at[STORE_SHARDS_MAX];         /* indexed by shard number */
    unsigned n;                     /* the number of shards; 1: the cluster is not sharded */
    unsigned own;
    bool has_regions;
    bool has_source;          /* new_shards_take has seen a source with slots */
    struct together together; /* the prefixes that stay together in that source */
    /* private */
    struct slot_owners tables[NEW_CLUSTER_GROUPS_MAX], *table; /* `table` is that of the group that is being loaded */
    unsigned n_tables;
    bool is_table_new, keeps_slots;
    char old_names[STORE_SHARDS_MAX][SHARD_NAME_MAX + 1]; /* indexed by old shard number; "": there is no such shard */
};

/* Parses "ID[.SHARD]=HOST:PORT...,...", and puts the nodes of the shard `own` (NULL: the first) into `cluster`. Shards
 * are numbered as they appear. On failure, prints a message. */
bool new_shards_parse(struct new_shards *shards, const char *list, const char *own, struct new_cluster *cluster);
/* True if the store belongs to a cluster that is sharded, or once was. */
bool new_shards_were_there(const struct store *store);
/* Call it before the sources of each group are taken. `group` is "" without regions. */
void new_shards_begin(struct new_shards *shards, const char *group);
/* Records the name of the old shard with this number. */
void new_shards_name_old(struct new_shards *shards, unsigned number, const char *name);
/* Call it after new_shards_begin if the sources are all old shards of the group; `numbers` has a bit for each. If their
 * names are those of the new shards, each slot stays in the shard of its source. */
void new_shards_keep_slots(struct new_shards *shards, uint64_t numbers);
/* Adds to `dataset`, which is all zeros at first, what `source` has for this shard among the keys of `slots`. The first
 * source also gives users, options, functions and the header. Calls dataset_fini for `source`. Call dataset_fini for
 * `dataset` in any case. On failure, `error` says why. */
bool new_shards_take(struct new_shards *shards, struct dataset *dataset, struct dataset *source,
                     const struct slot_set *slots, char error[POINT_ERROR_MAX]);
/* Turns what new_shards_take has collected into the data of this node's shard. `place` is the index of `group` among
 * the groups. The group comes with its settings and its uuid in the first shard; that uuid is replaced. On failure,
 * `error` says why. */
bool new_shards_finish(const struct new_shards *shards, struct new_cluster_group *group, unsigned place,
                       char error[NEW_CLUSTER_ERROR_MAX]);
/* Like new_cluster_write, for what new_shards_take has collected. `cluster` has the first shard's uuid. */
bool new_shards_write(const struct new_shards *shards, const struct new_cluster *cluster, struct dataset *dataset,
                      struct target_dir *to, char error[NEW_CLUSTER_ERROR_MAX]);
/* Like new_cluster_advice, for several shards. */
void new_shards_advice(const struct new_shards *shards, const struct new_cluster *cluster, const char *again,
                       const struct target_dir *to);

#endif
