/* Executes commands of sessions on keys, on whichever node leads. Owns the commands that are not in the log yet, the
 * reads that wait for confirmation, and the commands that travel between nodes. Sessions use request.h. This header is
 * for the owner of the executor, who connects it with the replica and with other nodes. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_EXECUTOR_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_EXECUTOR_H

#include "cmd/lockstepd/executor/request.h"
#include "consensus/replica.h"
#include "store/database_rules.h"
#include "store/eviction.h"

struct store_script_node;

/* Where a key belongs, as far as a node with several groups knows. */
enum executor_key_location {
    EXECUTOR_ELSEWHERE, /* in another group */
    EXECUTOR_HERE,
    EXECUTOR_NOWHERE /* in a group that the node does not have */
};

/* How this node's ACL rules for a user compare with those of another node. */
enum executor_rules {
    EXECUTOR_RULES_SAME,
    EXECUTOR_RULES_NEWER,
    EXECUTOR_RULES_UNSURE /* this node's rules may be older */
};

struct account;
struct store_tier_config;

/* Options that a group passes on to its executor as a whole, at the start and with executor_configure. */
struct executor_settings {
    bool waits_long;              /* requests wait for a leader for at least 30 election timeouts */
    bool compresses;              /* compress the strings in new entries (store_entry_compress) */
    uint32_t cross_script_ms_max; /* time limit of a script that uses other shards; 0: the limit of all scripts */
    struct store_database_rules databases;
};

struct executor_config {
    struct env *env;
    struct store *store;
    struct account *account;              /* borrowed; if NULL, memory is never short */
    const struct store_tier_config *tier; /* the tiering of the store, which must have no keys yet; NULL turns it off */
    uint64_t id;                          /* this node's id */
    uint32_t batch_bytes_max;             /* a log entry takes no further command above this size */
    uint32_t entry_bytes_max;             /* limit on a log entry, which only a single big command can reach */
    /* Limit on commands that wait to be proposed, and the sum of the users' budgets (fairness/budget.h). */
    uint64_t queue_bytes_max;
    struct executor_settings settings;
    /* How long requests wait for a leader, and forwarded requests for their replies. */
    uint32_t forward_timeout_ms;
    uint32_t election_timeout_ms;
    /* Limit on the replies queued for one other node; a single frame is always allowed. Above the limit, or if the
     * memory account refuses them, replies are dropped and that node is notified. 0: only the account limits them. */
    uint64_t replies_bytes_max;
    /* Returns the bytes sent to a node that the network has not taken yet. If this is NULL, they count as 0. */
    uint64_t (*link_bytes)(void *ctx, uint64_t peer);
    /* Returns the CPU time of the calling thread. If this is NULL, costs are measured by the wall clock. */
    uint64_t (*cpu_us)(void);
    /* Finds a key's group. If it returns EXECUTOR_HERE while this group's own prefixes disagree (store/prefixes.h), the
     * prefix is migrating to this group, which will open it soon. The member is NULL if the node has one group. */
    enum executor_key_location (*find_key)(void *ctx, struct iovec key);
    const struct store_script_node *script_node; /* borrowed; if NULL, scripts reach only the store */
    struct meter *meter;                         /* borrowed; if NULL, commands are neither counted nor timed */
    /* Checks that a request's user (exec_session.user) may call this command from a script. Returns NULL or an error
     * text. The member is NULL where users have no ACL rules. */
    const char *(*check_user)(void *ctx, uint64_t user, const struct store_queued *call);
    /* Compares this node's ACL rules for a user with the version `mark` (struct exec_user), which another node sent at
     * or before `since_us`. If the member is NULL, the rules are always the same. */
    enum executor_rules (*compare_user)(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us);
    void *ctx;
};

