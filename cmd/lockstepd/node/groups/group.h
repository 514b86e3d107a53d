/* One Raft group on this node. Owns the group's folder of the data directory, its store, the executor in front of the
 * store, the replica that keeps the store equal to those of the other nodes, and the record of which disks those nodes
 * had. Knows nothing of client connections, ports or the command line. It sends to other nodes through `struct
 * group_hooks`. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_GROUP_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_GROUP_H

#include <uv.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/feed/feed.h"
#include "cmd/lockstepd/node/groups/identity.h"
#include "cmd/lockstepd/node/links/known_nodes.h"
#include "cmd/lockstepd/node/start_error.h"
#include "consensus/members/history_id.h"
#include "consensus/replica.h"
#include "store/store.h"

struct group;
struct share;

/* Settings that each group has of its own. The units are those of `struct config` (config/config.h). */
struct group_settings {
    uint32_t election_timeout_ms, heartbeat_ms; /* only for a new group; an existing one reads them from its log */
    uint32_t clock_rate_error_ppm;
    bool leases;      /* answer linearizable reads from memory */
    bool read_grants; /* followers answer them from memory, too */
    bool rebuild;     /* a quarantined replica rebuilds its dataset automatically */
    bool hand_over_when_slow;
    struct executor_settings executor;
    struct account *account; /* executor_config.account */
    struct replica_windows *windows;
    const struct store_tier_config *tier; /* borrowed; NULL: no tiering */
    uint64_t memory_bytes;                /* the memory that this process may use, or 0 if it is not known */
    uint32_t batch_bytes_max, entry_bytes_max;
    uint64_t inflight_bytes_max, replies_bytes_max;
    uint64_t log_tail_bytes, wal_segment_bytes, space_reserve_bytes;
    uint64_t feed_bytes; /* size limit of the change feed's files; 0: no feed */
    struct replica_snapshot_config snapshots;
};

/* What a group needs from its node. */
struct group_hooks {
    void *ctx;
    /* Sends a frame to the replica of this group on node `peer`. Returns false if the frame was dropped. */
    bool (*send)(void *ctx, uint64_t peer, const struct iovec *pieces, unsigned n);
    /* Bytes sent to `peer` that the network has not taken yet. */
    uint64_t (*link_bytes)(void *ctx, uint64_t peer);
    /* Send all queued frames now: the group is about to be busy for a while. */
    void (*flush)(void *ctx);
    /* Called when the group's role, term or leader has changed. */
    void (*changed)(void *ctx);
    /* Called when the group's members or their addresses have changed, perhaps while a frame is being received. */
    void (*servers_changed)(void *ctx);
    /* Called when settings of the whole cluster have changed (store/settings.h). */
    void (*settings_changed)(void *ctx);
    /* Returns where a key belongs, seen from this group. The member is NULL if this is the only group. */
    enum executor_key_location (*find_key)(void *ctx, struct iovec key);
    const struct store_script_node *script_node; /* as in executor_config */
    struct meter *meter; /* counts and times the commands of all groups; borrowed, and may be NULL */
    /* Check whether this user (acl/user.h) may call the command from a script. Returns NULL, or the error text. */
    const char *(*check_user)(void *ctx, uint64_t user, const struct store_queued *call);
    /* Implements executor_config.compare_user. */
    enum executor_rules (*compare_user)(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us);
};

struct group_config {
    uv_loop_t *loop;
    struct share *share; /* limits a learner's CPU time in each loop iteration; borrowed. NULL: no limit */
    struct log *log;     /* borrowed until the group is closed */
    const char *name;    /* the region that the group was made for; "": no regions. Copied */
    const char *dir;     /* the group's folder; created if it is missing. Borrowed until the group is closed */
    /* True if the group has crashed the process too often (failures.h). group_open then returns START_CORRUPT, as it
     * does for damaged files. */
    bool gives_up;
    struct identity_config identity;
    enum replica_founding founding; /* applies until replica_set_founding changes it */
    bool bootstraps_implicitly;     /* with an empty folder, this node does not wait for `lockstep init` */
    struct config_member self;      /* this node, and where it listens */
    struct group_settings settings;
    struct group_hooks hooks;
};

