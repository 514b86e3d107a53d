/* One member of one Raft group. Drives libraft, and owns the log, the term, the vote, proposals and reads.
 * Knows nothing of keys, clients or sockets: entries are opaque bytes, peers are ids, and committed entries go to a
 * state machine (struct replica_fsm). Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_H
#define LOCKSTEP_CONSENSUS_REPLICA_H

#include "consensus/env.h"
#include "consensus/members/region.h"

#define REPLICA_SERVERS_MAX 15u
#define REPLICA_ADDRESS_MAX 255u /* bytes of an address, without the NUL */
#define REPLICA_ENTRY_BYTES_MAX (65u * 1024 * 1024)

enum replica_status {
    REPLICA_OK = 0,
    REPLICA_NOT_LEADER, /* the command was not executed */
    REPLICA_BUSY,       /* too much is in flight, or leadership is being transferred: not executed, try again */
    REPLICA_NO_SPACE,   /* disk space is below the reserve: not executed */
    REPLICA_TOO_BIG,    /* the entry is larger than entry_bytes_max: not executed */
    REPLICA_NO_MEMORY,
    REPLICA_FOREIGN,  /* the data directory belongs to another cluster or id */
    REPLICA_CORRUPT,  /* data on disk are damaged: see the error text */
    REPLICA_IO,       /* the disk has failed: see the error text */
    REPLICA_DISPUTED, /* a read is refused: the replicas' datasets differ, and no majority says which is right */
    REPLICA_CONFIG    /* a bad configuration value, or a newer version wrote the data */
};
const char *replica_strerror(enum replica_status status);

enum replica_role {
    REPLICA_FOLLOWER,
    REPLICA_CANDIDATE,
    REPLICA_LEADER,
    REPLICA_LEARNER,
    REPLICA_DOWN,
    REPLICA_REMOVED /* this node was removed from the cluster */
};
const char *replica_role_name(enum replica_role role);

struct replica;
struct apply_mark;
struct stall_cause;

/* A proposal that replica_propose accepted. It ends in exactly one of two ways: replica_fsm.apply gets it, or
 * `unknown` is called. */
struct proposal {
    /* public */
    void *data;
    /* This node lost leadership after it had appended the entry. Another leader may commit the entry or drop it, so
     * the outcome is unknown. Never called from inside replica_propose. */
    void (*unknown)(struct proposal *proposal);
    /* private */
    uint64_t index;
    uint64_t term;
};

/* Describes a snapshot view: the state machine's dataset at one index. */
struct replica_view {
    uint64_t revision, time_ms;
    uint64_t digest; /* the result of replica_fsm.digest, the same on all replicas at the same index */
};

enum replica_view_state {
    REPLICA_VIEW_MORE,     /* call view_step again */
    REPLICA_VIEW_DONE,     /* the stream is complete */
    REPLICA_VIEW_OVERFLOW, /* entries changed more than can be kept for the snapshot: end it, and try again later */
    REPLICA_VIEW_BROKEN,   /* the dataset is not what its digest says: this node's memory or code is at fault */
    REPLICA_VIEW_WAITS     /* the stream is complete, but the state machine is not ready yet: ask again after a while */
};

enum replica_view_memory {
    REPLICA_VIEW_KEEPS_LITTLE,
    REPLICA_VIEW_KEEPS_MUCH, /* the next entries may make the view overflow */
    REPLICA_VIEW_KEEPS_TOO_MUCH
};

/* Converts the state machine's dataset to a stream of bytes, and back. store/snapshot.h says more about each function.
 * At most one snapshot view and one load exist at a time; both end before the state machine does. */
struct replica_fsm_snapshots {
    void *ctx;

    /* Begin a snapshot of the state after the last applied entry. Further entries may be applied meanwhile. Costs
     * microseconds. Gives a handle, which view_end frees, or NULL if out of memory. */
    void *(*view_begin)(void *ctx, struct replica_view *cut);
    /* Emit about `bytes_max` of the stream; that takes some 0.1 ms per 64 KiB. `data` is borrowed until emit returns.
     * emit must not touch the state machine. */
    enum replica_view_state (*view_step)(void *cut, size_t bytes_max,
                                         void (*emit)(void *emit_ctx, const void *data, size_t len), void *emit_ctx);
    /* Returns the bytes that entries have overwritten since view_begin, which are kept until they are emitted. After
     * each applied entry, call view_step until this is small. */
    size_t (*view_pending)(const void *cut);
    /* Tells whether there is memory for all that the view keeps. Also called while an entry is paused. Optional. */
    enum replica_view_memory (*view_memory)(void *cut);
    void (*view_end)(void *cut);
    /* The size of the live dataset, in bytes. Optional. */
    uint64_t (*dataset_bytes)(void *ctx);
    /* True if the next entries will shrink the dataset, whatever commands they contain. Optional. */
    bool (*is_shrinking)(void *ctx);
    /* The work of all entries so far, as the bytes of an ordinary log that take as long to replay. Optional. */
    uint64_t (*replay_bytes)(void *ctx);