struct executor_stats {
    uint64_t commands; /* commands of clients that have ended */
    uint64_t batches, batched_commands, batch_commands_last, batch_commands_max;
    double batch_commands_ewma;
    /* Reads from this node's own memory: answered at once, after waiting for an entry, in session mode, in stale mode,
     * and refused because the copy was too old. */
    uint64_t reads_local, reads_waited, reads_session, reads_stale, reads_too_stale;
    uint64_t reads_diverted;  /* reads that were forwarded, because that is quicker than waiting for an entry */
    uint64_t reads_confirmed; /* reads that a round of heartbeats has confirmed */
    uint64_t reads_riding;    /* piggybacked reads, which are executed with a log entry */
    uint64_t early_trials, early_conflicts; /* pipelined speculations, and their conflicts (writes/pipelining.h) */
    uint64_t measured, overruns;            /* runs of measured writes; entries that added more than was admitted */
    uint64_t forwarded_out, forwarded_in;
    uint64_t writes_retried;    /* writes that were lost unexecuted with a leader or a link, and routed again */
    uint64_t unknown, tryagain; /* -UNKNOWN and -TRYAGAIN replies to clients */
    /* As the coordinator of transactions across shards, a node counts committed batches, their requests, aborted
     * batches, and round trips to participants. */
    uint64_t cross_batches, cross_requests, cross_aborts, cross_round_trips;
    uint64_t cross_script_us; /* run time of long cross-shard scripts, during which other writes wait */
    uint64_t request_bytes;   /* gauge: requests that wait, for the log or for anything else */
    uint64_t reply_bytes;     /* gauge: replies that are queued for other nodes */
    uint64_t outcome_bytes;   /* gauge: replies that are kept in case a tunnel is lost */
};

/* The executor tracks at most this many users. It forgets those that have not written for the longest time. */
#define EXECUTOR_USERS_MAX 256u

/* How much of this node's time one user's writes have used while the node was the leader. */
struct executor_usage {
    uint64_t user;      /* exec_user.id, or 0 for `default` while it has no stored rules; later it has a second row */
    uint64_t work_ns;   /* estimated CPU time */
    uint64_t waited_ns; /* how long the writes have waited in the fair queue, or for other users' work */
    bool delays_others; /* in 3 of the last 10 seconds, a write of another user has waited 10 ms for this one */
};

/* Returns a new executor, or NULL if memory runs out. */
struct executor *executor_new(const struct executor_config *config);
/* The replica starts after the executor, because the executor is part of its state machine. */
void executor_attach(struct executor *executor, struct replica *replica);
/* Call after executor_stop, and after the replica was closed. */
void executor_free(struct executor *executor);

/* --- Events ------------------------------------------------------------------------------------------------------- */

/* Applies a committed entry (replica_fsm.apply). Returns false if it has paused or not begun, and finishes later. */
bool executor_apply(struct executor *executor, uint64_t index, const void *data, size_t len, struct proposal *proposal);
/* Implements replica_fsm.may_apply: returns true unless a pipelined speculation is paused. */
bool executor_may_apply(const struct executor *executor);
/* Returns true unless the next entry must wait for the scratch disk, to read cold values or to spill memory. */
bool executor_entry_is_ready(struct executor *executor, const void *data, size_t len);
/* True if calling executor_entry_is_ready again is pointless until the scratch disk has finished a request. */
bool executor_awaits_disk(const struct executor *executor);
/* True while an entry is half applied or a read is paused. The dataset must not be moved or replaced meanwhile. */
bool executor_uses_store(const struct executor *executor);
/* Returns the index of the entry that is being applied or is half applied, or 0 if there is none. */
uint64_t executor_applying(const struct executor *executor);
/* Call when an uncommitted entry has arrived from the leader (replica_fsm.received). */
void executor_received(struct executor *executor, uint64_t index, const void *data, size_t len);
/* Call after a snapshot up to `index` has replaced the dataset. */
void executor_installed(struct executor *executor, uint64_t index);
/* Call after this node's role, its term or the leader has changed. */
void executor_changed(struct executor *executor);
/* Handles a frame of EXECUTOR_CHANNEL from another node. Returns false if the frame is malformed. */
bool executor_receive(struct executor *executor, uint64_t from, const void *frame, size_t len);
/* Call when the link to a node has come up or gone down. */
void executor_peer_state(struct executor *executor, uint64_t peer, bool connected);
/* Call when part of a large frame has arrived from `peer`: it may be delaying requests or replies. */
void executor_frame_arriving(struct executor *executor, uint64_t peer);

