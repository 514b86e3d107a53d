/* Restores the keys of an old cluster into a new one with other shards. The store of each new shard copies its slots
 * from the store of each old shard, or of an unsharded cluster. These functions bypass the log, so call them before the
 * new cluster exists. Given the same stores in the same order, all nodes of a shard reach the same dataset. They abort
 * when memory is exhausted. */
#ifndef LOCKSTEP_STORE_DIVISION_H
#define LOCKSTEP_STORE_DIVISION_H

#include "store/slots.h"
#include "store/together.h"

/* Each of `n_shards` shards gets an equal range of slots. */
static inline unsigned store_division_owner(unsigned slot, unsigned n_shards)
{
    return slot * n_shards / KEY_SLOTS;
}

/* True if the store has all keys of these slots: they are open, frozen or ready, or the store is not sharded. */
bool store_division_has(const struct store *store, const struct slot_set *slots);
/* Copies to `to` the keys of `from` in `slots`, with their revisions and idempotency records, and the loaded scripts.
 * `to` must not be sharded or have keys in `slots`. Its revision, token and time rise to those of `from`. With
 * `is_first`, it also gets the settings, prefixes and function libraries. Returns false, and copies nothing, if a merge
 * group has no room for the version vectors of so many shards. */
bool store_division_take(struct store *to, struct store *from, const struct slot_set *slots, bool is_first);
/* Set a text setting; "" removes it. Returns false if the settings would exceed their size limit. */
bool store_division_set(struct store *store, const char *name, const char *text);
/* Make the store shard number `shard`, owning the slots that store_division_owner assigns to it. */
void store_division_own(struct store *store, unsigned shard, unsigned n_shards, const struct together *together);
/* As store_division_own, with the number of each slot's shard in `owners`. */
void store_division_assign(struct store *store, unsigned shard, const uint8_t owners[KEY_SLOTS],
                           const struct together *together);
/* Makes commands see only the keys of these slots, for reading a file. Does nothing if the store is not sharded. */
void store_division_show(struct store *store, const struct slot_set *slots);

#endif
