/* Executes commands of sessions on keys, on whichever node leads. Owns the commands that are not in the log yet, the
 * reads that wait for confirmation, and the commands that travel between nodes. Sessions use request.h. This header is
 * for the owner of the executor, who connects it with the replica and with other nodes. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_EXECUTOR_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_EXECUTOR_H

#include "cmd/lockstepd/executor/request.h"
#include "consensus/replica.h"
#include "store/eviction.h"

struct store_script_node;

/* Where a key belongs, as far as a node with several groups knows. */
enum executor_place {
    EXECUTOR_ELSEWHERE, /* in another group */
    EXECUTOR_HERE,
    EXECUTOR_NOWHERE /* in a group that the node does not have */
};

/* This node's rules of a user, beside those of another node. */
enum executor_rules {
    EXECUTOR_RULES_SAME,
    EXECUTOR_RULES_NEWER,
    EXECUTOR_RULES_UNSURE /* they may be older */
};

struct account;

/* Options that a group passes on to its executor as a whole, at the start and with executor_configure. */
struct executor_settings {
    bool waits_long;              /* requests wait for a leader for at least 30 election timeouts */
    bool compresses;              /* compress the strings in new entries (store_entry_compress) */
    uint32_t cross_script_ms_max; /* time limit of a script that uses other shards; 0: the limit of all scripts */
};

struct executor_config {
    struct env *env;
    struct store *store;
    struct account *account;  /* borrowed; NULL: memory is never short */
    uint64_t id;              /* of this node */
    uint32_t batch_bytes_max; /* a log entry takes no further command above this size */
    uint32_t entry_bytes_max; /* the largest log entry: a single big command */
    /* Commands that wait to be proposed: above half of it the executor is congested, above all of it writes are
     * parked. Commands that another node has: congested above an eighth. */
    uint64_t queue_bytes_max;
    struct executor_settings settings;
    /* For so long requests wait for a leader, and forwarded ones for their replies. */
    uint32_t forward_timeout_ms;
    uint32_t election_timeout_ms;
    /* Replies that wait for the link to one other node; a single frame always may. Above it, or if the account refuses
     * them, replies are lost, and that node is told so. 0: only the account limits them. */
    uint64_t replies_bytes_max;
    /* Bytes sent to a node that the network has not taken yet. NULL: always none. */
    uint64_t (*link_bytes)(void *ctx, uint64_t peer);
    void (*relieved)(void *ctx); /* there is room again after executor_congested */
    /* If this is EXECUTOR_HERE, and this group's own prefixes say that the key is elsewhere (store/prefixes.h), the
     * prefix was given to this group, which will open it soon. NULL: the node has one group. */
    enum executor_place (*find_key)(void *ctx, struct iovec key);
    const struct store_script_node *script_node; /* borrowed; NULL: scripts reach only the store */
    struct meter *meter;                         /* borrowed; NULL: nobody counts and times commands */
    /* May the user of a request (exec_session.user) call this command from a script? NULL, or the text of the
     * error. The member is NULL where users have no rules. */
    const char *(*check_user)(void *ctx, uint64_t user, const struct iovec *argv, unsigned argc);
    /* Compare this node's rules of a user with those that the mark is of (struct exec_user). Another node has sent the
     * mark at `since_us` or before. NULL: they are always the same. */
    enum executor_rules (*compare_user)(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us);
    void *ctx;
};

struct executor_stats {
    uint64_t commands; /* of clients, that ended */
    uint64_t batches, batched_commands, batch_commands_last, batch_commands_max;
    double batch_commands_ewma;
    /* Reads from this node's own memory: answered at once, after waiting for an entry, in session mode, in stale mode,
     * and refused because the copy was too old. */
    uint64_t reads_local, reads_waited, reads_session, reads_stale, reads_too_stale;
    uint64_t reads_diverted;                /* forwarded, because that is quicker than waiting for an entry */
    uint64_t reads_confirmed;               /* by a round of echoes */
    uint64_t reads_riding;                  /* executed together with a log entry */
    uint64_t early_trials, early_conflicts; /* writes/early.h */
    uint64_t forwarded_out, forwarded_in;
    uint64_t writes_retried;    /* lost with a leader or a link before they were executed, and routed again */
    uint64_t unknown, tryagain; /* errors that a client was told */
    /* Of the coordinator of transactions across shards: committed batches, their requests, aborted batches, and round
     * trips to participants. */
    uint64_t cross_batches, cross_requests, cross_aborts, cross_round_trips;
    uint64_t cross_script_us; /* run time of its long scripts, during which other writes wait */
    uint64_t request_bytes;   /* now: of requests that wait for the log, are parked, or were forwarded */
    uint64_t reply_bytes;     /* now: of replies that are queued or kept for other nodes */
};