/* True if this node leads, or has a link to the leader. */
bool executor_has_leader(const struct executor *executor);
/* True if there is no reachable leader, but requests still wait for one instead of failing. */
bool executor_awaits_leader(const struct executor *executor);
/* How long this node has been without a leader; 0 if it has one. */
uint64_t executor_leaderless_us(const struct executor *executor);

/* Call these two at the end of each loop iteration, before and after replica_iteration_end: first the executor proposes
 * what was submitted, then it sends the replies to reads that the replica has confirmed. The options of the dataset
 * must be in force by then. */
void executor_iteration_end(struct executor *executor);
void executor_flush(struct executor *executor);

/* Resume paused entries and reads for a few milliseconds. Call it last in a loop iteration, after frames were sent. */
void executor_work(struct executor *executor);
/* Call when output buffers of clients or links have drained. Schedules a loop iteration if requests waited for that. */
void executor_check_buffers(struct executor *executor);
/* Sets how long the store may work in one loop iteration before it pauses. 0 selects the default of 5 ms. */
void executor_set_time_slice_us(struct executor *executor, uint64_t turn_us);
/* Schedule another loop iteration at once: the event loop must not sleep after this one. */
void executor_schedule(struct executor *executor);
/* Wake the event loop at or before `at_us`. This is valid for one wake-up, so ask again in each loop iteration. */
void executor_schedule_at(struct executor *executor, uint64_t at_us);

/* --- Commands of the node itself ---------------------------------------------------------------------------------- */

/* What happens to a command of the node itself if this node is not the leader when the command could be proposed. */
enum executor_if_moved {
    EXECUTOR_DROP,  /* it is dropped: only a leader issues it, as with an eviction */
    EXECUTOR_FOLLOW /* it is forwarded to the leader, like a client's command */
};
/* Submits a store command whose reply is not needed. It is queued in order with the commands of clients. Returns false
 * if this node is stopping or memory runs out. */
bool executor_command(struct executor *executor, const struct iovec *argv, unsigned argc,
                      enum executor_if_moved if_moved);

/* Receives the reply to a change of prefixes: a revision, OK or an error. The reply is borrowed until return. */
struct reply_element;
typedef void executor_prefix_cb(void *ctx, const struct reply_element *reply);
/* Changes the prefixes of this group (store/prefixes.h). Only the leader does it. While the change is in flight,
 * requests of clients wait. Returns false if this node is stopping or memory runs out. */
bool executor_change_prefixes(struct executor *executor, const struct iovec *argv, unsigned argc,
                              executor_prefix_cb *done, void *ctx);
/* Like executor_change_prefixes, for any store command. `reply` is the first element of its reply. Clients wait only if
 * the command changes the state of slots (store/slots.h). If this node does not lead, the reply is an error. */
bool executor_call(struct executor *executor, const struct iovec *argv, unsigned argc, executor_prefix_cb *done,
                   void *ctx);

/* --- Merge groups ------------------------------------------------------------------------------------------------- */

/* While this node leads, clients and evictions wait until the store has this origin (store/merge.h). */
void executor_await_origin(struct executor *executor, uint32_t origin);
/* True if the merger may submit commands now. Scripts run only after the merges before them are applied. So while
 * scripts wait for in-flight entries, merges wait too, and both then go into one entry. */
bool executor_accepts_merges(const struct executor *executor);

/* --- Shards ------------------------------------------------------------------------------------------------------- */

