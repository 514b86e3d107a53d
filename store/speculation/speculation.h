/* Inside store/: the state of a speculation, and the parts that run it. store/script/engine.h has those of Lua.
 *
 *   speculation  runs requests on the overlay
 *   budget       keeps them within the memory
 *   measure      runs requests without scripts, to learn what they add
 *   last_uses    frees the keys that such a request no longer needs
 *   effects      collects the writes that the log gets of a request
 *   reach        decides which slots a request may use */
#ifndef LOCKSTEP_STORE_SPECULATION_SPECULATION_H
#define LOCKSTEP_STORE_SPECULATION_SPECULATION_H

#include "store/cross/coordinator.h"
#include "store/database_rules.h"
#include "store/entry/prefetch.h"
#include "store/script.h"
#include "store/speculation/last_uses.h"
#include "store/speculation/overlay.h"
#include "store/script/heap.h"
#include "store/script/texts.h"

/* A cache entry: the SHA-1 of a script's text, found by a cheaper hash. */
struct script_sum {
    uint64_t hash;
    char sha[SCRIPT_SHA_BYTES];
};
#define SCRIPT_SUMS 64u

struct budget {
    struct store_added before, now; /* the growth when the running request began, and when its current command began */
    bool is_discarded;              /* the overlay has changes that won't be logged, so `before` counts */
    bool is_host_full;              /* the host has refused memory */
    uint64_t reserved;              /* the overlay's memory when the host was last asked for more */
    uint64_t working;               /* the running command's working memory */
    uint64_t peak_reserved, allocated_reserved; /* the command's peak and allocations when the host was last asked */
    uint64_t peak, peak_ahead; /* the running command's peak, and the largest peak of those that ran ahead */
    uint64_t largest_peak;     /* the most memory that any command has taken */
    uint64_t needed;           /* the largest growth during the running request */
};

/* The state that lasts for one speculation. store_speculation_begin resets all of it. */
struct speculation_state {
    enum store_reach reach;
    unsigned request, n_requests; /* the running request's number, and how many have begun */
    bool spoiled;            /* the overlay may differ from what applying the log will give: no script may use it */
    bool has_used_variables; /* a function with upvalues was called, whose changes nothing can undo */
    bool texts_flushed;      /* the speculation has flushed the store's scripts */
    bool libraries_copied;   /* the overlay's libraries are in use, not the store's */
    bool writes;             /* a request of the speculation has effects, or may get some in another shard */
    bool has_logged_origin;  /* the effects have lockstep.origin */
    bool serves;             /* the speculation runs frames for a coordinator */
};

/* The state that lasts for one request. speculation_execute resets all of it. */
struct request_state {
    struct store_script_caller caller;
    unsigned slot;      /* store_request_slot of the request, in a sharded store */
    bool has_written;   /* the request has executed a write command */
    bool has_read_time; /* the request has executed TIME */
};

struct store_scripts {
    struct store *store;
    struct store_script_host host;
    struct overlay overlay;
    struct script_sum sums[SCRIPT_SUMS]; /* memoized SHA-1s of recent EVAL texts */
    /* The current speculation. */
    struct store_speculation speculation;
    struct speculation_state state;
    struct prefetch ahead; /* used only if speculation.data is set */
    struct budget budget;
    unsigned limited; /* bit mask: the databases that have a limit (store/database_rules.h) */
    struct store_failure failure;
    /* The running request. */
    struct request_state running;
    bool runs_plain;            /* it is logged as it is, not as effects */
    struct store_batch effects; /* its effects */
    unsigned n_incidental;      /* effects that are expiry ops, lockstep.origin, or overlay.has_only_demanded */
    uint32_t checksum;          /* the checksum of the replies to `effects` */
    bool effects_lost;          /* the effects have exceeded their size limit */
    uint64_t bytes_before[STORE_DATABASES]; /* the sizes of the `limited` databases when it began */
    const struct store_measure *measure;    /* set only if it is measured */
    struct last_uses last_uses;             /* the last uses of the measured request's keys */
    bool has_run;                           /* the measured request has passed its guards */
    /* The interpreter. */
    struct lua_State *lua; /* the Lua state; if NULL, the next script creates it */
    struct script_heap heap;
    struct store_scripts *next; /* the next engine of host.interpreters */
    size_t live_bytes;          /* `heap.bytes` after the last full collection */
    size_t lua_bytes, work;     /* bytes in use; bytes allocated and freed since the host was last polled */
    size_t longest;             /* an upper bound on the bytes of any Lua string */
    struct lua_State *current;  /* the coroutine that runs */
    struct lua_State *resumer;  /* the one that has called coroutine.resume last */
    bool has_garbage;           /* a command has run since the last full collection */
    bool is_in_command;         /* a command uses the state, and may be paused */
    bool skips_host;            /* the state is collected or closed outside of a command, so the host is not asked */
    unsigned n_compiled;
    uint64_t n_calls, n_compared;
    uint64_t functions_digest; /* the digest of the loaded libraries, or 0 if none were loaded */
    size_t n_functions;        /* the number of functions in the loaded libraries */
    /* The running script. */
    const struct store_queued *fcall; /* the FCALL command; NULL if the script is not a function */
    const char *ended;                /* why the script must end: its error reply. Scripts can't catch this */
    const char *refusal;              /* its last error for exceeding a limit that Redis does not have, or NULL */
    bool read_only;                   /* the script may not write */
    unsigned database;                /* selected by the script */
    uint64_t random;                  /* state of math.random */
    bool allows_oom;                  /* the script may add data above the memory limit */
    int proto;                        /* the RESP version in which the script gets replies */
    struct reply_record reply;        /* the reply of the command that the script calls */
    /* Across shards. */
    struct cross cross;       /* the state of a coordinator */
    struct slot_set locks;    /* the slots that a participant's speculation has used */
    uint32_t served_checksum; /* the checksum of the effects of all requests of a participant */
};

