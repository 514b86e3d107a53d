/* Inside store/merge/: a *cell*, the CRDT state of one string, field or member, as a list of concurrent versions; and
 * the join of two (docs/internals/MERGE.md). Knows nothing of keys. cell_value.h computes its value. Pure. */
#ifndef LOCKSTEP_STORE_MERGE_CELLS_CELL_H
#define LOCKSTEP_STORE_MERGE_CELLS_CELL_H

#include "store/merge/cells/vector.h"

__extension__ typedef __int128 int128;
__extension__ typedef unsigned __int128 uint128;

/* These values are part of the stored format. A version's fields that are not listed for its kind are 0. */
enum version_kind {
    VERSION_LIFE,     /* `number`: the deadline that its writer saw; 0: never. `amount`: see bounded/lots.h */
    VERSION_DEADLINE, /* `number`; 0: never. `amount`: see incarnation.h */
    VERSION_VALUE,    /* an assignment of `bytes`. `number`: enum version_order. `amount`: 1 after cell_keep */
    VERSION_TOTAL,    /* `amount`: an origin's increments since its timestamp minus `number`. `bytes`: see cell_add */
    VERSION_MARKER,   /* the total of `about` was removed when it had timestamp `number` and this `amount` */
    VERSION_SHARE,    /* `amount`: the units that the origin may spend. `number`: their lot (bounded/lots.h) */
    VERSION_TRANSFER, /* `amount`: units on their way to `about`. `number`: their lot */
    VERSION_DEMAND    /* `amount`: units that the origin wants since timestamp `number`. Doesn't keep the key alive */
};
#define KIND(kind) (1u << (kind))
#define KINDS_OF_ESCROW (KIND(VERSION_SHARE) | KIND(VERSION_TRANSFER))
/* The kinds of versions that give a cell a value. */
#define KINDS_LIVE (KIND(VERSION_VALUE) | KIND(VERSION_TOTAL) | KINDS_OF_ESCROW)
#define KINDS_OF_KEY (KIND(VERSION_LIFE) | KIND(VERSION_DEADLINE))

enum version_order { ORDER_LAST, ORDER_HIGHEST, ORDER_LOWEST };

/* A number whose value is `integer` plus `real`. */
struct amount {
    int128 integer;
    long double real; /* finite, with 64 significant bits */
};

/* A version is identified by its dot, kind and `about`; a share or transfer also by its lot. */
struct version {
    struct dot dot;
    enum version_kind kind;
    uint32_t about; /* an origin */
    uint64_t number;
    bool has_bytes;     /* false for an assignment whose bytes are in the body, or known to the delta's receiver */
    struct iovec bytes; /* borrowed from what was decoded */
    struct amount amount;
};

/* A zeroed struct is empty. */
struct cell {
    struct version *at; /* the versions, in the order of their identities */
    unsigned n, capacity;
    unsigned n_markers_read; /* the number of markers that the cell had when it was decoded */
};

void cell_fini(struct cell *cell);
/* Decodes a cell. If the bytes are malformed, leaves the cell empty and returns false. */
bool cell_decode(struct cell *cell, struct iovec bytes);
/* Appends the encoded cell to the buffer. Equal cells have equal bytes. */
void cell_encode(const struct cell *cell, struct buffer *to);

/* Returns the kinds of the cell's versions, as a mask of KIND bits. */
static inline unsigned cell_kinds(const struct cell *cell)
{
    unsigned kinds = 0;
    for (unsigned i = 0; i < cell->n; i++) {
        kinds |= KIND(cell->at[i].kind);
    }
    return kinds;
}

unsigned cell_count(const struct cell *cell, enum version_kind kind);

static inline bool cell_is_live(const struct cell *cell)
{
    return (cell_kinds(cell) & KINDS_LIVE) != 0;
}

/* Adds a version with zeros in its other fields, replacing one of the same identity. Valid until the next change. */
struct version *cell_put(struct cell *cell, struct dot dot, enum version_kind kind, uint32_t about);
/* Finds or adds the version with the identity of `version`. The result is valid until the next change. */
struct version *cell_find_or_add(struct cell *cell, const struct version *version);
void cell_remove(struct cell *cell, unsigned i);
/* Removes the versions of these kinds, as a write with this dot: other origins' totals leave markers. Returns false if
 * there were none. */
bool cell_clear(struct cell *cell, unsigned kinds, struct dot dot);

/* One side of a join: a cell, and the dots that count as seen there. */
struct cell_side {
    const struct cell *cell;
    const struct vector *seen;
};
enum { JOIN_ADDED = 1, JOIN_REMOVED = 2 };
/* Joins two cells into `to`, which must be a third cell. Returns JOIN_* bits for how the result differs from `mine`. */
unsigned cell_join(struct cell *to, struct cell_side mine, struct cell_side theirs);

/* Returns the reset marker that applies to `total`, or NULL. */
const struct version *cell_marker_of(const struct cell *cell, const struct version *total);
/* Drops the reset markers that are no longer needed, as far as the group `own` with this vector can know. Returns true
 * if the cell changed, which counts as a write. */
bool cell_tidy(struct cell *cell, uint32_t own, const struct vector *vector);

/* Returns the deadline in the key's head, or KEYSPACE_NO_DEADLINE. `*setter`, unless NULL, gets its writer's origin. */
uint64_t cell_deadline_ms(const struct cell *head, uint32_t *setter);

/* These wrap around, so that values from another node can't cause a signed overflow. */
static inline int128 int128_add(int128 a, int128 b)
{
    return (int128)((uint128)a + (uint128)b);
}

static inline int128 int128_subtract(int128 a, int128 b)
{
    return (int128)((uint128)a - (uint128)b);
}

#endif