/* Call when owners of slots have changed: parked requests are checked again. From now on requests are counted in
 * `load`, unless it is NULL. It has a counter for each slot, and is borrowed until the next call. */
void executor_follow_shards(struct executor *executor, uint32_t *load);
/* While this node leads, defers clients' new writes to these slots. The set is copied. Pass NULL to resume. */
struct slot_set;
void executor_slow_slots(struct executor *executor, const struct slot_set *slots);

/* Pause proposals for `ms` from now; 0 ends the pause. Commands wait in their batches. */
void executor_pause_writes(struct executor *executor, uint32_t ms);

/* --- Stopping ----------------------------------------------------------------------------------------------------- */

/* Refuse new requests as not executed; earlier ones go on. */
void executor_drain(struct executor *executor);
bool executor_is_draining(const struct executor *executor);
/* Like executor_drain, but permanent: this group was lost, and a new one has replaced it. */
void executor_retire(struct executor *executor);
/* Returns the number of requests that have not ended, including those of other nodes. */
uint64_t executor_outstanding(const struct executor *executor);
/* End all requests with an error. Proposed requests, and those queued after them, end when the replica is closed or
 * in executor_free. */
void executor_stop(struct executor *executor);

/* --- Settings and metrics ----------------------------------------------------------------------------------------- */

/* Sets the memory limit; 0 means none. admission/admission.h says which writes may exceed it by `grace_bytes`. */
void executor_set_maxmemory(struct executor *executor, uint64_t bytes, uint64_t grace_bytes, enum store_policy policy);
/* What fits into all voters' memory, as store_resident_memory counts it: permanently, and while a command runs. */
struct executor_capacity {
    uint64_t resident_bytes, peak_bytes; /* 0: no limit */
    bool is_tiered;
    uint64_t cold_bytes; /* by how much further spillable data can raise maxmemory */
    /* The group's part of the memory for bursts of eviction: for its requests, and for the data by which it lags. 0: no
     * limit. */
    uint64_t burst_bytes;
};
void executor_set_capacity(struct executor *executor, const struct executor_capacity *capacity);
/* Returns about the size of the large writes that the group has checked and accepted, and not applied yet. */
uint64_t executor_flying_bytes(const struct executor *executor);
/* Returns the size of the largest write for which keys are being evicted, or have just been, or 0. */
uint64_t executor_awaited_bytes(const struct executor *executor);
/* These return the dataset's store_resident_memory now, and about what it will be when all accepted writes are applied.
 */
uint64_t executor_resident_bytes(const struct executor *executor);
uint64_t executor_expected_bytes(const struct executor *executor);
/* Writes wait if they would take executor_expected_bytes above `bytes`, unless that is 0. With `takes_back`, so do
 * those that are admitted and not proposed yet. */
void executor_set_allowance(struct executor *executor, uint64_t bytes, bool takes_back);
/* Returns the allowance that a write waits for, or has got and not used yet; 0: there is no such write. */
uint64_t executor_wanted_bytes(const struct executor *executor);
/* In a merge group with a limit, writes that may add data wait while the data is above `bytes`, unless that is 0. */
void executor_pause_above(struct executor *executor, uint64_t bytes);
void executor_configure(struct executor *executor, const struct executor_settings *settings);
void executor_set_batch_bytes(struct executor *executor, uint32_t bytes); /* executor_config.batch_bytes_max */
/* Set forward_timeout_ms, and the group's election timeout, from which the timeouts of requests are derived. */
void executor_set_timeouts(struct executor *executor, uint32_t election_timeout_ms, uint32_t forward_timeout_ms);
void executor_stats(const struct executor *executor, struct executor_stats *stats);
/* Gets the usage of user number `i`, counted from 0. Returns false if there are no more users. */
bool executor_usage(const struct executor *executor, unsigned i, struct executor_usage *usage);
void executor_stats_reset(struct executor *executor);

#endif