    /* Begin to load a stream of at most `stream_bytes`, and leave the live dataset alone. Gives a handle, which
     * load_install or load_abort takes, or NULL if out of memory. */
    void *(*load_begin)(void *ctx, uint64_t stream_bytes);
    /* Before the first load_feed, while there is no view: drop the live dataset, so that the load can have its memory.
     * Until some load is installed, the replica asks for nothing but `time_ms`, which stays. Costs microseconds. Loop
     * thread only. */
    void (*load_displace)(void *load);
    /* Like load_displace, but gives the memory to the system, and needs none. Optional; it requires `dataset_bytes`. */
    void (*drop)(void *ctx);
    /* The next three functions touch nothing but the load. Any thread may call them, one at a time. */
    /* Load the next bytes of the stream, in chunks of any size. The first call may take a while: 10 ns for each key.
     * Returns false on an error, which load_error describes. */
    bool (*load_feed)(void *load, const void *data, size_t len);
    /* After the last byte: check that the stream was complete, and that the dataset is what the stream says. If it
     * returns false, load_error says why, and only load_abort may follow. */
    bool (*load_finish)(void *load, struct replica_view *cut);
    /* Returns the number of keys loaded so far, and sets `total` to that of all keys, or to 0 if not known yet. */
    uint64_t (*load_keys)(const void *load, uint64_t *total);

    const char *(*load_error)(const void *load); /* "" if nothing is wrong; valid until load_install or load_abort */
    /* After load_finish: replace the live dataset by the loaded one, which is that of entry `index`. Costs
     * microseconds and can't fail. An open view continues with the old data. Loop thread only. */
    void (*load_install)(void *load, uint64_t index);
    void (*load_abort)(void *load);
};

#define REPLICA_ENTRY_HEAD_BYTES 1024u

/* The state machine. */
struct replica_fsm {
    void *ctx;
    /* Apply the committed command entry `index`. If this node proposed the entry in this term, and its outcome was not
     * reported as unknown, `proposal` is that proposal, and applying ends it. Otherwise `proposal` is NULL.
     *
     * Returns true if the entry is applied, or false if it takes longer. Then `data` is borrowed until the call of
     * replica_apply_finished. Until then the replica asks for nothing but `time_ms` and `digest`, which are those from
     * before the entry. */
    bool (*apply)(void *ctx, uint64_t index, uint64_t term, const void *data, size_t len, struct proposal *proposal);
    /* True if another entry may be applied in this loop iteration. If not, the replica continues in
     * replica_iteration_end. Optional. */
    bool (*may_apply)(void *ctx);
    /* Returns whether this command entry, the next one, may be applied now. Asked again in each iteration. Optional. */
    bool (*is_ready)(void *ctx, const void *data, size_t len);
    /* Describe the record of an entry at which the replica stalls (integrity/stall.h). Needed if there is a `mark`. */
    void (*describe)(const void *data, size_t len, uint32_t record, struct stall_cause *cause);
    /* Optional. Called when a drop has cut the entry just applied, to forget what earlier runs kept of the rest. */
    void (*dropped)(void *ctx);
    /* True while the dataset is being read, so that load_displace and load_install must wait. Called again after each
     * event. Optional. */
    bool (*is_read)(void *ctx);
    /* Cluster time of the last applied entry, milliseconds since 1970. */
    uint64_t (*time_ms)(void *ctx);
    /* Digest of the dataset after the last applied entry. */
    uint64_t (*digest)(void *ctx);
    /* The number of the formula that `digest` follows, from 1; 0 means 1. Nodes of different versions may follow
     * different ones: only digests of the same formula are compared. */
    uint32_t digest_formula;
    /* Called when a command entry has come from the leader: reads of its keys have to wait until it is applied. Not
     * called for entries that were recovered at the start or proposed here; until those are applied, no read is
     * answered from this node's memory. Optional. */
    void (*received)(void *ctx, uint64_t index, const void *data, size_t len);
    /* Returns the cluster time in a command entry, or 0. A new leader continues from the newest time in its log. It
     * may get only the first REPLICA_ENTRY_HEAD_BYTES of the entry. */
    uint64_t (*entry_time_ms)(void *ctx, const void *data, size_t len);
    /* The snapshot functions. If this is NULL, the state machine has no snapshots, and the log is kept for ever. */
    const struct replica_fsm_snapshots *snapshots;
};

/* A linearizable read that waits for confirmation, embedded by its owner. One struct may stand for many reads. */
struct replica_read {
    /* public */
    void *data;
    /* Called with the result, never from inside replica_read_start. On REPLICA_OK, read now: the state machine holds
     * every write acknowledged before the start. On REPLICA_NOT_LEADER, leadership could not be confirmed. */
    void (*cb)(struct replica_read *read, enum replica_status status);
    /* private */
    struct replica_read *next;
    uint64_t start_us;
    uint64_t index;
};

