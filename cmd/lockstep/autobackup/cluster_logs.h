/* The logs of a running cluster, one for each group of each shard, and their leaders. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_CLUSTER_LOGS_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_CLUSTER_LOGS_H

#include "cmd/lockstep/cluster/view/node_status.h"
#include "cmd/lockstep/repository/log_files.h"
#include "store/slots.h"

#define CLUSTER_LOGS_LOGS_MAX (STORE_SHARDS_MAX * NODE_GROUPS_MAX)

struct cluster_log {
    struct log_name name;
    struct address leader;
    uint64_t term;
    struct history_id history;     /* the history id that the leader reports */
    unsigned n_groups;             /* how many groups the leader's node has */
    bool gives_digests;            /* the leader supports MARK DIGEST */
    struct connection *connection; /* the connection to the leader, for instant.h; NULL: not open */
};

struct cluster_logs {
    /* Set by the caller; the rest starts as zeros */
    struct seeds seeds;
    unsigned timeout_ms;
    /* Read only */
    struct cluster_log logs[CLUSTER_LOGS_LOGS_MAX]; /* the logs with a leader, by shard, the first group first */
    unsigned n;
    uint64_t shards;    /* a bit for each shard's number; 0: the cluster is not sharded */
    bool has_all_slots; /* all leaders have named their slots, and each slot has one owner */
    struct seeds seen;  /* leaders of the last complete poll, for when the seeds are gone */
    char error[STORAGE_ERROR_MAX];
};

/* Polls the cluster for its logs and their leaders. Returns false if logs are missing, which `error` then names. */
bool cluster_logs_poll(struct cluster_logs *cluster_logs);
void cluster_logs_disconnect(struct cluster_logs *cluster_logs);
/* Reads the reply to LOCKSTEP STATUS, and selects the log's group in it. On failure, `error` says why; the node may
 * have another log by now. */
bool cluster_logs_read_status(struct connection *connection, const struct log_name *name, struct node_status *status,
                              char error[CONNECTION_ERROR_MAX]);

#endif
