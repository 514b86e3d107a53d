#include "store/merge/write.h"

#include <assert.h>

#include "store/commands/call.h"
#include "store/command_databases.h"
#include "store/keyspace/state.h"
#include "store/merge/change.h"
#include "store/merge/bounded/escrow.h"
#include "store/merge/hooks.h"
#include "store/merge/rules.h"
#include "store/plant.h"

/* APPEND and SETRANGE assign the whole string. Above this size, an entry's deltas are coalesced to send it once. */
#define EDITED_BYTES_MAX 1024u

/* The state of one write command, from before it runs until its cells have been updated. */
struct write {
    struct merge *merge;
    const struct store_call *call;
    struct rule rule;
    struct written written;
    unsigned database; /* the database of the keys that the command writes */
    uint64_t revision; /* the store's revision before the command */
    bool has_changed;  /* the command has changed some key */
    int64_t by;        /* the signed increment, if the key is a bounded counter */
};

static const struct iovec no_label;

/* --- What the body will not tell afterwards: `merge->noted` ------------------------------------------------------- */

void merge_note_removed(struct store *store, struct iovec name)
{
    buffer_add_text(&store->merge->noted, name);
}

void merge_note_range(struct store *store, const struct value *value, uint64_t rank, uint64_t n)
{
    struct cursor cursor;
    /* If all elements are removed, none is noted: the whole key is removed. */
    for (bool more = n < value->count && value_at(value, rank, &cursor); more && n-- > 0; more = cursor_next(&cursor)) {
        merge_note_removed(store, body_element_name(value->type->type, cursor.element));
        (void)keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT);
    }
}

static bool needs_old_values(const struct rule *rule)
{
    return rule->follow == FOLLOW_COUNT ||
           (rule->follow == FOLLOW_PUT && rule->type == KEYSPACE_ZSET && (rule->flags & RULE_CONDITIONAL) != 0);
}

/* Saves the value before an increment. A value that is absent, or too long to be a number, is saved as empty. */
static void note_old_value(const struct write *w, const struct key *body, struct iovec element)
{
    struct body_value old;
    (void)body_find(body, w->rule.type, element, &old);
    buffer_add_text(&w->merge->noted, old.bytes.iov_len < NUMBER_TEXT_BYTES_MAX ? old.bytes : (struct iovec){0});
}

