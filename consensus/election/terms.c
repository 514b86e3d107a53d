/* Ignoring high terms (terms.h) must not separate nodes for ever. Forged frames could take a node's term so far up that
 * the others ignore all that the node says, and the same could be done to the next node. So if a majority of the other
 * voters is far ahead of a node, that node raises its term in leaps. Thus after any number of forged frames the node
 * with the lowest term joins the others, until a majority can elect a leader. */
#include "consensus/election/terms.h"

#include "consensus/replica/core_overrides.h"
#include "consensus/replica/internal.h"

static bool is_far(const struct replica *r, uint64_t term)
{
    /* A node that joins has no term of its own to compare with, and no vote. */
    return term > r->core.term && term - r->core.term > REPLICA_TERM_LEAP_MAX && r->members.n > 0;
}

/* True if the terms of a majority of the other voters are far ahead. */
static bool most_are_far(const struct replica *r)
{
    unsigned voters = 0, far = 0;

    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        voters += peer->id != 0 && peer->voter;
        far += peer->id != 0 && peer->voter && peer->terms.is_far;
    }
    return far > voters / 2;
}

bool replica_terms_accept(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    const bool was_far = peer->terms.is_far;

    peer->terms.is_far = is_far(r, m->term);
    if (!peer->terms.is_far) {
        return true;
    }
    if (!was_far) {
        replica_print(r, 1,
                      "node %llu speaks of term %llu, and this node's is %llu: no election leads that far, so what it "
                      "says is ignored. If this lasts, remove that node, and let it join under a fresh id",
                      (unsigned long long)peer->id, (unsigned long long)m->term, (unsigned long long)r->core.term);
    }
    if (most_are_far(r) && !PLANT(PLANT_TERMS_APART)) {
        replica_core_raise_term(r, peer, r->core.term + REPLICA_TERM_LEAP_MAX);
    }
    return false;
}
