/* For a new cluster whose shards divide the keys of an old one. The store of a new shard takes its part from the store
 * of each old shard, or from that of an unsharded cluster. Call these functions before the new cluster exists: they are
 * no entries of a log. With the same stores in the same order, all nodes of a shard come to the same content. They
 * abort when memory is exhausted. */
#ifndef LOCKSTEP_STORE_DIVISION_H
#define LOCKSTEP_STORE_DIVISION_H

#include "store/slots.h"
#include "store/together.h"

/* Each of `n_shards` shards gets an equal range of slots. */
static inline unsigned store_division_owner(unsigned slot, unsigned n_shards)
{
    return slot * n_shards / KEY_SLOTS;
}

/* Does the store have all keys of these slots? It does if they are open, frozen or ready, or if it is not sharded. */
bool store_division_has(const struct store *store, const struct slot_set *slots);
/* `to`, which is not sharded and has no keys of `slots`, gets copies of those of `from` with their revisions and
 * receipts, and its loaded scripts. Revision, token and time rise to those of `from`. With `is_first` it also gets the
 * settings, the prefixes and the libraries of functions.
 * False: nothing was taken, since a merge group has no room for the version vectors of so many shards. */
bool store_division_take(struct store *to, struct store *from, const struct slot_set *slots, bool is_first);
/* Gives a setting a text; "" removes it. False: there is no room. */
bool store_division_set(struct store *store, const char *name, const char *text);
/* The store becomes that of a shard, with the slots that store_division_owner gives it. */
void store_division_own(struct store *store, unsigned shard, unsigned n_shards, const struct together *together);
/* For reading a file: commands see the keys of these slots, and no others. Does nothing if the store is not sharded. */
void store_division_show(struct store *store, const struct slot_set *slots);

#endif
