/* Inside store/merge/: the bytes in which the cells of one key are sent to another group, in a delta or in the batch of
 * a comparison (docs/internals/FORMATS.md, section Merge prefixes). A record always holds the head. */
#ifndef LOCKSTEP_STORE_MERGE_RECORD_H
#define LOCKSTEP_STORE_MERGE_RECORD_H

#include "store/merge/merged.h"

struct record_writer {
    /* public; all borrowed */
    struct buffer *to;
    const struct vector *seen;       /* the receiver's vector: assignments that it covers omit their bytes */
    const struct contexts *contexts; /* the sender's contexts */
    struct cell *cell;               /* `cell` and `encoded` are scratch memory */
    struct buffer *encoded;
    /* private */
    struct merged *key;
    const struct key *body; /* NULL until it is looked up */
};

/* Begins a key's record. Set `is_whole` if the record will list all cells of the key. Borrows the key until record_end,
 * and invalidates its head. */
void record_begin(struct record_writer *writer, struct merged *key, bool is_whole);
/* Continues a record after the key was opened again. */
void record_resume(struct record_writer *writer, struct merged *key);
/* Adds a cell as the sender holds it. The cell may be empty. */
void record_add(struct record_writer *writer, struct iovec label, struct iovec cell);
/* As record_add, for an element of the key's HIDDEN_ELEMENTS. */
void record_add_element(struct record_writer *writer, struct iovec element);
void record_end(struct record_writer *writer);

/* A decoded record. It borrows from the encoded bytes. */
struct record {
    unsigned database;
    bool is_whole;
    struct iovec name, head;
    struct iovec cells;    /* read these with record_next */
    struct vector context; /* what the sender has seen of this key, beyond its vector */
};
void record_read(struct reader *r, struct record *record);
/* Returns a record's database and reads its name, without consuming it. The name is empty if it is malformed. */
unsigned record_peek(struct reader r, struct iovec *name);
/* Reads the next cell from `cells`, a reader of `record.cells`. Returns false after the last one. */
bool record_next(struct reader *cells, struct iovec *label, struct iovec *cell);

/* The version vectors that the sender has declared, against which its records are validated. */
struct record_bounds {
    const struct vector *seen; /* the receiver's vector, as in record_writer */
    const struct vector *sender;
};
/* True if the sender could really have all of the record's cells. `cell` is scratch memory. */
bool record_is_valid(const struct record *record, struct record_bounds bounds, struct cell *cell);

#endif