struct replica_server {
    uint64_t id;
    /* The server writes "peer-host:port,client-host:port". Its region may follow, after a space (members/region.h). */
    char address[REPLICA_ADDRESS_MAX + 1];
    bool voter;
};

/* When snapshots are taken (snapshot/schedule.c; Raft thesis, section 5.1.2). Together with the segment size this
 * bounds the log on disk. */
struct replica_snapshot_config {
    /* A snapshot is due once the log since the last one is larger than this and than that snapshot's file. With 0, the
     * log's size does not matter. */
    uint64_t log_bytes;
    uint32_t age_s;       /* a snapshot is also due at this age, if anything was applied since; 0 disables that */
    bool age_grows;       /* that age is longer for a dataset whose snapshots take long */
    uint64_t rate;        /* bytes of data written per second, or 0 for no limit */
    uint64_t ship_rate;   /* bytes of snapshots sent per second, to all nodes together, or 0 for no limit */
    uint64_t keep_bytes;  /* bytes of log kept before a snapshot, for lagging followers */
    uint64_t scrub_rate;  /* bytes of snapshots and log that are read back per second (repair/scrub.h), or 0 for none */
    uint32_t slice_bytes; /* bytes written per loop iteration, default 64 KiB */
};

/* What an empty replica may do in elections (members/founding.h). */
enum replica_founding {
    REPLICA_FOUNDS,  /* it campaigns and votes */
    REPLICA_FOLLOWS, /* it votes only for a candidate that has data */
    REPLICA_ABSTAINS /* it neither campaigns nor votes, since it may have lost entries and votes that others remember */
};

/* How things stand when entries arrive at a follower. */
enum replica_arrival {
    REPLICA_UNCOMMITTED,
    REPLICA_COMMITTED,
    REPLICA_COMMITTED_AHEAD /* and earlier entries, or large ones of other groups, are not applied yet */
};

/* Who is about to apply an entry. */
enum replica_applier {
    REPLICA_APPLIES_AS_FOLLOWER,
    REPLICA_APPLIES_AS_LEADER,
    REPLICA_APPLIES_AS_LAST /* a leader that has declined an entry in its term, and has found no successor */
};

/* Flow control that the replicas of one process share (entries/window.h). Starts as zeros. */
struct replica_windows {
    /* public */
    uint64_t bytes;        /* the most that all groups together have in flight to one node; 0: no limit */
    uint64_t memory_bytes; /* of the process: once it grows, a snapshot that was too large is tried again */
    /* False if there is no memory to store so many bytes of entries, or to apply this unchecked one
     * (entries/declined.h). `data` is NULL until the entry has been read from the log. Optional. */
    bool (*can_store)(void *ctx, uint64_t bytes, enum replica_arrival arrival);
    bool (*can_apply)(void *ctx, const void *data, size_t len, enum replica_applier applier);
    /* False if the datasets leave no memory for buffers of so many bytes. If the caller `can_drop` a dataset for them,
     * the answer counts on no memory that is only planned for buffers. Optional. */
    bool (*can_buffer)(void *ctx, uint64_t bytes, bool can_drop);
    /* False if there is no memory to go on loading a snapshot. Optional. */
    bool (*can_load)(void *ctx, bool is_start);
    void *ctx;
    /* private */
    struct replica *first;
    uint64_t tickets;
};

/* Returns the bytes of the large entries that these replicas have stored, and are about to apply. */
uint64_t replica_windows_due_bytes(const struct replica_windows *windows);