/* --- speculation -------------------------------------------------------------------------------------------------- */

/* Executes a command on the overlay, and records its effects. */
void speculation_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                         struct store_reply *reply);
/* Clears the reason for which the last request was aborted. */
void speculation_resume(struct store_scripts *s);
/* Discards all that the speculation has done. Allowed only during its first request. */
void speculation_restart(struct store_scripts *s);
/* The three steps of a request, whose reply starts at `begin`. After a false, it can't run in this speculation. */
bool speculation_next(struct store_scripts *s, const struct store_request *request);
bool speculation_execute(struct store_scripts *s, const struct store_request *request, struct reply_record *replies);
enum store_speculation_result speculation_answer(struct store_scripts *s, struct store_batch *to,
                                                 struct reply_record *replies, size_t begin);
/* True if a command that is logged as it is may change other keys in the store than on the overlay. */
bool speculation_may_differ(const struct store_scripts *s, const struct store_request *command);
/* Executes a command of a measured request. */
void measure_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                     bool has_idmp, struct reply_record *reply);

/* --- budget ------------------------------------------------------------------------------------------------------- */

/* True if `bytes` exceeds `limit`. A limit of 0 means no limit. */
static inline bool budget_exceeds(uint64_t bytes, uint64_t limit)
{
    return limit != 0 && bytes > limit;
}

void budget_begin(struct store_scripts *s);
void budget_begin_request(struct store_scripts *s);
/* Executes a command, whose row or subcommand is `row`, on the overlay. If it passes a limit, `ended` is set. */
void budget_run(struct store_scripts *s, const struct store_request *command, const struct store_command *row,
                struct store_reply *reply);
/* Asks the host for more memory if the overlay has grown. If there is none, `ended` is set. */
void budget_check_copies(struct store_scripts *s);
/* Records that the running request's changes will not be logged, so that no later request may use the overlay. */
void budget_discard(struct store_scripts *s);
/* True if a command that adds `bytes` must be refused. A request that has written is never refused halfway. */
bool speculation_is_full(struct store_scripts *s, uint64_t bytes);
/* Returns the error if the command adds to a full database (store/database_rules.h) and is no retry, or else NULL. */
const char *speculation_database_refusal(const struct store_scripts *s, const struct store_request *request);
/* Call after a command. Ends its request if that has added more to a database than its limit, or has taken a full
 * database beyond the grace. A request that frees as much as it adds always passes. */
void speculation_check_database(struct store_scripts *s, const struct store_request *request);
size_t speculation_argument_bytes(const struct iovec *argv, unsigned argc);
extern const char speculation_reads_too_much[];

/* --- effects ------------------------------------------------------------------------------------------------------ */

/* Adds a command to the effects, with the hash of its reply (store/entry/checksum.h). */
void effects_log(struct store_scripts *s, const struct store_request *command, uint64_t reply_hash);
/* As effects_log, for a command that must reply OK. */
void effects_log_ok(struct store_scripts *s, const struct store_request *command);
void effects_clear(struct store_scripts *s);
/* Appends the request's effects to an entry as one record, as store_batch_add_effects does. */
enum store_status effects_add_to(const struct store_scripts *s, struct store_batch *to,
                                 const struct store_pause *pause);
/* The callback overlay_state.expire_due; `ctx` is the engine. */
void effects_expire_due_cb(void *ctx, const struct key *key, struct iovec name);

/* --- reach -------------------------------------------------------------------------------------------------------- */

/* These abort the running request, and fail the speculation. The first failure of the earliest request counts. For a
 * refusal, the error is in `ended`. */
void speculation_fail(struct store_scripts *s, enum store_failure_kind kind);
void speculation_fail_at(struct store_scripts *s, enum store_failure_kind kind, unsigned slot);
void speculation_fail_with(struct store_scripts *s, const struct store_failure *failure);
/* Aborts the running request without effects; earlier requests stand. No other shard may have got a part of it. */
void speculation_postpone(struct store_scripts *s);
/* These test if a slot is open and unlocked here, and if another shard serves it. If neither, requests must wait. */
bool speculation_may_use(const struct store_scripts *s, unsigned slot);
bool speculation_is_foreign(const struct store_scripts *s, unsigned slot);
/* Checks a command that the script calls. Returns an error that it can catch, or NULL. May fail the speculation. */
const char *speculation_check_call(struct store_scripts *s, const struct store_request *call);

#endif
