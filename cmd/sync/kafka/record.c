#include "cmd/sync/kafka/record.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/sync/text.h"

/* What Debezium sends in place of an unchanged TOAST value: for text, bytea, hstore, and arrays of these and of
 * uuid. */
#define UNAVAILABLE "__debezium_unavailable_value"
#define UNAVAILABLE_BASE64 "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
#define UNAVAILABLE_HEX "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565"
static const char *const placeholders[] = {
    UNAVAILABLE,
    UNAVAILABLE_BASE64,
    "{\"" UNAVAILABLE "\":\"" UNAVAILABLE "\"}",
    "[\"" UNAVAILABLE "\"]",
    "[\"" UNAVAILABLE_BASE64 "\"]",
    UNAVAILABLE_HEX,
    "[\"" UNAVAILABLE_HEX "\"]",
    "[\"b68a35a7-17ad-35b3-af2a-ae46edb4545a\"]",
};

static bool is_object(const struct column *column)
{
    return column != NULL && column->type == COLUMN_JSON && *(const char *)column->value.iov_base == '{';
}

/* True for the placeholder in an array of a numeric type, which has one element for each byte of UNAVAILABLE. */
static bool is_numeric_placeholder(const struct column *column)
{
    char *at = column->value.iov_base;

    if (column->type != COLUMN_JSON || *at != '[') {
        return false;
    }
    for (const char *byte = UNAVAILABLE; *byte != '\0'; byte++) { /* strspn and strtod stop at the closing bracket */
        if (strtod(at + strspn(at, "[,\" "), &at) != *byte) {
            return false;
        }
    }
    return at[strspn(at, "\" ")] == ']';
}

static void mark_unchanged(struct members *row)
{
    for (struct column *column = row->columns; column < row->columns + row->n; column++) {
        if (column->value.iov_len < strlen(UNAVAILABLE)) {
            continue;
        }
        bool is_placeholder = is_numeric_placeholder(column);
        for (size_t i = 0; !is_placeholder && i < sizeof placeholders / sizeof *placeholders; i++) {
            is_placeholder = text_is(column->value, placeholders[i]);
        }
        if (is_placeholder) {
            *column = (struct column){.name = column->name, .type = COLUMN_UNCHANGED};
        }
    }
}

/* True if the value may stand for an unknown old one: Debezium writes null, or in a NOT NULL column its type's zero. */
static bool is_blank(const struct column *column)
{
    static const char *const zeros[] = {"0",
                                        "0.0",
                                        "false",
                                        "[]",
                                        "{}",
                                        "AA==",
                                        "00000000-0000-0000-0000-000000000000",
                                        "1970-01-01T00:00:00Z",
                                        "1970-01-01T00:00:00.000000Z"};
    bool is = column == NULL || column->value.iov_len == 0;

    for (size_t i = 0; !is && i < sizeof zeros / sizeof *zeros; i++) {
        is = text_is(column->value, zeros[i]);
    }
    return is;
}

/* Drops the old row's blank columns, except those in the template. A blank must not replace a placeholder in the new
 * row, since a TOAST value is never blank. */
static void keep_known(struct members *row, const struct mapping *mapping)
{
    unsigned n = 0;

    mark_unchanged(row);
    for (unsigned i = 0; i < row->n; i++) {
        bool stays = !is_blank(&row->columns[i]);
        for (unsigned k = 0; !stays && mapping_column(mapping, k) != NULL; k++) {
            stays = text_is(row->columns[i].name, mapping_column(mapping, k));
        }
        if (stays) {
            row->columns[n++] = row->columns[i];
        }
    }
    row->n = n;
}

static enum sync_status map(struct mapping *mapping, const struct members *before, const struct members *after,
                            struct batch *batch)
{
    return mapping_row(mapping, before != NULL ? &(struct row){before->columns, before->n} : NULL,
                       after != NULL ? &(struct row){after->columns, after->n} : NULL, batch);
}

enum body_kind { BODY_OBJECT, BODY_OTHER, BODY_NOT_JSON };

/* Reads a key or a value into `outer`, or into `other` if it is no object. Drops Kafka Connect's schema around it.
 * `room` takes a copy of the text. */
