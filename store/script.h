/* Scripts of clients: EVAL, SCRIPT and the like. A script runs once, on the leader, before it is logged. The log gets
 * its effects: a transaction of the commands that have changed something. So no replica depends on the interpreter, and
 * a script that never ends stops nobody but its leader's writes.
 *
 * The requests of a log entry run one after the other in a *speculation* (speculative execution): on an overlay of the
 * store, as it will be at the time of the entry. The speculation yields the entry that is to be logged, and the replies
 * of the scripts. The store must not change until the speculation has ended. The store has applied all earlier entries,
 * unless the speculation is *pipelined* (`is_early`): then a request that may depend on the missing entries is
 * *postponed*. Knows nothing of Raft. Loop thread only. */
#ifndef LOCKSTEP_STORE_SCRIPT_H
#define LOCKSTEP_STORE_SCRIPT_H

#include "store/growth.h"
#include "store/reply_record.h"
#include "store/store.h"

/* Only nodes send this command. Its arguments are pairs such as `EVALSHA sha`, `EVAL text` and `FCALL name`. It replies
 * 0 if all have the flag no-writes, else 1. */
#define SCRIPT_WRITES_COMMAND "lockstep.writes"

/* The error for a request whose reply this node can't hold. */
#define STORE_REPLY_NO_MEMORY "TRYAGAIN out of memory: not executed"

struct store_interpreters;
struct store_scripts;

/* The request whose scripts are running. */
struct store_script_caller {
    const struct store_request *request;
    unsigned note; /* the node's own state between calls; 0 at first */
};

/* A command that a script calls. All pointers are borrowed. */
struct store_script_call {
    const struct iovec *argv;
    unsigned argc;
    unsigned database;
    int proto;                          /* the RESP version in which the script wants the reply: 2 or 3 */
    struct store_script_caller *caller; /* NULL: the script has run on another node */
};

enum { SCRIPT_CALL_COUNTS = 1u << 0, SCRIPT_CALL_FAILED = 1u << 1, SCRIPT_CALL_SHOWS = 1u << 2 };

/* Callbacks through which scripts use the node on which they run. */
struct store_script_node {
    /* Looks up a command or subcommand that the node implements, rather than the store; NULL if unknown. */
    const struct store_command *(*find)(void *ctx, const struct iovec *argv, unsigned argc, bool *is_allowed);
    /* Called for each command that is executed. If `reply` is empty, it is a command of the node, which answers it now.
     * Otherwise the node may replace the reply. */
    void (*called)(void *ctx, const struct store_script_call *call, struct reply_record *reply);
    /* Counts the call, or shows it to MONITOR clients, according to the SCRIPT_CALL_* bits of `how`. */
    void (*observe)(void *ctx, const struct store_script_call *call, unsigned how);
    bool (*is_monitored)(void *ctx);
    /* True if the user with this id is a tenant (store/tenants.h). Optional. */
    bool (*is_tenant)(void *ctx, uint64_t user);
    void *ctx;
};

struct store_script_host {
    /* Called about every 0.1 ms while a script runs. The host may switch stacks, and do other work that doesn't change
     * the store. Returns NULL to continue, or an error reply, which aborts the script and discards its effects. */
    const char *(*ask)(void *ctx);
    /* Called before `bytes` are allocated at once. Returns as `ask`, and does not switch stacks. Optional. */
    const char *(*reserve)(void *ctx, size_t bytes);
    /* The interpreters with which this engine's shares a limit. Borrowed; optional. */
    struct store_interpreters *interpreters;
    const struct store_script_node *node; /* borrowed; optional */
    /* Makes the ACL check for a command that the script calls. Returns NULL, or the text of the error. Optional. */
    const char *(*check_user)(void *ctx, const struct store_queued *call);
    /* Returns the id of the running request's user if that is a tenant (store/tenants.h), and otherwise 0. Optional. */
    uint64_t (*tenant)(void *ctx);
    /* Called just before a script executes a command. Optional. */
    void (*calls)(void *ctx, const struct store_command *command);
    /* Called after a script has executed a command. Optional, and only called if there is a `node`. */
    void (*called)(void *ctx, const struct store_script_call *call, bool failed);
    /* Called when a ledger has more due expiry ops than store_budgets.backlog_steps (store/overdue.h). Returns true if
     * the host will log them, which fails the speculation. Otherwise the speculation executes them all. Optional. */
    bool (*has_backlog)(void *ctx, unsigned database, struct iovec name);
    /* Called after a participant has run its part of a request. If it returns false, the host can't take what the
     * speculation has added just now, and the coordinator tries the request again later. Optional. */
    bool (*admits_growth)(void *ctx);
    /* Required for pipelined speculation. True if an unapplied entry may write a key with this store_key_hash. */
    bool (*is_pending)(void *ctx, uint64_t hash);
    /* Implements redis.log; the levels are Redis's, from 0 (debug) to 3 (warning). */
    void (*log)(void *ctx, int level, const char *text, size_t len);
    void *ctx;
};