struct replica_config {
    uint64_t id;         /* this node's id, which must not be 0 */
    uint8_t cluster[16]; /* cluster uuid; the data directory of another cluster is refused */
    /* With an empty data directory this node starts without a configuration, and waits until a leader adds it. */
    bool join;
    bool is_alone; /* this node has never met another, so damage that needs a peer is refused, and nothing is changed */
    enum replica_founding founding;
    bool bootstraps_implicitly; /* bootstrap needs no operator; recorded with the history id, if this node draws it */
    /* The initial configuration, for an empty data directory: the same on all nodes, in the same order. */
    const struct replica_server *servers;
    unsigned n_servers;
    /* The group's home region, or "" if it has no regions. It applies only to an empty data directory: afterwards the
     * replicated configuration names the home. */
    char home[REGION_NAME_MAX + 1];
    /* The next two values apply only to a group's first configuration. Afterwards the replicated configuration sets
     * them. It also holds rho_ppm, and a node that is started with another rho_ppm refuses to run. */
    uint32_t election_timeout_ms; /* T, 20 to 60000, default 300; a follower without a leader campaigns after T to 2T */
    uint32_t heartbeat_ms;        /* default T/10, at most T/3 */
    /* Largest entry that this node proposes, default 1 MiB, at most REPLICA_ENTRY_BYTES_MAX. From other nodes it takes
     * entries up to that bound, since they may have been started with another value. */
    uint32_t entry_bytes_max;
    uint32_t entry_bytes_extra;   /* rare entries may be this much larger; log segments are not sized for them */
    uint64_t inflight_bytes_max;  /* limit on proposed, unapplied bytes, default 16 MiB; above it, REPLICA_BUSY */
    uint64_t tail_bytes_max;      /* limit on applied entries kept in memory for followers, default 8 MiB */
    uint64_t segment_bytes;       /* size of a file of the log, default 16 MiB */
    uint64_t space_reserve_bytes; /* with less disk space than this, proposals are refused, default 64 MiB */
    uint32_t rho_ppm;             /* bound on the rate error of every node's clock, 1 to 100000, default 10000 (1 %) */
    bool leases_off;              /* the leader confirms every read by ReadIndex */
    bool grants_off;              /* only the leader answers reads from memory */
    struct replica_snapshot_config snapshots;
    bool keeps_leading; /* a leader does not hand over to a better voter (election/handover.h) */
    bool rebuild_off;   /* a node in quarantine waits for its operator (integrity/rebuild.h) */
    /* How much faster than real time the cluster clock may run to catch up. The default is 10000 (1 %). */
    uint32_t clock_slew_ppm;
    /* The highest feature level that this node understands, or 0 for the binary's (members/feature_level.h). */
    uint32_t feature_level_max;
    struct apply_mark *mark;         /* borrowed (integrity/apply_mark.h); if NULL, the replica never stalls */
    struct replica_windows *windows; /* borrowed; optional */
    const struct replica_fsm *fsm;
    /* The CPU time that the calling thread has used. Optional. */
    uint64_t (*cpu_us)(void);
    /* Called when the role, term or leader has changed. Optional. */
    void (*changed)(void *ctx);
    /* Called when the newest configuration in the log has changed; replica_info shows it. Optional. */
    void (*servers_changed)(void *ctx);
    /* Called after each event, so that the owner can retry proposals that had to wait. Optional. */
    void (*progress)(void *ctx);
    /* Called before committed entries are applied, which may take a while. The owner should send the queued frames,
     * since other nodes wait for them. Optional. */
    void (*before_apply)(void *ctx);
    void *ctx;
};

/* Open the data directory, recover the log and start libraft. An empty directory is initialised. On an error `*error`
 * says what is wrong and what to do. The text is valid until the next call. On success the replica runs on env's
 * callbacks.
 *
 * If there is a snapshot, the replica is still loading it when this returns (replica_is_loading). Until then the
 * replica has the role REPLICA_DOWN and takes part in nothing. */
enum replica_status replica_open(struct env *env, const struct replica_config *config, struct replica **replica,
                                 const char **error) __attribute__((warn_unused_result));
/* Stop, and free the replica. Before this returns, open proposals end as unknown and reads as REPLICA_NOT_LEADER,
 * through their callbacks. Close the replica before the env: it stops its timers and detaches its disk requests. */
void replica_close(struct replica *replica);

/* Leader: propose one command entry. `data` is malloc'd, and taken on success only; the caller may read it until
 * the proposal has ended. `proposal` must live until then. */
enum replica_status replica_propose(struct replica *replica, void *data, size_t len, struct proposal *proposal)
    __attribute__((warn_unused_result));

/* Call when the state machine has applied the entry for which replica_fsm.apply returned false. Don't call it from
 * inside a callback of the replica. */
void replica_apply_finished(struct replica *replica);

/* Pause while `is_held` returns true: no further entry is applied, and no snapshot installed. The log continues, and
 * entries wait on disk. `is_held` is called before each entry and at the end of each loop iteration. Pass NULL to never
 * pause. */
void replica_pause_apply(struct replica *replica, bool (*is_held)(void *ctx), void *ctx);
/* While this node leads, notify learners of a commit within milliseconds, before the next entry or heartbeat. */
void replica_announce_commits(struct replica *replica);

/* Leader: true if there is disk space for commands that add data. If not, those are to be refused with
 * REPLICA_NO_SPACE, and only others proposed: the reserve is kept for them. The result dates from the last loop
 * iteration, so this is cheap enough to call for each command. */
bool replica_accepts_growth(const struct replica *replica);
/* Set how much memory is free for entries that are not stored yet, which pile up on a node with a slow disk while the
 * others commit. At first there is no limit. A follower may exceed it by one message, and a leader may have
 * inflight_bytes_max waiting for the disk in any case. */
void replica_set_backlog_memory(struct replica *replica, uint64_t bytes);

/* Leader: confirm leadership for the reads that have arrived by now (ReadIndex, Raft thesis, section 6.4). Reads
 * started in one loop iteration share one round of messages. On anything but REPLICA_OK the callback won't be called.
 */
enum replica_status replica_read_start(struct replica *replica, struct replica_read *read)
    __attribute__((warn_unused_result));
/* Cancel a read whose callback has not been called yet. */
void replica_read_cancel(struct replica *replica, struct replica_read *read);

