/* Compares voters by how well each would serve as leader. Pure functions.
 *
 * The first of these differences decides: fewer broken links to other members, a much faster commit, fewer slow links,
 * and a host with fewer leaders of other shards. So two nodes never each prefer the other. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_LEADER_CHOICE_H
#define LOCKSTEP_CONSENSUS_ELECTION_LEADER_CHOICE_H

#include "consensus/health/classify.h"

/* A leader is slow only if it adds this much to a write, and HEALTH_RATIO times as much as another voter would. */
#define CHOICE_SLOW_US 5000u

struct candidate {
    uint64_t id;
    struct health_metrics metrics;
    unsigned broken_links, slow_links;
    struct round_trip majority; /* the round trip that reaches a majority */
    unsigned host_leaders;      /* the number of other shards' leaders on the candidate's host */
};

enum choice_reason { CHOICE_NONE, CHOICE_LINKS, CHOICE_LATENCY, CHOICE_HOST, CHOICE_REASONS };

/* Returns the reason why `other` would lead better than `leader`, or CHOICE_NONE. */
enum choice_reason leader_choice_compare(const struct candidate *leader, const struct candidate *other);
/* True if `a` is to be preferred, however small the difference. */
bool leader_choice_prefers(const struct candidate *a, const struct candidate *b);

#endif
