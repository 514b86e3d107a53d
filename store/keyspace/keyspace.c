/* Stores keys in blocks of memory, in the table and in the expiry queue. Every change goes through mutation.h. */
#include "store/keyspace/keyspace.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/expansion.h"
#include "store/keyspace/edit.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/ledger_marks.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/put.h"
#include "store/keyspace/relocate.h"
#include "store/keyspace/state.h"
#include "store/search/hooks.h"
#include "store/snapshot/shared_string.h"
#include "store/value/compressed.h"
#include "store/value/flat.h"

void keyspace_init(struct store *store, const struct store_config *config)
{
    store->memory = memory_new();
    store->nodes = (struct nodes){
        .memory = store->memory, .seed = (uint32_t)config->hash_seed, .secret_seed = config->secret_seed};
    databases_init(store, config->hash_seed);
}

void keyspace_fini(struct store *store)
{
    databases_fini(store, true);
    memory_free(store->memory);
    removals_fini(&store->removals);
    free(store->local.chosen);
    store->local.chosen = NULL;
    store->local.n_chosen = 0;
    free(store->local.ledger_marks);
    store->local.ledger_marks = NULL;
}

/* --- Blocks ------------------------------------------------------------------------------------------------------- */

/* True if a running snapshot needs this block unchanged. */
static bool block_is_kept(const struct store *store, const struct key *key)
{
    return store->local.cut != NULL && view_keeps(store->local.cut, key);
}

static bool block_is_huge(const struct key *key)
{
    return key_value(key).iov_len >= RELOCATE_BYTES_MIN && key_type_exact(key) == KEYSPACE_STRING;
}

/* True if a mutation that has begun may reuse the block. It must change the value only through edit_write. */
static bool block_claim(struct store *store, struct key *key)
{
    if (!block_is_kept(store, key)) {
        return true;
    }
    if (!block_is_huge(key)) {
        return false;
    }
    view_share(store->local.cut, key);
    key_revision_set(key, store->revision);
    return true;
}

void keyspace_release(struct store *store, struct key *key)
{
    struct key_view view;
    if (key_large(key) != NULL) {
        large_drop(&store->nodes, key_large(key));
    }
    key_view(key, &view);
    if (block_is_kept(store, key) && view_take_block(store->local.cut, key, view.bytes)) {
        return;
    }
    memory_release(store->memory, MEMORY_KEY, key, view.bytes);
}

/* Allocate a block with its header and name; the value and the deadline are the caller's to fill in. `type` is as for
 * key_header_write. */
static struct key *block_new(struct store *store, unsigned type, struct iovec name, size_t value_len, bool has_deadline)
{
    assert(name.iov_len <= STORE_KEY_BYTES_MAX);
    assert(value_len <= STORE_VALUE_BYTES_MAX);
    size_t header = key_header_bytes(type, name.iov_len, value_len, has_deadline);
    const size_t bytes = header + name.iov_len + value_len;
    if (bytes > PAUSE_EVERY) {
        pause_give_back(store, 2 * bytes); /* unlike memory_alloc, this pauses while it frees memory */
        search_free_graphs_for(store, bytes);
    }
    struct key *key = memory_alloc(store->memory, MEMORY_KEY, bytes);
    key_header_write(key, type, name.iov_len, value_len, has_deadline);
    pause_copy(store, (uint8_t *)key + header, name.iov_base, name.iov_len);
    return key;
}

/* Copy the first `len` bytes of `key`'s value to another block. A large collection's tree gains an owner. */
static void block_share(struct store *store, struct key *to, const struct key *key, size_t len)
{
    pause_copy(store, key_value(to).iov_base, key_value(key).iov_base, len);
    if (key_large(key) != NULL) {
        key_large(key)->owners++;
    }
}

/* As block_new and block_share, for a huge string whose mutation has begun, and whose value is not read again. */
static struct key *block_relocate(struct store *store, struct key *key, struct iovec name, size_t value_len,
                                  bool has_deadline)
{
    const size_t header = key_header_bytes(key_block_type(key), name.iov_len, value_len, has_deadline);
    (void)block_claim(store, key);
    struct shared_string *shared = view_shared(store->local.cut, key);
    if (shared != NULL) {
        shared->is_moving = true;
    }
    struct key *moved = relocate(store, key, header + name.iov_len, header + name.iov_len + value_len);
    key_header_write(moved, key_block_type(key), name.iov_len, value_len, has_deadline);
    pause_copy(store, (uint8_t *)moved + header, name.iov_base, name.iov_len);
    shared = view_shared(store->local.cut, key); /* the snapshot may have ended in a pause */
    if (shared != NULL) {
        shared->block = moved;
        shared->is_moving = false;
    }
    return moved;
}

