/* Inside store/: what the rest of the store calls if it has a tier (store->local.tier). Commands never see a stub,
 * unless their row says that they ignore values. A write gets the value back into the keyspace, which is a *promotion*.
 * All others get a copy of the key, so that a read never changes the table under a paused one. */
#ifndef LOCKSTEP_STORE_TIER_LOOKUP_H
#define LOCKSTEP_STORE_TIER_LOOKUP_H

#include "store/tier/state.h"

/* The value of tier.call during a pause, when no command is running. */
extern const struct store_call tier_no_call;

/* Sets tier.call if the store has a tier, and returns its earlier value. */
static inline const struct store_call *tier_set_call(struct store *store, const struct store_call *call)
{
    if (store->local.tier == NULL) {
        return NULL;
    }
    const struct store_call *outer = store->local.tier->call;
    store->local.tier->call = call;
    return outer;
}

/* Executes a call of store_read. */
void tier_read(struct store_call *call);

/* Returns what a lookup yields for a stub in `database`, or NULL if the running read is aborted. A copy lasts until its
 * command ends, or outside commands until the next store_tier_step. */
struct key *tier_resolve(const struct store *store, unsigned database, struct key *stub, bool may_promote);

/* Marks a key that a lookup has found in the selected database as used, and resolves it if it is a stub. `key` may be
 * NULL. `hash` is that of its name. */
static inline struct key *tier_found(const struct store *store, uint64_t hash, struct key *key)
{
    if (key == NULL) {
        return NULL;
    }
    store->local.tier->stats.uses++;
    tier_mark(store->local.tier, hash);
    return key_is_cold(key) ? tier_resolve(store, store->selected, key, true) : key;
}

/* Returns a key with its value until tier_close: `key` itself, or a copy if it is a stub. Both allow NULL, and a store
 * without a tier. */
const struct key *tier_open_stub(const struct store *store, const struct key *stub);
void tier_close_copy(const struct store *store, const struct key *copy);

static inline const struct key *tier_open(const struct store *store, const struct key *key)
{
    return key != NULL && key_is_cold(key) ? tier_open_stub(store, key) : key;
}

static inline void tier_close(const struct store *store, const struct key *key, const struct key *opened)
{
    if (opened != key) {
        tier_close_copy(store, opened);
    }
}

/* As tier_open, for a client's command that runs on an overlay of the store. */
const struct key *tier_open_used(const struct store *store, unsigned database, uint64_t hash, const struct key *key);

/* Promotes a stub of the selected database, to change it outside a command. Returns the new block. */
struct key *tier_promote_now(struct store *store, struct key *stub);
/* Brings those values back into memory that reads have found to be hot. */
void tier_promote(struct tier *tier);

#endif
