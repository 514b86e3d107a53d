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
    /* Returns the shard's leader, or 0 if there is no link to one or the shard's feature level lacks transactions. */
    uint64_t (*leader)(void *ctx, unsigned shard);
    unsigned (*level)(void *ctx, unsigned shard); /* the shard's feature level, or 0 if it is unknown */
    /* Sends a frame, or returns false if it was dropped. Frames to one node keep their order. */
    bool (*send)(void *ctx, unsigned shard, uint64_t node, const struct iovec *pieces, unsigned n);
    void *ctx;
};

/* Enables transactions. Copies `links`, which must work until transactions_stop. Returns false if memory runs out. */
bool transactions_open(struct executor *executor, const struct transaction_links *links);
void transactions_stop(struct executor *executor);

/* Handles a frame, which it borrows until return. Returns false if the frame is malformed. */
bool transactions_receive(struct executor *executor, unsigned shard, uint64_t node, struct iovec frame);
/* Call when frames to or from this node may have been lost. */
void transactions_link_lost(struct executor *executor, unsigned shard, uint64_t node);
/* Call when the list of shards, a leader or an owner has changed. */
void transactions_directory_changed(struct executor *executor);
/* Returns true if the merger may submit commands, or false while this leader takes part in a batch. After it has
 * returned false, the next batch waits for another call. */
bool transactions_accept_merges(struct executor *executor);
/* Returns how long this leader has had its oldest unfinished batch of another shard, or 0 if it has none. */
uint64_t transactions_oldest_ms(const struct executor *executor);

#endif
