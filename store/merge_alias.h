/* Reassigns an origin's writes to an *alias*, in the copies from which a lost shard is recovered
 * (docs/internals/MERGE.md, section Shards). The alias can then be retired, while the origin continues as it does in
 * the other shards. */
#ifndef LOCKSTEP_STORE_MERGE_ALIAS_H
#define LOCKSTEP_STORE_MERGE_ALIAS_H

#include "store/merge.h"

struct store_merge_aliases {
    struct {
        uint32_t origin, alias; /* no store knows the alias yet */
    } at[STORE_MERGE_ORIGINS_MAX];
    unsigned n;
};

/* Renames the origins in all cells and vectors of a store that has no log. Every other replica of its keys, in any
 * region, needs the same aliases. A sum of floats may be rounded differently afterwards. */
void store_merge_alias(struct store *store, const struct store_merge_aliases *aliases);

#endif
