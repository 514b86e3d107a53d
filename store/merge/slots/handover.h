/* Inside store/: what passes between merge groups together with slots, besides keys (docs/internals/MERGE_MOVES.md).
 * Each slot keeps the dots that it has seen, as a context. The group's vector falls to what all its slots have seen.
 *
 * All functions take any store. Those that return NULL or an error change nothing on error. */
#ifndef LOCKSTEP_STORE_MERGE_SLOTS_HANDOVER_H
#define LOCKSTEP_STORE_MERGE_SLOTS_HANDOVER_H

#include "store/merge_slots.h"

struct key;

/* Ends the current delta. Call before the table of slots changes, so that no delta spans two scopes. */
void handover_end_delta(struct store *store);
/* Call when the target of a move becomes ready. `state` is the source's store_merge_state. */
const char *handover_arrive(struct store *store, struct iovec state);
/* Call at `give`. Returns the cluster time from which the target's timestamps are above all of the source's. */
uint64_t handover_time_ms(const struct store *store);
/* Call when a recovery gives the store these slots without their keys. Other regions then fill them. */
const char *handover_empty(struct store *store, const struct slot_set *slots);
/* store_division_take calls this. `to` needs a new origin before it writes. */
const char *handover_divide(struct store *to, const struct store *from, const struct slot_set *slots, bool is_first);

/* These keep the count of reset markers when a key of the selected database, or an element of HIDDEN_ELEMENTS, is added
 * (`by` 1) or removed (`by` -1) without a delta. `key` may be NULL. */
void handover_count_key(struct store *store, const struct key *key, uint64_t by);
void handover_count_field(struct store *store, struct iovec element, uint64_t by);
/* True if this key of the selected database is of the kind HIDDEN_ELEMENTS. */
bool handover_names_elements(const struct store *store, struct iovec name);

#endif