/* NULL: out of memory. */
struct executor *executor_new(const struct executor_config *config);
/* The replica starts after the executor, because the executor is part of its state machine. */
void executor_attach(struct executor *executor, struct replica *replica);
/* After executor_stop, and after the replica was closed. */
void executor_free(struct executor *executor);

/* --- Events ------------------------------------------------------------------------------------------------------- */

/* A committed entry; replica_fsm.apply. False: it is not applied yet. */
bool executor_apply(struct executor *executor, uint64_t index, const void *data, size_t len, struct proposal *proposal);
/* False while an early trial pauses; for replica_fsm.may_apply. */
bool executor_may_apply(const struct executor *executor);
/* Is an entry half applied, or a read half done? Then the content must stay where it is. */
bool executor_uses_store(const struct executor *executor);
/* The index of the entry that is being applied, or is half applied. 0: there is none. */
uint64_t executor_applying(const struct executor *executor);
/* An entry from another leader, not committed yet; replica_fsm.received. */
void executor_received(struct executor *executor, uint64_t index, const void *data, size_t len);
/* A snapshot up to `index` took the place of the store's content. */
void executor_installed(struct executor *executor, uint64_t index);
/* This node's role, its term or the leader changed. */
void executor_changed(struct executor *executor);
/* A frame of EXECUTOR_CHANNEL from another node. False: the frame is malformed. */
bool executor_receive(struct executor *executor, uint64_t from, const void *frame, size_t len);
/* The link to a node came up or went down. */
void executor_peer_state(struct executor *executor, uint64_t peer, bool connected);
/* Part of a large frame has come from this node. Requests, or replies to them, may wait behind it. */
void executor_frame_arriving(struct executor *executor, uint64_t peer);

/* Does this node get commands executed? It leads, or has a link to the leader. */
bool executor_has_leader(const struct executor *executor);
/* It does not, but requests still wait for a leader instead of getting an error. */
bool executor_awaits_leader(const struct executor *executor);
/* For how long it has known none; 0: it knows one. */
uint64_t executor_leaderless_us(const struct executor *executor);

/* Call these two at the end of each loop turn, before and after replica_turn_end: first the executor proposes what was
 * submitted, then it sends the replies to reads that the replica has confirmed. */
void executor_turn_end(struct executor *executor);
void executor_flush(struct executor *executor);

/* Go on with entries and reads that take long, for some milliseconds. Call it after everything else in a loop turn,
 * when frames have been sent. */
void executor_work(struct executor *executor);
/* Clients or links have taken bytes. If requests wait for that room, the loop turns again. */
void executor_check_room(struct executor *executor);
/* For how long the store may take in one loop turn before its work pauses; 0: 5 ms. */
void executor_set_turn_us(struct executor *executor, uint64_t turn_us);
/* There is more to do: the loop must not sleep after this turn. */
void executor_turn_again(struct executor *executor);
/* Let the loop turn at this time, or earlier. Holds for one wake-up: ask again in each loop iteration. */
void executor_turn_at(struct executor *executor, uint64_t at_us);

/* --- Commands of the node itself ---------------------------------------------------------------------------------- */

/* What becomes of such a command if this node does not lead, or leads no longer when the command could be proposed. */
enum executor_if_moved {
    EXECUTOR_DROP,  /* nothing: it was the leader's own business, such as an eviction */
    EXECUTOR_FOLLOW /* the leader executes it, as it does a client's */
};
/* Submit a command of the store for which nobody waits. It takes its place among the commands of clients. False: this
 * node is stopping, or out of memory. */
