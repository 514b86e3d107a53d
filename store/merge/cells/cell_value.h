/* Inside store/merge/: the value that a cell shows (docs/internals/MERGE.md, section Rules). A value is bytes: a
 * string, the value of a field, the 8 bytes of a score, or none for the member of a set. Pure. */
#ifndef LOCKSTEP_STORE_MERGE_CELLS_CELL_VALUE_H
#define LOCKSTEP_STORE_MERGE_CELLS_CELL_VALUE_H

#include "store/commands/number.h"
#include "store/keyspace/keyspace.h"
#include "store/merge/cells/cell.h"

/* A buffer for a computed value. */
struct cell_text {
    uint8_t bytes[sizeof(uint64_t) + NUMBER_TEXT_BYTES_MAX];
};

/* Decodes a sorted set's score. Returns 0 if the bytes are not a score. */
double score_of(struct iovec bytes);

/* An assignment omits its bytes while the key's body has them. This fills them in from `body`. */
void cell_resolve(struct cell *cell, struct iovec body);
/* Returns the value of a live cell, after cell_resolve. The result is borrowed from `text` or from a version. A winning
 * assignment loses its bytes, since the body is going to have them. */
struct iovec cell_show(struct cell *cell, enum keyspace_type type, struct cell_text *text);
/* Drops the losing assignments if they make the cell too long. Returns true if it did, which counts as a write. */
bool cell_trim(struct cell *cell);

/* Describes a command's change of a number in the body. */
struct cell_increment {
    enum keyspace_type type;
    struct dot dot;
    bool has_old;
    struct iovec old, new;
};
/* Adds the difference to the origin's total. If rounding makes the cell's sum differ from `new`, the total also gets a
 * *hint*: a hash of the cell's other versions, and `new`. The hint is the value as long as the hash fits. The cell
 * borrows from `hint` and `old`. */
void cell_add(struct cell *cell, const struct cell_increment *increment, struct cell_text *hint);
/* Records an assignment of the body's current value, which replaces the cell's value. */
void cell_assign(struct cell *cell, struct dot dot, enum version_order order);

/* Describes versions that a join has removed because the key had expired elsewhere (incarnation.h). */
struct cell_loss {
    struct cell *before; /* this group's cell before the join; cell_keep resolves it */
    struct iovec body;   /* the value of `before` */
    enum keyspace_type type;
    uint64_t timestamp; /* the time of the removal; later versions were removed for another reason */
};
/* Assigns what the joined cell has lost, unless it has an assignment. Increments that it still has count on top, and
 * any client's concurrent assignment wins. The cell may borrow from `text`. Returns true if the cell changed, which
 * counts as a write. */
bool cell_keep(struct cell *cell, const struct cell_loss *loss, struct dot dot, struct cell_text *text);

#endif
