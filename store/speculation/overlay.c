#include "store/speculation/overlay.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "base/number.h"
#include "store/commands/call.h"
#include "store/command_databases.h"
#include "store/entry/allocate.h"
#include "store/growth.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/keyspace/watch/watch.h"
#include "store/merge/hooks.h"
#include "store/overdue/expire.h"
#include "store/plant.h"
#include "store/speculation/overlay_indexes.h"
#include "store/speculation/overlay_names.h"
#include "store/speculation/ranges.h"
#include "store/slots/table.h"
#include "store/tier/lookup.h"
#include "store/tier/stub.h"
#include "store/value/tree/node.h"
#include "store/value/value.h"

/* An overlay that has allocated and released more than this returns its memory to the system at once. The entry may
 * need it, also that of the keys which the overlay has deleted. */
#define CHURN_BYTES_KEPT ((uint64_t)6 * 1024 * 1024)
/* Strings of at least this length are copied in page by page. */
#define PAGED_BYTES ((size_t)32 * 1024)
#define PAGE_BYTES ((size_t)4096)
/* A command that visits all of a larger value may take milliseconds. */
#define QUICK_VALUE_BYTES ((uint64_t)256 * 1024)

struct overlay_pages {
    struct iovec source; /* the value beneath */
    uint8_t copied[];    /* a bit for each page */
};

/* --- Copying in --------------------------------------------------------------------------------------------------- */

/* Copies a key into the selected database. This is the only way in which data comes from the store beneath. */
static void copy_in(struct overlay *o, const struct key *key, bool is_blank)
{
    const uint64_t before = store_memory(o->store), resident = store_resident_memory(o->store, o->is_tiered);
    const struct fill *fill = fill_find(&o->store->tokens, o->store->selected, key_name(key));
    const struct fill kept = fill != NULL ? *fill : (struct fill){.token = 0};
    const uint64_t in_database = o->store->logical_bytes;
    o->copying = true;
    keyspace_import(o->store, key, is_blank);
    if (o->store->selected < STORE_DATABASES) {
        o->state.copied_from[o->origins[o->store->selected]] += o->store->logical_bytes - in_database;
    }
    if (kept.token != 0) {
        (void)fill_add(&o->store->tokens, &kept); /* restore the fill, which the import has ended */
    }
    if (value_is_protected(key)) {
        o->store->protected_beneath[o->store->selected]--;
    }
    o->shares = o->shares || key_large(key) != NULL;
    o->copying = false;
    o->state.copied += store_memory(o->store) - before;
    o->state.copied_resident += store_resident_memory(o->store, o->is_tiered) - resident;
    o->state.shared += is_blank ? key_value(key).iov_len : key_large(key) != NULL ? store_memory(o->store) - before : 0;
}

static bool is_alive(const struct overlay *o, const struct key *key)
{
    return key_deadline_ms(key) > store_time_ms(o->store); /* the overlay has the entry's time */
}

/* Finds a key beneath, also an expired one, unless the overlay has removed it together with many others. */
static const struct key *look_beneath(const struct overlay *o, unsigned database, uint64_t hash, struct iovec name)
{
    const struct table *table = database_table(o->beneath, database);
    const struct key *key =
        !o->state.flushed[database] && table->n_keys > 0 ? table_find(table, hash, name.iov_base, name.iov_len) : NULL;
    return key != NULL && o->indexes.deleted != NULL && overlay_indexes_hide(o, database, key) ? NULL : key;
}

static struct overlay_pages *pages_new(struct iovec source)
{
    const size_t bytes = sizeof(struct overlay_pages) + source.iov_len / PAGE_BYTES / 8 + 1;
    struct overlay_pages *pages = must_calloc(1, bytes);
    pages->source = source;
    return pages;
}

struct paging {
    struct overlay *overlay;
    struct overlay_pages *pages;
    uint8_t *value;
    bool may_refuse; /* the command has not begun */
};

static void copy_pages_cb(void *ctx, uint64_t first, uint64_t last)
{
    const struct paging *p = ctx;
    const struct iovec source = p->pages->source;
    const uint64_t end = last < source.iov_len ? last : source.iov_len;
    if (p->may_refuse && end >= first + SCRIPT_RESERVE_BYTES_MIN &&
        !p->overlay->reserve(p->overlay->view.speculation, end - first)) {
        p->overlay->is_refused = true;
        return;
    }
    for (size_t page = first / PAGE_BYTES; page <= last / PAGE_BYTES && page * PAGE_BYTES < source.iov_len; page++) {
        const size_t at = page * PAGE_BYTES, len = source.iov_len - at < PAGE_BYTES ? source.iov_len - at : PAGE_BYTES;
        const uint8_t bit = (uint8_t)(1u << page % 8);
        if ((p->pages->copied[page / 8] & bit) == 0) {
            p->pages->copied[page / 8] |= bit;
            memcpy(p->value + at, (const uint8_t *)source.iov_base + at, len);
            p->overlay->state.shared -= len;
            (void)keyspace_should_continue(p->overlay->store, len);
        }
    }
}