/* Returns a copy of `key`'s block under another name, without its revision and deadline. */
static struct key *block_copy(struct store *store, const struct key *key, struct iovec name)
{
    struct iovec value = key_value(key);
    struct key *copy = block_new(store, key_block_type(key), name, value.iov_len, key_has_deadline(key));
    block_share(store, copy, key, value.iov_len);
    return copy;
}

/* True if the block can hold `value_len` bytes, with or without a deadline, without moving what precedes the value. */
static bool block_fits(const struct key *key, unsigned type, size_t value_len, bool has_deadline)
{
    struct key_view view;
    key_view(key, &view);
    size_t header = key_header_bytes(type, view.name_len, value_len, has_deadline);
    return header == (size_t)(view.name - (uint8_t *)key) &&
           (value_len == view.value_len ||
            memory_usable(header + view.name_len + value_len) == memory_usable(view.bytes));
}

static struct key *block_replace(struct store *store, struct key *key, struct key *moved)
{
    key_revision_set(moved, key_revision_get(key));
    if (key_has_deadline(moved) && key_has_deadline(key)) {
        /* The caller may pause before the mutation ends: until then the queue must not point to the old block. */
        key_deadline_set(moved, key_deadline_get(key));
        key_queue_index_set(moved, key_queue_index_get(key));
        deadlines_moved(&store->deadlines, moved);
    }
    table_replace(&store->table, keyspace_hash(store, key_name(key)), key, moved);
    keyspace_release(store, key);
    return moved;
}

/* Resize for a value of `value_len`, with or without a deadline: in the key's block, or in a new one that replaces it
 * in the table. The first `keep` bytes of the value stay. Call mutation_begin first: the old block is released. */
static struct key *block_resize(struct store *store, struct key *key, size_t value_len, bool has_deadline, size_t keep)
{
    struct iovec name = key_name(key);
    const unsigned type = key_block_type(key);
    if (block_fits(key, type, value_len, has_deadline) &&
        (keep > 0 ? block_claim(store, key) : !block_is_kept(store, key))) {
        key_header_write(key, type, name.iov_len, value_len, has_deadline);
        return key;
    }
    if (keep > 0 && block_is_huge(key)) {
        return block_replace(store, key, block_relocate(store, key, name, value_len, has_deadline));
    }
    struct key *moved = block_new(store, type, name, value_len, has_deadline);
    block_share(store, moved, key, keep);
    return block_replace(store, key, moved);
}

/* As block_resize, for an encoded string, which becomes the beginning of a plain one. */
static struct key *block_expand(struct store *store, struct key *key, size_t value_len)
{
    struct key *moved = block_new(store, KEYSPACE_STRING, key_name(key), value_len, key_has_deadline(key));
    if (key_is_compressed(key)) {
        compressed_expand(key_value(moved).iov_base, key_string(key));
    } else {
        block_share(store, moved, key, key_string(key).iov_len);
    }
    return block_replace(store, key, moved);
}

/* --- Mutations ---------------------------------------------------------------------------------------------------- */

/* Begin the mutation of a key whose value changes only partly, or not at all. */
static void begin_part(struct mutation *m, struct store *store, const struct key *key)
{
    if (key_is_chunked(key)) {
        mutation_begin_by_sum(m, store, key);
    } else {
        mutation_begin(m, store, key);
    }
}

static void remove_key(struct mutation *m, struct store *store, struct key *key, enum store_event event)
{
    const uint64_t hash = keyspace_hash(store, key_name(key));
    if (store->local.uses != NULL) {
        (event == STORE_EVENT_EVICTED ? uses_note_eviction : uses_note_deletion)(store, hash);
    }
    table_remove(&store->table, hash, key);
    mutation_end_removed(m, event);
    keyspace_release(store, key);
}

