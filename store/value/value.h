/* Inside store/: the values of keys that are collections: lists, sets, sorted sets, hashes, streams and ledgers. This
 * is the interface for their types and commands; docs/internals/VALUES.md shows how to use it.
 *
 * A value is a sequence of elements: strings of bytes that its type encodes. A small value is one run (tree/packed.h)
 * in the key's block, like the bytes of a string. A large one is a tree (tree/tree.h), to which the block points. Which
 * of the two depends on the elements alone. A copy, and a snapshot, are further owners of the same tree.
 *
 * Every change of a value is a `value_change`. It does all that store/keyspace/mutation.h asks for. */
#ifndef LOCKSTEP_STORE_VALUE_VALUE_H
#define LOCKSTEP_STORE_VALUE_VALUE_H

#include "store/keyspace/keyspace.h"
#include "store/keyspace/mutation.h"
#include "store/value/tree/map.h"
#include "store/value/tree/memo.h"
#include "store/value/tree/tree.h"

/* Limits of a small value: the bytes of its elements with their lengths, and their number. */
#define VALUE_SMALL_BYTES 4000u
#define VALUE_SMALL_ELEMENTS 127u
/* The bytes of a small value begin with the number of its elements, and this bit if some of them have deadlines. */
#define VALUE_SMALL_TIMED 128u

/* Longest element: two strings, and what its type adds. */
#define VALUE_ELEMENT_BYTES_MAX (2 * (size_t)STORE_VALUE_BYTES_MAX + 64)
/* Longest element of a second index. */
#define VALUE_INDEX_BYTES_MAX 40u
/* Most index elements with the same mark, beyond which a type's `index_distinct` is used. */
#define VALUE_INDEX_ALIKE_MAX 16u

/* What the map of a large value has for an element: see `map_items`. */
struct value_map_item {
    uint32_t hash, number;
};
#define VALUE_MAP_ITEMS_MAX 64u

struct value;
struct value_change;

/* The functions that define a type of collection. The elements of a large value are always sorted by `order`. */
struct value_type {
    enum keyspace_type type;
    struct tree_order order;
    /* Validates an element from a snapshot. If it returns true, the type's functions can safely read the element. */
    bool (*valid)(struct iovec element);
    /* Builds the search key that finds `element`, or its insertion point. NULL for lists. */
    void (*want)(struct wanted *wanted, struct iovec element);
    /* Small values keep the order in which elements came, as Redis shows it: for hashes and sets. `same` compares an
     * element with what is wanted. NULL: small values are ordered, too. */
    bool (*same)(const struct wanted *wanted, struct iovec element);
    /* The reply of OBJECT ENCODING: the encoding that Redis would use for the same value. */
    const char *(*encoding)(const struct value *value);
    /* True for elements that affect the encoding name; value_special counts them. NULL: there are none. */
    bool (*special)(struct iovec element);
    /* Large values may have a second tree, with an element for each one of the first, to find elements in another
     * order. It is kept up to date automatically, and is part of neither digests nor snapshots. `index_element` writes
     * the second element, and gives its length; 0: this element needs none. Equal ones are allowed. Hashes of names
     * use `seed`, so that nobody makes equal ones by accident. NULL: none. */
    struct tree_order index_order;
    void (*index_want)(struct wanted *wanted, struct iovec index_element);
    size_t (*index_element)(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed);
    /* Replaces `index_element` when the index has VALUE_INDEX_ALIKE_MAX elements of this mark. Its output must be
     * unique even for names that a client chose, and sort after that of `index_element` for this mark. NULL: none. */
    size_t (*index_distinct)(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed);
    /* Large values may have a map of some elements, too, maintained like the index, to detect quickly that an element
     * is absent. Each item is a hash made with `seed`, and a number above 0 that leads to the element. Returns how many
     * it has. NULL: there is no map. */
    unsigned (*map_items)(struct iovec element, uint32_t seed, struct value_map_item items[VALUE_MAP_ITEMS_MAX]);
    /* Elements may have deadlines of their own. Then the next three are there, and the index begins with an element
     * for each deadline, the soonest first. NULL: no element has one. */
    bool (*timed)(struct iovec element);
    uint64_t (*next_deadline)(const struct value *value); /* the soonest, or KEYSPACE_NO_DEADLINE */
    /* Removes up to `budget` expired elements (a ledger: fewer). Returns the cost in keys for keyspace_advance. */
    unsigned (*expire)(struct value_change *change, uint64_t time_ms, unsigned budget);
    enum store_event expired; /* the event that observers get after `expire` */
};
const struct value_type *value_type_of(enum keyspace_type type);
/* True if this version of Lockstep knows the type. */
bool value_type_known(unsigned type);