/* A command, and the overlay on which it is about to run. If `command` is NULL, whole values are needed. */
struct touching {
    struct overlay *overlay;
    const struct store_command *command;
    const struct store_queued *words;
};

/* Copy what the command needs of a long string. A command that may replace the string gets all of it, and the next
 * command after a deletion finds no key. So pages never go into another value. */
static void copy_pages(const struct touching *t, struct overlay_name *touched, struct iovec name)
{
    const struct key *key = keyspace_find(t->overlay->store, name);
    if (key != NULL) {
        struct paging paging = {t->overlay, touched->pages, key_value(key).iov_base,
                                t->command != NULL && t->overlay->reserve != NULL};
        const struct ranges ranges = {.len = key_value(key).iov_len, .each = copy_pages_cb, .ctx = &paging};
        if (t->command != NULL && ranges_of_command(&ranges, t->command, t->words->argv, t->words->argc)) {
            return;
        }
        copy_pages_cb(&paging, 0, ranges.len - 1);
        if (paging.may_refuse && t->overlay->is_refused) {
            return;
        }
    }
    free(touched->pages);
    touched->pages = NULL;
}

/* Copies in the CRDT cells of a key of a merge prefix. Cells are strings, so the two stores share no memory. */
static void copy_cells(struct overlay *o, struct iovec name)
{
    const unsigned selected = o->store->selected;
    const struct key *cells = merge_overlay_needs(o->store, o->beneath, selected, name);
    if (cells != NULL) {
        database_select(o->store, DATABASE_CELLS);
        copy_in(o, cells, false);
        database_select(o->store, selected);
    }
}

void overlay_depends_on(struct overlay *o, uint64_t deadline_ms)
{
    o->lifespan = lifespan_overlap(o->lifespan, lifespan_until(o->store->time_ms, deadline_ms));
}

static void note_lifespan(struct overlay *o, const struct key *key)
{
    if (key != NULL && key_has_deadline(key)) {
        o->lifespan = lifespan_overlap(o->lifespan, keyspace_lifespan(key, o->store->time_ms));
    }
}

/* Call if the command uses state that entries may change without naming a key. */
static void need_all_entries(struct overlay *o)
{
    o->state.conflicts = o->state.conflicts || o->state.is_pending != NULL;
}

/* Call if the command's result depends on whether something beneath with this deadline has expired. */
static void note_expiry(struct overlay *o, uint64_t deadline_ms)
{
    o->state.anticipates =
        o->state.anticipates || (deadline_ms <= o->store->time_ms && o->store->time_ms > o->beneath->time_ms);
}

/* Records that the speculation depends on the key's deadlines. If parts are overdue, it needs all earlier entries: one
 * of them would expire these parts at another time, which a ledger's journal shows. */
static void note_deadlines(struct overlay *o, const struct key *key)
{
    note_lifespan(o, key);
    note_expiry(o, mutation_due_ms(key));
    if (value_next_deadline(key) <= o->store->time_ms && !STORE_PLANT(STORE_PLANT_EARLY_EXPIRY)) {
        need_all_entries(o);
    }
}

static bool is_paged(const struct key *key)
{
    return key_type_exact(key) == KEYSPACE_STRING && key_value(key).iov_len >= PAGED_BYTES;
}

/* Reserves memory for the copy of a key: one command may name more keys than fit. A long string is copied page by page,
 * so at first it needs only address space. */
static bool can_map(struct overlay *o, const struct key *key)
{
    const bool is_free = !key_is_cold(key) && is_paged(key) && memory_limit(o->store->memory) == 0;
    o->state.unreserved += is_free ? 0 : key_is_cold(key) ? 2 * tier_fetch_bytes(key) : key_stored_bytes(key);
    if (o->state.reserve_mapping == NULL || o->state.unreserved < SCRIPT_RESERVE_BYTES_MIN) {
        return true;
    }
    const bool can = o->state.reserve_mapping(o->view.speculation, o->state.unreserved);
    o->state.unreserved = can ? 0 : o->state.unreserved;
    o->is_refused = o->is_refused || !can;
    return can;
}

/* Opens the key with its value, until tier_close. Waiting for a cold value counts as work, so this may pause. */
static const struct key *open_beneath(struct overlay *o, unsigned database, uint64_t hash, const struct key *key)
{
    if (o->beneath->local.tier == NULL) {
        return key;
    }
    const uint64_t work = o->beneath->local.work;
    const struct key *opened = tier_open_used(o->beneath, database, hash, key);
    store_add_work(o->store, o->beneath->local.work - work);
    o->beneath->local.work = work;
    return opened;
}

