/* Inside store/: sets. An element is the bytes of a member. Knows nothing of commands. */
#ifndef LOCKSTEP_STORE_VALUE_SET_H
#define LOCKSTEP_STORE_VALUE_SET_H

#include "store/value/value.h"

/* The mark (sort prefix: see tree_order) of a member. */
uint64_t set_mark(struct iovec member);
bool set_has(const struct value *set, struct iovec member);
/* Adds a member, which must not point into the dataset. Returns true if it is new. */
bool set_add(struct value_change *set, struct iovec member);
/* Removes a member. Returns false if there is no such member. */
bool set_remove(struct value_change *set, struct iovec member);

#endif
