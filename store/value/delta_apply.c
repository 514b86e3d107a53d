#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/state.h"
#include "store/merge/slots/handover.h"
#include "store/slots/table.h"
#include "store/value/delta.h"
#include "store/value/delta_format.h"
#include "store/value/types.h"

static const char MALFORMED[] = "a piece of a large value is malformed";
static const char OUT_OF_STEP[] = "a piece does not fit the large value";
static const char BAD_ELEMENT[] = "an element of a large value is not valid, or comes twice";

struct reader {
    const uint8_t *at, *end;
    bool failed;
};

static uint64_t read_number(struct reader *r)
{
    size_t number = 0;
    const uint8_t *next = r->failed ? NULL : packed_length_check(r->at, r->end, &number);
    r->failed = next == NULL;
    r->at = r->failed ? r->end : next;
    return r->failed ? 0 : number;
}

static struct iovec read_bytes(struct reader *r, uint64_t len)
{
    const struct iovec bytes = {.iov_base = (void *)(uintptr_t)r->at, .iov_len = len};
    r->failed = r->failed || len > (uint64_t)(r->end - r->at);
    r->at = r->failed ? r->end : r->at + len;
    return bytes;
}

/* Ordered values insert by the element's sort key, not by `rank`, so that no chunk can break their order. */
const char *delta_insert(struct value_change *change, uint64_t rank, struct iovec element)
{
    struct value *value = &change->value;
    const struct value_type *type = value->type;
    struct wanted wanted = {0};
    struct cursor cursor;
    if (element.iov_len > VALUE_ELEMENT_BYTES_MAX || !type->valid(element)) {
        return BAD_ELEMENT;
    }
    if (type->want != NULL) {
        type->want(&wanted, element);
        if (value_find(value, &wanted, &cursor)) {
            return BAD_ELEMENT;
        }
    }
    /* Small hashes and sets have no order of their own, but the ranks of later chunks are those of a tree. */
    const bool stays_small =
        value->large == NULL && value->count < VALUE_SMALL_ELEMENTS &&
        value_bytes(value) + packed_length_bytes(element.iov_len) + element.iov_len <= VALUE_SMALL_BYTES;
    if (type->want == NULL || (type->same != NULL && stays_small)) {
        (void)value_at(value, rank, &cursor);
    }
    value_insert(change, &cursor, (struct chunks){.at = &element, .n = 1});
    value->timed = type->next_deadline != NULL;
    (void)keyspace_should_continue(change->store, KEYSPACE_WORK_KEY + element.iov_len);
    return NULL;
}

/* Here and below, `has_cells` is true if the elements are cells of a merged key. */
static const char *insert(struct value_change *change, uint64_t rank, struct iovec element, bool has_cells)
{
    const char *error = delta_insert(change, rank, element);
    if (error == NULL && has_cells) {
        handover_count_field(change->store, element, 1);
    }
    return error;
}

static void remove_range(struct value_change *change, uint64_t rank, uint64_t n, bool has_cells)
{
    struct cursor cursor;
    bool more = has_cells && value_at(&change->value, rank, &cursor);
    for (uint64_t i = 0; more && i < n; i++, more = cursor_next(&cursor)) {
        handover_count_field(change->store, cursor.element, UINT64_MAX);
    }
    value_remove_range(change, rank, n);
}

static const char *apply_splices(struct value_change *change, struct reader *r, bool has_cells)
{
    uint64_t rank = 0;
    while (r->at < r->end) {
        rank += read_number(r);
        const uint64_t removed = read_number(r), inserted = read_number(r);
        if (r->failed || rank + removed > change->value.count) {
            return r->failed ? MALFORMED : OUT_OF_STEP;
        }
        remove_range(change, rank, removed, has_cells);
        for (uint64_t i = 0; i < inserted; i++) {
            const struct iovec element = read_bytes(r, read_number(r));
            const char *error = r->failed ? MALFORMED : insert(change, rank++, element, has_cells);
            if (error != NULL) {
                return error;
            }
        }
    }
    return NULL;
}