/* Copies in the key if it is live beneath. From now on, only the overlay decides whether a key of this name exists. */
static struct overlay_name *take_over(struct overlay *o, struct iovec name)
{
    bool is_new;
    const unsigned database = o->origins[o->store->selected];
    struct overlay_name *touched = overlay_names_touch(o, database, name, &is_new);
    const struct key *key = is_new ? look_beneath(o, database, touched->hash - database, name) : NULL;
    o->state.hidden[database] += key != NULL;
    o->state.conflicts = o->state.conflicts ||
                         (o->state.is_pending != NULL && o->state.is_pending(o->pending_ctx, touched->hash - database));
    if (key != NULL && key_has_deadline(key)) {
        note_deadlines(o, key);
    }
    if (key != NULL && is_alive(o, key) && can_map(o, key)) {
        const struct key *opened = open_beneath(o, database, touched->hash - database, key);
        if (opened == key && is_paged(key)) {
            touched->pages = pages_new(key_value(key));
            o->has_pages = true;
        }
        const uint64_t shared = o->state.shared;
        copy_in(o, opened, touched->pages != NULL);
        if (opened != key && key_large(opened) != NULL) { /* a cold value's tree is freed before the overlay */
            keyspace_own_tree(o->store, name, o->beneath);
            o->state.shared = shared;
        }
        tier_close(o->beneath, key, opened);
        if (o->store->merge != NULL) {
            copy_cells(o, name);
        }
    }
    return touched;
}

/* Returns the key beneath, even if it has expired, unless the overlay has touched its name. */
static const struct key *find_beneath(const struct overlay *o, struct iovec name)
{
    const unsigned database = o->origins[o->store->selected];
    const uint64_t hash = store_key_hash(o->beneath, name);
    const bool is_touched = o->n_names > 0 && overlay_names_slot(o, hash + database, database, name)->at != 0;
    return is_touched ? NULL : look_beneath(o, database, hash, name);
}

/* Used instead of take_over for a key beneath that the command will only borrow. */
static void lend(struct overlay *o, const struct key *key)
{
    o->state.conflicts =
        o->state.conflicts ||
        (o->state.is_pending != NULL && o->state.is_pending(o->pending_ctx, store_key_hash(o->beneath, key_name(key))));
    if (key_has_deadline(key)) {
        note_deadlines(o, key);
    }
}

/* Used instead of take_over for a key that is deleted next. The command finds it absent, and needs no value. */
static void hide(struct overlay *o, const struct key *key)
{
    const unsigned database = o->origins[o->store->selected];
    bool is_new;
    lend(o, key);
    overlay_names_touch(o, database, key_name(key), &is_new)->changed = true;
    o->state.hidden[database]++;
    o->state.has_hidden = true;
    const uint64_t bytes = is_alive(o, key) ? mutation_logical_bytes(key) : 0;
    o->state.copied += bytes;
    o->state.shared += bytes;
    o->state.copied_from[database] += bytes;
    o->state.copied_resident += saturating_sub(bytes, o->is_tiered ? stub_saving(key) : 0);
}

void overlay_forget(struct overlay *o, unsigned database, struct iovec name)
{
    const uint64_t before = store_memory(o->store), resident = store_resident_memory(o->store, o->is_tiered);
    database_select(o->store, database);
    struct key *key = keyspace_find(o->store, name);
    if (key != NULL && key_type(key) != KEYSPACE_LEDGER) { /* a ledger can make a DEL of other keys fail */
        o->copying = true;
        keyspace_delete(o->store, key, STORE_EVENT_DEL);
        o->copying = false;
    }
    database_select(o->store, 0);
    o->state.forgotten_in[o->origins[database]] += before - store_memory(o->store);
    o->state.elsewhere.bytes += before - store_memory(o->store);
    o->state.elsewhere.resident_bytes += resident - store_resident_memory(o->store, o->is_tiered);
    (void)memory_give_back(o->store->memory, 2 * (before - store_memory(o->store)));
}

/* Copies in the pending fill (GETFILL) of this key, and all others of its bucket. */
static void copy_fills(struct overlay *o, unsigned database, struct iovec name)
{
    const struct tokens *from = &o->beneath->tokens;
    const unsigned bucket = fill_bucket(database, name);
    if (fill_find(from, database, name) != NULL) { /* the fill of another key may displace it, or prolong it */
        need_all_entries(o);
    }
    if (!o->fills_ended && !o->state.fills_copied[bucket]) {
        fills_copy(&o->store->tokens, from, bucket);
        o->state.fills_copied[bucket] = true;
    }
}

static void touch(const struct touching *t, struct iovec name)
{
    struct overlay *o = t->overlay;
    if (o->beneath->tokens.n_fills > 0) { /* even if WATCH has already touched the key */
        copy_fills(o, o->origins[o->store->selected], name);
    }
    struct overlay_name *touched = take_over(o, name);
    if (touched->pages != NULL) {
        copy_pages(t, touched, name);
    }
}

