/* The balancer's knowledge of all shards. In a *round* it asks the leader of each shard for a report. The reports of a
 * round are of different instants, so a slot that changes hands may be in two of them, or in none. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_SURVEY_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_SURVEY_H

#include "cmd/lockstepd/control/balancer/plan.h"
#include "cmd/lockstepd/control/balancer/report.h"
#include "cmd/lockstepd/control/fanout.h"

struct surveyed {
    /* public, read only */
    struct shard_report report;
    struct slot_set slots; /* that it owns */
    uint64_t bytes, load;  /* of these */
    /* private */
    uint64_t answered_in; /* a round */
};

struct survey {
    /* public, read only. The rest is meaningful while no round is open */
    uint64_t round; /* the last one that was begun */
    bool is_open;
    uint64_t begun_ms;
    struct surveyed shards[STORE_SHARDS_MAX];
    /* public: of a slot that was in no report, what an earlier round has said */
    struct plan_facts facts;
    /* private */
    struct shards *directory;
    struct fanout calls;
    void (*heard)(void *ctx);
    void *ctx;
};

/* `survey` is all zeros. `heard` is called when a call has ended. */
void survey_init(struct survey *survey, struct shards *shards, void (*heard)(void *ctx), void *ctx);
void survey_begin(struct survey *survey, uint64_t now_ms);
/* End the round if all shards have answered, or if `is_late`. False: it is still open. */
bool survey_end(struct survey *survey, bool is_late);

/* NULL: the shard has not answered in the last round. */
const struct surveyed *survey_of(const struct survey *survey, unsigned shard);
/* Has it answered, and joined the cluster? */
bool survey_is_up(const struct survey *survey, unsigned shard);
/* Was each slot in exactly one report? */
bool survey_is_complete(const struct survey *survey);
/* Does no shard that has answered take part in a move, or have keys that a move has left? */
bool survey_is_quiet(const struct survey *survey);

#endif
