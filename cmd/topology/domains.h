/* Which single losses a group survives: that of a node, of a host, or of a zone. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_DOMAINS_H
#define LOCKSTEP_TOPOLOGY_DOMAINS_H

#include "cmd/topology/place.h"

enum domain { DOMAIN_NODE, DOMAIN_HOST, DOMAIN_ZONE, DOMAINS };

/* The worst loss of one domain. */
struct domain_loss {
    bool is_survived;          /* the other voters are a majority */
    unsigned voters;           /* how many voters are lost */
    const struct place *place; /* the place of one lost voter, borrowed; NULL if there are no voters */
};

/* `voters` are the places of a group's voters. */
struct domain_loss domains_worst_loss(const struct place *voters, unsigned n, enum domain domain);
/* Returns the name of the host or zone, or "" for DOMAIN_NODE and if the place names no zone. */
const char *domains_name(const struct place *place, enum domain domain);
/* Returns how many of the `n` places share a named host or zone with `place`. */
unsigned domains_count(const struct place *places, unsigned n, const struct place *place, enum domain domain);

#endif
