/* Inside store/: the order of a ledger's elements, and finding them. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ORDER_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ORDER_H

#include "store/value/ledger/ledger_element.h"

/* The label of an element: the name, id or time that orders it among those of its kind. */
struct iovec ledger_label(struct iovec element);
/* These are callbacks of the ledger's `struct value_type`. */
uint64_t ledger_mark(struct iovec element);
void ledger_want(struct wanted *wanted, struct iovec element);
uint64_t ledger_account_mark(struct iovec name);

/* Puts `cursor` on the element of this kind and label. If there is none, returns false at its insertion point. */
bool ledger_find(const struct value *ledger, uint64_t kind, struct iovec label, struct cursor *cursor);
/* Finds an account for a change, and sets `mark` to its mark. Hot accounts' positions are cached (value_memo_find). */
bool ledger_find_account(const struct value_change *ledger, struct iovec name, uint64_t *mark, struct cursor *cursor);
void ledger_note_account(struct value_change *ledger, uint64_t mark, const struct cursor *cursor);
/* Inserts an element in order, or replaces the one with the same kind and label. */
void ledger_put(struct value_change *ledger, struct iovec element);
/* As ledger_put, for an element that consists of its kind, a name and `rest`. */
void ledger_put_named(struct value_change *ledger, uint64_t kind, struct iovec name, struct iovec rest);
/* Removes the element of this kind and label. Returns false if there is none. */
bool ledger_remove(struct value_change *ledger, uint64_t kind, struct iovec label);

/* These put `cursor` on the first element of a kind, or on the next one of that kind; false if there is none. */
bool ledger_first(const struct value *ledger, enum ledger_element kind, struct cursor *cursor);
bool ledger_next(struct cursor *cursor);
/* These count the elements that have a mark below this one, that come before this kind, or that are of this kind. */
uint64_t ledger_rank_of_mark(const struct value *ledger, uint64_t mark);
uint64_t ledger_rank(const struct value *ledger, enum ledger_element kind);
uint64_t ledger_count(const struct value *ledger, enum ledger_element kind);
/* The bits of a mark below the kind. */
#define LEDGER_MARK_BITS 60

/* Numbers in the map of a large ledger: MAP_RECORD for any record; for a block of tombstones or an entry, its bit and
 * the lower bits of its number. */
#define MAP_RECORD 1u
#define MAP_BLOCK (UINT32_C(1) << 30)
#define MAP_ENTRY (UINT32_C(1) << 31)
/* The hash of an id, by which the map finds its record or entry. */
uint32_t ledger_id_hash(struct iovec id, uint32_t seed);

#endif
