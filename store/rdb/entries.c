/* The entries of streams. Several entries lie in a node: a listpack after the id from which theirs are counted.
 *
 *   entries that are there, entries that are deleted, number of names, names, 0
 *   for each entry: flags, id - id of the node (ms, then seq), [number of fields, if the names are not those of the
 *   node], fields, number of listpack elements */
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/keyspace.h"
#include "store/rdb/types.h"

enum { ENTRY_DELETED = 1, ENTRY_HAS_NAMES_OF_NODE = 2 };
#define ID_BYTES 16u
/* The number of strings to read between two reports of work. */
#define TEXTS_PER_REPORT 256u

static bool next_text(struct rdb_packed *packed, struct rdb_text *text)
{
    return rdb_packed_next(packed, RDB_LISTPACK, text) == RDB_ELEMENT;
}

static bool next_integer(struct rdb_packed *packed, int64_t *value)
{
    struct rdb_text text;
    return next_text(packed, &text) && arg_integer(text.bytes, value);
}

/* Reads a number of fields. Each field takes at least 2 bytes, which bounds the number. */
static bool next_count(struct rdb_packed *packed, unsigned *n)
{
    int64_t value;
    if (!next_integer(packed, &value) || value < 0 || value > RDB_FIELDS_MAX ||
        value > (packed->end - packed->at) / 2) {
        return false;
    }
    *n = (unsigned)value;
    return true;
}

static bool next_texts(struct rdb_entries *e, struct rdb_text *texts, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (!next_text(&e->packed, &texts[i])) {
            return false;
        }
        if (i % TEXTS_PER_REPORT == TEXTS_PER_REPORT - 1) {
            rdb_worked(e->reader, TEXTS_PER_REPORT * sizeof *texts);
        }
    }
    return true;
}

static void *reserve(void *memory, size_t bytes)
{
    free(memory);
    memory = must_malloc(bytes > 0 ? bytes : 1);
    return memory;
}

/* --- Nodes -------------------------------------------------------------------------------------------------------- */

void rdb_load_id(const uint8_t *from, uint64_t id[2])
{
    memcpy(id, from, ID_BYTES);
    id[0] = be64toh(id[0]);
    id[1] = be64toh(id[1]);
}

static bool take_node_id(struct rdb_reader *reader, uint64_t id[2])
{
    struct rdb_text text;
    if (!rdb_take_text(reader, RDB_TEXT_BYTES_MAX, &text)) {
        return false;
    }
    const bool ok = text.bytes.iov_len == ID_BYTES;
    if (ok) {
        rdb_load_id(text.bytes.iov_base, id);
    }
    rdb_text_free(&text);
    return ok;
}

static bool node_open(struct rdb_entries *e)
{
    int64_t there, deleted, zero;
    rdb_text_free(&e->node);
    rdb_worked(e->reader, RDB_WORK_PACKED);
    e->nodes--;
    if (!take_node_id(e->reader, e->id) || !rdb_take_text(e->reader, RDB_TEXT_BYTES_MAX, &e->node) ||
        !rdb_packed_open(&e->packed, RDB_LISTPACK, e->node.bytes) || !next_integer(&e->packed, &there) ||
        !next_integer(&e->packed, &deleted) || there < 0 || deleted < 0 || there > INT32_MAX || deleted > INT32_MAX ||
        !next_count(&e->packed, &e->n_names)) {
        return false;
    }
    e->left = (uint64_t)(there + deleted);
    e->names = reserve(e->names, e->n_names * sizeof *e->names);
    return next_texts(e, e->names, e->n_names) && next_integer(&e->packed, &zero) && zero == 0;
}

bool rdb_entries_open(struct rdb_entries *e, struct rdb_reader *reader)
{
    *e = (struct rdb_entries){.reader = reader};
    return rdb_take_length(reader, &e->nodes);
}

void rdb_entries_close(struct rdb_entries *e)
{
    rdb_text_free(&e->node);
    free(e->names);
    free(e->texts);
    free(e->fields);
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

static bool take_fields(struct rdb_entries *e, bool has_names_of_node, struct rdb_entry *entry)
{
    unsigned n = e->n_names;
    if (!has_names_of_node && !next_count(&e->packed, &n)) {
        return false;
    }
    const unsigned step = has_names_of_node ? 1 : 2, n_texts = n * step;
    if (n == 0 || n_texts > (size_t)(e->packed.end - e->packed.at) / 2) {
        return false;
    }
    if (2 * n > e->capacity) {
        e->capacity = 2 * n;
        e->texts = reserve(e->texts, e->capacity * sizeof *e->texts);
        e->fields = reserve(e->fields, e->capacity * sizeof *e->fields);
    }
    if (!next_texts(e, e->texts, n_texts)) {
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        e->fields[2 * i] = has_names_of_node ? e->names[i].bytes : e->texts[2 * i].bytes;
        e->fields[2 * i + 1] = e->texts[step * i + step - 1].bytes;
    }
    entry->fields = e->fields;
    entry->n = 2 * n;
    return true;
}

enum rdb_next rdb_entries_next(struct rdb_entries *e, struct rdb_entry *entry)
{
    int64_t flags, ms, seq, elements;
    do {
        while (e->left == 0) {
            if (e->packed.at != e->packed.end) {
                return RDB_MALFORMED; /* the node holds more entries than its header says */
            }
            if (e->nodes == 0) {
                return RDB_END;
            }
            if (!node_open(e)) {
                return RDB_MALFORMED;
            }
        }
        e->left--;
        rdb_worked(e->reader, RDB_WORK_PACKED);
        if (!next_integer(&e->packed, &flags) || !next_integer(&e->packed, &ms) || !next_integer(&e->packed, &seq)) {
            return RDB_MALFORMED;
        }
        const bool shares = (flags & ENTRY_HAS_NAMES_OF_NODE) != 0;
        if (!take_fields(e, shares, entry) || !next_integer(&e->packed, &elements) ||
            !rdb_count_elements(e->reader, shares && !e->reader->counts_shared_names ? entry->n / 2 : entry->n)) {
            return RDB_MALFORMED;
        }
        entry->ms = e->id[0] + (uint64_t)ms;
        entry->seq = e->id[1] + (uint64_t)seq;
    } while ((flags & ENTRY_DELETED) != 0);
    return RDB_ELEMENT;
}

/* --- Without reading all ------------------------------------------------------------------------------------------ */

bool rdb_node_head(const uint8_t *begin, size_t len, struct rdb_node_head *head)
{
    struct rdb_packed packed = {.at = begin + RDB_LISTPACK_HEAD, .end = begin + len};
    int64_t there, deleted, n;
    struct rdb_text text;
    *head = (struct rdb_node_head){.entries = UINT64_MAX};
    if (len <= RDB_LISTPACK_HEAD || !next_integer(&packed, &there) || !next_integer(&packed, &deleted) || there < 0 ||
        deleted < 0) {
        return false;
    }
    head->entries = (uint64_t)there + (uint64_t)deleted;
    if (!next_integer(&packed, &n)) {
        return false;
    }
    for (; n > 0; n--) {
        if (!next_text(&packed, &text)) {
            return false;
        }
        head->names += text.bytes.iov_len + KEYSPACE_ELEMENT_BYTES_MAX;
    }
    return true;
}