bool executor_command(struct executor *executor, const struct iovec *argv, unsigned argc,
                      enum executor_if_moved if_moved);

/* The reply to a change of prefixes: a revision, OK or an error. Borrowed until return. */
struct reply_element;
typedef void executor_prefix_cb(void *ctx, const struct reply_element *reply);
/* Change the prefixes of this group (store/prefixes.h). Only the leader does it. While the change is on its way,
 * requests of clients wait. False: this node is stopping, or out of memory. */
bool executor_change_prefixes(struct executor *executor, const struct iovec *argv, unsigned argc,
                              executor_prefix_cb *done, void *ctx);
/* The same for the receipts that go with a prefix (store_prefix_receipts). They change no prefix, so nobody waits. */
bool executor_take_receipts(struct executor *executor, const struct iovec *argv, unsigned argc,
                            executor_prefix_cb *done, void *ctx);
/* The same for any command of the store. `reply` is the first element of its reply. Clients wait only if the command
 * changes the state of slots (store/slots.h). If this node does not lead, the reply is an error. */
bool executor_call(struct executor *executor, const struct iovec *argv, unsigned argc, executor_prefix_cb *done,
                   void *ctx);

/* --- Merge groups ------------------------------------------------------------------------------------------------- */

/* While this node leads, clients and evictions wait until the store has this origin (store/merge.h). */
void executor_await_origin(struct executor *executor, uint32_t origin);
/* Is this a good time for commands of the merger? Scripts run only when the merges before them are applied. So while
 * scripts wait for the entries in flight, merges wait too: both then go into one entry. */
bool executor_takes_merges(const struct executor *executor);

/* --- Shards ------------------------------------------------------------------------------------------------------- */

/* The node knows other owners of slots: requests that wait are judged again. From now on requests are added to `load`,
 * which has a number for each slot, and is borrowed until the next call. NULL: they are not. */
void executor_follow_shards(struct executor *executor, uint32_t *load);
/* While this node leads, hold new writes of clients to these slots (copied). NULL: let them go on. */
struct slot_set;
void executor_slow_slots(struct executor *executor, const struct slot_set *slots);

/* Propose no entry for so long from now, or with 0 no longer. Commands wait in their batches. */
void executor_hold_writes(struct executor *executor, uint32_t ms);

/* --- Stopping ----------------------------------------------------------------------------------------------------- */

/* Refuse new requests as not executed; earlier ones go on. */
void executor_drain(struct executor *executor);
bool executor_is_draining(const struct executor *executor);
/* The same, for good: this group was lost, and a new one has taken its place. */
void executor_retire(struct executor *executor);
/* Requests that have not ended, also those of other nodes. */
uint64_t executor_outstanding(const struct executor *executor);
/* End all requests with an error. Those that the replica has, and those behind them, end when the replica is closed or
 * in executor_free. */
void executor_stop(struct executor *executor);

/* --- Settings and figures ----------------------------------------------------------------------------------------- */

/* `bytes` 0: no limit. admission/admission.h says what may pass it by `grace_bytes`. */
void executor_set_maxmemory(struct executor *executor, uint64_t bytes, uint64_t grace_bytes, enum store_policy policy);
/* In a merge group with a limit: writes that may add data wait while the data is above `bytes`. 0: they don't. */
void executor_pause_above(struct executor *executor, uint64_t bytes);
void executor_configure(struct executor *executor, const struct executor_settings *settings);
void executor_set_batch_bytes(struct executor *executor, uint32_t bytes); /* executor_config.batch_bytes_max */
/* The group's election timeout, by which requests wait for a leader and for answers. Also forward_timeout_ms. */
void executor_set_timeouts(struct executor *executor, uint32_t election_timeout_ms, uint32_t forward_timeout_ms);
void executor_stats(const struct executor *executor, struct executor_stats *stats);
void executor_stats_reset(struct executor *executor);

/* The first byte of frames between executors. */
#define EXECUTOR_CHANNEL 2u

#endif