/* Executes the due expiry ops of a key that is copied in. A read skips the overdue fields of a hash by itself. Once a
 * ledger has changed, the entry's own expiry is over for it, so trimming may stay due. */
static void expire_due(struct overlay *o, struct iovec name, bool reads)
{
    const uint64_t time_ms = o->store->time_ms;
    const struct key *key = deadlines_are_due(&o->store->deadlines, time_ms) ? keyspace_find(o->store, name) : NULL;
    if (key == NULL || o->state.expire_due == NULL || o->state.conflicts || (reads && key_type(key) == KEYSPACE_HASH)) {
        return;
    }
    const bool is_tried = keyspace_is_speculative(o->store, key), is_large = key_large(key) != NULL;
    const uint64_t before = store_memory(o->store);
    if (is_tried ? overdue_in_key(key, time_ms) : value_next_deadline(key) <= time_ms) {
        o->state.expire_due(o->view.speculation, key, name);
    }
    if (!is_tried) { /* what expiry allocates is not charged to the request */
        o->state.copied += store_memory(o->store) - before;
        o->state.shared += is_large ? store_memory(o->store) - before : 0;
    }
}

bool overlay_run_expiry_op(struct overlay *o, const struct store_request *step, struct store_reply *reply)
{
    const uint64_t revision = o->store->revision;
    const bool reads = o->reads;
    o->copying = true;
    o->reads = false;
    call_execute(&(struct store_call){.store = o->store,
                                      .command = step->command,
                                      .argv = step->argv,
                                      .argc = step->argc,
                                      .level = o->store->running.level,
                                      .reply = reply});
    o->copying = false;
    o->reads = reads;
    return o->store->revision != revision;
}

/* True if the command shows a value's layout, so that overdue fields must be expired before it runs. */
static bool shows_layout(const struct touching *t)
{
    return (t->command->flags & COMMAND_INSPECTS) != 0 && !arg_is(t->words->argv[1], "revision");
}

/* True if the write may be slow. A pipelined speculation postpones it, since it would delay the entries in flight. */
static bool may_write_long(const struct touching *t, struct iovec name)
{
    const struct overlay *o = t->overlay;
    const bool is_quick = o->reads || ((t->command->flags & COMMAND_FAST) != 0 &&
                                       (t->command->reply_size != REPLY_SIZE_TAKEN || t->words->argc == 2));
    const struct key *key = is_quick ? NULL : keyspace_find_header(o->beneath, o->origins[o->store->selected], name);
    return key != NULL && key_value_bytes(key) > QUICK_VALUE_BYTES;
}

/* True if the command is certain to remove the old values of its keys. DEL, UNLINK and MSET can fail as a whole because
 * of a ledger that holds money, a missing argument, or the rules of merge keys. */
static bool deletes_surely(const struct touching *t)
{
    const struct store *store = t->overlay->store;
    return (t->command->flags & COMMAND_IGNORES_VALUES) != 0 && t->command->cross == CROSS_SPLIT &&
           (t->words->argc - 1) % (unsigned)t->command->keys[0].step == 0 && store->merge == NULL &&
           (t->words->argc == 2 || keyspace_protected(store, store->selected) == 0);
}

static void touch_key_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct touching *t = ctx;
    struct overlay *o = t->overlay;
    if (o->state.is_pending != NULL && may_write_long(t, name)) {
        need_all_entries(o);
        return;
    }
    if (!overlay_names_reserve(o)) {
        return;
    }
    const bool borrows = (use & KEY_RO) != 0 && store_command_has(t->command, TRAIT_BORROWS);
    const bool ignores = (t->command->flags & COMMAND_IGNORES_VALUES) != 0;
    const bool removes = o->only_measures && (use & (KEY_RM | KEY_OW)) != 0 && deletes_surely(t);
    const struct key *lent = borrows || removes ? find_beneath(o, name) : NULL;
    if (lent != NULL && borrows && key_type(lent) == KEYSPACE_STRING) {
        lend(o, lent);
    } else if (lent != NULL && removes && (key_is_cold(lent) || is_paged(lent))) {
        hide(o, lent);
    } else {
        touch(t, name);
        expire_due(o, name, o->reads && !shows_layout(t));
    }
    const struct key *own = !borrows && (o->is_tiered || o->only_measures) ? keyspace_find(o->store, name) : NULL;
    if (own != NULL) {
        o->source_bytes +=
            o->is_tiered && !ignores ? stub_saving(own) * (key_large(own) != NULL ? STUB_TREE_TIMES : 1) : 0;
        o->target_bytes += (use & KEY_RO) == 0 ? mutation_logical_bytes(own) : 0;
    }
    if ((use & KEY_ACCESS) != 0 && o->beneath->local.uses != NULL) { /* for LRU and LFU: the log won't have this read */
        const struct key *key = keyspace_find_header(o->beneath, o->origins[o->store->selected], name);
        if (key != NULL) {
            uses_note_in(o->beneath, o->origins[o->store->selected], key);
        }
    }
}