void keyspace_delete(struct store *store, struct key *key, enum store_event event)
{
    struct mutation m;
    mutation_begin(&m, store, key);
    remove_key(&m, store, key, event);
}

void keyspace_evict(struct store *store, struct key *key)
{
    store->local.stats.evicted++;
    store->local.evicted[store->selected]++;
    keyspace_delete(store, key, STORE_EVENT_EVICTED);
}

void keyspace_expire(struct store *store, struct key *const *keys, unsigned n)
{
    uint64_t hashes[KEYSPACE_EXPIRE_MAX] = {0};
    assert(n <= KEYSPACE_EXPIRE_MAX);
    for (unsigned i = 0; i < n; i++) {
        hashes[i] = keyspace_hash(store, key_name(keys[i]));
        removals_prefetch(&store->removals, store->selected, key_name(keys[i]));
        __builtin_prefetch((const char *)keys[i] + 64);
        __builtin_prefetch((const char *)keys[i] + 128);
    }
    table_prefetch_slots(&store->table, hashes, n);
    for (unsigned i = 0; i < n; i++) { /* a separate loop, so that the cache misses overlap */
        memory_prefetch(keys[i]);
    }
    for (unsigned i = 0; i < n; i++) {
        struct mutation m;
        store->local.stats.expired++;
        mutation_begin(&m, store, keys[i]);
        m.old_due_ms = KEYSPACE_NO_DEADLINE; /* the caller has taken it out of the expiry queue */
        table_remove(&store->table, hashes[i], keys[i]);
        mutation_end_removed(&m, STORE_EVENT_EXPIRED);
        keyspace_release(store, keys[i]);
    }
}

/* Like table_find, but a dead key is removed first, as a mutation of its own. */
static struct key *find_to_write(struct store *store, uint64_t hash, struct iovec name)
{
    struct key *key = table_find(&store->table, hash, name.iov_base, name.iov_len);
    if (key != NULL && keyspace_is_dead(store, key)) {
        store->local.stats.expired++;
        keyspace_delete(store, key, STORE_EVENT_EXPIRED);
        return NULL;
    }
    return key;
}

/* Replace `old` by `key`, a finished block. mutation_begin has already subtracted `old`, which is NULL for a new
 * key. */
static void put_key(struct mutation *m, struct store *store, uint64_t hash, struct key *key, struct key *old,
                    uint64_t deadline_ms, enum store_event event)
{
    if (old != NULL) {
        table_replace(&store->table, hash, old, key);
    } else {
        table_insert(&store->table, hash, key);
    }
    ledger_marks_note(store, key);
    mutation_end(m, key, deadline_ms, event);
    if (old != NULL) {
        keyspace_release(store, old);
    }
}

/* Overwrites a string in place. Returns false if there is no key, or its block can't be reused for this value. */
__attribute__((always_inline)) static inline bool overwrite(struct store *store, struct key *old, struct iovec value,
                                                            uint64_t deadline_ms, enum store_event event)
{
    const bool has_deadline = deadline_ms != KEYSPACE_NO_DEADLINE;
    struct mutation m;
    if (old == NULL || key_large(old) != NULL || key_is_encoded(old) || key_is_cold(old) ||
        !block_fits(old, KEYSPACE_STRING, value.iov_len, has_deadline) || block_is_kept(store, old)) {
        return false;
    }
    mutation_begin(&m, store, old);
    pause_copy(store, key_value(old).iov_base, value.iov_base, value.iov_len);
    key_header_write(old, chunks_type(store, value.iov_len), key_name(old).iov_len, value.iov_len, has_deadline);
    mutation_end(&m, old, deadline_ms, event);
    return true;
}

bool put_in_place(struct store *store, struct key *key, struct iovec value, uint64_t deadline_ms,
                  enum store_event event)
{
    return key != NULL && !keyspace_is_dead(store, key) && overwrite(store, key, value, deadline_ms, event);
}

/* Stores a string in compressed or flagged form. Returns false and stores nothing if neither applies. A CRDT store
 * never compresses, since its cells refer to the plain bytes. */