/* A large value. */
struct large {
    uint32_t owners;
    uint32_t seed; /* of `index` and `map` */
    uint64_t n_special;
    uint64_t deadline_ms; /* what `next_deadline` gives */
    /* Rises by about the bytes of each change, and starts far from that of other values (delta_left). Not
     * replicated. */
    uint64_t churn;
    struct tree tree;
    struct tree index; /* see value_type */
    struct map map;    /* see value_type */
    struct memo *memo; /* see value_memo_find; NULL: nothing is remembered */
};

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* A read-only view of a value, valid until its key changes. */
struct value {
    /* public */
    uint64_t count; /* elements */
    bool timed;     /* some have deadlines; in a change: perhaps. Whoever adds one sets it */
    /* private */
    const struct value_type *type;
    const struct large *large; /* NULL: a small one */
    const uint8_t *run;
    size_t run_bytes;
};

/* `key` holds a value of a type above; NULL: an empty one of `type`. */
void value_open(struct value *value, const struct key *key, enum keyspace_type type);
/* Puts `cursor` on an element, by its rank from 0. False: there is none, and the cursor is at the end. Then cursor_next
 * and cursor_previous walk on. */
bool value_at(const struct value *value, uint64_t rank, struct cursor *cursor);
/* Puts `cursor` on the first element that does not come before what is wanted. True: it is the wanted one. In small
 * hashes and sets, which have no order, the cursor is at the end if nothing was found. */
bool value_find(const struct value *value, const struct wanted *wanted, struct cursor *cursor);
/* The soonest deadline of an element, KEYSPACE_NO_DEADLINE if there is none. */
static inline uint64_t value_deadline(const struct value *value)
{
    return !value->timed          ? KEYSPACE_NO_DEADLINE
           : value->large != NULL ? value->large->deadline_ms
                                  : value->type->next_deadline(value);
}
/* The first element of a value that is not empty. Cheaper than a cursor. */
static inline struct iovec value_first(const struct value *value)
{
    struct iovec element;
    if (value->large != NULL) {
        return tree_first(&value->large->tree);
    }
    (void)packed_read(value->run, &element);
    return element;
}
/* Bytes of all elements, and how many of them are special. */
uint64_t value_bytes(const struct value *value);
uint64_t value_special(const struct value *value);

/* --- Changing ----------------------------------------------------------------------------------------------------- */

/* One mutation of one value: begin, any reads and changes, end. It is a mutation only if something was changed. Only
 * one at a time, and no other change of the store in between. On the stack. */
struct value_change {
    /* public */
    struct value value;   /* as it is now */
    uint64_t deadline_ms; /* value_change_begin_new: of the key. KEYSPACE_NO_DEADLINE, unless the caller sets it */
    /* private */
    struct store *store;
    struct iovec name;
    struct key *key; /* NULL: there is none yet */
    struct large *large;
    bool changed;
    bool spliced;   /* this change has already modified the tree of a large value */
    bool makes_new; /* begun by value_change_begin_new */
    struct mutation mutation;
    bool by_sum;  /* the mutation wants to know `sum` */
    uint64_t sum; /* of all elements in `run`, less what it was in the beginning */
    uint8_t run[VALUE_SMALL_BYTES + PACKED_LENGTH_BYTES_MAX];
};

/* `key` is what keyspace_find gives for `name`, and of that type if there is one. Both are borrowed until the end. */
void value_change_begin(struct value_change *change, struct store *store, struct iovec name, struct key *key,
                        enum keyspace_type type);