static enum body_kind unwrap(struct members *outer, char *room, struct iovec text, struct column *other)
{
    const struct iovec copy = {memcpy(room, text.iov_base, text.iov_len), text.iov_len};

    if (!members_from_json(outer, copy)) {
        memcpy(room, text.iov_base, text.iov_len);
        return column_from_json(other, copy) && !is_object(other) ? BODY_OTHER : BODY_NOT_JSON;
    }
    const struct column *payload = members_find(outer, "payload");
    if (outer->n != 2 || payload == NULL || members_find(outer, "schema") == NULL) {
        return BODY_OBJECT;
    }
    *other = *payload;
    if (!is_object(other)) {
        return BODY_OTHER;
    }
    return members_from_json(outer, other->value) ? BODY_OBJECT : BODY_NOT_JSON;
}

/* True if there are no control characters, which Avro keys and binary numbers would have. */
static bool is_text(struct iovec bytes)
{
    for (size_t i = 0; i < bytes.iov_len; i++) {
        if (((const unsigned char *)bytes.iov_base)[i] < ' ') {
            return false;
        }
    }
    return true;
}

/* Returns a column of the template that the record's key lacks and that is blank in `old` (may be NULL), or else
 * NULL. */
static const char *unknown_column(const struct record_reader *reader, const struct mapping *mapping,
                                  const struct members *old)
{
    for (unsigned i = 0; mapping_column(mapping, i) != NULL; i++) {
        const char *name = mapping_column(mapping, i);
        if (members_find(&reader->key, name) == NULL && (old == NULL || is_blank(members_find(old, name)))) {
            return name;
        }
    }
    return NULL;
}

/* Warns if the old row lacks a column of the template. With the default replica identity, that row has only the primary
 * key, which is the record's key. */
static void check_old_row(struct record_reader *reader, const struct mapping *mapping, struct iovec key,
                          const struct members *old)
{
    if (key.iov_base == NULL || unwrap(&reader->key, reader->copy, key, &(struct column){0}) != BODY_OBJECT) {
        return;
    }
    const char *name = unknown_column(reader, mapping, old);
    unsigned n_known = 0;
    for (unsigned i = 0; name != NULL && old != NULL && i < old->n; i++) {
        n_known += !is_blank(&old->columns[i]) && strncmp(old->columns[i].name.iov_base, "__", 2) != 0;
    }
    if (name != NULL && n_known <= reader->key.n) {
        sync_skip(reader->sync,
                  "a key that begins with %s may be stale: a change lacks the old value of \"%s\", which is not in the "
                  "primary key. Give the table REPLICA IDENTITY FULL, and delete the keys",
                  mapping_prefix(mapping), name);
    }
}

static enum sync_status delete_row(struct record_reader *reader, struct mapping *mapping, struct iovec key,
                                   const struct members *old, struct batch *batch)
{
    const uint64_t hash = XXH3_64bits(key.iov_base, key.iov_len);

    reader->deleted[hash % RECORD_DELETES_MAX] = hash;
    check_old_row(reader, mapping, key, old);
    return map(mapping, old, NULL, batch);
}

static enum sync_status delete_by_key(struct record_reader *reader, struct mapping *mapping, struct iovec key,
                                      struct batch *batch)
{
    struct column column;

    if (key.iov_base == NULL) {
        return sync_fail(reader->sync, SYNC_STOP, "it deletes, but has no key");
    }
    const enum body_kind content = unwrap(&reader->key, reader->copy, key, &column);
    if (content == BODY_OBJECT && unknown_column(reader, mapping, NULL) == NULL) {
        return map(mapping, &reader->key, NULL, batch);
    }
    if (content == BODY_OBJECT) {
        const uint64_t hash = XXH3_64bits(key.iov_base, key.iov_len);
        if (reader->deleted[hash % RECORD_DELETES_MAX] != hash) {
            check_old_row(reader, mapping, key, NULL);
        }
        return SYNC_OK;
    }
    const char *name = mapping_column(mapping, 0);
    if (name == NULL || mapping_column(mapping, 1) != NULL || (content == BODY_NOT_JSON && !is_text(key))) {
        return sync_fail(reader->sync, SYNC_STOP,
                         "it deletes, so its key must be a JSON object, or text if the template has one column");
    }
    if (content == BODY_NOT_JSON) {
        column = (struct column){.value = key, .type = COLUMN_TEXT};
    }
    column.name = request_arg(name);
    return mapping_row(mapping, &(struct row){&column, 1}, NULL, batch);
}