__attribute__((noinline)) static bool set_encoded(struct store *store, struct iovec name, struct flagged_string string,
                                                  uint64_t deadline_ms, enum store_event event)
{
    const bool may_compress =
        store->running.expansion != NULL && store->merge == NULL && !database_is_internal(store->selected);
    const struct iovec compressed =
        may_compress ? expansion_source(store->running.expansion, string.value) : (struct iovec){0};
    const bool is_compressed = compressed.iov_len > 0, is_flagged = string.flags != 0;
    if (!is_compressed && !is_flagged) {
        return false;
    }
    const unsigned type = !is_flagged ? KEY_COMPRESSED : is_compressed ? KEY_COMPRESSED_FLAGGED : KEY_FLAGGED;
    const struct iovec pieces[] = {is_compressed ? compressed : string.value, {&string.flags, KEY_FLAGS_BYTES}};
    const struct put_value put = {
        .type = (enum keyspace_type)type, .deadline_ms = deadline_ms, .pieces = pieces, .n = is_flagged ? 2 : 1};
    put_new(store, name, &put, event);
    return true;
}

void keyspace_set_flagged(struct store *store, struct iovec name, struct flagged_string string, uint64_t deadline_ms,
                          enum store_event event)
{
    if (string.flags == 0 || !set_encoded(store, name, string, deadline_ms, event)) {
        keyspace_set_string(store, name, string.value, deadline_ms, event);
    }
}

void keyspace_set_string(struct store *store, struct iovec name, struct iovec value, uint64_t deadline_ms,
                         enum store_event event)
{
    if (store->running.expansion != NULL &&
        set_encoded(store, name, (struct flagged_string){value, 0}, deadline_ms, event)) {
        return;
    }
    const bool has_deadline = deadline_ms != KEYSPACE_NO_DEADLINE;
    uint64_t hash = keyspace_hash(store, name);
    struct key *old = find_to_write(store, hash, name);
    struct mutation m;
    if (overwrite(store, old, value, deadline_ms, event)) {
        return;
    }
    struct key *made = block_new(store, chunks_type(store, value.iov_len), name, value.iov_len, has_deadline);
    pause_copy(store, key_value(made).iov_base, value.iov_base, value.iov_len);
    mutation_begin(&m, store, old);
    put_key(&m, store, hash, made, old, deadline_ms, event);
}

void edit_begin(struct edit *edit, struct store *store, struct iovec name, struct key *key, size_t len)
{
    *edit = (struct edit){.name = name, .from = SIZE_MAX};
    if (key == NULL) {
        key = find_to_write(store, keyspace_hash(store, name), name);
        assert(key == NULL);
        edit->key = block_new(store, chunks_type(store, len), name, len, false);
        mutation_begin(&edit->mutation, store, NULL);
        return;
    }
    edit->end = key_value_bytes(key);
    len = len > edit->end ? len : edit->end;
    begin_part(&edit->mutation, store, key);
    edit->key = key_is_encoded(key) ? block_expand(store, key, len)
                                    : block_resize(store, key, len, key_has_deadline(key), edit->end);
    if (key_type_exact(edit->key) == KEY_LOCK) {
        edit->key->info &= (uint8_t)~KEY_TYPE_MASK; /* an edited lock is an ordinary string */
    }
    edit->key->info |= (uint8_t)chunks_type(store, key_value(edit->key).iov_len);
    key_revision_set(edit->key, edit->mutation.revision); /* so a snapshot won't save the key again */
}

struct iovec edit_value(const struct edit *edit)
{
    return (struct iovec){.iov_base = key_value(edit->key).iov_base, .iov_len = edit->end};
}

/* The digest sum of the chunks that overlap the bytes from `from` up to `to`, if the mutation needs it. */
static uint64_t edit_sum(const struct edit *edit, size_t from, size_t to)
{
    struct store *store = edit->mutation.store;
    return edit->mutation.by_sum && !store->is_speculative
               ? chunks_sum_changing(store, key_value(edit->key).iov_base, edit->end, from, to)
               : 0;
}

/* Copy-on-write for a snapshot that shares the string. */
static void edit_save(const struct edit *edit, size_t from, size_t to)
{
    struct store *store = edit->mutation.store;
    struct shared_string *shared;
    for (size_t end; from < to && (shared = view_shared(store->local.cut, edit->key)) != NULL; from = end) {
        end = to - from > PAUSE_EVERY ? from + PAUSE_EVERY : to;
        shared_string_save(shared, store->memory, from, end);
        (void)pause_after(store, end - from);
    }
}

