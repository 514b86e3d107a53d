#include "store/merge/merger/estimate.h"

#include "store/merge/record.h"
#include "store/merge/slots/scope.h"
#include "store/merge/crdt_delta.h"

/* The size of the length fields that a collection stores with an element, in the body and among the cells. */
#define ELEMENT_BYTES 6u
/* The size of a counter's value in the body. */
#define NUMBER_BYTES 8u

enum { MINE, THEIRS, JOINED };

static const struct iovec nothing;

void estimate_fini(struct estimate *e)
{
    merged_fini(&e->key);
    for (size_t i = 0; i < sizeof e->cells / sizeof *e->cells; i++) {
        cell_fini(&e->cells[i]);
    }
    buffer_fini(&e->encoded);
}

void estimate_open(struct estimate *e, const struct merge *own, unsigned database, struct iovec name)
{
    merged_open(&e->key, own->store, database, name);
    vector_copy(&e->seen, &own->vector);
    merged_apply_contexts(&e->key, &own->contexts, &e->seen);
}

/* The size of a resolved cell with its part of the body. The cell loses its values, so that they are not copied. */
static int64_t bytes_of(struct estimate *e, struct cell *cell, struct iovec label)
{
    if (cell->n == 0) {
        return 0;
    }
    const unsigned kinds = cell_kinds(cell);
    const size_t n_keys = cell_is_live(cell) ? 2 : (kinds & KIND(VERSION_LIFE)) != 0 ? 3 : 1;
    size_t bytes = label.iov_len > 0 ? (cell_is_live(cell) ? 2 : 1) * label.iov_len + ELEMENT_BYTES
                                     : n_keys * (KEYSPACE_KEY_BYTES + 1 + e->key.name.iov_len);
    bytes += (kinds & KINDS_LIVE & ~KIND(VERSION_VALUE)) != 0 ? NUMBER_BYTES : 0;
    for (unsigned i = 0; i < cell->n; i++) {
        bytes += cell->at[i].bytes.iov_len;
        cell->at[i].has_bytes = false;
    }
    buffer_clear(&e->encoded);
    cell_encode(cell, &e->encoded);
    return (int64_t)(bytes + e->encoded.len);
}

static struct iovec own_cell(struct estimate *e, struct iovec label)
{
    struct value elements;
    if (label.iov_len == 0) {
        return e->key.head_key != NULL ? key_value(e->key.head_key) : nothing;
    }
    value_open(&elements, merged_find(&e->key, HIDDEN_ELEMENTS), KEYSPACE_HASH);
    return elements_find(&elements, label);
}

/* The size of the values in the source's resolved cell that this group has not seen. Only these are sent. */
static uint64_t unseen_bytes(const struct estimate *e)
{
    const struct cell *theirs = &e->cells[THEIRS];
    uint64_t bytes = 0;
    for (unsigned i = 0; i < theirs->n; i++) {
        bytes += vector_has_seen(&e->seen, theirs->at[i].dot) ? 0 : theirs->at[i].bytes.iov_len;
    }
    return bytes;
}

int64_t estimate_cell(struct estimate *e, struct iovec label, struct iovec theirs, struct estimate_source source)
{
    const enum keyspace_type type = label_is_valid(label) ? label_type(label) : KEYSPACE_STRING;
    const struct iovec encoded[] = {[MINE] = own_cell(e, label), [THEIRS] = theirs};
    const struct key *const bodies[] = {[MINE] = merged_body(&e->key), [THEIRS] = source.body};
    struct body_value values[2];
    for (unsigned side = MINE; side <= THEIRS; side++) {
        (void)cell_decode(&e->cells[side], encoded[side]);
        (void)body_find(bodies[side], type, label.iov_len > 0 ? without_tag(label) : label, &values[side]);
        cell_resolve(&e->cells[side], values[side].bytes);
    }
    (void)cell_join(&e->cells[JOINED], (struct cell_side){&e->cells[MINE], &e->seen},
                    (struct cell_side){&e->cells[THEIRS], source.seen});
    e->record_bytes = (label.iov_len > 0 ? label : e->key.name).iov_len + theirs.iov_len + unseen_bytes(e);
    const int64_t after = bytes_of(e, &e->cells[JOINED], label);
    return after - bytes_of(e, &e->cells[MINE], label);
}

/* The estimate omits the elements that a delete removes without listing them, since there may be millions. */
int64_t estimate_delta(struct estimate *e, const struct merge *own, struct iovec step)
{
    struct reader r = reader_of(step);
    struct crdt_delta_header header;
    struct record record;
    struct iovec label, cell;
    int64_t growth = 0;
    crdt_delta_header_read(&r, &header);
    while (reader_has_more(&r)) {
        record_read(&r, &record);
        if (!scope_has(own->store, record.name)) {
            continue;
        }
        (void)vector_join(&record.context, &header.after);
        const struct estimate_source source = {.seen = &record.context};
        estimate_open(e, own, record.database, record.name);
        growth += estimate_cell(e, nothing, record.head, source);
        for (struct reader cells = reader_of(record.cells); record_next(&cells, &label, &cell);) {
            growth += estimate_cell(e, label, cell, source);
        }
    }
    return growth;
}