/* Handle a frame (messages/message.h) from peer `from`, which is borrowed until return. `connection` grows with each
 * new connection to that peer. Returns false if the frame is malformed; the caller then drops the connection. */
bool replica_receive(struct replica *replica, uint64_t from, uint64_t connection, const void *frame, size_t len);
/* Call when the link to a peer has come up or gone down. */
void replica_peer_state(struct replica *replica, uint64_t peer, bool connected);
/* Call when part of a large frame has come from this peer, which shows that it is alive although its heartbeats are
 * queued after that frame. A follower keeps following, and notifies its leader. Leases still need heartbeats. */
void replica_frame_arriving(struct replica *replica, uint64_t peer);
/* Report that this server has lost its log, and begins again as a learner. Call it before any frame of the new copy
 * arrives. If the old copy has confirmed entries to the leader of this term, the leader believes that the server has
 * them. Then only a later leader can bring it up to date, and give it a vote. */
void replica_peer_renewed(struct replica *replica, uint64_t peer);
/* True if the link to this server is up. The server need not be a member. */
bool replica_is_linked(const struct replica *replica, uint64_t peer);

/* Call at the end of a loop iteration, to write what was appended and continue with snapshots. */
void replica_iteration_end(struct replica *replica);

/* Cluster time for the next entry, milliseconds since 1970. Never below that of any entry in the log. */
uint64_t replica_cluster_time(struct replica *replica);
/* Returns the time from which replies count a key's remaining TTL: this node's wall clock if it agrees with cluster
 * time, else cluster time. So a client that sets a deadline by the same clock never sees more time than it gave. */
uint64_t replica_time_left_from(struct replica *replica);

/* True if a linearizable read that has arrived by now may be answered from this node's memory. The leader may do so
 * while its lease holds, a follower while it holds a grant. On true `*received` is the newest entry in the log here: a
 * read of a key that is touched by an entry between replica_applied and `*received` has to wait until that entry is
 * applied. */
bool replica_read_local(struct replica *replica, uint64_t *received);
/* Follower: a reader waits until `index` is applied. Ask the leader to expose it at once, not with the next heartbeat.
 */
void replica_pull(struct replica *replica, uint64_t index);
/* True if this node must refuse all reads: it is in quarantine, or the datasets differ and no majority says which is
 * right, or it has no dataset. */
bool replica_reads_refused(struct replica *replica);
/* True if this node has dropped its dataset to free memory for a snapshot from another node, and has not installed one
 * yet. It logs entries and votes, but applies nothing. */
bool replica_lacks_dataset(const struct replica *replica);
/* Returns the index of a committed entry for which this node has no memory (entries/declined.h), or 0. */
uint64_t replica_declined_index(const struct replica *r);
bool replica_is_quarantined(const struct replica *replica);
/* Turn leases, and the reads of followers from memory, on or off: replica_config.leases_off and grants_off. */
void replica_leases_configure(struct replica *replica, bool leases, bool grants);
/* Minimum time between two rebuilds of a quarantined node from the leader's dataset. */
#define REPLICA_REBUILD_AGAIN_US 3600000000u
/* Enable or disable rebuilds: replica_config.rebuild_off. A node that waits for its operator begins at once. */
void replica_rebuild_configure(struct replica *replica, bool on);
/* Returns an instant, on env's now_us scale, such that every write acknowledged anywhere before it is applied here, or
 * 0 if none is known. This bounds the age of this node's copy. */
uint64_t replica_fresh_us(struct replica *replica);
enum replica_handover_cause {
    HANDOVER_FULL,    /* the leader's disk was full */
    HANDOVER_SLOW,    /* the leader was much slower than another voter, or its disk hung */
    HANDOVER_LINKS,   /* another voter had fewer broken or slow links */
    HANDOVER_SNAPSHOT /* writes waited for the leader's snapshot */
};
/* The leadership transfers that this node started on its own initiative. */
struct replica_handover {
    uint64_t count;   /* the number of such transfers since the start */
    uint64_t to;      /* the target of the last transfer, or 0 if there was none */
    uint64_t time_ms; /* Unix time of the last transfer */
    enum replica_handover_cause cause;
    char why[200]; /* reason for the last transfer, with measurements */
};
const struct replica_handover *replica_last_handover(const struct replica *replica);
/* Set whether a leader transfers leadership to a better voter on its own. */
void replica_handover_configure(struct replica *replica, bool on);
/* Record that the host of member `id` has the leaders of `n` other shards. `shard` is the number of this group's
 * shard. */
void replica_set_host_leaders(struct replica *replica, unsigned shard, uint64_t id, unsigned n);
/* Transfer leadership to `id`, or if that is 0 to the best voter, in the home region if possible. The transfer waits
 * until no read grant is out and nothing is in flight, for at most two election timeouts. Returns REPLICA_OK if it has
 * begun; `changed` reports the outcome. */
