/* Two-phase commit across shards (docs/internals/TRANSACTIONS.md). This header is for the owner of the executor, who
 * connects it with the executors of the same group name in other shards. Loop thread only.
 *
 *   one_shot/       batches of requests with known keys, which any shard's leader coordinates
 *   coordinator     interactive batches: the first shard's leader exchanges frames for an open speculation
 *   participant     interactive batches: another shard's leader runs these frames, prepares, votes and finishes
 *   blocked_writes  which requests have to wait for a slot or a shard
 *   common_time     a common time for the speculations of all shards
 *   frames          what they send each other */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_TRANSACTIONS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_TRANSACTIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct executor;

/* The first byte of the frames. */
#define TRANSACTIONS_CHANNEL 9u

/* Callbacks to the executor's owner. None of them may call the executor. */
struct transaction_links {
    uint64_t (*shards)(void *ctx);               /* a bit for each shard of the cluster */
    unsigned (*owner)(void *ctx, unsigned slot); /* the shard that owns the slot; only a hint */
    /* The shard's leader. 0: there is no link to one, or the shard is below the feature level of transactions. */
    uint64_t (*leader)(void *ctx, unsigned shard);
    unsigned (*level)(void *ctx, unsigned shard); /* its feature level; 0: unknown */
    /* Frames to one node keep their order. False: the frame was dropped. */
    bool (*send)(void *ctx, unsigned shard, uint64_t node, const struct iovec *pieces, unsigned n);
    void *ctx;
};

/* Copies `links`, which must work until transactions_stop. False: out of memory. */
bool transactions_open(struct executor *executor, const struct transaction_links *links);
void transactions_stop(struct executor *executor);

/* Borrows the frame until return. False: it is malformed. */
bool transactions_receive(struct executor *executor, unsigned shard, uint64_t node, struct iovec frame);
/* Frames to or from this node may be lost. */
void transactions_link_lost(struct executor *executor, unsigned shard, uint64_t node);
/* The list of shards, a leader or an owner has changed. */
void transactions_directory_changed(struct executor *executor);
/* Commands of the merger must wait while this leader takes part in a batch. After false, the next batch waits for
 * another call. */
bool transactions_accept_merges(struct executor *executor);
/* For how long this leader has had its oldest unfinished batch of another shard. 0: it has none. */
uint64_t transactions_oldest_ms(const struct executor *executor);

#endif
