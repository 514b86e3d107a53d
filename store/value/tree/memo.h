/* Inside store/value/: a cache of the positions of hot elements, so that they can be found and overwritten in place
 * without descending the tree. Belongs to one tree.
 *
 * Leaves that a memo knows are marked. When such a leaf is changed, copied or released, node.h counts that, and all
 * memos of the store forget everything. A tree that gets a second owner must call memo_forget for its memo: from
 * then on its leaves may not be overwritten. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_MEMO_H
#define LOCKSTEP_STORE_VALUE_TREE_MEMO_H

#include "store/value/tree/tree.h"

struct memo;

/* Puts `cursor` on the element of this hash that begins with `begin`. The cursor is valid for tree_overwrite only, and
 * its `run` is NULL. Returns false if the position is not cached. `memo` may be NULL. */
bool memo_find(struct memo *memo, const struct nodes *nodes, uint64_t hash, struct iovec begin, struct cursor *cursor);
/* Caches a position after tree_overwrite. `n` estimates how many elements are worth caching. */
void memo_note(struct memo **memo, struct nodes *nodes, uint64_t hash, const struct cursor *cursor, uint64_t n);
void memo_forget(struct memo *memo);
void memo_free(struct memo *memo, struct nodes *nodes);
/* These prefetch the slot that memo_find will read, and later the element. The second is false if it is not cached. */
void memo_prefetch(const struct memo *memo, uint64_t hash);
bool memo_prefetch_element(const struct memo *memo, const struct nodes *nodes, uint64_t hash);

#endif
