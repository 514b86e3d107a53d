/* Inside the executor: the first shard's leader as the coordinator of an interactive batch.
 *
 * The batch runs like any batch with scripts (writes/scripts.h). Its speculation pauses whenever it exchanges frames
 * with participants. The last exchange brings their votes, and the batch's entry then gets the commit record. If the
 * speculation fails, nothing is logged. Either way the horizon then passes the batch's id, and the participants are
 * notified. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_COORDINATOR_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_COORDINATOR_H

#include "cmd/lockstepd/executor/transactions/common_time.h"
#include "cmd/lockstepd/executor/writes/batch.h"
#include "net/resp.h"
#include "store/cross.h"

/* A batch takes no further request after 1/COORDINATOR_TIMEOUT_PART of an election timeout. That is also the length of
 * a *round* of batches, after which other writes pass the backlog. Each step of a move waits for one round, and all of
 * them must fit into the two election timeouts for which slots stay frozen. */
#define COORDINATOR_TIMEOUT_PART 8u

/* What the coordinator knows of one participant of the batch. */
struct coordinator_part {
    uint64_t node;   /* the node that was sent frame 0 */
    uint32_t frames; /* frames that it has answered */
    size_t bytes;    /* bytes that it was sent */
    uint64_t deadline_us;
    struct resp_buffer reply;
};

struct coordinator {
    uint64_t decided;         /* batches that this process has decided */
    uint64_t doubtful_term;   /* a commit of this term was proposed, and its outcome is unknown */
    struct exec_batch *batch; /* the undecided batch that has participants, or NULL if there is none */
    struct store_batch_id id;
    /* These are sets of shards. */
    uint64_t participants, awaited, voted;
    uint64_t failed;
    uint64_t writers, holding_up; /* shards that write, and shards where other work waits (TXN_BLOCKS_WORK) */
    uint64_t began_us;            /* when the first frame was sent */
    unsigned round_trips, requests;
    uint64_t full_us;  /* the end of the round; 0: none has begun */
    uint64_t alive_us; /* when the participants are next notified that the batch still runs */
    struct common_time time;
    struct coordinator_part parts[STORE_SHARDS_MAX];
};

/* --- On the scripts' stack ---------------------------------------------------------------------------------------- */

/* The host of a speculation that this node coordinates. */
struct store_cross_host coordinator_host(struct executor *ex);
/* Call after store_speculation_begin. Returns true if this node is a coordinator; the speculation may then have failed
 * already (common_time.h). Otherwise coordinator_is_full and coordinator_finish must not be called. */
bool coordinator_begin(struct executor *ex);
/* True if the speculation should take no further request. */
bool coordinator_is_full(const struct executor *ex);
/* Call after the last request. Unless the speculation has failed, or fails now (scripts_fail), this collects the votes,
 * and adds the commit record if the participants have prepared. */
void coordinator_finish(struct executor *ex, struct store_batch *effects);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

void coordinator_receive(struct executor *ex, unsigned shard, uint64_t node, const struct txn_head *head,
                         struct iovec body);
void coordinator_link_lost(struct executor *ex, unsigned shard, uint64_t node);
void coordinator_poll(struct executor *ex);
void coordinator_batch_ends(struct executor *ex);
/* Call between two batches. Returns true, once, if the round is over and a backlog is left. */
bool coordinator_ends_round(struct executor *ex);
/* Sends an enum txn_reservation. */
void coordinator_send_reservation(struct executor *ex, unsigned shard, unsigned what);
/* Ask the leader of a silent shard to report when it is ready. */
void coordinator_probe(struct executor *ex, unsigned shard);

#endif
