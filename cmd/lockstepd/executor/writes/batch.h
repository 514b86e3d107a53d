/* Inside the executor: one log entry and the requests in it, from the first command until all replies are given.
 *
 * Between its commands a batch may hold *riders*. A rider is a read that is executed when the entry is applied, right
 * before the next command. Riders are no part of the log entry. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_BATCH_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_BATCH_H

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/queue.h"
#include "consensus/replica.h"
#include "store/reply_record.h"
#include "store/script.h"

/* A command in a batch counts for so much more than its bytes in the entry, because of its request. */
#define BATCH_COMMAND_BYTES 64u

struct exec_batch {
    struct proposal proposal;
    struct executor *executor;
    struct list link;            /* in the queue of batches that are not proposed, then in early.unread */
    struct list requests;        /* commands and riders, in the order in which they take effect */
    struct store_batch commands; /* the entry while it grows ... */
    void *data;                  /* ... and when it is sealed. What is proposed belongs to the replica */
    size_t len;
    size_t bytes;        /* what the commands count for in the queue */
    uint64_t number;     /* admission/admission.c: later batches have greater ones ... */
    uint64_t growth;     /* ... and what the commands may add to the data beyond `bytes` */
    uint64_t evicting;   /* ... and the size of the keys that it evicts */
    unsigned count;      /* commands; known when the batch is sealed */
    unsigned clients;    /* the commands among them whose clients may soon send the next one */
    unsigned tags;       /* the commands with exec_request.tag */
    uint64_t expires_us; /* the earliest exec_request.expires_us; 0: there is none */
    uint64_t position;   /* among the proposals (early.h) */
    size_t entry_len;    /* of what was proposed, with its stamps */
    bool proposed, is_applied;
    bool is_shared; /* with other shards, by two-phase commit (transactions/state.h) */
    bool changes_users;
    bool changes_slots; /* requests of clients wait until the batch is freed (routing/ownership.h) */
    /* If there are scripts among the commands, the log gets this instead of `data` (scripts.h). */
    unsigned scripts; /* commands that are scripts, have one inside, or span shards */
    bool is_scripted; /* admission_scripted */
    unsigned run_max; /* commands that the next trial takes; 0: all */
    bool drains;      /* its trial is not early */
    void *effects;    /* NULL: they have not run */
    size_t effects_len;
    size_t effects_sent;         /* bytes of them that were proposed as parts (store/parts.h) */
    struct reply_record replies; /* of the commands that ran, one after another */
};

/* The next request that has a record in the entry; `write` NULL gives the first. NULL: there is no further one. */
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

static inline bool batch_needs_trial(const struct exec_request *request, const struct store_request *input)
{
    return request->reach == EXEC_REACH_CLUSTER || request->is_measured || store_request_has_script(input);
}

/* NULL: out of memory. */
struct exec_batch *batch_new(struct executor *ex);
/* No request is left in the batch. */
void batch_free(struct exec_batch *batch);

/* Add a write with its command. STORE_FULL: the entry takes no more. After an error the request is untouched. */
enum store_status batch_add(struct exec_batch *batch, struct exec_request *request, const struct store_request *input)
    __attribute__((warn_unused_result));
/* Finish the entry. One that is finished only gets the new time: followers set their cluster time by a new entry, so it
 * must not bear that of an attempt that the replica refused. False: out of memory. */
bool batch_seal(struct exec_batch *batch, uint64_t time_ms, unsigned feature_level);
/* A command may have waited for so long that the reply of its first run may be gone, and it could run a second time.
 * Have such commands ask for the reply of the first run instead. If there is none, they reply -UNKNOWN. The batch has
 * left the queue, and its scripts have not begun. False: out of memory, and nothing has changed. */
bool batch_recall_expired(struct exec_batch *batch);
/* Its scripts are to run again. */
void batch_forget_effects(struct exec_batch *batch);
/* Move all commands but the first `n`, and the riders behind those, to the empty batch `to`. The batch is sealed. */
void batch_move_rest(struct exec_batch *batch, unsigned n, struct exec_batch *to);

/* Record `i` of the entry, that of this write, was not executed. Give the write its copy back, if there is memory. */
void batch_give_back(const struct exec_batch *batch, unsigned i, struct exec_request *write);

/* These three end a batch that is not applied, and free it. */
/* It was never proposed: its commands get `error`, and its reads are routed again. */
void batch_fail(struct exec_batch *batch, enum error_code error);
/* It was never proposed: everything in it is routed again. */
void batch_route_again(struct exec_batch *batch);
/* It was proposed, and nobody knows whether it will be committed. */
void batch_lose(struct exec_batch *batch);

#endif