/* Open the folder and start to load the newest snapshot and the log. On failure the log says what to do, and `*group`
 * (NULL only if memory is exhausted) must still be closed. */
enum start_error group_open(const struct group_config *config, struct group **group);
/* End all outstanding requests with an error. Replies may still be given until group_close. */
void group_stop(struct group *group);
/* Close and free the group. `closed` is called when nothing of the group is left on the loop; that may be before this
 * function returns. */
void group_close(struct group *group, void (*closed)(void *ctx), void *ctx);

/* Handles a frame from another node. Returns false if the frame is malformed. */
bool group_receive(struct group *group, uint64_t from, uint64_t connection, const void *frame, size_t len);
/* True if the group has used up its CPU share of this loop iteration, so that its frames should wait. */
bool group_is_busy(const struct group *group);
/* Call it at the end of each loop iteration: proposes the clients' writes, confirms reads, and writes the log. */
void group_iteration_end(struct group *group);
/* Continue long-running commands. Call it after the frames of this loop iteration have been sent. */
void group_work(struct group *group);
/* Do background maintenance. Call it every 100 ms or so. */
void group_tidy(struct group *group);
/* Report whether the node's memory is nearly used up. While it is, the store is compacted sooner, and a snapshot is
 * abandoned if it pins many values that writes have replaced. */
void group_set_memory_short(struct group *group, bool is_short);
/* Apply those settings that can change while the group runs: all that CONFIG SET changes. */
void group_configure(struct group *group, const struct group_settings *settings);
/* Reset the statistics of executor and store. */
void group_stats_reset(struct group *group);

/* Call it when the group was lost and a new group of the same name replaces it. This replica is frozen from now on: it
 * neither sends nor accepts frames, and its clients' commands are refused. */
void group_retire(struct group *group);
/* Like group_retire, but lasts across restarts: the replica neither votes nor serves until its folder is replaced. The
 * replica may be retired already. */
void group_retire_for_good(struct group *group);
bool group_is_retired(const struct group *group);
/* True if this replica has been retired for so long that no leader considers it responsive, or makes it a voter. */
bool group_is_silent(const struct group *group);
/* A follower that is in contact with its leader is stale by a few heartbeats at most. */
#define GROUP_COPY_AGE_US_MAX 1000000u
/* True if this replica is at most GROUP_COPY_AGE_US_MAX stale. Otherwise it may lack settings, members or prefixes. */
bool group_is_current(struct group *group);
/* When the group was retired, on the clock of group_now_us. */
uint64_t group_retired_us(const struct group *group);

struct env *group_env(struct group *group);
/* The time of the group's env, which replica_fresh_us uses, too. */
static inline uint64_t group_now_us(struct group *group)
{
    struct env *env = group_env(group);

    return env->ops->now_us(env);
}
struct store *group_store(struct group *group);
struct executor *group_executor(struct group *group);
struct replica *group_replica(struct group *group);
struct known_nodes *group_known_nodes(struct group *group);
struct feed *group_feed(struct group *group);
const char *group_dir(const struct group *group);     /* the group's folder */
const char *group_name(const struct group *group);    /* "" if the cluster has no regions */
const uint8_t *group_uuid(const struct group *group); /* 16 bytes */
/* Returns the history. Its id is 0 until this node knows it to be committed, and below LEVEL_HISTORY. */
const struct history_id *group_history_id(const struct group *group);
/* True if this node did not bootstrap the group, but learns from a leader who the members are. */
bool group_is_joined(const struct group *group);
/* Returns the Raft term, or 0 if the replica is not open yet or `group` is NULL. */
uint64_t group_term(const struct group *group);
/* Name the group when a cluster without regions gets its first region (control/regions/naming.h). */
void group_take_name(struct group *group, const char *name);

/* True if the log has unapplied entries that are committed, or that this node may have applied before it restarted. */
static inline bool group_awaits_replay(struct group *group)
{
    struct replica_info info;

    replica_info(group_replica(group), &info);
    return info.applied < (replica_fresh_us(group_replica(group)) == 0 ? info.last : info.commit);
}

#endif