static void touch_reached_cb(void *ctx, struct iovec name)
{
    const struct key *lent = find_beneath(ctx, name);
    if (lent != NULL) {
        lend(ctx, lent);
    } else {
        touch(&(struct touching){.overlay = ctx}, name);
    }
}

static void take_over_cb(void *ctx, struct key *key)
{
    struct overlay *o = ctx;
    if (!slots_hide(o->store, key_name(key))) {
        (void)take_over(o, key_name(key));
    }
}

/* Copies in keys of the selected database until the overlay has at least one. */
static void touch_one(struct overlay *o)
{
    const unsigned database = o->origins[o->store->selected];
    const struct table *table = database_table(o->beneath, database);
    uint64_t cursor = 0;
    if (o->state.flushed[database] || table->n_keys == 0) {
        return;
    }
    do {
        cursor = table_scan(table, cursor, take_over_cb, o);
    } while (cursor != 0 && o->store->table.n_keys == 0 && keyspace_should_continue(o->store, KEYSPACE_WORK_KEY));
}

/* Copies in some keys, since a flush checks whether there are any. */
static void touch_some(struct overlay *o)
{
    const unsigned selected = o->store->selected;
    for (unsigned i = 0; i < STORE_DATABASES && store_keys(o->store) == 0; i++) {
        database_select(o->store, i);
        touch_one(o);
    }
    database_select(o->store, selected);
    touch_one(o);
}

/* --- What is not copied in ---------------------------------------------------------------------------------------- */

static const struct table *view_table_cb(void *ctx, uint64_t *n_keys)
{
    const struct overlay *o = ctx;
    const unsigned database = o->origins[o->store->selected];
    const struct table *table = database_table(o->beneath, database);
    *n_keys = o->state.flushed[database]
                  ? 0
                  : table->n_keys - o->state.hidden[database] - slots_hidden(o->beneath, database).keys;
    return *n_keys > 0 ? table : NULL;
}

static const struct deadlines *view_deadlines_cb(void *ctx)
{
    const struct overlay *o = ctx;
    return database_deadlines(o->beneath, o->origins[o->store->selected]);
}

static bool view_hides_cb(void *ctx, const struct key *key)
{
    const struct overlay *o = ctx;
    const unsigned database = o->origins[o->store->selected];
    const struct iovec name = key_name(key);
    return o->state.hidden[database] > 0 &&
           overlay_names_slot(o, store_key_hash(o->beneath, name) + database, database, name)->at != 0;
}

static const struct key *view_find_cb(void *ctx, struct iovec name)
{
    const struct key *key = find_beneath(ctx, name);
    return key != NULL && is_alive(ctx, key) ? key : NULL;
}