/* Joins the elements of the staging list, and removes it. Returns bytes to free(), or NULL if there is no such list. */
static struct iovec unstage(struct store *store, struct key *staged, enum store_event event)
{
    struct value list;
    struct cursor cursor;
    struct iovec joined = {0};
    if (staged == NULL || key_type(staged) != KEYSPACE_LIST) {
        return joined;
    }
    value_open(&list, staged, KEYSPACE_LIST);
    joined.iov_base = must_malloc(value_bytes(&list));
    for (bool more = value_at(&list, 0, &cursor); more; more = cursor_next(&cursor)) {
        pause_copy(store, (uint8_t *)joined.iov_base + joined.iov_len, cursor.element.iov_base, cursor.element.iov_len);
        joined.iov_len += cursor.element.iov_len;
        (void)keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT + cursor.element.iov_len);
    }
    keyspace_delete(store, staged, event);
    return joined;
}

struct head {
    unsigned flags;
    enum keyspace_type type;
    struct iovec staging;
    uint64_t count, rank; /* `rank` is used only with DELTA_UNSTAGES */
};

static bool head_read(const struct store *store, struct reader *r, struct iovec name, struct head *head)
{
    const uint8_t *first = read_bytes(r, 2).iov_base;
    if (r->failed || first[0] > DELTA_UNSTAGES || !value_type_allowed(first[1], store->running.level)) {
        return false;
    }
    *head = (struct head){.flags = first[0], .type = (enum keyspace_type)first[1]};
    head->staging = read_bytes(r, head->flags != 0 ? DELTA_STAGING_BYTES : 0);
    head->count = read_number(r);
    head->rank = head->flags == DELTA_UNSTAGES ? read_number(r) : 0;
    if (r->failed || head->flags == 0) {
        return !r->failed;
    }
    const bool is_name =
        name.iov_len == DELTA_STAGING_BYTES && memcmp(name.iov_base, head->staging.iov_base, DELTA_STAGING_BYTES) == 0;
    return !is_name &&
           slots_slot_in(store->slots, store->selected, head->staging) ==
               slots_slot_in(store->slots, store->selected, name) &&
           (head->flags == DELTA_STAGES ? head->type == KEYSPACE_LIST : r->at == r->end && head->rank <= head->count);
}

/* True if the key is in the state that the chunk was made for. */
static bool matches_chunk(const struct key *key, const struct head *head)
{
    struct value value;
    if (head->count == 0 || key == NULL || key_type(key) != head->type) {
        return head->count == 0;
    }
    value_open(&value, key, head->type);
    return value.count == head->count;
}

const char *delta_apply(struct store *store, struct iovec name, struct key *key, struct iovec chunk,
                        enum store_event event)
{
    struct reader r = {.at = chunk.iov_base, .end = (const uint8_t *)chunk.iov_base + chunk.iov_len};
    struct head head;
    struct iovec joined = {0};
    struct value_change change;
    if (!head_read(store, &r, name, &head)) {
        return MALFORMED;
    }
    if (head.flags == DELTA_STAGES) {
        name = head.staging;
        key = keyspace_find(store, name);
    }
    if (!matches_chunk(key, &head)) {
        return OUT_OF_STEP;
    }
    if (head.flags == DELTA_UNSTAGES) {
        joined = unstage(store, keyspace_find(store, head.staging), event);
        if (joined.iov_base == NULL) {
            return OUT_OF_STEP;
        }
    }
    if (head.count == 0 && key != NULL) {
        handover_count_key(store, key, UINT64_MAX);
        keyspace_delete(store, key, event);
        key = NULL;
    }
    const bool has_cells = handover_names_elements(store, name) && head.type == KEYSPACE_HASH;
    value_change_begin(&change, store, name, key, head.type);
    const char *error =
        joined.iov_base != NULL ? insert(&change, head.rank, joined, has_cells) : apply_splices(&change, &r, has_cells);
    (void)value_change_end(&change, event);
    free(joined.iov_base);
    return error;
}