enum replica_status replica_transfer(struct replica *replica, uint64_t id) __attribute__((warn_unused_result));
/* The same for a leader that may still be applying the entries of earlier terms. */
enum replica_status replica_transfer_unready(struct replica *replica, uint64_t id) __attribute__((warn_unused_result));
/* Like replica_transfer, for an operator, whose choice the successor respects (election/handover.h). */
enum replica_status replica_transfer_by_operator(struct replica *replica, uint64_t id)
    __attribute__((warn_unused_result));

/* Membership */

enum replica_change_kind {
    REPLICA_ADD_LEARNER, /* add a server that gets the log, and has no vote */
    REPLICA_PROMOTE,     /* give a vote to a learner that has caught up */
    REPLICA_DEMOTE,
    REPLICA_REMOVE,
    REPLICA_READDRESS
};
const char *replica_change_name(enum replica_change_kind kind);
/* Leader of a group with a home: don't promote `id` automatically for the next five seconds. */
void replica_withhold_vote(struct replica *replica, uint64_t id);
/* Leader: change the configuration by one server. `address` is for ADD_LEARNER and READDRESS. Returns REPLICA_OK if the
 * change is proposed; it is done when replica_change_pending() is false again and replica_info() shows it. Otherwise
 * nothing has changed, and `*why` (a static text) says what to do. The leader itself can't be demoted or removed:
 * transfer leadership first. */
enum replica_status replica_change(struct replica *replica, enum replica_change_kind kind, uint64_t id,
                                   const char *address, const char **why) __attribute__((warn_unused_result));
bool replica_change_pending(const struct replica *replica);
/* Leader: set where the group's home is, what it survives (one node, or one region), and whether nodes in other regions
 * may get read grants, for which every write has to wait (members/region.h). `home` is "" for no regions. Returns
 * REPLICA_OK if the change is proposed or in force already; it completes like replica_change. Otherwise `*why`, a
 * static text, says what to do. */
enum replica_status replica_set_home(struct replica *replica, const char *home, bool survives_region,
                                     bool reads_everywhere, const char **why) __attribute__((warn_unused_result));
#define REPLICA_WHY_MAX 160u
/* Leader: change the group's election timeout, which takes two configurations (election/timeouts.h). Returns REPLICA_OK
 * if the first is proposed, or the timeout has this value already; replica_info says when it is in force. Otherwise
 * `why` says what to do. */
enum replica_status replica_set_election_timeout(struct replica *replica, uint32_t timeout_ms,
                                                 char why[REPLICA_WHY_MAX]) __attribute__((warn_unused_result));
/* Leader: raise the cluster's feature level to `level`, or if that is 0 to this node's highest. Returns REPLICA_OK if
 * that is proposed or in force already; it completes like replica_change. Otherwise `why` says what to do. With
 * REPLICA_CONFIG, it names the node that does not understand the level. */
enum replica_status replica_upgrade(struct replica *replica, uint32_t level, char why[REPLICA_WHY_MAX])
    __attribute__((warn_unused_result));
/* Record the feature level that node `id` understands, according to its hello. */
void replica_peer_supports(struct replica *replica, uint64_t id, uint32_t level);
/* The feature level in force for entries that are proposed now: that of the newest committed configuration. Cheap
 * enough to call for each entry. */
uint32_t replica_feature_level(const struct replica *replica);
/* The feature level of the newest configuration in the log, which may not be committed. After a start, only a leader
 * can tell this node whether it is committed. */
uint32_t replica_feature_level_newest(const struct replica *replica);
/* True if the cluster may already be at this level. A node that has just started doesn't know whether its newest
 * configuration is committed. One that joins has no configuration yet. Both learn the level from a leader. */
bool replica_feature_level_may_be(const struct replica *replica, uint32_t level);

/* Report that member `by`, which has proved its identity, says that this node was removed by a committed configuration.
 * Once a majority of the other voters says so, this node neither campaigns, nor votes, nor answers reads. For
 * REPLICA_REMOVED_GRACE_MS more, and as long as their link lasts, replica_leader() still names the leader it knew, so
 * that clients' commands can be passed on. */
void replica_report_removal(struct replica *replica, uint64_t by);
bool replica_is_removed(const struct replica *replica);
#define REPLICA_REMOVED_GRACE_MS 30000u

/* Snapshots */

struct replica_snapshot_info {
    uint64_t index, term; /* the last entry that the snapshot contains; 0 if there is no snapshot */
    uint64_t file_bytes;
    uint64_t time_ms; /* the cluster time of the snapshot's dataset */
};

/* A request for a snapshot, embedded by its owner. */
struct replica_snapshot_request {
    /* public */
    void *data;
    bool is_urgent; /* until it is answered, snapshots ignore the configured rate */
    /* Called with the result, never from inside replica_snapshot_take. On REPLICA_OK, a durable snapshot has at least
     * everything that was applied at the time of the request. On an error nothing has changed. REPLICA_NO_SPACE, _IO
     * and _NO_MEMORY say what failed. REPLICA_BUSY means that entries changed the dataset faster than it was written,
     * or this node is stopping. REPLICA_CORRUPT means that the dataset in memory is damaged. */
    void (*cb)(struct replica_snapshot_request *request, enum replica_status status,
               const struct replica_snapshot_info *info);
    /* private */
    struct replica_snapshot_request *next;
};
/* Request a snapshot. The callback follows only on REPLICA_OK. Returns REPLICA_BUSY while a snapshot is being loaded,
 * REPLICA_CONFIG if the state machine has no snapshots, and REPLICA_DISPUTED in quarantine. */