/* Returns the "op" of a Debezium envelope, or NULL if `outer` is a plain row. */
static const struct column *find_op(const struct members *outer)
{
    const struct column *op = members_find(outer, "op");

    if (op == NULL || op->type != COLUMN_TEXT) {
        return NULL;
    }
    return members_find(outer, "after") != NULL || members_find(outer, "before") != NULL ||
                   (text_is(op->value, "t") && is_object(members_find(outer, "source")))
               ? op
               : NULL;
}

static enum sync_status read_envelope(struct record_reader *reader, struct mapping *mapping, struct iovec key,
                                      struct batch *batch)
{
    const struct column *op = find_op(&reader->outer), *before = members_find(&reader->outer, "before"),
                        *after = members_find(&reader->outer, "after");
    const struct members *old = NULL;

    if (text_is(op->value, "t")) {
        mapping_clear(mapping, batch);
        return SYNC_OK;
    }
    if (before != NULL && before->type != COLUMN_NULL) {
        if (!is_object(before) || !members_from_json(&reader->before, before->value)) {
            return sync_fail(reader->sync, SYNC_STOP, "its \"before\" is not a row");
        }
        keep_known(&reader->before, mapping);
        old = &reader->before;
    }
    if (text_is(op->value, "d")) {
        return old != NULL ? delete_row(reader, mapping, key, old, batch) : delete_by_key(reader, mapping, key, batch);
    }
    if (!text_is(op->value, "c") && !text_is(op->value, "u") && !text_is(op->value, "r")) {
        return sync_fail(reader->sync, SYNC_STOP, "its \"op\" is none of c, u, d, r and t");
    }
    if (!is_object(after) || !members_from_json(&reader->after, after->value)) {
        return sync_fail(reader->sync, SYNC_STOP, "its \"after\" is not a row");
    }
    if (text_is(op->value, "u")) {
        check_old_row(reader, mapping, key, old);
    }
    mark_unchanged(&reader->after);
    return map(mapping, old, &reader->after, batch);
}

enum sync_status record_read(struct record_reader *reader, struct mapping *mapping, struct iovec key,
                             struct iovec value, struct batch *batch)
{
    const size_t bytes = 1 + key.iov_len + value.iov_len;
    struct column other = {.type = COLUMN_NULL};

    if (bytes > reader->capacity) {
        record_reader_fini(reader);
        reader->copy = allocated(malloc(bytes));
        reader->capacity = bytes;
    }
    const enum body_kind content =
        value.iov_base != NULL ? unwrap(&reader->outer, reader->copy + key.iov_len, value, &other) : BODY_OTHER;
    if (content == BODY_OTHER && other.type == COLUMN_NULL) {
        return delete_by_key(reader, mapping, key, batch);
    }
    if (content != BODY_OBJECT) {
        return sync_fail(reader->sync, SYNC_STOP, "its value is not a JSON object (of at most %u members)",
                         MEMBERS_MAX);
    }
    if (find_op(&reader->outer) != NULL) {
        return read_envelope(reader, mapping, key, batch);
    }
    mark_unchanged(&reader->outer); /* Debezium can also send rows without the envelope */
    const struct column *deleted = members_find(&reader->outer, "__deleted");
    if (deleted != NULL && text_is(deleted->value, "true")) {
        return members_find(&reader->outer, mapping_column(mapping, 0)) != NULL
                   ? delete_row(reader, mapping, key, &reader->outer, batch)
                   : delete_by_key(reader, mapping, key, batch);
    }
    return map(mapping, NULL, &reader->outer, batch);
}

void record_reader_fini(struct record_reader *reader)
{
    free(reader->copy);
    reader->copy = NULL;
    reader->capacity = 0;
}
