/* Makes the data directory of a member of a new cluster from loaded data. Does not know where the data comes from. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_NEW_CLUSTER_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_NEW_CLUSTER_H

#include "cmd/files/dataset.h"
#include "cmd/files/new_group.h"
#include "cmd/lockstep/files/restore/target_dir.h"
#include "cmd/lockstep/options.h"
#include "consensus/members/configuration.h"
#include "consensus/members/region.h"
#include "consensus/replica.h"

#define NEW_CLUSTER_ERROR_MAX NEW_GROUP_ERROR_MAX
#define NEW_CLUSTER_GROUPS_MAX 16u

struct new_cluster {
    uint8_t uuid[16];
    uint64_t made_ms; /* as in new_group.h */
    uint64_t id;      /* this member's id */
    struct {
        uint64_t id;
        char address[REPLICA_ADDRESS_MAX + 1]; /* as in a configuration */
        struct address client;
        unsigned peer_port;
    } nodes[REPLICA_SERVERS_MAX]; /* they are all voters */
    unsigned n_nodes;
    bool votes_alone;             /* only this node has the data; as leader it promotes the others */
    uint32_t election_timeout_ms; /* 0: keep the timeout of the old cluster */
    struct configuration_settings settings;
};

/* A group of a cluster with regions. */
struct new_cluster_group {
    char name[REGION_NAME_MAX + 1]; /* "": the only group, in a cluster without regions */
    uint8_t uuid[16];
    struct configuration_settings settings; /* its voters are in the region settings.placement.home */
    struct dataset dataset;
};

/* Parses "1=HOST:PORT[:PEERPORT][/REGION],2=...", which is overwritten. On failure, prints a message. */
bool new_cluster_nodes(struct new_cluster *cluster, char *list);
/* Parses a uuid of 32 hex digits, or makes one if `text` is NULL, and derives made_ms. Prints a message on failure. */
bool new_cluster_uuid(struct new_cluster *cluster, const char *text);
/* Takes the timeouts from the dataset's configuration, or else the defaults, unless election_timeout_ms is set. */
void new_cluster_settings(struct new_cluster *cluster, const struct dataset *dataset);
/* Writes the data directory, as target_dir_write does. The revision of the data is raised (new_group_write). */
bool new_cluster_write(const struct new_cluster *cluster, struct dataset *dataset, struct target_dir *to,
                       char error[NEW_CLUSTER_ERROR_MAX]);
/* Like new_cluster_write, for a cluster with regions. The first group comes first in the array. */
bool new_cluster_write_groups(const struct new_cluster *cluster, struct new_cluster_group *groups, unsigned n,
                              struct target_dir *to, char error[NEW_CLUSTER_ERROR_MAX]);
/* Like new_cluster_write, for a member that gets the data from its leader. `joined` is a reply to LOCKSTEP JOIN. */
bool new_cluster_write_joiner(const struct new_cluster *cluster, const char *joined, struct target_dir *to,
                              char error[NEW_CLUSTER_ERROR_MAX]);
/* Prints what to do next. `again` is the command for the other nodes, without --id and --to. If the data comes from the
 * node directory `old_dir`, that command calls it COPY. For a backup, `old_dir` is NULL. */
void new_cluster_advice(const struct new_cluster *cluster, const char *again, const struct target_dir *to,
                        const char *old_dir);

#endif