enum replica_status replica_snapshot_take(struct replica *replica, struct replica_snapshot_request *request)
    __attribute__((warn_unused_result));
/* Cancel a request whose callback was not called yet. The snapshot itself continues. */
void replica_snapshot_cancel(struct replica *replica, struct replica_snapshot_request *request);
/* While `defers` is set, no snapshot begins, and requests wait. */
void replica_snapshots_defer(struct replica *replica, bool defers);
bool replica_snapshot_is_taken(const struct replica *replica); /* true while a snapshot is being taken */
/* Change when snapshots are taken. */
void replica_snapshot_configure(struct replica *replica, const struct replica_snapshot_config *config);

/* Returns the snapshots in the data directory (snapshot/file/snapshot.h), borrowed, or NULL if the state machine has
 * none. Whoever reads a file must pin it while it is open (snapshot_dir_pin). */
struct snapshot_dir *replica_snapshots(struct replica *replica);

struct replica_loading_info {
    bool replaying;              /* true while the log is replayed, false while a snapshot is loaded */
    uint64_t bytes, bytes_total; /* the progress in bytes of entries, or of the snapshot's file */
    uint64_t keys, keys_total;   /* the progress in keys, or 0 while it is unknown */
    uint64_t elapsed_us;
};
/* After a start a node first loads its snapshot. Then it applies the entries that were in its log at the start, as
 * soon as it knows them to be committed; that counts as loading too if there are at least 4 MiB of them. A replica
 * that replays its log takes part in everything, but has old data. */
bool replica_is_loading(const struct replica *replica);
/* True while the replica reads the snapshot that it starts from, if that file has less than 4 MiB. */
bool replica_loads_small_snapshot(const struct replica *replica);
/* The snapshot that a replica starts from. All zeros until its file is open. */
struct replica_restoring {
    uint64_t bytes;     /* about the size of the dataset */
    uint64_t fed_bytes; /* the part that is loaded */
    uint64_t time_ms;   /* its cluster time */
};
/* Returns false, and zeros, if the replica is not loading that snapshot. */
bool replica_restoring(const struct replica *replica, struct replica_restoring *restoring);
/* Pauses or resumes the loading of that snapshot, if there is one. */
void replica_restore_pause(struct replica *replica, bool is_paused);
void replica_loading_info(const struct replica *replica, struct replica_loading_info *info);

/* Information */

struct replica_peer_info {
    uint64_t id;
    bool connected;
    bool voter;
    uint64_t match;         /* leader only: the peer's log matches up to here */
    uint64_t ack_age_us;    /* leader only: the age of the last heartbeat response, UINT64_MAX if none */
    uint64_t applied;       /* the applied index that the peer last reported */
    uint64_t rtt_us;        /* the smoothed round trip time, 0 if unknown */
    uint64_t rtt_min_us;    /* leader only: the recent minimum, 0 if unknown */
    uint64_t grant_left_us; /* leader only: how long the peer may still answer reads from memory */
    bool differs;           /* leader only: the peer's dataset differs from a majority's */
};

