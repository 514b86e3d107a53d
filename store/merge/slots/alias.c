#include "store/merge_alias.h"

#include <assert.h>

#include "store/arg.h"
#include "store/keyspace/state.h"
#include "store/merge/body.h"
#include "store/merge/bounded/lots.h"
#include "store/merge/change.h"
#include "store/merge/hooks.h"
#include "store/slots/table.h"
#include "store/value/hash.h"

static uint32_t alias_of(const struct store_merge_aliases *aliases, uint32_t origin)
{
    for (unsigned i = 0; i < aliases->n; i++) {
        if (aliases->at[i].origin == origin) {
            return aliases->at[i].alias;
        }
    }
    return origin;
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

/* A lot is named after the dot of its anchor. */
static uint64_t rename_lot(const struct store_merge_aliases *aliases, const struct cell *head, uint64_t lot)
{
    for (const struct version *v = head->at; v < head->at + head->n; v++) {
        if (lots_is_anchor(v) && lots_name(v->dot) == lot) {
            return lots_name((struct dot){alias_of(aliases, v->dot.origin), v->dot.timestamp});
        }
    }
    return lot;
}

/* Decodes the cell in `bytes` into `to`, with aliases in place of origins. `to` borrows from `bytes`. */
static void rename_cell(struct merge *merge, const struct store_merge_aliases *aliases, struct iovec bytes,
                        struct cell *to)
{
    struct cell *from = &merge->cells[0];

    (void)cell_decode(from, bytes);
    to->n = 0;
    to->n_markers_read = from->n_markers_read;
    for (unsigned i = 0; i < from->n; i++) {
        struct version v = from->at[i];
        v.number = lots_owner(&v) != 0 ? rename_lot(aliases, from, v.number) : v.number;
        v.dot.origin = alias_of(aliases, v.dot.origin);
        v.about = alias_of(aliases, v.about);
        (void)cell_find_or_add(to, &v);
    }
}

static void rename_elements(struct merge *merge, const struct store_merge_aliases *aliases, const struct key *body)
{
    struct cell *cell = &merge->cells[1];
    struct value_change elements;
    struct value all;
    struct cursor cursor;

    if (!change_elements_anew(merge, &elements, &all)) {
        return;
    }
    for (bool more = value_at(&all, 0, &cursor); more; more = cursor_next(&cursor)) {
        struct hash_field field;
        struct body_value old;
        hash_field_read(&field, cursor.element);
        rename_cell(merge, aliases, field.value, cell);
        if (label_is_valid(field.name) && cell_is_live(cell) &&
            body_find(body, label_type(field.name), without_tag(field.name), &old)) {
            cell_resolve(cell, old.bytes);
            const struct iovec value = cell_show(cell, label_type(field.name), &merge->text);
            if (!arg_equal(value, old.bytes)) {
                body_note(merge, without_tag(field.name), &value);
            }
        }
        change_element(merge, &elements, field.name, cell);
    }
    change_elements_end(&elements);
}

/* Replaces origins by aliases in one key. Recomputes the body, since floats' rounding hints hash origins. */
static void rename_key(struct merge *merge, const struct store_merge_aliases *aliases, struct iovec head_name)
{
    struct merged *key = &merge->key;

    merged_open(key, merge->store, hidden_database_of(head_name), without_tag(head_name));
    rename_cell(merge, aliases, key_value(key->head_key), &key->head);
    const uint64_t deadline_ms = cell_deadline_ms(&key->head, NULL);
    (void)body_hide_by(merge, deadline_ms);
    const struct key *body = merged_body(key);
    rename_elements(merge, aliases, body);
    if (body != NULL && key_type(body) == KEYSPACE_STRING) {
        cell_resolve(&key->head, key_value(body));
        const struct iovec value = cell_show(&key->head, KEYSPACE_STRING, &merge->text);
        change_head_encode(merge);
        body_set_string(merge, value, deadline_ms, STORE_EVENT_SET);
        change_head_store(merge);
        return;
    }
    if (body != NULL) {
        (void)body_edit(merge, key_type(body), deadline_ms);
    }
    change_head(merge);
}

static void note_head_cb(void *ctx, struct key *key)
{
    if (hidden_kind_of(key_name(key)) == HIDDEN_HEAD) {
        buffer_add_text(ctx, key_name(key));
    }
}

/* Renames origins in all keys, except in slots that are away, whose keys will be dropped. Renaming is idempotent. */
static void rename_keys(struct store *store, const struct store_merge_aliases *aliases)
{
    struct buffer names = {0};
    uint64_t scan_cursor = 0;

    do {
        buffer_clear(&names);
        scan_cursor = table_scan(database_table(store, DATABASE_CELLS), scan_cursor, note_head_cb, &names);
        for (struct reader r = reader_of(buffer_bytes(&names)); reader_has_more(&r);) {
            const struct iovec name = take_text(&r, SIZE_MAX);
            assert(name.iov_len > 0);
            if (store->slots == NULL || !slots_key_is(store->slots, DATABASE_CELLS, name, STORE_SLOT_AWAY)) {
                rename_key(store->merge, aliases, name);
            }
        }
    } while (scan_cursor != 0);
    buffer_fini(&names);
}

/* --- The state ---------------------------------------------------------------------------------------------------- */

static void rename_vector(const struct store_merge_aliases *aliases, struct vector *vector)
{
    struct vector old;

    vector_copy(&old, vector);
    vector->n = 0;
    for (unsigned i = 0; i < old.n; i++) {
        (void)vector_raise(vector, (struct dot){alias_of(aliases, old.at[i].origin), old.at[i].timestamp});
    }
}

static void rename_state(struct merge *merge, const struct store_merge_aliases *aliases)
{
    struct store_merge_origin old[STORE_MERGE_ORIGINS_MAX];
    const unsigned n = merge->n_origins;

    memcpy(old, merge->origins, sizeof old);
    merge->n_origins = 0;
    for (struct store_merge_origin *o = old; o < old + n; o++) {
        o->origin = alias_of(aliases, o->origin);
        o->heir = alias_of(aliases, o->heir);
        *merge_origin_add(merge, o->origin) = *o;
    }
    rename_vector(aliases, &merge->vector);
    for (unsigned i = 0; i < merge->contexts.n; i++) {
        rename_vector(aliases, &merge->contexts.at[i].vector);
    }
    merge->origin = alias_of(aliases, merge->origin);
    merge->comparison = (struct merge_comparison){0};
}

void store_merge_alias(struct store *store, const struct store_merge_aliases *aliases)
{
    if (store->merge != NULL) {
        rename_keys(store, aliases);
        rename_state(store->merge, aliases);
        merge_entry_end(store);
    }
}
