/* Steps of scenarios with transactions across three shards (n_members 3, n_spare 6; or 1 and 2, which is cheaper).
 *
 * Keys with the hash tag {a} or {A} are in SHARD_A, whose leader coordinates the requests that name one. {b} and {B}
 * are two slots of SHARD_B, and {c} and {C} of SHARD_C. All clients are plain ones. In `lines`, " ; " separates
 * commands, and a backtick stands for a space within a word. What does not happen in time is a violation. */
#ifndef LOCKSTEP_TESTS_SIM_TRANSACTIONS_STEPS_H
#define LOCKSTEP_TESTS_SIM_TRANSACTIONS_STEPS_H

#include "cmd/lockstepd/executor/executor.h"
#include "tests/sim/shards/steps.h"

enum { SHARD_A, SHARD_B, SHARD_C };

/* Distributes the slots. The random clients don't run. */
struct sharded *cross_step_begin(struct sim_cluster *first);
/* False in a scenario whose name ends with SIM_INTERACTIVE. */
bool cross_step_has_one_shots(void);
/* Asks for a move of the key's slot, and does not wait. */
void cross_step_begin_move(struct sharded *s, const char *key, unsigned target);
/* Waits until that shard owns the key's slot, and the move has ended. */
void cross_step_await_move(struct sharded *s, const char *key, unsigned target);

/* Connects to the node, and sends without waiting. The connection borrows `p` until cross_step_finish. */
void cross_step_start(struct pipeline *p, struct process *process, const char *lines);
void cross_step_send(struct pipeline *p, const char *lines);
/* Waits for all replies, and closes the connection. The last reply must be this one (pipeline_require). */
void cross_step_finish(struct pipeline *p, const char *reply);
/* Both, at the leader of the shard. */
void cross_step_expect(struct sharded *s, unsigned shard, const char *lines, const char *reply);

/* Returns right after the next entry that changes the key at its owner. */
void cross_step_await_change(struct sharded *s, const char *key);
/* Starts a transaction that writes {a}k, at the coordinator, and returns at its commit point. The outcome does not
 * reach the participants, so they stay prepared until cross_step_release. */
void cross_step_hold_committed(struct sharded *s, struct pipeline *p, const char *lines);
/* Each write to a disk of the shard takes 40 ms from now on, and its nodes have noticed that. */
void cross_step_slow_down(struct sharded *s, unsigned shard);
/* Of the shard's leader. */
struct executor_stats cross_step_stats(struct sharded *s, unsigned shard);
/* Returns right after the shard's leader has proposed its next entry. */
void cross_step_await_proposal(struct sharded *s, unsigned shard);
/* Ends all cuts between shards. */
void cross_step_release(struct sharded *s);

#endif