static void note_old_values(const struct write *w)
{
    const struct store_call *call = w->call;
    const struct key *body = keyspace_find(call->store, call->argv[1]);
    if (w->rule.type == KEYSPACE_STRING) {
        note_old_value(w, body, no_label);
    }
    for (unsigned i = w->rule.first; w->rule.type != KEYSPACE_STRING && i < call->argc; i += w->rule.step) {
        note_old_value(w, body, call->argv[i]);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

/* The state while the cells of one key's elements are updated. */
struct following {
    const struct write *write;
    const struct key *body;
    enum follow follow;
    struct value_change elements;
    struct reader noted;
    bool has_written; /* some element has been given a value */
};

/* Records the write in one element's cell. Returns false if the cell is unchanged. */
static bool follow_cell(struct following *f, struct cell *cell, struct iovec element)
{
    struct merge *merge = f->write->merge;
    const struct rule *rule = &f->write->rule;
    struct cell_increment increment = {.type = key_type(f->body), .dot = crdt_delta_dot(merge)};
    struct body_value new;
    if (f->follow == FOLLOW_REPLACE) {
        cell_assign(cell, increment.dot, ORDER_LAST);
        return f->has_written = true;
    }
    if (needs_old_values(rule)) {
        increment.old = take_text(&f->noted, SIZE_MAX);
        increment.has_old = increment.old.iov_len > 0;
    }
    if (!body_find(f->body, increment.type, element, &new)) {
        return cell_clear(cell, KINDS_LIVE, increment.dot);
    }
    increment.new = new.bytes;
    const bool is_unchanged = increment.type == KEYSPACE_ZSET && (rule->flags & RULE_CONDITIONAL) != 0 &&
                              arg_equal(increment.old, increment.new);
    if (f->follow == FOLLOW_REMOVE || is_unchanged) {
        return false;
    }
    if (f->follow == FOLLOW_COUNT) {
        cell_add(cell, &increment, &merge->text);
    } else {
        cell_assign(cell, increment.dot, rule->order);
    }
    return f->has_written = true;
}

static void follow_element(struct following *f, struct iovec element)
{
    struct merge *merge = f->write->merge;
    struct cell *cell = &merge->cells[0];
    buffer_clear(&merge->label);
    buffer_add_fixed(&merge->label, key_type(f->body), 1);
    buffer_add(&merge->label, element);
    const struct iovec label = buffer_bytes(&merge->label);
    struct element_cursor at;
    (void)cell_decode(cell, change_element_find(&f->elements, label, &at));
    if (follow_cell(f, cell, element)) {
        crdt_delta_wrote(merge, label);
        (void)change_tidy(merge, cell, label);
        change_element_at(merge, &f->elements, &at, cell);
    }
    (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY + element.iov_len);
}

static void follow_elements(struct following *f)
{
    const struct write *w = f->write;
    struct value all;
    struct cursor cursor;
    change_elements_begin(w->merge, &f->elements);
    if (f->follow == FOLLOW_REPLACE) {
        value_open(&all, f->body, key_type(f->body));
        for (bool more = value_at(&all, 0, &cursor); more; more = cursor_next(&cursor)) {
            follow_element(f, body_element_name(key_type(f->body), cursor.element));
        }
    } else if (f->follow == FOLLOW_POP) {
        while (reader_has_more(&f->noted)) {
            follow_element(f, take_text(&f->noted, SIZE_MAX));
        }
    } else {
        for (unsigned i = w->rule.first; i < w->call->argc; i += w->rule.step) {
            follow_element(f, w->call->argv[i]);
        }
    }
    change_elements_end(&f->elements);
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

/* True if the command has removed the body. */
static bool removes_key(const struct write *w)
{
    struct merged *key = &w->merge->key;
    int64_t revision;
    if (!merged_is_hidden(key)) {
        return true;
    }
    if (w->rule.follow == FOLLOW_EVICT) {
        const struct key *shelved = merged_find(key, HIDDEN_EXPIRED_BODY);
        const bool evicts =
            shelved != NULL && arg_integer(w->call->argv[2], &revision) && key_revision(shelved) == (uint64_t)revision;
        w->merge->store->local.stats.evicted += evicts;
        w->merge->store->local.evicted[w->merge->store->selected] += evicts;
        return evicts;
    }
    const bool replaces = w->rule.follow == FOLLOW_DELETE || w->rule.follow == FOLLOW_REPLACE;
    return replaces && (w->rule.flags & RULE_CONDITIONAL) == 0 && !STORE_PLANT(STORE_PLANT_MERGE_DEL_SKIPS_EXPIRED);
}

/* Decides how the cells of a key with a body record the write. */
static enum follow follow_of(const struct write *w, struct iovec name, const struct key *body)
{
    const struct rule *rule = &w->rule;
    if (rule->follow == FOLLOW_MOVE && w->has_changed) {
        return arg_equal(name, w->call->argv[1]) ? FOLLOW_REMOVE : FOLLOW_PUT;
    }
    const bool names_elements = rule->type != KEYSPACE_STRING && (rule->flags & RULE_CONDITIONAL) == 0;
    return names_elements || key_revision(body) > w->revision ? rule->follow : FOLLOW_NOTHING;
}

static void follow_value(struct following *f, unsigned rules)
{
    struct merge *merge = f->write->merge;
    struct cell *head = &merge->key.head;
    f->noted = reader_of(buffer_bytes(&merge->noted));
    f->has_written = false;
    if (key_type(f->body) != KEYSPACE_STRING) {
        follow_elements(f);
        return;
    }
    if (f->follow == FOLLOW_COUNT && (rules & STORE_MERGE_BOUNDED) != 0) {
        escrow_add(merge, head, f->write->by);
        f->has_written = true;
    } else {
        (void)follow_cell(f, head, no_label);
    }
    if (f->follow == FOLLOW_EDIT && (f->write->rule.flags & RULE_CONDITIONAL) != 0 &&
        key_value(f->body).iov_len > EDITED_BYTES_MAX) {
        crdt_delta_coalesce(merge);
    }
    crdt_delta_wrote(merge, no_label);
    (void)change_tidy(merge, head, no_label);
}

static void follow_body(const struct write *w, const struct key *body, enum follow follow, unsigned rules)
{
    struct merge *merge = w->merge;
    struct merged *key = &merge->key;
    const unsigned kinds = cell_kinds(&key->head);
    const bool renews = (rules & STORE_MERGE_DELETE_WINS) == 0 || STORE_PLANT(STORE_PLANT_MERGE_REFRESH_REVIVES);
    const bool stays_string = key_type(body) == KEYSPACE_STRING && (kinds & KINDS_LIVE) != 0;
    const bool is_new = (kinds & KIND(VERSION_LIFE)) == 0 || merged_is_hidden(key) ||
                        ((follow == FOLLOW_REPLACE || follow == FOLLOW_EDIT) && !stays_string);
    struct following f;
    f.write = w;
    f.body = body;
    f.follow = follow;
    struct incarnation incarnation = {0};
    if (is_new) {
        const bool adds = follow != FOLLOW_REPLACE && follow != FOLLOW_EDIT;
        incarnation.expired = adds ? incarnation_of(&key->head, merge->origin).birth : 0;
        change_delete(merge);
    }
    if (follow == FOLLOW_REPLACE && key_type(body) == KEYSPACE_STRING && (is_new || renews) &&
        (kinds & ~(KINDS_OF_KEY | KIND(VERSION_VALUE))) == 0) {
        change_string(merge, key_deadline_ms(body));
        change_head(merge);
        return;
    }
    if (is_new || follow == FOLLOW_REPLACE || follow == FOLLOW_DEADLINE ||
        key_deadline_ms(body) != cell_deadline_ms(&key->head, NULL)) {
        const bool goes_on = !is_new && follow != FOLLOW_REPLACE;
        change_deadline(merge, key_deadline_ms(body),
                        goes_on ? incarnation_of(&key->head, merge->origin) : incarnation);
    }
    if (follow != FOLLOW_DEADLINE) {
        follow_value(&f, rules);
        if (is_new || (f.has_written && renews)) {
            change_life(merge);
        }
    }
    change_head(merge);
}

static void follow_key_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct write *w = ctx;
    struct merge *merge = w->merge;
    struct store *store = merge->store;
    const unsigned rules = w->written.n == 1 ? w->written.rules : merge_rules(merge, name);
    if (!key_is_written(use) || (store->is_speculative && (rules & STORE_MERGE_BOUNDED) == 0)) {
        return;
    }
    const struct key *body = keyspace_find_in(store, w->database, name);
    const enum follow follow = body != NULL ? follow_of(w, name, body) : FOLLOW_DELETE;
    if (follow == FOLLOW_NOTHING) {
        return;
    }
    merged_open(&merge->key, store, w->database, name);
    if (body == NULL) {
        if (merged_has_life(&merge->key) && removes_key(w)) {
            change_delete(merge);
            change_head(merge);
        }
    } else if (key_type(body) == KEYSPACE_STRING || type_is_collection(key_type(body))) {
        follow_body(w, body, follow, rules);
    }
    (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
}

static void note_name_cb(void *ctx, const struct key *key)
{
    buffer_add_text(ctx, key_name(key));
}

/* Records a flush of one database, or of all if `database` is STORE_DATABASES. */
static void follow_flush(struct merge *merge, unsigned database)
{
    for (uint64_t position = 0; position < TABLE_CURSOR_END;) {
        buffer_clear(&merge->noted);
        position = hidden_walk(merge->store, position, note_name_cb, &merge->noted);
        for (struct reader r = reader_of(buffer_bytes(&merge->noted)); reader_has_more(&r);) {
            const struct iovec name = take_text(&r, SIZE_MAX);
            assert(name.iov_base != NULL);
            if (database == STORE_DATABASES || database == hidden_database_of(name)) {
                merged_open(&merge->key, merge->store, hidden_database_of(name), without_tag(name));
                change_delete(merge);
                change_head(merge);
            }
            (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
        }
    }
}

void write_adopt_all(struct merge *merge)
{
    struct store *store = merge->store;
    struct write w = {.merge = merge, .rule = {.follow = FOLLOW_REPLACE}};
    for (; w.database < STORE_DATABASES; w.database++) {
        uint64_t scan_cursor = 0;
        for (bool more = database_table(store, w.database)->n_keys > 0; more; more = scan_cursor != 0) {
            buffer_clear(&merge->noted);
            database_select(store, w.database);
            scan_cursor = keyspace_scan(store, scan_cursor, note_name_cb, &merge->noted);
            for (struct reader r = reader_of(buffer_bytes(&merge->noted)); reader_has_more(&r);) {
                follow_key_cb(&w, take_text(&r, SIZE_MAX), KEY_OW);
            }
        }
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* Sets `w->by`, and returns an error if the bounded counter refuses that increment, or else NULL. The command itself
 * refuses an argument that is not an integer. */
static const char *bounded_refusal(struct write *w)
{
    const struct store_call *call = w->call;
    struct merged *key = &w->merge->key;
    w->by = 1;
    if (call->argc > 2 && (!arg_integer(call->argv[2], &w->by) ||
                           (w->by == INT64_MIN && store_command_has(call->command, TRAIT_DECREMENTS)))) {
        return NULL;
    }
    w->by = store_command_has(call->command, TRAIT_DECREMENTS) ? -w->by : w->by;
    merged_open(key, call->store, w->database, call->argv[1]);
    bool has_demand;
    const char *error =
        escrow_refusal(w->merge, merged_is_hidden(key) ? &(struct cell){0} : &key->head, w->by, &has_demand);
    if (has_demand) {
        crdt_delta_wrote(w->merge, no_label);
        (void)change_tidy(w->merge, &key->head, no_label); /* may transfer units to a region with an older demand */
        change_head(w->merge);
        database_select(call->store, w->database);
    }
    return error;
}

/* Finds and checks the command's rule, and saves the old values that it needs. Returns an error, or NULL on success. */
static const char *prepare(struct write *w, const struct store_request *request)
{
    unsigned databases[COMMAND_DATABASES];
    w->rule = rule_of(w->merge, request);
    const char *error = rule_refusal(w->merge, &w->rule, request, &w->written);
    if (error != NULL) {
        return error;
    }
    if (command_databases(request->command, request->argv, request->argc, databases) > 0) {
        w->database = databases[0];
    }
    buffer_clear(&w->merge->noted);
    if (w->rule.follow == FOLLOW_COUNT && (w->written.rules & STORE_MERGE_BOUNDED) != 0) {
        return bounded_refusal(w);
    }
    if (needs_old_values(&w->rule)) {
        note_old_values(w);
    }
    return NULL;
}

void merge_execute(struct store_call *call)
{
    struct store *store = call->store;
    const unsigned selected = store->selected;
    const struct store_request request = {.command = call->command, .argv = call->argv, .argc = call->argc};
    struct write w = {.merge = store->merge,
                      .call = call,
                      .rule = {.follow = FOLLOW_NOTHING},
                      .database = selected,
                      .revision = store->revision};
    /* A guard such as IDMP is only checked here; the command that it wraps enters this function again. */
    const char *error =
        (call->command->flags & COMMAND_GUARD) != 0 ? rules_refusal(w.merge, &request) : prepare(&w, &request);
    if (error != NULL) {
        reply_error(call, "%s", error);
        return;
    }
    call->command->exec(call);
    if (call->has_failed || w.rule.follow == FOLLOW_NOTHING) {
        return;
    }
    w.has_changed = store->revision != w.revision;
    if (w.rule.follow == FOLLOW_FLUSH) {
        follow_flush(w.merge, request.command->id == COMMAND_ID_FLUSHALL ? STORE_DATABASES : selected);
    } else if (w.written.n == 1) {
        follow_key_cb(&w, w.written.name, KEY_RW);
    } else {
        (void)store_command_keys(request.command, request.argv, request.argc, follow_key_cb, &w);
    }
    database_select(store, selected);
}
