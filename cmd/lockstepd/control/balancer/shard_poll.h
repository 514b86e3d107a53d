/* Polls all shards for the balancer. In each *round* it asks every shard's leader for a report. The reports of a round
 * are from different instants, so a slot that is moving may be in two of them, or in none. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_SHARD_POLL_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_SHARD_POLL_H

#include "cmd/lockstepd/control/balancer/plan.h"
#include "cmd/lockstepd/control/balancer/report.h"
#include "cmd/lockstepd/control/fanout.h"

struct polled_shard {
    /* public, read only */
    struct shard_report report;
    struct slot_set slots; /* the slots that the shard owns */
    uint64_t bytes, load;  /* totals of those slots */
    /* private */
    uint64_t answered_in; /* the round of the shard's last answer */
};

struct shard_poll {
    /* public, read only. The results are valid only while no round is open */
    uint64_t round; /* the number of the latest round */
    bool is_open;
    uint64_t begun_ms;
    struct polled_shard shards[STORE_SHARDS_MAX];
    /* public. A slot that was in no report keeps its values from an earlier round */
    struct balance_input input;
    /* private */
    struct shards *directory;
    struct fanout calls;
    void (*call_ended)(void *ctx);
    void *ctx;
};

/* `shard_poll` must be zeroed. `call_ended` is called whenever a call to a shard has ended. */
void shard_poll_init(struct shard_poll *shard_poll, struct shards *shards, void (*call_ended)(void *ctx), void *ctx);
void shard_poll_begin(struct shard_poll *shard_poll, uint64_t now_ms);
/* Ends the round if all shards have answered, or if `is_late`. Returns true if the round has ended. */
bool shard_poll_end(struct shard_poll *shard_poll, bool is_late);

/* Returns the shard's answer in the last round, or NULL if the shard has not answered. */
const struct polled_shard *shard_poll_of(const struct shard_poll *shard_poll, unsigned shard);
/* True if the shard answered in the last round, and has joined the cluster. */
bool shard_poll_is_up(const struct shard_poll *shard_poll, unsigned shard);
/* True if each slot was in exactly one report of the last round. */
bool shard_poll_is_complete(const struct shard_poll *shard_poll);
/* True if no shard that answered takes part in a move, or still has keys left over from one. */
bool shard_poll_is_quiet(const struct shard_poll *shard_poll);

#endif