/* As value_change_begin, but builds a new value for `name`. The key's old value, of any type, stays readable until the
 * end, which replaces it by the new one. If the new value is empty, the key is removed. */
void value_change_begin_new(struct value_change *change, struct store *store, struct iovec name,
                            enum keyspace_type type);
/* As value_change_begin, but on a scratch copy of the value of `key` (may be NULL). End with value_change_forget. */
void value_change_begin_copy(struct value_change *change, struct store *store, struct key *key,
                             enum keyspace_type type);
/* Insert an element before the cursor, or replace or remove the element at it. The element's chunks must not point into
 * the value, and have at most STORE_VALUE_BYTES_MAX + 64 bytes. Invalidates all cursors, and everything borrowed from
 * the value. */
void value_insert(struct value_change *change, const struct cursor *cursor, struct chunks element);
void value_replace(struct value_change *change, const struct cursor *cursor, struct chunks element);
void value_remove(struct value_change *change, const struct cursor *cursor);
/* Removes the element at the cursor, and puts another one where `wanted` leads. Not for lists. `index`: the first
 * element of the index with the mark of the removed one; the end, if that is not its own; NULL: unknown. */
void value_move(struct value_change *change, const struct cursor *cursor, const struct cursor *index,
                const struct wanted *wanted, struct chunks element);
/* Overwrites the last bytes of an element in place, if nothing has to move. Its sort position must not change, and all
 * cursors stay valid. False: nothing was changed. Not for lists, nor for elements of the index. */
bool value_overwrite(struct value_change *change, const struct cursor *cursor, struct iovec end);
/* A large value caches the positions that value_memo_add reports after an overwrite. `hash` is any hash of the element,
 * and `begin` a prefix that only this element has. A cursor from the cache is valid only for value_overwrite. */
bool value_memo_find(const struct value_change *change, uint64_t hash, struct iovec begin, struct cursor *cursor);
void value_memo_add(struct value_change *change, uint64_t hash, const struct cursor *cursor);
/* Adds an element at the end that is neither special nor in the index, with its number in the map; 0: none. The hash is
 * made with value_seed. `last`: a cursor on the last element, NULL: unknown. */
uint32_t value_seed(const struct value_change *change);
void value_append(struct value_change *change, const struct cursor *last, struct chunks element, uint32_t hash,
                  uint32_t number);
/* Remove `n` elements from the one at `rank` on. Takes as long as there are elements that go, or that stay if those are
 * fewer. Lists lose whole leaves, whose elements are not read. */
void value_remove_range(struct value_change *change, uint64_t rank, uint64_t n);
/* Ends the mutation, and removes the key if the value is empty. Observers get `event`. True: there was a change. */
bool value_change_end(struct value_change *change, enum store_event event);

/* After value_change_begin_new, instead of value_change_end: the value goes, and nothing was changed. For commands that
 * only reply it. */
void value_change_forget(struct value_change *change);

/* --- For the keyspace and snapshots ------------------------------------------------------------------------------- */

/* The soonest deadline of an element, KEYSPACE_NO_DEADLINE if there is none. Any key. */
uint64_t value_next_deadline(const struct key *key);
/* Removes up to `budget` expired elements, as one mutation. Returns the cost in keys for keyspace_advance. */
unsigned value_expire(struct store *store, struct key *key, unsigned budget);
/* True if the key holds a ledger with money, KEEP or a consumer. */
bool value_is_protected(const struct key *key);
/* The sum of all elements for the key's digest. */
uint64_t value_sum(const struct key *key);
/* Creates an empty large value with one owner. */
struct large *large_new(struct nodes *nodes, const struct value_type *type);
/* Drops one reference to the value. */
void large_drop(struct nodes *nodes, struct large *large);
/* Appends an element. False: it is out of order. After appending to a list, call tree_update_sums for its sum. */
bool large_append(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element);
/* Extends `sum`, the sum of a value's first `n` elements, by the elements of one more run. */
uint64_t value_sum_add(const struct value_type *type, uint64_t sum, uint64_t n, const struct cursor *run);

#endif