void edit_write(struct edit *edit, size_t offset, struct iovec piece)
{
    struct store *store = edit->mutation.store;
    uint8_t *value = key_value(edit->key).iov_base;
    const size_t to = offset + piece.iov_len, first = offset < edit->end ? offset : edit->end;
    assert(to <= key_value(edit->key).iov_len);
    if (store->local.cut != NULL) {
        edit_save(edit, offset, to);
    }
    edit->mutation.sum -= edit_sum(edit, first, to);
    if (offset > edit->end) {
        pause_clear(store, value + edit->end, offset - edit->end);
    }
    pause_copy(store, value + offset, piece.iov_base, piece.iov_len);
    edit->end = to > edit->end ? to : edit->end;
    edit->mutation.sum += edit_sum(edit, first, to);
    edit->from = offset < edit->from ? offset : edit->from;
    edit->to = to > edit->to ? to : edit->to;
}

void edit_next(struct edit *edit)
{
    mutation_extend(&edit->mutation);
}

void edit_end(struct edit *edit, enum store_event event)
{
    struct store *store = edit->mutation.store;
    const uint64_t deadline_ms = key_deadline_get(edit->key);
    assert(edit->end == key_value(edit->key).iov_len);
    store->running.written_at = edit->from;
    store->running.written_len = edit->to - edit->from;
    if (edit->mutation.old == NULL) {
        put_key(&edit->mutation, store, keyspace_hash(store, edit->name), edit->key, NULL, deadline_ms, event);
    } else {
        mutation_end(&edit->mutation, edit->key, deadline_ms, event);
    }
    store->running.written_len = 0;
}

void keyspace_create_range(struct store *store, struct iovec name, size_t offset, struct iovec piece,
                           enum store_event event)
{
    struct edit edit;
    edit_begin(&edit, store, name, NULL, offset + piece.iov_len);
    edit_write(&edit, offset, piece);
    edit_end(&edit, event);
}

void keyspace_set_range(struct store *store, struct key *key, size_t offset, struct iovec piece, enum store_event event)
{
    struct edit edit;
    edit_begin(&edit, store, (struct iovec){0}, key, offset + piece.iov_len);
    edit_write(&edit, offset, piece);
    edit_end(&edit, event);
}

static void change_deadline(struct store *store, struct key *key, uint64_t deadline_ms, bool keeps_revision)
{
    const bool persists = deadline_ms == KEYSPACE_NO_DEADLINE;
    const bool has_deadline = !persists || value_next_deadline(key) != KEYSPACE_NO_DEADLINE;
    const size_t len = key_value(key).iov_len;
    struct mutation m;
    begin_part(&m, store, key);
    m.keeps_revision = keeps_revision;
    key = block_resize(store, key, len, has_deadline, len);
    mutation_end(&m, key, deadline_ms, !persists ? STORE_EVENT_EXPIRE : STORE_EVENT_PERSIST);
}

void keyspace_set_deadline(struct store *store, struct key *key, uint64_t deadline_ms)
{
    change_deadline(store, key, deadline_ms, false);
}

void keyspace_touch(struct store *store, struct key *key, uint64_t deadline_ms)
{
    change_deadline(store, key, deadline_ms, true);
}

void keyspace_rename(struct store *store, struct key *key, struct iovec to)
{
    assert(!key_name_is(key, to.iov_base, to.iov_len));
    uint64_t hash = keyspace_hash(store, to);
    struct key *old = find_to_write(store, hash, to);
    const size_t len = key_value(key).iov_len;
    uint64_t deadline_ms = key_deadline_get(key);
    struct mutation m;
    mutation_begin(&m, store, key);
    struct key *moved =
        block_is_huge(key) ? block_relocate(store, key, to, len, key_has_deadline(key)) : block_copy(store, key, to);
    remove_key(&m, store, key, STORE_EVENT_RENAME_FROM);
    mutation_join(&m, old);
    put_key(&m, store, hash, moved, old, deadline_ms, STORE_EVENT_RENAME_TO);
}

