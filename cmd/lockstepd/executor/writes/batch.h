/* Inside the executor: one log entry and the requests in it, from the first command until all replies are given.
 *
 * Between its commands a batch may hold *piggybacked reads*. Such a read is executed when the entry is applied, right
 * before the next command, but is not part of the log entry. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_BATCH_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_BATCH_H

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/queue.h"
#include "consensus/replica.h"
#include "store/reply_record.h"
#include "store/script.h"

/* The overhead that each command adds to the size of a batch, for its request. */
#define BATCH_COMMAND_BYTES 64u

struct exec_batch {
    struct proposal proposal;
    struct executor *executor;
    struct list link;            /* in the queue of batches that are not proposed, then in early.unread */
    struct list requests;        /* commands and piggybacked reads, in the order in which they take effect */
    struct store_batch commands; /* the entry while commands are added */
    void *data;                  /* the sealed entry. Once proposed, it belongs to the replica */
    size_t len;
    size_t bytes;              /* what the batch adds to writes.queue_bytes */
    uint64_t number;           /* ascending sequence number */
    struct store_added growth; /* what the commands may add to the dataset beyond `bytes` */
    uint64_t work_ns;          /* what the batch adds to scheduler.flying_ns */
    uint64_t evicting;         /* size of the keys that the batch evicts */
    uint64_t n_evictions;
    uint64_t evicting_in[STORE_DATABASES]; /* `evicting` for each database */
    unsigned count;                        /* the number of commands, known when the batch is sealed */
    unsigned clients;                      /* the commands among them whose clients may soon send the next one */
    unsigned tags;                         /* number of commands with exec_request.tag */
    uint64_t expires_us;                   /* the earliest exec_history.expires_us; 0: there is none */
    uint64_t position;                     /* sequence number among proposed batches (pipelining.h) */
    size_t entry_len;                      /* length of the proposed entry, with its request ids */
    bool proposed, is_applied;
    bool is_shared;        /* part of a two-phase commit with other shards (transactions/state.h) */
    struct txn_lane *lane; /* the lane if this is a one-shot batch that this node coordinates, else NULL */
    bool changes_rules;    /* users or options: requests wait while it is proposed (route_awaits_log) */
    bool changes_slots;    /* requests of clients wait until the batch is freed (routing/ownership.h) */
    /* For a batch with scripts, the log gets `effects` instead of `data` (scripts.h). */
    unsigned scripts; /* commands that are scripts, have one inside, or span shards */
    unsigned run_max; /* commands that the next speculation takes; 0: all */
    bool drains;      /* its speculation must wait until no entry is in flight */
    void *effects;    /* the writes that the scripts made; NULL: they have not run */
    size_t effects_len;
    size_t effects_sent;         /* bytes of `effects` already proposed as parts (store/parts.h) */
    struct reply_record replies; /* the replies of the commands that have run, in order */
};

/* Returns the next request that has a record in the entry, or NULL after the last. Pass NULL to get the first. */
static inline struct exec_request *batch_next_write(const struct exec_batch *batch, const struct exec_request *write)
{
    for (struct list *l = write != NULL ? write->link.next : batch->requests.next; l != &batch->requests; l = l->next) {
        struct exec_request *next = LIST_OWNER(l, struct exec_request, link);
        if (next->state == EXEC_WRITE) {
            return next;
        }
    }
    return NULL;
}

static inline bool batch_needs_speculation(const struct exec_request *request, const struct store_request *input)
{
    return exec_reach_crosses(request->reach) || request->write.is_measured || store_request_has_script(input);
}

/* Returns a new batch, or NULL if memory runs out. */
struct exec_batch *batch_new(struct executor *ex);
/* Frees a batch, which must have no requests left. */
void batch_free(struct exec_batch *batch);

/* Adds a write and its command. Returns STORE_FULL if the entry is full. After an error the request is untouched. */
enum store_status batch_add(struct exec_batch *batch, struct exec_request *request, const struct store_request *input)
    __attribute__((warn_unused_result));
/* Seals the entry. If it is sealed already, only its time is updated: followers set their cluster time from new
 * entries, so the time of a refused proposal must not stay. Returns false if memory runs out. */
bool batch_seal(struct exec_batch *batch, uint64_t time_ms, unsigned feature_level);
/* An IDMP command may have waited so long that the idempotency record of an earlier run has expired, so it could run
 * twice. This replaces such commands with a lookup of the earlier reply, which gives -UNKNOWN if there is none. The
 * batch must be out of the queue, and its scripts not begun. If memory runs out, it returns false and changes
 * nothing. */
bool batch_replace_expired_idmp(struct exec_batch *batch);
/* Takes `ns` of the estimated work out of the batch, and out of the window. */
void batch_drop_work(struct exec_batch *batch, uint64_t ns);
/* Discard the effects and replies of the batch's scripts, which will run again. */
void batch_forget_effects(struct exec_batch *batch);
/* Move all commands but the first `n`, and the piggybacked reads behind those, to the empty batch `to`. The batch is
 * sealed. */
void batch_move_rest(struct exec_batch *batch, unsigned n, struct exec_batch *to);

/* Call if record `i` of the entry was not executed: copies it back into its request `write`, if there is memory. */
void batch_give_back(const struct exec_batch *batch, unsigned i, struct exec_request *write);

/* These three end a batch that is not applied, and free it. */
/* Ends a batch that was never proposed: its commands get `error`, and its reads are routed again. */
void batch_fail(struct exec_batch *batch, enum error_code error);
/* Ends a batch that was never proposed: all its requests are routed again. */
void batch_route_again(struct exec_batch *batch);
/* Ends a proposed batch that may or may not be committed. */
void batch_lose(struct exec_batch *batch);

#endif
