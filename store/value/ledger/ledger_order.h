/* Inside store/: the order of a ledger's elements, and finding them. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ORDER_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ORDER_H

#include "store/value/ledger/ledger_element.h"

/* The label of an element: the name, id or time that orders it among those of its kind. */
struct iovec ledger_label(struct iovec element);
/* For the ledger's row of `struct value_type`. */
uint64_t ledger_mark(struct iovec element);
void ledger_want(struct wanted *wanted, struct iovec element);
uint64_t ledger_account_mark(struct iovec name);

/* Puts `cursor` on the element of this kind and label. False: `cursor` is where it belongs. */
bool ledger_find(const struct value *ledger, uint64_t kind, struct iovec label, struct cursor *cursor);
/* Finds an account for a change. Positions of hot accounts are cached (value_memo_find). Sets `mark` to the account's.
 */
bool ledger_find_account(const struct value_change *ledger, struct iovec name, uint64_t *mark, struct cursor *cursor);
void ledger_note_account(struct value_change *ledger, uint64_t mark, const struct cursor *cursor);
/* Inserts an element in order, or replaces the one with the same kind and label. */
void ledger_put(struct value_change *ledger, struct iovec element);
/* As ledger_put, for an element that consists of its kind, a name and `rest`. */
void ledger_put_named(struct value_change *ledger, uint64_t kind, struct iovec name, struct iovec rest);
/* False: there is no such element. */
bool ledger_remove(struct value_change *ledger, uint64_t kind, struct iovec label);

/* Puts `cursor` on the first element of a kind, or on the next one of the same kind. False: there is none. */
bool ledger_first(const struct value *ledger, enum ledger_element kind, struct cursor *cursor);
bool ledger_next(struct cursor *cursor);
/* How many elements have a mark below this one, come before this kind, or are of this kind. */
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
