/* Inside store/: the merge functions that the rest of the store calls (docs/internals/MERGE.md). Unless a comment says
 * otherwise, call them only if `store->merge` is not NULL. */
#ifndef LOCKSTEP_STORE_MERGE_HOOKS_H
#define LOCKSTEP_STORE_MERGE_HOOKS_H

#include "store/eviction.h"
#include "store/merge.h"

struct store_call;
struct value;

/* --- Applying ----------------------------------------------------------------------------------------------------- */

/* Called instead of a write command's handler: refuses the command, or executes it and updates the CRDT cells. */
void merge_execute(struct store_call *call);
/* Reports that the running command removes elements that its arguments don't name: one, or `n` from `rank` on. */
void merge_note_removed(struct store *store, struct iovec name);
void merge_note_range(struct store *store, const struct value *value, uint64_t rank, uint64_t n);
/* Expires a key of the selected database, and keeps its value as HIDDEN_EXPIRED_BODY. The database stays selected. */
void merge_hide(struct store *store, struct key *key);
/* As store_prefetch, for the heads of up to TABLE_PREFETCH_MAX keys. */
void merge_prefetch(const struct store *store, unsigned database, const struct iovec *names, unsigned n);
/* Call when a command or transaction has ended. */
void merge_record_end(struct store *store);
void merge_entry_end(struct store *store);

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* Returns an upper bound on what a write adds in cells if it adds `growth` to bodies. Accepts any store. */
uint64_t merge_growth(const struct store *store, const struct store_request *request, uint64_t growth);
/* Picks a random expired body for eviction, and sets the victim's name and database. Returns NULL if none exists. */
const struct key *merge_pick_hidden(struct store *store, struct store_victim *victim);
/* Returns what the cells of the victim count in store_memory. */
uint64_t merge_victim_bytes(const struct store *store, const struct store_victim *victim);

/* --- Snapshots: for any store ------------------------------------------------------------------------------------- */

/* True if the key is well-formed for DATABASE_CELLS. It may come from a damaged snapshot. */
bool merge_key_is_valid(const struct store *store, const struct key *key);
/* Reads the state from the keys, which have been loaded. Returns false if it is not valid. */
bool merge_load(struct store *store);
/* Call after the store has taken over the keys of `from`, or has dropped all keys if `from` is NULL. */
void merge_replace(struct store *store, struct store *from);

/* --- Overlays (store/speculation/overlay.h) ----------------------------------------------------------------------- */

/* Accepts any store. An overlay refuses what the store beneath would. It keeps cells only for bounded counters, since
 * no other reply depends on them. */
void merge_overlay_begin(struct store *overlay, const struct store *beneath);
/* Returns the key of DATABASE_CELLS beneath that the overlay needs together with this one, or NULL if there is none. */
const struct key *merge_overlay_needs(struct store *overlay, const struct store *beneath, unsigned database,
                                      struct iovec name);

#endif
