/* Inside store/merge/: *contexts*, which record dots that some keys have seen beyond the group's version vector. They
 * result from comparisons (docs/internals/MERGE.md) and moves of slots (docs/internals/MERGE_MOVES.md). Pure. */
#ifndef LOCKSTEP_STORE_MERGE_CELLS_CONTEXT_H
#define LOCKSTEP_STORE_MERGE_CELLS_CONTEXT_H

#include "store/merge/cells/vector.h"
#include "store/slot_set.h"
#include "store/together.h"

/* A comparison that is cut short leaves one context, which replaces those of its source up to the same position. A
 * move leaves two. So there are rarely more than a few. */
#define CONTEXTS_MAX 64u

/* The keys before `position` count the dots of `vector` as seen. */
struct context {
    uint64_t position;
    struct vector vector;
    bool has_slots; /* the context applies only to the keys in `slots` */
    struct slot_set slots;
};

struct contexts {
    unsigned n;
    struct together together; /* defines the contexts' slots, which may outlast the table of slots */
    struct context at[CONTEXTS_MAX];
};

void contexts_copy(struct contexts *to, const struct contexts *from);
bool contexts_have_slots(const struct contexts *contexts);
/* Joins into `vector` the contexts that apply to the client's key `name` at this position. */
void contexts_apply(const struct contexts *contexts, uint64_t position, struct iovec name, struct vector *vector);
/* Adds a context, unless the group's vector `own` covers it, and drops the contexts that it makes redundant. `together`
 * defines its slots. Returns false if the list is full, or other contexts define slots differently. */
bool contexts_add(struct contexts *contexts, const struct context *context, const struct together *together,
                  const struct vector *own);
/* Drops the contexts that the group's vector `own` covers. */
void contexts_prune(struct contexts *contexts, const struct vector *own);

void contexts_write(struct buffer *to, const struct contexts *contexts);
void contexts_read(struct reader *r, struct contexts *contexts);

#endif
