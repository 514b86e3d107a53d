/* Inside store/merge/: what a merge group's store has besides its keys. The *state* is replicated: it is kept here, and
 * written to one key of DATABASE_CELLS at the end of each entry that has changed it. */
#ifndef LOCKSTEP_STORE_MERGE_STATE_H
#define LOCKSTEP_STORE_MERGE_STATE_H

#include "store/commands/table.h"
#include "store/merge/cells/cell_value.h"
#include "store/merge/merged.h"
#include "store/merge/name_set.h"

struct prefixes;

/* The comparison whose batches the group accepts. */
struct merge_comparison {
    uint32_t source;   /* 0: there is none */
    uint64_t id;       /* the revision at its beginning */
    uint64_t position; /* the position of the next batch */
};

/* The CRDT state and scratch memory of a store, at `store->merge`. */
struct merge {
    struct store *store;
    const struct prefixes *prefixes; /* the store's, or those beneath an overlay */

    /* The state. Whoever changes it sets `is_dirty`. */
    bool is_dirty;
    uint32_t origin;
    unsigned n_origins;
    /* The origins named by the vector or a context, and the retired ones, sorted. Their timestamps are in `vector`. */
    struct store_merge_origin origins[STORE_MERGE_ORIGINS_MAX];
    struct vector vector;
    uint64_t last_write, markers;
    /* The revision at which a seal or a new share recipient made a cleanup of all keys necessary; 0: none is. */
    uint64_t sweep;
    struct merge_comparison comparison;

    /* The running delta: see crdt_delta.h */
    bool has_timestamp, has_written;
    struct name_set touched;
    bool touched_too_much;
    size_t entry_bytes; /* the size of the deltas that the running entry has given to the sink */
    bool coalesces;     /* `touched` covers all deltas since the vector `coalesced_from` */
    struct vector coalesced_from;

    /* Local to this process; not replicated */
    uint64_t steps, conflicts[STORE_CONFLICTS], sum_short, share_short;
    uint8_t rules[COMMAND_NUMBERS]; /* each command's row in the table of rules.c */
    bool misses_region;             /* for this and `uses`, see store/merge_eviction.h */
    struct buffer uses;

    /* Reusable scratch memory */
    struct merged key;    /* the key that is being changed */
    struct cell cells[3]; /* mine, theirs, and their join */
    struct cell_text text, kept;
    struct buffer encoded, label, noted, edits, step;
    struct name_set listed;

    struct contexts contexts; /* part of the replicated state */
};

/* Creates the CRDT state of `store`, still without an origin. Ends the process when memory is exhausted. */
struct merge *merge_new(struct store *store);
/* Fills the state of a `merge` that has none. Returns false if the bytes are not valid. */
bool merge_state_read(struct merge *merge, struct iovec bytes);

/* Returns the origin's row, or NULL if the origin is unknown. */
const struct store_merge_origin *merge_origin_find(const struct merge *merge, uint32_t origin);
/* As merge_origin_find, but adds an unknown origin, and the result is writable. Returns NULL if the table is full. */
struct store_merge_origin *merge_origin_add(struct merge *merge, uint32_t origin);
bool merge_is_retired(const struct merge *merge, uint32_t origin);

static inline bool merge_is_sealed(const struct merge *merge, uint32_t origin)
{
    return vector_get(&merge->vector, origin) == STORE_MERGE_SEALED;
}

/* Raises the group's version vector to `dot`. The vector must have capacity for the origin. */
void merge_raise(struct merge *merge, struct dot dot);
/* Returns the rules of the key's prefix. In a store without rows, all keys are of one plain merge prefix. */
unsigned merge_rules(const struct merge *merge, struct iovec name);

#endif