static const struct key *view_open_cb(void *ctx, const struct key *key)
{
    struct overlay *o = ctx;
    return open_beneath(o, o->origins[o->store->selected], store_key_hash(o->beneath, key_name(key)), key);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void changed_cb(void *ctx, const struct store_change *change)
{
    struct overlay *o = ctx;
    bool is_new;
    if (o->copying) {
        return;
    }
    o->state.changes++;
    o->event = change->event;
    o->event_bytes = change->key != NULL ? key_value_bytes(change->key) : 0;
    note_lifespan(o, change->key);
    if (change->event == STORE_EVENT_PUBLISH || change->event == STORE_EVENT_SPUBLISH) {
        return; /* an effect without a key */
    }
    if (change->event == STORE_EVENT_FILL) {
        o->fills_ended = o->fills_ended || change->name.iov_base == NULL;
        return; /* the key is as it was */
    }
    if (change->event == STORE_EVENT_XSEEN && key_revision(change->key) != change->revision) {
        return; /* a consumer's empty read, which WATCH does not notice */
    }
    o->fills_ended = o->fills_ended || change->event == STORE_EVENT_FLUSH || change->event == STORE_EVENT_SWAP;
    if (change->event == STORE_EVENT_FLUSH) {
        /* The event may name all databases after a FLUSHDB, although the others still have keys beneath. */
        for (unsigned i = 0; i < STORE_DATABASES; i++) {
            const unsigned database = o->origins[i];
            o->state.flushed[database] = o->state.flushed[database] || o->flushes_all || o->store->selected == i;
            o->store->protected_beneath[i] = o->state.flushed[database] ? 0 : o->store->protected_beneath[i];
        }
        for (size_t i = 0; i < o->names_capacity; i++) {
            o->names[i].changed = o->names[i].changed || o->state.flushed[o->names[i].database];
        }
    } else if (change->name.iov_base != NULL) { /* events without a name are not about keys */
        struct overlay_name *name = overlay_names_touch(o, o->origins[change->database], change->name, &is_new);
        if (change->database == 0) {
            overlay_indexes_changed(o, name, change);
        }
        name->changed = true;
    }
}

void overlay_touch_guard(struct overlay *o, const struct guard *guard)
{
    const struct idmp_record wanted = {.producer = guard->producer, .id = guard->id};
    const unsigned selected = o->store->selected;
    for (unsigned i = 0; i < guard->n_conditions; i++) {
        database_select(o->store, guard->conditions[i].database);
        touch(&(struct touching){.overlay = o}, guard->conditions[i].key);
        expire_due(o, guard->conditions[i].key, false);
    }
    /* The guard of a transaction does not name the record's database, so all scopes are searched. */
    for (unsigned scope = 0; guard->has_idmp && scope < IDMP_SCOPES; scope++) {
        const struct key *receipt = idmp_record_find(o->beneath, &wanted, scope);
        if (receipt != NULL && is_alive(o, receipt) && idmp_record_find(o->store, &wanted, scope) == NULL) {
            database_select(o->store, DATABASE_IDMP);
            copy_in(o, receipt, false); /* commands never change it, so its name is not tracked */
        }
    }
    database_select(o->store, selected);
    o->state.ahead = o->state.ahead || guard_names_future_revision(o->store, guard);
    if (guard->has_idmp && !STORE_PLANT(STORE_PLANT_EARLY_IDMP)) {
        need_all_entries(o);
    }
}

/* Copy in what the command touches in the selected database. */
static void touch_all(struct overlay *o, const struct store_command *command, const struct store_queued *words)
{
    struct touching touching = {o, command, words};
    const bool named = store_command_keys(command, words->argv, words->argc, touch_key_cb, &touching);
    if (o->state.conflicts) {
        return;
    }
    if (command->reaches != NULL) {
        (void)command->reaches(o->store, words->argv, words->argc, touch_reached_cb, o);
        return;
    }
    if (!named && (command->flags & (COMMAND_WRITE | COMMAND_LOGGED)) != 0) {
        touch_some(o);
    }
}

/* A flush frees all memory at once, but large collections are shared with the store beneath. So release them first, by
 * replacing each with an empty string. */
static void unshare_flushed(struct overlay *o, const struct store_queued *words)
{
    const bool valid =
        words->argc == 1 || (words->argc == 2 && (arg_is(words->argv[1], "sync") || arg_is(words->argv[1], "async")));
    const bool all = arg_is(words->argv[0], "flushall");
    if (!o->shares || !valid || (!all && !arg_is(words->argv[0], "flushdb")) ||
        keyspace_is_protected(o->store, all ? STORE_DATABASES : words->database)) { /* the flush will be refused */
        return;
    }
    o->copying = true;
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        database_select(o->store, i);
        for (size_t n = 0; n < o->names_capacity && (all || i == words->database); n++) {
            if (o->names[n].at == 0 || o->names[n].database != o->origins[i]) {
                continue;
            }
            const struct iovec name = {o->bytes + o->names[n].at - 1, o->names[n].len};
            const struct key *key = keyspace_find(o->store, name);
            if (key != NULL && key_large(key) != NULL) {
                keyspace_set_string(o->store, name, (struct iovec){0}, KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
            }
        }
    }
    o->copying = false;
    while (nodes_free_dead(&o->store->nodes, UINT32_MAX)) {
    }
    database_select(o->store, words->database);
}

/* Call this after SWAPDB has exchanged two databases of the overlay. */
static void exchange(struct overlay *o, const unsigned databases[COMMAND_DATABASES])
{
    const unsigned origin = o->origins[databases[0]];
    o->origins[databases[0]] = o->origins[databases[1]];
    o->origins[databases[1]] = origin;
}

/* Advances `words` to the wrapped command, and returns that command; or returns the guard's, if it wraps none. */
static const struct store_command *touch_guards(struct overlay *o, const struct store_command *command,
                                                struct store_queued *words)
{
    struct guard guard;
    unsigned at;
    if (guard_read(&guard, words->argv, words->argc, words->database, &at) != NULL) {
        return command;
    }
    overlay_touch_guard(o, &guard);
    const struct store_command *behind = store_command_guarded(command, &words->argv, &words->argc);
    return behind != NULL ? behind : command;
}

void overlay_run(struct overlay *o, const struct store_command *command, const struct store_queued *words,
                 unsigned level, struct store_reply *reply)
{
    struct store_call call = {.store = o->store,
                              .command = command,
                              .argv = words->argv,
                              .argc = words->argc,
                              .level = level,
                              .reply = reply};
    unsigned databases[COMMAND_DATABASES];
    struct store_queued behind = *words;
    o->is_refused = false;
    o->source_bytes = o->target_bytes = 0;
    if ((command->flags & COMMAND_GUARD) != 0) {
        command = touch_guards(o, command, &behind);
    }
    o->reads = (command->flags & (COMMAND_WRITE | COMMAND_LOGGED)) == 0;
    if (o->only_measures && !o->reads && (command->categories & CATEGORY_SEARCH) != 0) {
        overlay_indexes_copy(o);
    }
    if ((command->flags & COMMAND_ALL_KEYS) != 0) {
        overlay_depends_on(o, store_next_deadline_ms(o->beneath));
        note_expiry(o, store_next_deadline_ms(o->beneath));
        need_all_entries(o);
    }
    o->flushes_all = arg_is(words->argv[0], "flushall");
    const unsigned n_databases = command_databases(command, behind.argv, behind.argc, databases);
    for (unsigned i = 0; i < n_databases; i++) {
        database_select(o->store, databases[i]);
        touch_all(o, command, &behind);
    }
    database_select(o->store, words->database);
    touch_all(o, command, &behind);
    if (o->state.conflicts || o->is_refused) {
        if (o->store->running.given_up) {
            store_read_aborted(o->store);
        }
        database_select(o->store, 0);
        return;
    }
    unshare_flushed(o, words);
    const uint64_t changes = o->state.changes, revision = o->store->revision, token = o->store->tokens.last;
    o->allocated_before = memory_bytes(o->store->memory);
    call_execute(&call);
    if (o->store->tokens.last != token && !STORE_PLANT(STORE_PLANT_EARLY_TOKENS)) {
        need_all_entries(o);
    }
    /* A write that leaves the value as it is may still change cells: SADD of a member, or DEL of a hidden key. */
    o->state.changes += o->store->merge != NULL && !call.has_failed &&
                        (command->flags & (COMMAND_WRITE | COMMAND_INTERNAL)) == COMMAND_WRITE;
    o->has_only_demanded =
        o->store->merge != NULL && call.has_failed && o->state.changes == changes && o->store->revision != revision;
    o->state.changes += o->has_only_demanded;
    if (n_databases == COMMAND_DATABASES && o->state.changes != changes) {
        exchange(o, databases);
    }
    if (o->store->running.given_up) {
        store_read_aborted(o->store);
    }
    database_select(o->store, 0);
    keyspace_tidy(o->store);
}

bool overlay_is_unchanged(struct overlay *o, const struct store_watch *watch, unsigned level)
{
    if (o->origins[watch->database] != watch->database) {
        return false; /* SWAPDB has replaced the watched database */
    }
    const size_t n_names = o->n_names;
    database_select(o->store, watch->database);
    const struct key *lent = find_beneath(o, watch->key);
    if (lent != NULL && mutation_due_ms(lent) > o->store->time_ms) {
        lend(o, lent);
        database_select(o->store, 0);
        return watch_is_unchanged(o->beneath, watch, level);
    }
    const struct overlay_name *name = take_over(o, watch->key);
    expire_due(o, watch->key, false); /* otherwise the client's retry would fail, too */
    database_select(o->store, 0);
    const bool is_new = o->n_names > n_names;
    const struct key *key = keyspace_find_header(o->beneath, watch->database, watch->key);
    if (name->changed || (is_new && o->state.flushed[watch->database]) ||
        (key != NULL && (key_deadline_ms(key) <= store_time_ms(o->store) ||
                         value_next_deadline(key) <= store_time_ms(o->store)))) { /* a part of the key is overdue */
        return false;
    }
    if (key == NULL && level >= LEVEL_WATCHED_REMOVALS && o->beneath->removals.buckets == NULL) {
        return watch->revision >= store_revision(o->beneath); /* removal tracking starts with the next entry */
    }
    return watch_is_unchanged(o->beneath, watch, level);
}

uint64_t overlay_value_bytes(struct overlay *o, unsigned database, struct iovec name)
{
    database_select(o->store, database);
    (void)take_over(o, name);
    const struct key *key = keyspace_find(o->store, name);
    database_select(o->store, 0);
    return key != NULL ? key_value_bytes(key) : 0;
}

uint64_t overlay_database_bytes(const struct overlay *o, unsigned database)
{
    const unsigned origin = o->origins[database];
    struct store_database beneath;
    store_database(o->beneath, origin, &beneath);
    const bool has_more = !o->state.flushed[origin] && beneath.bytes > o->state.copied_from[origin];
    return database_bytes(o->store, database) + o->state.forgotten_in[origin] +
           (has_more ? beneath.bytes - o->state.copied_from[origin] : 0);
}

uint64_t overlay_bytes(const struct overlay *o)
{
    return o->state.copied - o->state.shared + o->bytes_len + o->names_capacity * sizeof *o->names;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void overlay_begin(struct overlay *o, uint64_t time_ms, unsigned level)
{
    assert(o->n_names == 0);
    o->state = (struct overlay_state){0};
    o->store->running.origin_ms = 0;
    o->store->is_part = !keyspace_is_whole(o->beneath);
    /* Ledgers that hold money forbid a flush, even if they are not copied in. */
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        o->store->protected_beneath[i] = keyspace_protected(o->beneath, i);
    }
    o->store->slots_beneath = o->beneath->slots;
    merge_overlay_begin(o->store, o->beneath);
    o->store->has_indexes_beneath = o->beneath->local.search != NULL;
    o->store->is_speculative = true;
    o->store->running.level = level;
    o->store->base_revision = store_revision(o->beneath);
    mutation_raise(o->store, store_revision(o->beneath)); /* keys that are changed get higher revisions */
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        o->origins[i] = i;
    }
    /* Reset the clock: a dropped speculation may have left it ahead of the cluster time. */
    o->store->time_ms = store_time_ms(o->beneath);
    keyspace_advance(o->store, time_ms, 0);
    o->lifespan = keyspace_lifespan(NULL, o->store->time_ms);
    /* If all fills (GETFILL) time out by the entry's time, the entry ends them before its commands run. Do the same. */
    const struct tokens *tokens = &o->beneath->tokens;
    o->fills_ended = tokens->forget_ms <= o->store->time_ms;
    tokens_set(&o->store->tokens, tokens->last, o->fills_ended ? 0 : tokens->forget_ms);
}

