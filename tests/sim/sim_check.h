/* The invariants of a cluster, checked while it runs. This part sees all nodes at once: what was committed at each
 * index, who led each term, and what was acknowledged. It reports violations to the world. It knows nothing of how
 * nodes work. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_CHECK_H
#define LOCKSTEP_TESTS_SIM_SIM_CHECK_H

#include "consensus/replica.h"
#include "tests/sim/sim_world.h"

/* What one node found after applying one entry. */
struct sim_applied {
    uint64_t index, term;
    uint64_t content; /* hash of the entry's bytes */
    uint64_t bytes;
    uint64_t digest, revision, keys, time_ms;
};

struct sim_committed_servers {
    uint64_t index, hash;
    bool survives_region; /* it is asked to ... */
    bool is_spread;       /* ... and no region has a majority of the voters */
};

#define SIM_CONFIGURATIONS_MAX 256u

struct sim_lead {
    uint64_t term, id;
    uint64_t first, prev_term; /* its first entry, and the term of the entry before; 0: not seen */
};

struct sim_check {
    struct sim_committed_servers configurations[SIM_CONFIGURATIONS_MAX]; /* committed, by index */
    unsigned n_configurations;
    bool differences_expected; /* a scenario has corrupted a node's content */
    struct sim_world *world;
    struct sim_applied *committed; /* by index; content 0: not known */
    uint64_t committed_n, committed_capacity;
    struct sim_lead *leads; /* who was seen to lead, in the order seen */
    size_t leads_n, leads_capacity;
    uint64_t acknowledged; /* highest index whose effect a node has shown to clients */
    uint64_t highest_applied;
    uint64_t applies, elections;
    int64_t clock_ahead_max_ms; /* no wall clock is further ahead than this, but for a broken one */
    unsigned wild_clock; /* number of the node whose clock is broken, 0: none; of its times only those in committed
                          * entries count */
    uint64_t bound_us, bound_at_us; /* no clock that goes on from any time given out is further than this */
};

void sim_check_init(struct sim_check *check, struct sim_world *world);
void sim_check_fini(struct sim_check *check);

/* Log matching, equal digests and revisions at equal indexes, cluster time that never goes back. */
void sim_check_applied(struct sim_check *check, unsigned node, const struct sim_applied *applied);
/* A node's content was replaced by that of a snapshot: index, digest, revision, keys and time are set. */
void sim_check_installed(struct sim_check *check, unsigned node, const struct sim_applied *content);
/* Node `id` leads the term, or another node says so: it goes there with its clients' commands. At most one leader per
 * term. */
void sim_check_leads(struct sim_check *check, uint64_t id, uint64_t term);
/* The leader of `term`, which is known, has appended its first entry. */
void sim_check_term_begins(struct sim_check *check, uint64_t term, uint64_t first, uint64_t prev_term);
/* The term of the entry before this one; 0: not known. */
uint64_t sim_check_term_before(const struct sim_check *check, uint64_t term, uint64_t index);
/* A leader proposes an entry at this time. Cluster time must not be ahead of all working clocks, and must not run
 * faster than real time by more than the slew; unless the node has seen no entry with a time since it started
 * (`fresh`). */
void sim_check_stamp(struct sim_check *check, unsigned node, uint64_t time_ms, bool fresh);
/* Before that, for the first entry of a term. A new leader can't tell a skew from the delay of its last echo, so its
 * time may step by that skew: "Clocks that are slightly off may shorten a lifetime by their skew"
 * (docs/CONSISTENCY.md). sim_check_stamp still demands that the time stays within the error of the clocks. */
void sim_check_first_stamp(struct sim_check *check, uint64_t time_ms, uint64_t echo_us);
/* A `fresh` leader's time also spreads by echoes, even if that leader is too slow to propose anything. */
void sim_check_fresh_echo(struct sim_check *check, uint64_t time_ms);
/* A node answers a request, and takes everything up to `index` into account. When the request came, everything up to
 * `floor` had been acknowledged. */
void sim_check_reply(struct sim_check *check, unsigned node, uint64_t index, uint64_t floor, bool read,
                     const char *what);
/* A node shows the effect of entries up to `index` to its clients. */
void sim_check_shown(struct sim_check *check, uint64_t index);
/* A node that sends no snapshot keeps no more of the log before its newest one than `keep_bytes` and an entry. */
void sim_check_log_kept(struct sim_check *check, unsigned node, const struct replica_info *info, uint64_t keep_bytes);
/* Compare what a replica says of itself with what it said before, since its start. */
struct sim_progress {
    uint64_t term, commit, applied;
};
void sim_check_progress(struct sim_check *check, unsigned node, const struct replica_info *info,
                        struct sim_progress *before);

/* There is one committed configuration per index, and no node that has applied it uses an older one. (sim_members.c) */
void sim_check_configuration(struct sim_check *check, unsigned node, const struct replica_info *info);

#endif
