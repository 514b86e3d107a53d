/* Inside the executor: decides whether a trial may be *early*, that is, run while entries of this leader are in flight
 * (store/script.h), and knows the keys that those write. Otherwise the log has to *drain* first, which costs a commit.
 * Entries are only read when a trial asks, so other writes pay nothing. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_EARLY_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_EARLY_H

#include <stdbool.h>
#include <stdint.h>

#include "net/list.h"

#define EARLY_SLOTS 16384u /* a power of two */

struct exec_batch;
struct executor;

/* Entries are numbered in the order of their proposals. */
struct early {
    /* public, read only */
    uint64_t time_ms; /* after early_may_try: of the newest entry in flight */
    /* private */
    struct list unread; /* the newest proposed batches */
    uint64_t proposed;
    uint64_t barrier; /* the newest entry that allows no early trial */
    uint64_t drains_until_us;
    unsigned doublings;            /* of that backoff */
    uint64_t written[EARLY_SLOTS]; /* a Bloom filter with two slots per key: the newest entry that writes such a key */
};

void early_init(struct early *early);
/* The batch stays in a list until it is read or freed. */
void early_proposed(struct exec_batch *batch);
/* True if trials may be early at all: commits are slow, and memory is not scarce. */
bool early_is_on(const struct executor *ex);
/* While entries are in flight: may the trial of this batch begin? */
bool early_may_try(const struct exec_batch *batch);
/* For store_script_host.is_pending. */
bool early_is_pending_cb(void *executor, uint64_t hash);
/* The early trial of this batch has postponed a request. */
void early_conflicted(struct exec_batch *batch);

#endif
