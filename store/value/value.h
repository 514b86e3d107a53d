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
     * element with what is wanted. If it is NULL, small values are ordered, too. */
    bool (*same)(const struct wanted *wanted, struct iovec element);
    /* The reply of OBJECT ENCODING: the encoding that Redis would use for the same value. */
    const char *(*encoding)(const struct value *value);
    /* True for elements that affect the encoding name; value_special counts them. NULL if the type has none. */
    bool (*special)(struct iovec element);
    /* Large values may have a second tree, with an element for each one of the first, to find elements in another
     * order. It is kept up to date automatically, and is part of neither digests nor snapshots. `index_element` writes
     * the second element, and returns its length, or 0 if the element needs none. Equal ones are allowed. Hashes of
     * names use `seed`, so that nobody makes equal ones by accident. NULL if the type has no second tree. */
    struct tree_order index_order;
    void (*index_want)(struct wanted *wanted, struct iovec index_element);
    size_t (*index_element)(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed);
    /* Replaces `index_element` when the index has VALUE_INDEX_ALIKE_MAX elements of this mark. Its output must be
     * unique even for names that a client chose, and sort after that of `index_element` for this mark. Optional. */
    size_t (*index_distinct)(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed);
    /* Large values may have a map of some elements, too, maintained like the index, to detect quickly that an element
     * is absent. Each item is a hash made with `seed`, and a number above 0 that leads to the element. Returns the
     * number of the element's items. NULL if the type has no map. */
    unsigned (*map_items)(struct iovec element, uint32_t seed, struct value_map_item items[VALUE_MAP_ITEMS_MAX]);
    /* If elements may have deadlines of their own, the next three functions are set, and the index begins with an
     * element for each deadline, the soonest first. Otherwise they are NULL. */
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
    uint32_t seed; /* the hash seed of `index` and `map` */
    uint64_t n_special;
    uint64_t deadline_ms; /* what `next_deadline` gives */
    /* Rises by about the bytes of each change, and starts far from that of other values (delta_left). Not
     * replicated. */
    uint64_t churn;
    struct tree tree;
    struct tree index; /* see value_type */
    struct map map;    /* see value_type */
    struct memo *memo; /* the cache of value_memo_find, or NULL */
};

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* A read-only view of a value, valid until its key changes. */
struct value {
    /* public */
    uint64_t count; /* the number of elements */
    bool timed;     /* some elements have deadlines (during a change: may have); whoever adds one sets this */
    /* private */
    const struct value_type *type;
    const struct large *large; /* the large value, or NULL for a small one */
    const uint8_t *run;
    size_t run_bytes;
};

/* Opens the value of `key`, which must be a collection. If `key` is NULL, opens an empty value of `type`. */
void value_open(struct value *value, const struct key *key, enum keyspace_type type);
/* Puts `cursor` on the element with this rank, from 0, for cursor_next and cursor_previous. If there is none, puts it
 * at the end and returns false. */
bool value_at(const struct value *value, uint64_t rank, struct cursor *cursor);
/* Puts `cursor` on the first element that does not come before what is wanted. Returns true if it matches. In small
 * hashes and sets, which have no order, the cursor is at the end if nothing was found. */
bool value_find(const struct value *value, const struct wanted *wanted, struct cursor *cursor);
/* Returns the soonest deadline of an element, or KEYSPACE_NO_DEADLINE if there is none. */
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
/* These return the bytes of all elements, and the number of special elements. */
uint64_t value_bytes(const struct value *value);
uint64_t value_special(const struct value *value);

/* --- Changing ----------------------------------------------------------------------------------------------------- */

/* One change of one value: begin, any reads and changes, end. It is a mutation only if something was changed. Only one
 * may be open at a time, and nothing else may change the store meanwhile. The struct lives on the stack. */
struct value_change {
    /* public */
    struct value value;   /* the value as it is now */
    uint64_t deadline_ms; /* the key's deadline, for value_change_begin_new; KEYSPACE_NO_DEADLINE by default */
    /* private */
    struct store *store;
    struct iovec name;
    struct key *key; /* the key, or NULL if there is none yet */
    struct large *large;
    bool changed;
    bool spliced;   /* this change has already modified the tree of a large value */
    bool makes_new; /* begun by value_change_begin_new */
    struct mutation mutation;
    bool by_sum;  /* the mutation needs `sum` */
    uint64_t sum; /* the sum of all elements in `run`, minus that sum at the beginning */
    uint8_t run[VALUE_SMALL_BYTES + PACKED_LENGTH_BYTES_MAX];
};

/* Begins a change. `key` is the result of keyspace_find for `name`: NULL or of `type`. Borrows both until the end. */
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
/* Removes the element at the cursor, and inserts another where `wanted` leads. Not for lists. `index` is on the first
 * index element with the removed one's mark, or at the end if that belongs to another element; NULL if unknown. */
void value_move(struct value_change *change, const struct cursor *cursor, const struct cursor *index,
                const struct wanted *wanted, struct chunks element);
/* Overwrites the last bytes of an element in place, if nothing has to move. Its sort position must not change, and all
 * cursors stay valid. Otherwise returns false without a change. Not for lists, nor for elements of the index. */
bool value_overwrite(struct value_change *change, const struct cursor *cursor, struct iovec end);
/* A large value caches the positions that value_memo_add reports after an overwrite. `hash` is any hash of the element,
 * and `begin` a prefix that only this element has. A cursor from the cache is valid only for value_overwrite. */
bool value_memo_find(const struct value_change *change, uint64_t hash, struct iovec begin, struct cursor *cursor);
void value_memo_add(struct value_change *change, uint64_t hash, const struct cursor *cursor);
/* value_append appends an element that is neither special nor in the index. Unless `number` is 0, the map gets it under
 * `hash`, which is made with value_seed. `last` is a cursor on the last element, or NULL if unknown. */
uint32_t value_seed(const struct value_change *change);
void value_append(struct value_change *change, const struct cursor *last, struct chunks element, uint32_t hash,
                  uint32_t number);
/* Removes `n` elements from `rank` on. The time is proportional to the removed or the remaining elements, whichever are
 * fewer. Lists drop whole leaves without reading their elements. */
void value_remove_range(struct value_change *change, uint64_t rank, uint64_t n);
/* Ends the change, and removes the key if it is empty. Observers get `event`. Returns true if anything changed. */
bool value_change_end(struct value_change *change, enum store_event event);

/* Discards a new value, in place of value_change_end, and changes nothing. For commands that only reply the value. */
void value_change_forget(struct value_change *change);

/* --- For the keyspace and snapshots ------------------------------------------------------------------------------- */

/* Returns the soonest deadline of an element, or KEYSPACE_NO_DEADLINE. The key may be of any type. */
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
/* Appends an element, or returns false if it is out of order. After appending to a list, call tree_update_sums. */
bool large_append(struct nodes *nodes, const struct value_type *type, struct large *large, struct iovec element);
/* Extends `sum`, the sum of a value's first `n` elements, by the elements of one more run. */
uint64_t value_sum_add(const struct value_type *type, uint64_t sum, uint64_t n, const struct cursor *run);

#endif
