/* Inside store/merge/: updates the *body* of `merge->key`, the ordinary key that clients see, to match its CRDT cells.
 * An expired body moves to HIDDEN_EXPIRED_BODY, and may move back. Observers see these changes as those of ordinary
 * commands, so notifications, client-side caching and the feed work. These functions may select another database. */
#ifndef LOCKSTEP_STORE_MERGE_BODY_H
#define LOCKSTEP_STORE_MERGE_BODY_H

#include "store/merge/state.h"

/* Expires the visible body, and moves it to HIDDEN_EXPIRED_BODY, if its own deadline or `deadline_ms` has passed.
 * Returns the body that clients still see, or NULL. */
const struct key *body_hide_by(struct merge *merge, uint64_t deadline_ms);
/* Removes the body, whether it is visible or expired. */
void body_drop(struct merge *merge);
/* Removes the body only if it has expired. */
void body_drop_hidden(struct merge *merge);

/* Sets the body to this string, which may point into the store. `event` is reported if the value changes. */
void body_set_string(struct merge *merge, struct iovec value, uint64_t deadline_ms, enum store_event event);

/* Queues in `merge->edits` that an element gets `value` (cell_value.h), or is removed if `value` is NULL. */
void body_note(struct merge *merge, struct iovec element, const struct iovec *value);
/* Applies `merge->edits` to a collection of this type, and sets its deadline. Returns false if it ends up empty. */
bool body_edit(struct merge *merge, enum keyspace_type type, uint64_t deadline_ms);

#endif
