/* Inside store/: the *scope* of a merge group, which is the slots that it serves. Its version vector and its deltas say
 * nothing about other slots (docs/internals/MERGE_MOVES.md). A store without a table counts as the first shard, with
 * all slots. */
#ifndef LOCKSTEP_STORE_MERGE_SLOTS_SCOPE_H
#define LOCKSTEP_STORE_MERGE_SLOTS_SCOPE_H

#include "store/keyspace/state.h"
#include "store/slots/table.h"

struct scope {
    unsigned shard;
    uint64_t together; /* the together_digest of the prefixes that stay together */
    struct slot_set slots;
};

void scope_of(const struct store *store, struct scope *scope);
bool scope_includes(const struct scope *outer, const struct scope *inner);

/* Returns a digest that changes with the scope, even if slots have left and come back, or 0 without a slot table. */
static inline uint64_t scope_digest(const struct store *store)
{
    return store->slots != NULL ? store->slots->served_digest : 0;
}

/* True if the store serves the slot of the client's key `name`. */
static inline bool scope_has(const struct store *store, struct iovec name)
{
    return store->slots == NULL || !slots_state_hides(slots_state_of(store->slots, name));
}

/* True if the store has slots that it may serve later with its current version vector. It merges nothing meanwhile. */
bool scope_is_undecided(const struct store *store);

#endif
