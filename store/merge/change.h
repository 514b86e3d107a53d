/* Inside store/merge/: changes the cells of `merge->key`, which the caller has opened (merged.h). What a command or a
 * join does to the body is their own business. Leaves DATABASE_CELLS selected. */
#ifndef LOCKSTEP_STORE_MERGE_CHANGE_H
#define LOCKSTEP_STORE_MERGE_CHANGE_H

#include "store/merge/cells/incarnation.h"
#include "store/merge/step.h"

/* Stores the head, last of all: the key must be opened again afterwards. An empty head goes, unless elements have
 * cells. */
void change_head(struct merge *merge);
/* Its two halves. In between, whatever the head has borrowed may go. */
void change_head_encode(struct merge *merge);
void change_head_store(struct merge *merge);

/* Begins to change cells of elements. change_elements_end must follow before any other change of the store. */
void change_elements_begin(struct merge *merge, struct value_change *elements);
/* The same to replace them all: the change begins empty, and `old` has the cells from before. False: there are none,
 * and nothing has begun. */
bool change_elements_anew(struct merge *merge, struct value_change *elements, struct value *old);
/* `cell` was decoded from the one that it replaces. */
void change_element(struct merge *merge, struct value_change *elements, struct iovec label, const struct cell *cell);
/* The same in two steps, which search only once. The first gives the cell's bytes; no element may change in between. */
struct element_place {
    struct iovec label;
    struct wanted wanted;
    struct place place;
    bool found;
};
struct iovec change_element_find(const struct value_change *elements, struct iovec label, struct element_place *at);
void change_element_at(struct merge *merge, struct value_change *elements, const struct element_place *at,
                       const struct cell *cell);
void change_elements_end(struct value_change *elements);

/* Cleans up a cell as the group's own write: see cell_tidy. An empty label is the head. True: it has changed. */
bool change_tidy(struct merge *merge, struct cell *cell, struct iovec label);
/* Removes all that the cells say, as DEL does, and the body if it is hidden. change_head must follow. */
void change_delete(struct merge *merge);
/* The key gets a deadline, as a write. */
void change_deadline(struct merge *merge, uint64_t deadline_ms, struct incarnation incarnation);
/* Creates the life, or renews it. */
void change_life(struct merge *merge);
/* Both, and assigns the string that the body has: a shortcut for SET on a head without other kinds of versions. */
void change_string(struct merge *merge, uint64_t deadline_ms);

#endif
