/* The head is joined first. Together with the cells in the record, it decides which type the key keeps, if any. So each
 * further cell is joined, cleaned up and stored in one go, and the body changes last. */
#include "store/merge/join.h"

#include "base/levels.h"
#include "store/arg.h"
#include "store/keyspace/keys.h"
#include "store/merge/body.h"
#include "store/merge/change.h"
#include "store/merge/bounded/escrow.h"
#include "store/merge/bounded/lots.h"
#include "store/value/hash.h"

/* A placeholder for the type of a key that is to be removed. */
#define NO_TYPE KEYSPACE_LEDGER

enum { MINE, THEIRS, JOINED };

struct join {
    struct merge *merge;
    struct iovec cells; /* the record's cells, or only a terminator if there is no record */
    bool is_whole;
    bool tidies_all;
    struct vector mine, theirs; /* what each side has seen of the key */
    enum keyspace_type type;    /* the type that the key keeps */
    const struct key *body;     /* the body before the join, until the edits are made */
    bool has_lost;              /* cleaning up has removed a value */
    uint64_t premature;         /* the result of incarnation_find_premature */
};

static const struct iovec no_label;

/* Joins into cells[JOINED]. Returns the bits of cell_join. */
static unsigned join_bytes(struct join *j, struct iovec mine, struct iovec theirs)
{
    struct cell *cells = j->merge->cells;
    (void)cell_decode(&cells[MINE], mine);
    (void)cell_decode(&cells[THEIRS], theirs);
    return cell_join(&cells[JOINED], (struct cell_side){&cells[MINE], &j->mine},
                     (struct cell_side){&cells[THEIRS], &j->theirs});
}

/* As join_bytes, for a cell that the record does not list. */
static unsigned join_unlisted(struct join *j, struct iovec mine)
{
    return join_bytes(j, mine, j->is_whole ? (struct iovec){0} : mine);
}

static void count_assignments(struct join *j, const struct cell *cell, unsigned changes)
{
    if ((changes & JOIN_ADDED) != 0 && cell_count(cell, VERSION_VALUE) > 1) {
        j->merge->conflicts[STORE_CONFLICT_ASSIGNMENT]++;
    }
}

/* The sender treated the key as expired, but this group had extended its TTL. So this rewrites what the join has
 * removed from `before`. The head has an empty label. */
static void keep_value(struct join *j, struct cell *before, const struct key *body, struct iovec label)
{
    struct merge *merge = j->merge;
    const enum keyspace_type type = label.iov_len > 0 ? label_type(label) : KEYSPACE_STRING;
    struct body_value old;
    if (body_find(body, type, label.iov_len > 0 ? without_tag(label) : label, &old) &&
        cell_keep(&merge->cells[JOINED], &(struct cell_loss){before, old.bytes, type, j->premature},
                  crdt_delta_dot(merge), &merge->kept)) {
        crdt_delta_wrote(merge, label);
    }
}

/* --- Which type stays --------------------------------------------------------------------------------------------- */

/* Fills `merge->listed`. Returns a bit for each type of which the record lists a cell that is not empty. */
static unsigned list_labels(struct join *j)
{
    struct reader r = reader_of(j->cells);
    struct iovec label, cell;
    unsigned types = 0;
    while (record_next(&r, &label, &cell)) {
        (void)name_set_add(&j->merge->listed, 0, label);
        types |= cell.iov_len > 0 ? 1u << label_type(label) : 0;
        (void)keyspace_should_continue(j->merge->store, KEYSPACE_WORK_ELEMENT);
    }
    return types;
}