/* Deletes the overlay's keys one by one, so that the store beneath is the only owner of its large collections again. */
static void end_sharing(struct overlay *o)
{
    unsigned numbers[STORE_DATABASES]; /* the inverse of `origins` */
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        numbers[o->origins[i]] = i;
    }
    for (size_t i = 0; i < o->names_capacity; i++) {
        const struct overlay_name *name = &o->names[i];
        if (name->at != 0) {
            database_select(o->store, numbers[name->database]);
            struct key *key = keyspace_find(o->store, (struct iovec){o->bytes + name->at - 1, name->len});
            if (key != NULL) {
                keyspace_delete(o->store, key, STORE_EVENT_DEL);
            }
            (void)keyspace_should_continue(o->store, KEYSPACE_WORK_KEY);
        }
    }
    database_select(o->store, 0);
    while (nodes_free_dead(&o->store->nodes, STORE_GIVE_BACK_NODES)) {
        (void)keyspace_should_continue(o->store, STORE_GIVE_BACK_NODES * KEYSPACE_WORK_KEY);
    }
}

void overlay_end(struct overlay *o)
{
    const bool much =
        memory_churn(o->store->memory) - o->ended_churn > CHURN_BYTES_KEPT || memory_limit(o->store->memory) != 0;
    const bool is_mostly_blank = o->has_pages && store_memory(o->store) < o->state.shared + STORE_GIVE_BACK_BYTES;
    o->reads = false; /* the cleanup below must not be aborted like a read */
    if (o->shares) {
        o->copying = true;
        end_sharing(o);
        o->copying = false;
        o->shares = false;
    }
    if (database_sums(o->store).n_keys > 0) {
        o->copying = true;
        keyspace_clear(o->store);
        o->copying = false;
        /* Presize the table: the next entry probably touches as many keys, and growing costs more than copying them. */
        table_reserve(&o->store->table, o->n_names < OVERLAY_NAMES_KEPT ? o->n_names : OVERLAY_NAMES_KEPT);
    }
    o->store->slots_beneath = NULL;
    overlay_indexes_clear(o);
    script_texts_fini(&o->store->scripts);
    tokens_fini(&o->store->tokens);
    settings_fini(&o->store->settings);
    if (is_mostly_blank) { /* pages that were never touched cost nothing to unmap, but each call does */
        (void)memory_give_back(o->store->memory, 2 * o->state.copied);
    }
    while (store_tidy(o->store) && much) {
        (void)keyspace_should_continue(o->store, STORE_GIVE_BACK_BYTES);
    }
    overlay_names_clear(o);
    o->ended_churn = memory_churn(o->store->memory);
}

bool overlay_init(struct overlay *o, struct store *beneath)
{
    const struct store_config config = {beneath->table.seed, beneath->nodes.secret_seed};
    *o = (struct overlay){.beneath = beneath, .store = store_new(&config)};
    if (o->store == NULL) {
        return false;
    }
    o->store->settings_beneath = &beneath->settings;
    o->view = (struct overlay_base){.table = view_table_cb,
                                    .deadlines = view_deadlines_cb,
                                    .hides = view_hides_cb,
                                    .find = view_find_cb,
                                    .open = view_open_cb,
                                    .ctx = o,
                                    .store = beneath};
    o->store->beneath = &o->view;
    memory_keep_region(o->store->memory);
    o->observer = (struct store_observer){.changed = changed_cb, .ctx = o};
    store_observe(o->store, &o->observer);
    return true;
}

void overlay_fini(struct overlay *o)
{
    if (o->store != NULL) {
        store_free(o->store);
    }
    free(o->names);
    free(o->bytes);
}
