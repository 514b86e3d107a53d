#include "cmd/sync/postgres/sink_arrays.h"

#include <arpa/inet.h>
#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstep/format.h"
#include "cmd/sync/text.h"

#define TEXT_OID 25u
#define TEXT_ARRAY_OID 1009u
#define COUNT_AT 12u /* the offset of the element count in an array's header */
#define ARRAY_BYTES_MAX ((size_t)1000 * 1000 * 1000)

static void append_u32(struct resp_buffer *to, uint32_t number)
{
    number = htonl(number);
    resp_buffer_append(to, &number, sizeof number);
}

static void set_u32(struct resp_buffer *to, size_t at, uint32_t number)
{
    number = htonl(number);
    if (!to->failed) {
        memcpy(to->data + at, &number, sizeof number);
    }
}

void pg_arrays_init(struct pg_arrays *arrays, unsigned n)
{
    /* Dimensions, flags, the type of the elements, their count, and the first index. */
    static const uint32_t header[] = {1, 0, TEXT_OID, 0, 1};

    assert(n <= PG_ARRAYS_MAX);
    *arrays = (struct pg_arrays){.n = n};
    for (unsigned i = 0; i < n; i++) {
        resp_buffer_init(&arrays->at[i].bytes);
        for (size_t k = 0; k < sizeof header / sizeof *header; k++) {
            append_u32(&arrays->at[i].bytes, header[k]);
        }
    }
}

void pg_arrays_fini(struct pg_arrays *arrays)
{
    for (unsigned i = 0; i < arrays->n; i++) {
        resp_buffer_fini(&arrays->at[i].bytes);
    }
}

enum sync_status pg_arrays_run(struct pg_arrays *arrays, struct pg_session *session, const char *sql)
{
    const char *values[PG_ARRAYS_MAX];
    int lens[PG_ARRAYS_MAX], formats[PG_ARRAYS_MAX];
    Oid types[PG_ARRAYS_MAX];
    size_t bytes = 0;

    for (unsigned i = 0; i < arrays->n; i++) {
        struct pg_array *array = &arrays->at[i];
        bytes += array->bytes.len;
        if (array->bytes.failed) {
            return sync_fail(session->sync, SYNC_AGAIN, "out of memory");
        }
        if (bytes > ARRAY_BYTES_MAX) {
            return sync_fail(session->sync, SYNC_STOP,
                             "a value is too large for PostgreSQL: delete or rename its key, and start again");
        }
        set_u32(&array->bytes, COUNT_AT, array->n);
        values[i] = array->bytes.data;
        lens[i] = (int)array->bytes.len;
        formats[i] = 1;
        types[i] = TEXT_ARRAY_OID;
    }
    return PQsendQueryParams(session->connection, sql, (int)arrays->n, types, values, lens, formats, 0)
               ? pg_finish(session, NULL)
               : pg_failed(session, NULL);
}

static bool is_plain(struct iovec bytes)
{
    return text_is_utf8(bytes) && memchr(bytes.iov_base, '\0', bytes.iov_len) == NULL &&
           (bytes.iov_len < 2 || memcmp(bytes.iov_base, "\\x", 2) != 0);
}

static void append_hex(struct resp_buffer *to, const char *mark, struct iovec bytes)
{
    resp_buffer_append(to, mark, strlen(mark));
    char *at = resp_buffer_reserve(to, 2 * bytes.iov_len + 1);
    if (at != NULL) {
        hex_format(at, bytes.iov_base, bytes.iov_len);
        to->len += 2 * bytes.iov_len;
    }
}

static void append_json(struct resp_buffer *to, struct iovec bytes)
{
    if (is_plain(bytes)) {
        text_append_json(to, bytes, true);
    } else {
        append_hex(to, "\"\\\\x", bytes);
        resp_buffer_append(to, "\"", 1);
    }
}

/* Begins an element, and returns the offset of its bytes. The element is an SQL NULL until element_end. */
static size_t element_begin(struct pg_array *array)
{
    array->n++;
    append_u32(&array->bytes, UINT32_MAX);
    return array->bytes.len;
}

static void element_end(struct pg_array *array, size_t begun)
{
    set_u32(&array->bytes, begun - sizeof(uint32_t), (uint32_t)(array->bytes.len - begun));
}

void pg_array_add(struct pg_array *array, struct iovec bytes)
{
    const size_t begun = element_begin(array);

    if (bytes.iov_base == NULL) {
        return;
    }
    if (is_plain(bytes)) {
        resp_buffer_append(&array->bytes, bytes.iov_base, bytes.iov_len);
    } else {
        append_hex(&array->bytes, "\\x", bytes);
    }
    element_end(array, begun);
}

void pg_array_add_fields(struct pg_array *array, const struct change *changes, size_t n)
{
    struct resp_buffer *to = &array->bytes;
    const size_t begun = element_begin(array);

    resp_buffer_append(to, "{", 1);
    for (size_t i = 0; i < n; i++) {
        for (unsigned k = 0; k < changes[i].n_fields; k++) {
            const struct change_field *field = &changes[i].fields[k];
            if (to->len > begun + 1) {
                resp_buffer_append(to, ",", 1);
            }
            append_json(to, field->name);
            resp_buffer_append(to, ":", 1);
            if (field->value.iov_base != NULL) {
                append_json(to, field->value);
            } else {
                resp_buffer_append(to, "null", 4);
            }
        }
    }
    resp_buffer_append(to, "}", 1);
    element_end(array, begun);
}