void keyspace_put_copy(struct store *store, const struct key *key, struct iovec to, uint64_t deadline_ms,
                       enum store_event event)
{
    const uint64_t hash = keyspace_hash(store, to);
    const size_t len = key_value(key).iov_len;
    const bool has_deadline = deadline_ms != KEYSPACE_NO_DEADLINE ||
                              (key_has_deadline(key) && value_next_deadline(key) != KEYSPACE_NO_DEADLINE);
    struct key *old = find_to_write(store, hash, to);
    struct key *copy = block_new(store, key_block_type(key), to, len, has_deadline);
    struct mutation m;
    block_share(store, copy, key, len);
    mutation_begin(&m, store, old);
    put_key(&m, store, hash, copy, old, deadline_ms, event);
}

void keyspace_copy(struct store *store, const struct key *key, unsigned database, struct iovec to)
{
    const unsigned own = store->selected;
    assert(database != own || !key_name_is(key, to.iov_base, to.iov_len));
    database_select(store, database);
    keyspace_put_copy(store, key, to, key_deadline_get(key), STORE_EVENT_COPY_TO);
    database_select(store, own);
}

void keyspace_move(struct store *store, struct key *key, unsigned database)
{
    const unsigned own = store->selected;
    const uint64_t hash = keyspace_hash(store, key_name(key)), deadline_ms = key_deadline_get(key);
    struct mutation m;
    database_select(store, database);
    struct key *old = find_to_write(store, hash, key_name(key)); /* removes an expired key there */
    assert(old == NULL);
    database_select(store, own);
    mutation_begin(&m, store, key);
    struct key *moved = block_claim(store, key) ? key : block_copy(store, key, key_name(key));
    table_remove(&store->table, hash, key);
    mutation_end_removed(&m, STORE_EVENT_MOVE_FROM);
    if (moved != key) {
        keyspace_release(store, key);
    }
    database_select(store, database);
    mutation_begin(&m, store, NULL);
    put_key(&m, store, hash, moved, old, deadline_ms, STORE_EVENT_MOVE_TO);
    database_select(store, own);
}

void keyspace_swap(struct store *store, unsigned a, unsigned b)
{
    if (a != b && database_table(store, a)->n_keys + database_table(store, b)->n_keys > 0) {
        database_exchange(store, a, b);
        mutation_swapped(store, a, b);
    }
}

void keyspace_import(struct store *store, const struct key *key, bool is_blank)
{
    const struct iovec name = key_name(key);
    struct key *copy = is_blank
                           ? block_new(store, key_block_type(key), name, key_value(key).iov_len, key_has_deadline(key))
                           : block_copy(store, key, name);
    struct mutation m;
    mutation_begin(&m, store, NULL);
    m.revision = key_revision_get(key);
    put_key(&m, store, keyspace_hash(store, name), copy, NULL, key_deadline_get(key), STORE_EVENT_COPY_TO);
}

void keyspace_own_tree(struct store *store, struct iovec name, struct store *from)
{
    struct key *key = keyspace_find_any(store, name);
    struct large *shared = key_large(key), *own = large_clone(&store->nodes, key_type(key), shared);

    store->derived_bytes += large_derived_bytes(own) - large_derived_bytes(shared);
    memcpy(key_value(key).iov_base, &own, sizeof(struct large *));
    large_drop(&from->nodes, shared);
}

/* --- Collections -------------------------------------------------------------------------------------------------- */

struct key *put_begin(struct mutation *m, struct store *store, struct iovec name, struct key *key, bool by_sum)
{
    if (key == NULL) {
        key = find_to_write(store, keyspace_hash(store, name), name);
        assert(key == NULL);
    }
    if (by_sum) {
        mutation_begin_by_sum(m, store, key);
    } else {
        mutation_begin(m, store, key);
    }
    return key;
}

struct large *put_take_large(const struct mutation *m, struct key *key)
{
    struct large *large = key_large(key);
    if (large != NULL) {
        m->store->local.changes_large = true;
        m->store->running.changing = key;
        key_revision_set(key, m->revision); /* so that a running snapshot won't save the emptied block */
        key->info &= (uint8_t)~KEY_LARGE;
        memset(key_value(key).iov_base, 0, sizeof large); /* an empty value, for readers during a pause */
    }
    return large;
}

static size_t put_bytes(const struct put_value *value)
{
    return value->pieces[0].iov_len + (value->n > 1 ? value->pieces[1].iov_len : 0);
}

