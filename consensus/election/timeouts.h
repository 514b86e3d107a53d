/* The group's election timeout T and its heartbeat, as the newest configuration in the log says, and how T is changed
 * while the group runs. A lease must not outlast the followers' promises not to vote. So a change takes two
 * configurations, and between them promises last for the longer of the two values, and leases for the shorter:
 *
 *   raising   the first lengthens promises. When it is committed, the second lengthens leases, which then count only on
 *             voters that have stored the first.
 *   lowering  the first shortens leases and grants. When the old T has passed since its commit, and the last long grant
 *             has ended, the second shortens promises.
 *
 * The leader proposes the second by itself, whoever leads then. docs/internals/PROOFS.md, section "Changing the
 * election timeout", says why this is safe.
 *
 * The members of a new group write the first configuration by themselves, each with T from its own options, and nobody
 * compares these values. So no lease counts on that entry. The first leader proposes a configuration with its own T at
 * once, and leases count on voters that have stored that configuration. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_TIMEOUTS_H
#define LOCKSTEP_CONSENSUS_ELECTION_TIMEOUTS_H

#include "consensus/replica.h"

struct configuration_settings;

struct replica_timeouts {
    /* public: changed by timeouts.c alone */
    uint32_t promise_ms; /* T for elections and for promises not to vote */
    uint32_t lease_ms;   /* T for leases and grants */
    uint32_t heartbeat_ms;
    /* private */
    uint64_t shorten_us; /* when this leader may shorten promises, or 0 if that is not known yet */
};

/* Use the timeouts of the configuration file until the log has a configuration. */
void replica_timeouts_init(struct replica *r);
/* Call when the newest configuration in the log has changed. */
void replica_timeouts_refresh(struct replica *r);
void replica_timeouts_lead_begins(struct replica *r);
/* Leader, at each event: propose the first configuration of a leader, or finish a change of T, if it is time. */
void replica_timeouts_advance(struct replica *r);
/* Returns an index such that a voter that has stored it promises not to vote for at least as long as leases last.
 * Returns UINT64_MAX if there is no such index. */
uint64_t replica_timeouts_promised_from(const struct replica *r);
/* Call when the leader is about to propose a configuration with these settings. */
void replica_timeouts_proposed(const struct replica *r, struct configuration_settings *settings);

#endif
