#include "store/merge/change.h"

#include "base/levels.h"
#include "store/arg.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/put.h"
#include "store/merge/body.h"
#include "store/merge/bounded/escrow.h"
#include "store/merge/bounded/lots.h"
#include "store/value/hash.h"

static void encode(struct merge *merge, const struct cell *cell)
{
    const unsigned n_markers = cell_count(cell, VERSION_MARKER);
    if (n_markers != cell->n_markers_read) {
        merge->markers += (uint64_t)n_markers - cell->n_markers_read;
        merge->is_dirty = true;
    }
    buffer_clear(&merge->encoded);
    cell_encode(cell, &merge->encoded);
}

void change_head_encode(struct merge *merge)
{
    encode(merge, &merge->key.head);
}

void change_head_store(struct merge *merge)
{
    struct merged *key = &merge->key;
    const struct iovec head = buffer_bytes(&merge->encoded);
    database_select(merge->store, DATABASE_CELLS);
    if (head.iov_len == 0 && merged_find(key, HIDDEN_ELEMENTS) == NULL) {
        if (key->head_key != NULL) {
            keyspace_delete(merge->store, merged_find(key, HIDDEN_HEAD), STORE_EVENT_DEL);
        }
    } else if (key->head_key == NULL || (!arg_equal(key_value(key->head_key), head) &&
                                         !put_in_place(merge->store, (struct key *)(uintptr_t)key->head_key, head,
                                                       KEYSPACE_NO_DEADLINE, STORE_EVENT_SET))) {
        keyspace_set_string(merge->store, merged_name(key, HIDDEN_HEAD), head, KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    }
}

void change_head(struct merge *merge)
{
    change_head_encode(merge);
    change_head_store(merge);
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

void change_elements_begin(struct merge *merge, struct value_change *elements)
{
    struct merged *key = &merge->key;
    database_select(merge->store, DATABASE_CELLS);
    value_change_begin(elements, merge->store, merged_name(key, HIDDEN_ELEMENTS), merged_find(key, HIDDEN_ELEMENTS),
                       KEYSPACE_HASH);
}

bool change_elements_anew(struct merge *merge, struct value_change *elements, struct value *old)
{
    const struct key *found = merged_find(&merge->key, HIDDEN_ELEMENTS);
    if (found == NULL) {
        return false;
    }
    value_open(old, found, KEYSPACE_HASH);
    database_select(merge->store, DATABASE_CELLS);
    value_change_begin_new(elements, merge->store, merged_name(&merge->key, HIDDEN_ELEMENTS), KEYSPACE_HASH);
    return true;
}

struct iovec change_element_find(const struct value_change *elements, struct iovec label, struct element_cursor *at)
{
    struct hash_field field = {0};
    at->label = label;
    at->found = hash_find(&elements->value, label, &at->wanted, &at->cursor);
    if (at->found) {
        hash_field_read(&field, at->cursor.element);
    }
    return field.value;
}

void change_element_at(struct merge *merge, struct value_change *elements, const struct element_cursor *at,
                       const struct cell *cell)
{
    encode(merge, cell);
    if (cell->n > 0) {
        hash_set_at(elements, &at->cursor, at->found,
                    &(struct hash_field){at->label, buffer_bytes(&merge->encoded), KEYSPACE_NO_DEADLINE});
    } else if (at->found) {
        value_remove(elements, &at->cursor);
    }
}

void change_element(struct merge *merge, struct value_change *elements, struct iovec label, const struct cell *cell)
{
    struct element_cursor at;
    (void)change_element_find(elements, label, &at);
    change_element_at(merge, elements, &at, cell);
}

void change_elements_end(struct value_change *elements)
{
    (void)value_change_end(elements, STORE_EVENT_HSET);
}

/* --- Writes ------------------------------------------------------------------------------------------------------- */

bool change_tidy(struct merge *merge, struct cell *cell, struct iovec label)
{
    const unsigned kinds = cell_kinds(cell);
    bool has_changed = (kinds & KIND(VERSION_MARKER)) != 0 && cell_tidy(cell, merge->origin, &merge->vector);
    if ((kinds & (KINDS_OF_ESCROW | KIND(VERSION_DEMAND))) != 0) {
        has_changed = escrow_tidy(merge, cell) || has_changed;
    }
    if (has_changed) {
        crdt_delta_wrote(merge, label);
    }
    return has_changed;
}

static void delete_elements(struct merge *merge, struct dot dot)
{
    struct cell *cell = &merge->cells[0];
    struct value_change elements;
    struct value old;
    struct cursor cursor;
    if (!change_elements_anew(merge, &elements, &old)) {
        return;
    }
    for (bool more = value_at(&old, 0, &cursor); more; more = cursor_next(&cursor)) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        (void)cell_decode(cell, field.value);
        (void)cell_clear(cell, KINDS_LIVE, dot);
        (void)change_tidy(merge, cell, field.name);
        if (cell->n > 0 || cell->n_markers_read > 0) {
            change_element(merge, &elements, field.name, cell);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    change_elements_end(&elements);
}

void change_delete(struct merge *merge)
{
    struct merged *key = &merge->key;
    const struct dot dot = crdt_delta_dot(merge);
    if (!merged_has_life(key)) {
        return;
    }
    if (merged_is_hidden(key)) {
        body_drop_hidden(merge);
    }
    crdt_delta_touch_all(merge);
    crdt_delta_wrote(merge, (struct iovec){0});
    (void)cell_clear(&key->head, ~KIND(VERSION_MARKER), dot);
    (void)change_tidy(merge, &key->head, (struct iovec){0});
    delete_elements(merge, dot);
}

static uint64_t number_of(uint64_t deadline_ms)
{
    return deadline_ms != KEYSPACE_NO_DEADLINE ? deadline_ms : 0;
}

void change_deadline(struct merge *merge, uint64_t deadline_ms, struct incarnation incarnation)
{
    struct cell *head = &merge->key.head;
    const struct dot dot = crdt_delta_dot(merge);
    (void)cell_clear(head, KIND(VERSION_DEADLINE), dot);
    struct version *deadline = cell_put(head, dot, VERSION_DEADLINE, 0);
    deadline->number = number_of(deadline_ms);
    if (merge->store->running.level >= LEVEL_INCARNATIONS) {
        incarnation_record(deadline, incarnation);
    }
    for (unsigned i = 0; i < head->n; i++) { /* update the deadline in this delta's VERSION_LIFE, if any */
        struct version *v = &head->at[i];
        if (v->kind == VERSION_LIFE && v->dot.origin == dot.origin && v->dot.timestamp == dot.timestamp) {
            v->number = number_of(deadline_ms);
        }
    }
    crdt_delta_wrote(merge, (struct iovec){0});
}

void change_life(struct merge *merge)
{
    struct cell *head = &merge->key.head;
    const struct dot dot = crdt_delta_dot(merge);
    const uint64_t deadline_ms = cell_deadline_ms(head, NULL);
    (void)cell_clear(head, KIND(VERSION_LIFE), dot);
    struct version *life = cell_put(head, dot, VERSION_LIFE, 0);
    life->number = number_of(deadline_ms);
    life->amount.integer = lots_life_amount(head);
    crdt_delta_wrote(merge, (struct iovec){0});
}

void change_string(struct merge *merge, uint64_t deadline_ms)
{
    struct cell *head = &merge->key.head;
    const struct dot dot = crdt_delta_dot(merge);
    head->n = 0;
    cell_put(head, dot, VERSION_LIFE, 0)->number = number_of(deadline_ms);
    cell_put(head, dot, VERSION_DEADLINE, 0)->number = number_of(deadline_ms);
    (void)cell_put(head, dot, VERSION_VALUE, 0);
    crdt_delta_wrote(merge, (struct iovec){0});
}