static void put_write(struct key *key, const struct put_value *value)
{
    uint8_t *to = key_value(key).iov_base;
    for (unsigned i = 0; i < value->n; i++) {
        if (value->pieces[i].iov_len > 0) {
            memcpy(to, value->pieces[i].iov_base, value->pieces[i].iov_len);
        }
        to += value->pieces[i].iov_len;
    }
}

void put_value(struct mutation *m, struct iovec name, struct key *key, const struct put_value *value,
               enum store_event event)
{
    struct store *store = m->store;
    store->running.changing = NULL;
    const unsigned type = (unsigned)value->type | (value->large ? KEY_LARGE : 0u);
    const uint64_t deadline_ms = key != NULL ? key_deadline_get(key) : KEYSPACE_NO_DEADLINE;
    const size_t len = put_bytes(value);
    if (key == NULL) {
        key = block_new(store, type, name, len, value->timed);
        table_insert(&store->table, keyspace_hash(store, name), key);
        ledger_marks_note(store, key);
    } else {
        assert(key_large(key) == NULL);
        key = block_resize(store, key, len, value->timed || deadline_ms != KEYSPACE_NO_DEADLINE, 0);
        key->info |= value->large ? KEY_LARGE : 0;
    }
    put_write(key, value);
    mutation_end(m, key, deadline_ms, event);
}

void put_new(struct store *store, struct iovec name, const struct put_value *value, enum store_event event)
{
    const unsigned type = (unsigned)value->type | (value->large ? KEY_LARGE : 0u);
    const uint64_t hash = keyspace_hash(store, name);
    const bool has_deadline = value->timed || value->deadline_ms != KEYSPACE_NO_DEADLINE;
    struct key *old = find_to_write(store, hash, name);
    struct key *made = block_new(store, type, name, put_bytes(value), has_deadline);
    struct mutation m;
    put_write(made, value);
    mutation_begin(&m, store, old);
    put_key(&m, store, hash, made, old, value->deadline_ms, event);
}

void put_nothing(struct mutation *m, struct key *key, enum store_event event)
{
    m->store->running.changing = NULL;
    remove_key(m, m->store, key, event);
}

/* --- Moving blocks ------------------------------------------------------------------------------------------------ */

/* The database whose table has the key in the block `from`, or the slots in it. */
static unsigned database_of_block(const struct store *store, enum memory_kind kind, const void *to, const void *from,
                                  uint64_t hash)
{
    unsigned found = store->selected;
    for (unsigned i = 0; i < store->n_databases; i++) {
        const struct table *table = database_table(store, i);
        if (kind == MEMORY_SLOTS ? table->n_segments > 0 && table->id == table_id_of_slots(to)
                                 : table->n_keys > 0 && table_contains(table, hash, from)) {
            found = i;
        }
    }
    return found;
}

void keyspace_move_block(void *ctx, enum memory_kind kind, void *to, void *from, size_t bytes)
{
    struct store *store = ctx;
    const unsigned selected = store->selected;
    memcpy(to, from, bytes);
    const uint64_t hash = kind == MEMORY_KEY ? keyspace_hash(store, key_name(to)) : 0;
    if (store->n_databases > 1) {
        database_select(store, database_of_block(store, kind, to, from, hash));
    }
    if (kind == MEMORY_SLOTS) {
        table_slots_moved(&store->table, to);
    } else {
        struct key *key = to;
        table_replace(&store->table, hash, from, key);
        if (key_has_deadline(key)) {
            deadlines_moved(&store->deadlines, key);
        }
    }
    database_select(store, selected);
}

void keyspace_tidy(struct store *store)
{
    memory_tidy(store->memory, keyspace_move_block, store);
}

/* --- What commands ask for ---------------------------------------------------------------------------------------- */

bool keyspace_should_continue(struct store *store, uint64_t work)
{
    return pause_after(store, work);
}

uint64_t keyspace_read_time_ms(const struct store *store)
{
    return store->local.read_time_ms > store->time_ms ? store->local.read_time_ms : store->time_ms;
}

/* splitmix64 (Steele, Lea, Flood: Fast splittable pseudorandom number generators). */
static uint64_t random_next(uint64_t *state)
{
    uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

uint64_t keyspace_read_random(struct store *store)
{
    return random_next(&store->local.read_random);
}

uint64_t keyspace_victim_random(struct store *store)
{
    return random_next(&store->local.victim_random);
}
