/* Everything that Lockstep does to libraft beyond its API: it writes private fields, and forges messages. All other
 * files see `struct raft` as const. core_overrides.c gives the reason for each function, and each reason must be
 * checked again for another version of libraft (docs/internals/DEPENDENCIES.md). Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_CORE_OVERRIDES_H
#define LOCKSTEP_CONSENSUS_REPLICA_CORE_OVERRIDES_H

#include <stdbool.h>
#include <stdint.h>

struct message;
struct message_entry;
struct raft_event;
struct raft_message;
struct replica;
struct replica_peer;
struct snapshot_meta;

/* --- Private fields ----------------------------------------------------------------------------------------------- */

void replica_core_disable_tracer(struct replica *r);
/* Sends RAFT_START, and returns libraft's result. A sole voter becomes the leader only if `may_lead` is true. */
int replica_core_start(struct replica *r, struct raft_event *event, bool may_lead);
/* Makes a sole voter whose election timer has expired the leader of a new term. */
void replica_core_elect_self(struct replica *r);

/* The election timer expires at its start plus the wait of the present role. */
void replica_core_set_timer_start(struct replica *r, uint64_t start_ms);
void replica_core_set_follower_wait(struct replica *r, unsigned wait_ms);
void replica_core_set_candidate_wait(struct replica *r, unsigned wait_ms);

/* Sets whether this node, which must be a candidate, collects pre-votes or votes. */
void replica_core_set_pre_vote_round(struct replica *r, bool is_pre_vote);
/* Passes a RequestVote to libraft, which answers it as a voter whatever the local configuration says. */
void replica_core_receive_as_voter(struct replica *r, struct raft_message *message);

/* Allows the newest snapshot to be reported again. Its last entry must be in libraft's log. */
void replica_core_forget_snapshot(struct replica *r);

/* --- Forged messages ---------------------------------------------------------------------------------------------- */

/* Enters a later term without a vote for anybody. The log must not be empty. */
void replica_core_raise_term(struct replica *r, const struct replica_peer *peer, uint64_t term);
/* Appends the entries of the AppendEntries `m` without a leader. Afterwards this node follows nobody. */
void replica_core_append_from_self(struct replica *r, const struct message *m, const struct message_entry *entries);
/* Reports that a snapshot from the leader is complete and durable. Returns true if libraft wants it; then
 * replica_core_installed must follow before any other event. Returns false if not, or if this node has stopped. */
bool replica_core_install(struct replica *r, const struct snapshot_meta *meta);

/* --- Planted bugs (plant.h) --------------------------------------------------------------------------------------- */

void replica_core_forget_change(struct replica *r);
void replica_core_forget_log(struct replica *r, uint64_t commit);
void replica_core_count_learners(struct replica *r, bool counts);

#endif
