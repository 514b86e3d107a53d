/* Computes which servers should vote, given the group's placement, and the next step towards that. Pure functions:
 * moves.c takes the steps. The rules are in docs/internals/PROOFS.md, section Regions. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_PLAN_H
#define LOCKSTEP_CONSENSUS_MEMBERS_PLAN_H

#include "consensus/members/region.h"

#define PLAN_SERVERS_MAX 15u

/* Why a server may not vote. */
#define PLAN_FAR                                                                                                       \
    "a round trip to the node takes more than a quarter of election-timeout-ms, so it can only be a learner"

struct plan_server {
    const char *region;
    bool voter;
    bool answers;   /* the leader has heard from the server recently */
    bool caught_up; /* the server could vote, or lead, now */
    bool far;       /* a round trip to the server takes too long for a voter */
    bool nearly;    /* the server has not caught up, but should within a round trip */
};

enum plan_kind {
    PLAN_REACHED, /* the voters match the placement, and the leader is in the home region */
    PLAN_PROMOTE,
    PLAN_DEMOTE,
    PLAN_TRANSFER
};

struct plan_step {
    enum plan_kind kind;
    unsigned server;   /* position of the server that the step concerns */
    const char *waits; /* why the step can't be taken now, or NULL if it can */
};

/* The next step of the group whose leader is server number `leader`. */
struct plan_step plan_next(const struct placement *placement, const struct plan_server *servers, unsigned n,
                           unsigned leader);
/* True if these servers can be placed so as to survive the loss of any one region. */
bool plan_can_survive_region(const struct placement *placement, const struct plan_server *servers, unsigned n);
/* True if the change from `before` to `after` gives one region a majority of the voters, in a group that must survive
 * the loss of any region. Losing that region could then lose acknowledged writes. */
bool plan_concentrates(const struct placement *placement, const struct plan_server *before, unsigned n_before,
                       const struct plan_server *after, unsigned n_after);

#endif