static bool type_survives(struct join *j, enum keyspace_type type)
{
    struct merge *merge = j->merge;
    struct reader r = reader_of(j->cells);
    struct iovec label, cell;
    struct value elements;
    struct cursor cursor;
    bool survives = false;
    value_open(&elements, merged_find(&merge->key, HIDDEN_ELEMENTS), KEYSPACE_HASH);
    while (!survives && record_next(&r, &label, &cell)) {
        if (label_type(label) == type) {
            (void)join_bytes(j, elements_find(&elements, label), cell);
            survives = cell_is_live(&merge->cells[JOINED]);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    const bool is_mine = j->body != NULL && key_type(j->body) == type;
    for (bool more = is_mine && value_at(&elements, 0, &cursor); more && !survives; more = cursor_next(&cursor)) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        if (label_is_valid(field.name) && label_type(field.name) == type &&
            !name_set_has(&merge->listed, 0, field.name)) {
            (void)join_unlisted(j, field.value);
            survives = cell_is_live(&merge->cells[JOINED]);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    return survives;
}

/* If only one type is a candidate, it is chosen without checking whether any of its elements survives. */
static enum keyspace_type choose_type(struct join *j, unsigned types)
{
    static const enum keyspace_type ranks[] = {KEYSPACE_HASH, KEYSPACE_SET, KEYSPACE_ZSET};
    if (!merged_has_life(&j->merge->key)) {
        return NO_TYPE;
    }
    if (cell_is_live(&j->merge->key.head)) {
        return KEYSPACE_STRING;
    }
    types |= j->body != NULL && type_is_collection(key_type(j->body)) ? 1u << key_type(j->body) : 0;
    for (size_t i = 0; i < sizeof ranks / sizeof *ranks; i++) {
        const unsigned bit = 1u << ranks[i];
        if ((types & bit) != 0 && (types == bit || type_survives(j, ranks[i]))) {
            return ranks[i];
        }
        types &= ~bit;
    }
    return NO_TYPE;
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

/* Cleans up cells[JOINED], and notes what becomes of the element in the body. `old` is borrowed by the cell. Returns
 * false if the cell is unchanged. */
static bool reconcile_element(struct join *j, struct iovec label, unsigned changes, struct body_value *old)
{
    struct merge *merge = j->merge;
    struct cell *cell = &merge->cells[JOINED];
    const struct iovec element = without_tag(label);
    const bool stays = label_type(label) == j->type;
    if (j->premature != 0 && stays && changes != 0) {
        keep_value(j, &merge->cells[MINE], j->body, label);
    }
    if (!stays && cell_clear(cell, KINDS_LIVE, crdt_delta_dot(merge))) {
        crdt_delta_wrote(merge, label);
        j->has_lost = true;
        changes |= JOIN_REMOVED;
    }
    if (!change_tidy(merge, cell, label) && changes == 0) {
        return false;
    }
    if (!stays) {
        return true;
    }
    const bool had = body_find(j->body, j->type, element, old);
    if (cell_is_live(cell)) {
        count_assignments(j, cell, j->type != KEYSPACE_SET ? changes : 0);
        cell_resolve(cell, old->bytes);
        if (cell_trim(cell)) {
            crdt_delta_wrote(merge, label);
        }
        const struct iovec value = cell_show(cell, j->type, &merge->text);
        if (!had || !arg_equal(value, old->bytes)) {
            body_note(merge, element, &value);
        }
    } else if (had) {
        body_note(merge, element, NULL);
    }
    return true;
}

static void join_listed(struct join *j)
{
    struct merge *merge = j->merge;
    struct reader r = reader_of(j->cells);
    struct value_change elements;
    struct iovec label, theirs;
    change_elements_begin(merge, &elements);
    /* Skip a label that the record repeats: `listed` has each label once, in the record's order. */
    for (uint32_t i = 0; i < merge->listed.n && record_next(&r, &label, &theirs);) {
        struct body_value old;
        struct element_cursor at;
        if (!arg_equal(label, name_set_at(&merge->listed, i))) {
            continue;
        }
        i++;
        if (reconcile_element(j, label, join_bytes(j, change_element_find(&elements, label, &at), theirs), &old)) {
            change_element_at(merge, &elements, &at, &merge->cells[JOINED]);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY + theirs.iov_len);
    }
    change_elements_end(&elements);
}

/* Joins the cells that the record does not list. Usually most are removed, so the rest is rebuilt from scratch. */
static void join_others(struct join *j)
{
    struct merge *merge = j->merge;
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
        if (label_is_valid(field.name) && !name_set_has(&merge->listed, 0, field.name) &&
            reconcile_element(j, field.name, join_unlisted(j, field.value), &old)) {
            change_element(merge, &elements, field.name, &merge->cells[JOINED]);
        } else {
            (void)hash_set(&elements, &field);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    change_elements_end(&elements);
}

/* --- The key ------------------------------------------------------------------------------------------------------ */

static void reconcile_string(struct join *j, uint64_t deadline_ms)
{
    struct merge *merge = j->merge;
    struct cell *head = &merge->key.head;
    struct body_value old;
    (void)body_find(j->body, KEYSPACE_STRING, no_label, &old);
    cell_resolve(head, old.bytes);
    if (cell_trim(head)) {
        crdt_delta_wrote(merge, no_label);
    }
    const struct iovec value = cell_show(head, KEYSPACE_STRING, &merge->text);
    const bool counts = (cell_kinds(head) & KINDS_LIVE) != KIND(VERSION_VALUE);
    change_head_encode(merge); /* first: a losing assignment may borrow its bytes from the old body */
    body_set_string(merge, value, deadline_ms, counts ? STORE_EVENT_INCRBY : STORE_EVENT_SET);
    change_head_store(merge);
}

/* Removes a key that has no VERSION_LIFE, or no elements. */
static void reconcile_removed(struct join *j)
{
    struct merge *merge = j->merge;
    struct cell *head = &merge->key.head;
    j->has_lost = j->has_lost || cell_is_live(head);
    if (cell_clear(head, ~KIND(VERSION_MARKER), crdt_delta_dot(merge))) {
        crdt_delta_wrote(merge, no_label);
    }
    (void)change_tidy(merge, head, no_label);
    body_drop(merge);
    change_head(merge);
}

/* If another region has created the key anew, the expired body must not come back. */
static void drop_replaced_expired_body(struct join *j)
{
    struct merge *merge = j->merge;
    struct reader r = reader_of(buffer_bytes(&merge->edits));
    struct value old;
    uint64_t n = 0;
    if (j->body == NULL || key_type(j->body) != j->type || j->body == merged_shown(&merge->key)) {
        return;
    }
    while (reader_has_more(&r)) {
        struct body_value value;
        (void)take_fixed(&r, 1);
        n += body_find(j->body, j->type, take_text(&r, SIZE_MAX), &value);
        (void)take_text(&r, SIZE_MAX);
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    value_open(&old, j->body, j->type);
    if (n == old.count) {
        body_drop(merge);
    }
}

static void reconcile_units(struct merge *merge)
{
    const bool has_dropped = lots_drop_deleted(&merge->key.head);
    if (escrow_inherit(merge, &merge->key.head) || has_dropped) {
        crdt_delta_wrote(merge, no_label);
    }
}

/* Completes the join of `merge->key`, after its head has been joined. */
static void reconcile(struct join *j)
{
    struct merge *merge = j->merge;
    struct merged *key = &merge->key;
    const uint64_t deadline_ms = cell_deadline_ms(&key->head, NULL);
    const struct key *shown = NULL;
    if (merged_has_life(key)) {
        if ((cell_kinds(&key->head) & KINDS_OF_ESCROW) != 0) {
            reconcile_units(merge);
        }
        (void)change_tidy(merge, &key->head, no_label);
        shown = body_hide_by(merge, deadline_ms);
    }
    j->body = key->head_key == NULL ? NULL : shown != NULL ? shown : merged_body(key);
    j->type = choose_type(j, list_labels(j));
    if (merge->listed.n > 0) {
        join_listed(j);
    }
    const bool body_loses = j->body != NULL && key_type(j->body) != j->type && key_type(j->body) != KEYSPACE_STRING;
    if (key->head_key != NULL && (j->is_whole || j->tidies_all || body_loses)) {
        join_others(j);
    }
    name_set_clear(&merge->listed);
    if (j->type == KEYSPACE_STRING) {
        reconcile_string(j, deadline_ms);
    } else if (j->type == NO_TYPE) {
        reconcile_removed(j);
    } else {
        drop_replaced_expired_body(j);
        if (body_edit(merge, j->type, deadline_ms)) {
            change_head(merge);
        } else {
            reconcile_removed(j);
        }
    }
    merge->conflicts[j->type == NO_TYPE ? STORE_CONFLICT_DELETE_WON : STORE_CONFLICT_TYPE] += j->has_lost;
}

static void join_init(struct join *j, struct merge *merge)
{
    j->merge = merge;
    j->cells = (struct iovec){.iov_base = "", .iov_len = 1};
    j->is_whole = j->tidies_all = j->has_lost = false;
    j->premature = 0;
    j->mine.n = j->theirs.n = 0;
}

static bool deadlines_differ(const struct cell *head)
{
    const struct version *first = NULL;
    for (unsigned i = 0; i < head->n; i++) {
        if (head->at[i].kind == VERSION_DEADLINE) {
            first = first != NULL ? first : &head->at[i];
            if (head->at[i].number != first->number) {
                return true;
            }
        }
    }
    return false;
}

static void join_head(struct join *j, struct iovec bytes)
{
    struct merge *merge = j->merge;
    struct cell *theirs = &merge->cells[THEIRS], *joined = &merge->cells[JOINED];
    struct cell mine = merge->key.head;
    (void)cell_decode(theirs, bytes);
    const unsigned changes =
        cell_join(joined, (struct cell_side){&mine, &j->mine}, (struct cell_side){theirs, &j->theirs});
    const unsigned kinds = cell_kinds(joined);
    count_assignments(j, joined, changes);
    if ((changes & JOIN_ADDED) != 0 && cell_count(joined, VERSION_DEADLINE) > 1) {
        merge->conflicts[STORE_CONFLICT_DEADLINE] += deadlines_differ(joined);
        if (merge->store->running.level >= LEVEL_INCARNATIONS) {
            j->premature = incarnation_find_premature((struct cell_side){joined, &j->mine}, merge->origin);
        }
        if (j->premature != 0 && cell_is_live(joined)) {
            keep_value(j, &mine, merged_body(&merge->key), no_label);
        }
    }
    /* Count a write that has survived a concurrent delete: only a delete leaves a head without a deadline version. */
    merge->conflicts[STORE_CONFLICT_UPDATE_WON] +=
        (kinds & KINDS_OF_KEY) == KIND(VERSION_LIFE) && (cell_kinds(&mine) & KINDS_OF_KEY) != KIND(VERSION_LIFE);
    merge->key.head = *joined;
    *joined = mine;
}

void join_record(struct merge *merge, const struct record *record, const struct vector *sender)
{
    struct join j;
    join_init(&j, merge);
    j.cells = record->cells;
    j.is_whole = record->is_whole;
    merged_open(&merge->key, merge->store, record->database, record->name);
    vector_copy(&j.theirs, sender);
    (void)vector_join(&j.theirs, &record->context);
    vector_copy(&j.mine, &merge->vector);
    if (merge->contexts.n > 0) {
        merged_apply_contexts(&merge->key, &merge->contexts, &j.mine);
    }
    join_head(&j, record->head);
    reconcile(&j);
}

void join_tidy(struct merge *merge, unsigned database, struct iovec name)
{
    struct join j;
    join_init(&j, merge);
    j.tidies_all = true;
    merged_open(&merge->key, merge->store, database, name);
    if (merge->key.head_key != NULL) {
        reconcile(&j);
    }
}