struct replica_info {
    enum replica_role role;
    uint64_t id, term, vote, leader; /* `leader` is 0 if unknown */
    /* Indexes of log entries: the newest that is committed, that may be shown to clients (lease/exposure.h), and that
     * is applied; the last one in the log, the last one on disk, and the first one in the log. */
    uint64_t commit, exposed, applied, last, stored, first;
    uint64_t last_term; /* the term of the entry `last`, or 0 if there is none */
    uint64_t log_start; /* first entry that followers can get; `first` may be lower, since whole files are removed */
    const char *local_reads; /* why reads are not answered from memory here (lease/lease.h), or "none" if they are */
    uint64_t local_left_us;  /* how long local reads remain possible without a renewal */
    uint64_t transfers;
    uint64_t handovers;        /* how often a leader gave leadership away by itself: replica_last_handover */
    uint64_t transfer_to;      /* the node to which this leader is transferring leadership, or 0 */
    uint64_t term_start_index; /* index of the first entry of this leader's term, 0 if not leader */
    bool ready;                /* this node leads, and takes proposals */
    uint64_t inflight_bytes, tail_bytes;
    uint64_t wal_overlapped, wal_padding_bytes; /* as in struct wal_stats */
    uint64_t entries_proposed, elections, reads_confirmed, read_rounds, frames_sent, frames_dropped, frames_received;
    uint64_t digest_mismatches;
    uint64_t digest_agreed; /* leader: the newest index at which a majority is known to have this node's dataset */
    uint64_t quarantined;   /* the index at which this node's dataset differed from a majority's, or 0 */
    const char *rebuild;    /* the state of the rebuild (integrity/rebuild.h); "none" outside quarantine */
    uint64_t rebuilds;      /* number of rebuilds since the start */
    uint64_t disputed;      /* leader: the index at which datasets differ without a majority, or 0 */
    uint64_t wal_writes, wal_bytes, wal_last_us, wal_max_us, wal_ewma_us;
    uint64_t wal_segments, wal_disk_bytes;
    bool disk_full; /* the log can't grow by space_reserve_bytes any more, or could not recently */
    struct replica_snapshot_info snapshot; /* the newest snapshot */
    bool snapshot_taking;
    uint64_t snapshot_bytes_written; /* bytes of data written so far to the snapshot being taken */
    uint64_t snapshot_us;            /* how long the last snapshot took, or 0 if none was taken since the start */
    uint64_t snapshot_slice_max_us;  /* longest work for a snapshot in one loop iteration, since the start */
    uint64_t snapshots_taken, snapshots_failed;
    /* Members write snapshots one after the other (snapshot/permit.h). The flag says that a due snapshot waits for a
     * permit. The counters say how often one has waited, and how often one began without a permit, since the start. */
    bool snapshot_put_off;
    uint64_t snapshots_put_off, snapshots_overdue;
    uint64_t log_bytes_since; /* the bytes of log applied since the newest snapshot */
    /* Snapshots from node to node. */
    unsigned snapshot_sends;       /* the number of peers that get a snapshot, or catch up after one */
    const char *snapshot_fetch;    /* the state of the snapshot that this node fetches, or "none" */
    uint64_t snapshot_fetch_index; /* index of the snapshot being fetched */
    uint64_t snapshot_fetch_bytes, snapshot_fetch_total; /* bytes of that file received, and its size */
    uint64_t snapshot_installs, snapshot_resumed;        /* installs, and resumed fetches, since the start */
    bool snapshot_is_too_large; /* the last one from another node did not fit into memory, and is still needed */
    uint64_t snapshot_bytes_sent, snapshot_bytes_received;
    uint64_t snapshot_bytes_again; /* bytes received but discarded, as duplicates or out of order */
    uint64_t snapshot_install_us;  /* how long the last installation kept the loop busy */
    uint64_t starts;
    uint32_t feature_level;            /* of the newest configuration in the log */
    uint32_t feature_level_max;        /* the highest level that this node supports */
    uint64_t next_id;                  /* lowest id that no server has ever had */
    uint64_t configuration_index;      /* log index of the configuration in `servers` */
    bool configuration_committed;      /* this node knows that configuration to be committed */
    struct placement placement;        /* home region, and what the group survives */
    uint32_t election_timeout_ms;      /* the current timeout, which during a change is the former one */
    uint32_t election_timeout_next_ms; /* the target of a change, or else the current timeout */
    uint32_t heartbeat_ms;
    /* The leader of a group with a home reports "reached" if the voters match `placement` and it is at home, or else
     * the next step: "promote", "demote" or "transfer". Other nodes report "". */
    const char *move;
    const char *move_waits; /* why the step has to wait, or "" if it need not */
    unsigned n_servers;
    struct replica_server servers[REPLICA_SERVERS_MAX];
    struct replica_peer_info peers[REPLICA_SERVERS_MAX]; /* one for each of `servers`, in the same order */
};
void replica_info(struct replica *replica, struct replica_info *info);
/* Returns the member with this id, or NULL if there is none. */
static inline const struct replica_server *replica_info_find(const struct replica_info *info, uint64_t id)
{
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (info->servers[i].id == id) {
            return &info->servers[i];
        }
    }
    return NULL;
}
/* How long the longest write to the log has taken since the last call of this function, in microseconds. */
uint64_t replica_take_longest_write_us(struct replica *replica);
bool replica_is_leader(const struct replica *replica);  /* true if this node leads, and takes proposals */
uint64_t replica_leader(const struct replica *replica); /* returns 0 if no leader is known */
uint64_t replica_term(const struct replica *replica);
/* The group's election timeout; while it is being changed, the longer of both values. */
uint32_t replica_election_timeout_ms(const struct replica *replica);
bool replica_is_voter(const struct replica *replica);     /* true if its newest configuration says so */
bool replica_apply_is_due(const struct replica *replica); /* true if an entry can be applied now */
uint64_t replica_applied(const struct replica *replica);
/* The newest entry that this node knows to be committed. */
uint64_t replica_committed(const struct replica *replica);
/* The newest entry that is on disk here. */
uint64_t replica_stored(const struct replica *replica);
/* The random id of this data directory (wal/slots.h), by which other nodes detect that a node has lost its data. */
uint64_t replica_incarnation(const struct replica *replica);
uint32_t replica_copy(const struct replica *replica); /* number of this copy of the group (wal/slots.h) */

#endif
