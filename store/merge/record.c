#include "store/merge/record.h"

#include "store/merge/cells/cell_value.h"
#include "store/value/hash.h"

/* Flags in a record's first byte, above the bits of the database. */
enum { RECORD_WHOLE = 16, RECORD_HAS_CONTEXT = 32 };

#define TEXT_BYTES_MAX ((size_t)UINT32_MAX)

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void cell_write(struct record_writer *writer, struct cell *cell, enum keyspace_type type, struct iovec element)
{
    struct body_value value;
    for (unsigned i = 0; i < cell->n; i++) {
        struct version *v = &cell->at[i];
        if (v->kind != VERSION_VALUE) {
            continue;
        }
        if (vector_has_seen(writer->seen, v->dot)) {
            v->has_bytes = false;
        } else if (!v->has_bytes) {
            writer->body = writer->body != NULL ? writer->body : merged_body(writer->key);
            (void)body_find(writer->body, type, element, &value);
            v->has_bytes = true;
            v->bytes = value.bytes;
        }
    }
    buffer_clear(writer->encoded);
    cell_encode(cell, writer->encoded);
    buffer_add_text(writer->to, buffer_bytes(writer->encoded));
}

void record_resume(struct record_writer *writer, struct merged *key)
{
    writer->key = key;
    writer->body = NULL;
}

void record_begin(struct record_writer *writer, struct merged *key, bool is_whole)
{
    struct vector context;
    context.n = 0;
    if (writer->contexts->n > 0) {
        merged_apply_contexts(key, writer->contexts, &context);
    }
    record_resume(writer, key);
    buffer_add_fixed(writer->to,
                     key->database | (is_whole ? RECORD_WHOLE : 0u) | (context.n > 0 ? RECORD_HAS_CONTEXT : 0u), 1);
    buffer_add_text(writer->to, key->name);
    if (context.n > 0) {
        vector_write(writer->to, &context, NULL);
    }
    cell_write(writer, &key->head, KEYSPACE_STRING, (struct iovec){0});
}

void record_add(struct record_writer *writer, struct iovec label, struct iovec cell)
{
    if (label_is_valid(label)) {
        buffer_add_text(writer->to, label);
        (void)cell_decode(writer->cell, cell);
        cell_write(writer, writer->cell, label_type(label), without_tag(label));
    }
}

void record_add_element(struct record_writer *writer, struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    record_add(writer, field.name, field.value);
}

void record_end(struct record_writer *writer)
{
    buffer_add_fixed(writer->to, 0, 1); /* an empty label */
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

bool record_next(struct reader *cells, struct iovec *label, struct iovec *cell)
{
    *label = take_text(cells, (size_t)STORE_VALUE_BYTES_MAX + 1);
    if (label->iov_len == 0) {
        return false;
    }
    *cell = take_text(cells, TEXT_BYTES_MAX);
    cells->ok = cells->ok && label_is_valid(*label);
    return cells->ok;
}

void record_read(struct reader *r, struct record *record)
{
    const uint64_t first = take_fixed(r, 1);
    struct iovec label, cell;
    r->ok = r->ok && first < 2 * RECORD_HAS_CONTEXT;
    record->database = first % STORE_DATABASES;
    record->is_whole = (first & RECORD_WHOLE) != 0;
    record->name = take_text(r, MERGED_NAME_BYTES_MAX);
    record->context.n = 0;
    if (first & RECORD_HAS_CONTEXT) {
        vector_read(r, &record->context);
    }
    record->head = take_text(r, TEXT_BYTES_MAX);
    record->cells = reader_rest(r);
    while (record_next(r, &label, &cell)) {
    }
}

unsigned record_peek(struct reader r, struct iovec *name)
{
    const unsigned database = take_fixed(&r, 1) % STORE_DATABASES;
    *name = take_text(&r, MERGED_NAME_BYTES_MAX);
    return database;
}

static unsigned kinds_of(enum keyspace_type type)
{
    const unsigned counts = KIND(VERSION_TOTAL) | KIND(VERSION_MARKER);
    return type == KEYSPACE_STRING ? ~0u : KIND(VERSION_VALUE) | (type != KEYSPACE_SET ? counts : 0u);
}

static bool bytes_are_valid(const struct version *v, enum keyspace_type type, const struct vector *seen)
{
    if (v->kind != VERSION_VALUE) {
        return !v->has_bytes || (v->kind == VERSION_TOTAL && v->bytes.iov_len >= sizeof(uint64_t) &&
                                 v->bytes.iov_len <= sizeof(struct cell_text));
    }
    if (v->number > (type == KEYSPACE_ZSET ? ORDER_LOWEST : ORDER_LAST)) {
        return false;
    }
    if (!v->has_bytes) {
        return vector_has_seen(seen, v->dot);
    }
    return type == KEYSPACE_ZSET ? v->bytes.iov_len == sizeof(double) : type != KEYSPACE_SET || v->bytes.iov_len == 0;
}

static bool cell_is_valid(const struct record *record, struct record_bounds bounds, const struct cell *cell,
                          enum keyspace_type type)
{
    bool is_valid = (cell_kinds(cell) & ~kinds_of(type)) == 0;
    for (unsigned i = 0; i < cell->n && is_valid; i++) {
        const struct version *v = &cell->at[i];
        is_valid = bytes_are_valid(v, type, bounds.seen) &&
                   (vector_has_seen(bounds.sender, v->dot) || vector_has_seen(&record->context, v->dot));
    }
    return is_valid;
}

bool record_is_valid(const struct record *record, struct record_bounds bounds, struct cell *cell)
{
    struct reader cells = reader_of(record->cells);
    struct iovec label, bytes;
    bool is_valid = cell_decode(cell, record->head) && cell_is_valid(record, bounds, cell, KEYSPACE_STRING);
    while (is_valid && record_next(&cells, &label, &bytes)) {
        is_valid = cell_decode(cell, bytes) && cell_is_valid(record, bounds, cell, label_type(label));
    }
    return is_valid;
}