/* Borrows the store. Returns NULL if out of memory. */
struct store_scripts *store_scripts_new(struct store *store, const struct store_script_host *host);
void store_scripts_free(struct store_scripts *scripts);

/* Within store_script_host.ask, these report whether a function is running, and if so reply to FUNCTION STATS. */
bool store_scripts_run_function(const struct store_scripts *scripts);
void store_scripts_describe(const struct store_scripts *scripts, uint64_t duration_ms, struct store_reply *reply);

/* True if the request is a script or contains one, and so must be executed speculatively. */
bool store_request_has_script(const struct store_request *request);

/* The outcome of speculatively executing one request. */
enum store_speculation_result {
    STORE_SPECULATION_LOGGED,   /* it goes into the log as it is, and gets its reply when it is applied */
    STORE_SPECULATION_ANSWERED, /* the log gets its effects; `replies` has got its reply */
    STORE_SPECULATION_LATER,    /* neither it nor later requests have run: they need another speculation */
    STORE_SPECULATION_FAILED    /* drop the speculation (store/cross.h) */
};

struct store_speculation {
    /* The requests that will run, as an entry, which the caller keeps until the end: their keys are prefetched. NULL if
     * they are not known. */
    const void *data;
    size_t len;
    uint64_t time_ms; /* the entry's time; `level` is its feature level */
    unsigned level;
    bool is_early;      /* true if pipelined; never with STORE_REACH_CLUSTER, nor in a merge group's store */
    uint64_t origin_ms; /* across shards: the time from which TTLs count; 0: `time_ms` */
    /* For a participant: slots that count as locked, borrowed until the end. NULL: there are none. */
    const struct slot_set *claimed;
    /* Bytes that the requests may add to store_memory; UINT64_MAX: no limit. A command that would pass `memory_left` is
     * refused, unless its request has written already. A request that passes `memory_max` ends, and leaves nothing
     * behind. */
    uint64_t memory_left, memory_max;
    /* Bytes that requests may add to store_resident_memory: permanently, and while a command runs. 0 means no limit. */
    uint64_t resident_max, peak_max;
    uint64_t effects_max; /* the largest entry for whose copies the replicas have memory; 0 means no limit */
    bool is_tiered;
    unsigned full_databases; /* bit mask: commands that add to them are refused, as for `memory_left` */
    /* Error texts, in this order, for: commands that would exceed the memory limit; requests whose keys are being or
     * were assigned to another group; script commands that use such keys (store/prefixes.h); script commands over all
     * keys, while other groups own some of them. */
    const char *no_memory, *not_here, *other_group, *all_groups;
};
void store_speculation_begin(struct store_scripts *scripts, const struct store_speculation *speculation);
/* Returns what the requests that will be logged have added so far. */
struct store_added store_speculation_growth(const struct store_scripts *scripts);
/* Returns the most memory that one command of the last speculation has taken, with its working memory. */
uint64_t store_speculation_peak(const struct store_scripts *scripts);
/* Runs the next request, and adds one record to the entry `effects`, unless the result is STORE_SPECULATION_LATER. The
 * first request gets that result only in a pipelined speculation. */
enum store_speculation_result store_speculation_run(struct store_scripts *scripts, const struct store_request *request,
                                                    struct store_batch *effects, struct reply_record *replies);

struct store_measure {
    bool is_admitted;        /* admitted by its size: it runs only for later requests to see, and is never refused */
    uint64_t free_bytes;     /* the limit that replaces `memory_max` */
    uint64_t most_bytes;     /* the room that the host could make. The request runs up to there, to show its need */
    uint64_t reserved_bytes; /* store_failure.needed_bytes of its last run, which the host has reserved since */
};
/* As store_speculation_run, for a request without scripts, and not with STORE_REACH_CLUSTER. If it doesn't fit, the
 * result is STORE_SPECULATION_FAILED for the first request, and STORE_SPECULATION_LATER for another. */
enum store_speculation_result store_speculation_measure(struct store_scripts *scripts,
                                                        const struct store_request *request,
                                                        const struct store_measure *measure,
                                                        struct store_batch *effects, struct reply_record *replies);
/* After STORE_SPECULATION_ANSWERED, returns the checksum of the replies to the request's effects, or 0 if none. */
uint32_t store_speculation_checksum(const struct store_scripts *scripts);
void store_speculation_end(struct store_scripts *scripts);

/* As store_entry_keys, for an unapplied entry that a pipelined speculation would not see. Returns false if a
 * speculation may depend on more of the entry than these keys, and must wait until it is applied. */
bool store_entry_allows_speculation(const struct store *store, const void *data, size_t len,
                                    void (*each)(void *ctx, uint64_t hash), void *ctx);
/* If store_script_host.ask returns this text, the running request is postponed. */
extern const char store_speculation_postponed[];
/* After STORE_SPECULATION_LATER, or a participant's frame: true if the request or frame was postponed. It may have run
 * in part, but has left no effect. */
bool store_speculation_is_postponed(const struct store_scripts *scripts);

#endif
