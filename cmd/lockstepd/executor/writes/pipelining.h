/* Inside the executor: *pipelined speculation*, which runs a batch's scripts while entries of this leader are still in
 * flight (store/script.h). This file decides when that is allowed, and tracks the keys that those entries write.
 * Otherwise the log has to *drain* first, which costs a commit. Entries are parsed on demand, so other writes pay
 * nothing. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_PIPELINING_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_PIPELINING_H

#include <stdbool.h>
#include <stdint.h>

#include "net/list.h"

#define PIPELINING_SLOTS 16384u /* a power of two */

struct exec_batch;
struct executor;

/* Entries are numbered in the order of their proposals. */
struct pipelining {
    /* public, read only */
    uint64_t time_ms; /* after pipelining_may_begin: cluster time of the newest entry in flight */
    /* private */
    struct list unread; /* proposed batches whose keys are not in `written` yet */
    uint64_t proposed;
    uint64_t barrier; /* the newest entry that allows no pipelined speculation */
    uint64_t drains_until_us;
    unsigned doublings; /* how often the backoff `drains_until_us` has been doubled */
    uint64_t
        written[PIPELINING_SLOTS]; /* a Bloom filter with two slots per key: the newest entry that writes such a key */
};

void pipelining_init(struct pipelining *pipelining);
/* Record a proposed batch. It stays in `unread` until it is parsed or freed. */
void pipelining_proposed(struct exec_batch *batch);
/* True if pipelined speculation is enabled at all: commits are slow, and memory is not scarce. */
bool pipelining_is_on(const struct executor *ex);
/* True if this batch's speculation may begin although entries are in flight. */
bool pipelining_may_begin(const struct exec_batch *batch);
/* True if an entry in flight may write a key with this hash (store_script_host.is_pending). */
bool pipelining_is_pending_cb(void *executor, uint64_t hash);
/* Call when the batch's pipelined speculation has postponed a request because of a conflict. */
void pipelining_conflicted(struct exec_batch *batch);

#endif
