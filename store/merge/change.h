/* Inside store/merge/: changes the cells of `merge->key`, which the caller has opened (merged.h). The command or join
 * that calls these functions updates the body itself. Leaves DATABASE_CELLS selected. */
#ifndef LOCKSTEP_STORE_MERGE_CHANGE_H
#define LOCKSTEP_STORE_MERGE_CHANGE_H

#include "store/merge/cells/incarnation.h"
#include "store/merge/crdt_delta.h"

/* Stores the head. Call it last: the key must be reopened afterwards. Removes an empty head, unless elements have
 * cells. */
void change_head(struct merge *merge);
/* The two halves of change_head. Between them, memory that the head borrows may be freed. */
void change_head_encode(struct merge *merge);
void change_head_store(struct merge *merge);

/* Begins to change cells of elements. change_elements_end must follow before any other change of the store. */
void change_elements_begin(struct merge *merge, struct value_change *elements);
/* As change_elements_begin, to replace all cells: the change begins empty, and `old` gets the previous cells. Returns
 * false if there are none, and no change has begun. */
bool change_elements_anew(struct merge *merge, struct value_change *elements, struct value *old);
/* Stores an element's cell. `cell` must have been decoded from the cell that it replaces. */
void change_element(struct merge *merge, struct value_change *elements, struct iovec label, const struct cell *cell);
/* These split change_element into a lookup, which returns the cell's bytes, and a store. Change no element between. */
struct element_cursor {
    struct iovec label;
    struct wanted wanted;
    struct cursor cursor;
    bool found;
};
struct iovec change_element_find(const struct value_change *elements, struct iovec label, struct element_cursor *at);
void change_element_at(struct merge *merge, struct value_change *elements, const struct element_cursor *at,
                       const struct cell *cell);
void change_elements_end(struct value_change *elements);

/* Calls cell_tidy as the group's own write. An empty label is the head. Returns true if it changed. */
bool change_tidy(struct merge *merge, struct cell *cell, struct iovec label);
/* Deletes the key in its cells, as DEL does, and removes the body if it is hidden. change_head must follow. */
void change_delete(struct merge *merge);
/* Records a write that sets the key's deadline. */
void change_deadline(struct merge *merge, uint64_t deadline_ms, struct incarnation incarnation);
/* Writes the key's VERSION_LIFE, which records that the key exists, or renews it. */
void change_life(struct merge *merge);
/* A shortcut for SET on a head without other kinds of versions: change_deadline, change_life, and an assignment. */
void change_string(struct merge *merge, uint64_t deadline_ms);

#endif
