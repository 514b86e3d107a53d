#include "store/snapshot/view.h"

#include <assert.h>
#include <stdlib.h>

#include "base/number.h"
#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/plant.h"
#include "store/snapshot/format.h"
#include "store/snapshot/shared_string.h"
#include "store/tier/fetch.h"
#include "store/tier/hooks.h"
#include "store/value/tree/memo.h"
#include "store/value/value.h"

static_assert(sizeof(struct view_chunk) == VIEW_CHUNK_BYTES, "a chunk is what it is counted as");

/* The table of excluded keys begins with this many buckets, and grows with the number of keys. */
#define EXCLUDED_BUCKETS_MIN 8191u

struct view_excluded {
    struct view_excluded *next;
    uint64_t revision;
    uint32_t table_id;
    size_t name_len;
    char name[];
};

void view_init(struct snapshot_view *cut, struct store *store, size_t side_bytes_max)
{
    struct store_footprint footprint;

    store_footprint(store, &footprint);
    *cut = (struct snapshot_view){.store = store,
                                  .memory = store->memory,
                                  .revision = store->revision,
                                  .side_bytes_max = side_bytes_max,
                                  .overhead_bytes = footprint.overhead_bytes,
                                  .logical_bytes = keyspace_resident_bytes(store, store_memory(store)),
                                  .mapped_bytes = memory_mapped(store->memory)};
    for (unsigned i = 0; i < store->n_databases; i++) {
        const struct table *table = database_table(store, i);
        if (table->n_segments > 0) {
            cut->databases[table->id] = (uint8_t)i;
        }
    }
}

static struct key *block_of(const struct view_large *large)
{
    return large->string != NULL ? large->string->block : large->key;
}

struct nodes *view_nodes(const struct snapshot_view *cut)
{
    return cut->detached ? NULL : &cut->store->nodes;
}

static void tree_drop(const struct snapshot_view *cut, struct view_large *large)
{
    if (large->tree != NULL && !cut->detached) {
        large_drop(&cut->store->nodes, large->tree);
    }
    large->tree = NULL;
}

static void large_free(struct snapshot_view *cut, struct view_large *large)
{
    tree_drop(cut, large);
    if (large->owned) {
        struct key_view view;
        key_view(block_of(large), &view);
        memory_release(cut->memory, MEMORY_KEY, block_of(large), view.bytes);
    }
    if (large->string != NULL) {
        shared_string_free(large->string, cut->memory);
    }
    free(large);
}

static void large_list_free(struct snapshot_view *cut, struct view_large *large)
{
    while (large != NULL) {
        struct view_large *next = large->next;
        large_free(cut, large);
        large = next;
    }
}

void view_fini(struct snapshot_view *cut)
{
    drain_fini(&cut->drain, view_nodes(cut));
    large_list_free(cut, cut->saved);
    large_list_free(cut, cut->walked);
    read_ahead_clear(&cut->cold, cut->store);
    while (cut->chunks != NULL) {
        struct view_chunk *next = cut->chunks->next;
        free(cut->chunks);
        cut->chunks = next;
    }
    free(cut->spare);
    for (size_t i = 0; i < cut->n_excluded_buckets; i++) {
        while (cut->excluded[i] != NULL) {
            struct view_excluded *next = cut->excluded[i]->next;
            free(cut->excluded[i]);
            cut->excluded[i] = next;
        }
    }
    free(cut->excluded);
    if (cut->detached) {
        for (unsigned i = 0; i < DATABASES_ALL; i++) {
            table_fini(&cut->detached_tables[i]);
        }
        memory_absorb(cut->store->memory, cut->memory);
    }
    if (cut->store->local.tier != NULL) {
        tier_snapshot_ended(cut->store);
    }
    headroom_snapshot_ended(cut->store);
}

void view_give_up(struct snapshot_view *cut)
{
    struct snapshot_view empty = {
        .store = cut->store, .memory = memory_new(), .overhead_bytes = UINT64_MAX, .detached = true, .failed = true};

    memcpy(empty.n_keys, cut->n_keys, sizeof empty.n_keys); /* the stream may be complete already */
    view_fini(cut);
    *cut = empty;
}

uint64_t view_shrinkage(const struct snapshot_view *cut)
{
    return saturating_sub(cut->logical_bytes, keyspace_resident_bytes(cut->store, store_memory(cut->store)));
}

uint64_t view_limit_deleted(struct snapshot_view *cut, uint64_t bytes_max)
{
    struct store *store = cut->store;
    const uint64_t deleted = view_shrinkage(cut);

    if (deleted <= bytes_max) {
        return 0;
    }
    const uint64_t mapped = memory_mapped(store->memory) + (cut->detached ? memory_mapped(cut->memory) : 0);
    const uint64_t freed = mapped < cut->mapped_bytes ? cut->mapped_bytes - mapped : 0;
    if (deleted <= freed + bytes_max) {
        return 0;
    }
    view_give_up(cut);
    return deleted - freed;
}

/* --- What writes do ----------------------------------------------------------------------------------------------- */

static bool is_large(const struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    return view.bytes > MEMORY_SMALL_MAX && key_large(key) == NULL;
}

static bool saving_is_off(void)
{
    if (STORE_PLANT(STORE_PLANT_SKIP_SAVE)) {
        return true;
    }
    return STORE_PLANT(STORE_PLANT_INCONSISTENT_VIEW);
}

/* Returns the link to the key's exclusion, or NULL if it has none. */
static struct view_excluded **exclusion_of(const struct snapshot_view *cut, uint32_t table_id, const struct key *key)
{
    const uint64_t revision = key_revision_get(key);
    if (revision > cut->revision || cut->excluded == NULL) {
        return NULL;
    }
    const struct iovec name = key_name(key);
    for (struct view_excluded **e = &cut->excluded[revision % cut->n_excluded_buckets]; *e != NULL; e = &(*e)->next) {
        if ((*e)->table_id == table_id && (*e)->name_len == name.iov_len &&
            memcmp((*e)->name, name.iov_base, name.iov_len) == 0) {
            return e;
        }
    }
    return NULL;
}

bool view_has(const struct snapshot_view *cut, uint32_t table_id, const struct key *key)
{
    return key_revision_get(key) <= cut->revision &&
           (cut->excluded == NULL || exclusion_of(cut, table_id, key) == NULL);
}

/* True if the key, of the selected database, is in the view and the walk has not reached it yet. */
static bool is_ahead(const struct snapshot_view *cut, const struct key *key)
{
    if (cut->failed || cut->detached || !view_has(cut, cut->store->table.id, key) || saving_is_off()) {
        return false;
    }
    const struct table *table = &cut->store->table;
    struct iovec name = key_name(key);
    return table->id * TABLE_CURSOR_END + table_cursor(table_hash(table, name.iov_base, name.iov_len)) >= cut->front;
}

/* Fails the view and returns true if its saved data exceeds the limit. This is checked before something is added, so
 * one chunk or block, of any size, may exceed the limit. */
static bool side_is_full(struct snapshot_view *cut)
{
    cut->failed = cut->side_bytes + cut->cold.memory_bytes > cut->side_bytes_max;
    return cut->failed;
}

static uint8_t *side_reserve(struct snapshot_view *cut, size_t bytes)
{
    struct view_chunk *last = cut->chunks_last;
    if (last != NULL && sizeof last->data - last->end >= bytes) {
        return last->data + last->end;
    }
    if (side_is_full(cut)) {
        return NULL;
    }
    struct view_chunk *chunk = cut->spare;
    cut->spare = NULL;
    if (chunk == NULL) {
        chunk = must_malloc(sizeof *chunk);
    }
    chunk->next = NULL;
    chunk->begin = 0;
    chunk->end = 0;
    if (last != NULL) {
        last->next = chunk;
    } else {
        cut->chunks = chunk;
    }
    cut->chunks_last = chunk;
    cut->side_bytes += VIEW_CHUNK_BYTES;
    return chunk->data;
}

/* Allocates a view_large together with a copy of the key's block. */
static struct view_large *copy_new(const struct key *key, unsigned database)
{
    struct key_view view;
    key_view(key, &view);
    struct view_large *large = must_malloc(sizeof *large + view.bytes);
    struct key *copy = (struct key *)(large + 1);
    memcpy(copy, key, view.bytes);
    *large = (struct view_large){.key = copy, .bytes = view.bytes, .database = database};
    return large;
}

static struct view_large *tree_new(const struct key *key, unsigned database)
{
    struct view_large *large = copy_new(key, database);
    large->tree = key_large(key);
    assert(large->tree != NULL);
    large->tree->owners++;
    return large;
}

static void saved_add(struct snapshot_view *cut, struct view_large *large)
{
    if (cut->saved_last != NULL) {
        cut->saved_last->next = large;
    } else {
        cut->saved = large;
    }
    cut->saved_last = large;
    cut->side_bytes += large->bytes;
}

/* True if the key was saved already. Its exclusion ends: the write gives it a new revision, or excludes it again. */
static bool end_exclusion(struct snapshot_view *cut, const struct key *key)
{
    struct view_excluded **link = key_large(key) != NULL ? exclusion_of(cut, cut->store->table.id, key) : NULL;
    if (link == NULL) {
        return false;
    }
    struct view_excluded *e = *link;
    *link = e->next;
    cut->n_excluded--;
    cut->side_bytes -= sizeof *e + e->name_len;
    cut->excluded_bytes -= sizeof *e + e->name_len;
    free(e);
    return true;
}

void view_save(struct snapshot_view *cut, const struct key *key, uint64_t digest)
{
    if (is_large(key) || (cut->excluded != NULL && end_exclusion(cut, key)) || !is_ahead(cut, key)) {
        return;
    }
    if (key_is_cold(key)) {
        if (!side_is_full(cut)) {
            read_ahead_push(&cut->cold, cut->store, key, cut->databases[cut->store->table.id]);
        }
        return;
    }
    if (key_large(key) != NULL) {
        if (!side_is_full(cut)) {
            saved_add(cut, tree_new(key, cut->databases[cut->store->table.id]));
        }
        return;
    }
    struct key_view view;
    key_view(key, &view);
    size_t bytes = snapshot_record_bytes(key_has_deadline(key)) + view.name_len + view.value_len;
    uint8_t *at = side_reserve(cut, bytes);
    if (at == NULL) {
        return;
    }
    const unsigned database = cut->databases[cut->store->table.id];
    const uint8_t *end = snapshot_key_encode(at, key);
    assert((size_t)(end - at) == bytes);
    snapshot_record_set_database(at, database);
    cut->chunks_last->end += bytes;
    view_count(cut, database, digest);
}

static void *side_calloc(struct snapshot_view *cut, size_t bytes)
{
    void *block = must_calloc(1, bytes);
    cut->side_bytes += bytes;
    cut->excluded_bytes += bytes;
    return block;
}

static void excluded_link(struct snapshot_view *cut, struct view_excluded *e)
{
    struct view_excluded **bucket = &cut->excluded[e->revision % cut->n_excluded_buckets];
    e->next = *bucket;
    *bucket = e;
}

static void excluded_grow(struct snapshot_view *cut)
{
    struct view_excluded **old = cut->excluded;
    const size_t n_old = cut->n_excluded_buckets;
    cut->n_excluded_buckets = n_old > 0 ? 4 * n_old + 1 : EXCLUDED_BUCKETS_MIN;
    cut->excluded = side_calloc(cut, cut->n_excluded_buckets * sizeof(struct view_excluded *));
    for (size_t i = 0; i < n_old; i++) {
        for (struct view_excluded *e = old[i], *next; e != NULL; e = next) {
            next = e->next;
            excluded_link(cut, e);
        }
    }
    free(old);
    cut->side_bytes -= n_old * sizeof(struct view_excluded *);
    cut->excluded_bytes -= n_old * sizeof(struct view_excluded *);
}

void view_exclude(struct snapshot_view *cut, const struct key *key)
{
    if (!is_ahead(cut, key) || side_is_full(cut)) {
        return;
    }
    if (cut->n_excluded++ == 2 * cut->n_excluded_buckets) {
        excluded_grow(cut);
    }
    const struct iovec name = key_name(key);
    struct view_excluded *e = side_calloc(cut, sizeof *e + name.iov_len);
    *e = (struct view_excluded){
        .revision = key_revision_get(key), .table_id = cut->store->table.id, .name_len = name.iov_len};
    memcpy(e->name, name.iov_base, name.iov_len);
    excluded_link(cut, e);
}

void view_save_early(struct snapshot_view *cut, const struct key *stub)
{
    view_save(cut, stub, 0);
    view_exclude(cut, stub);
}

static struct view_large *walked_find(const struct snapshot_view *cut, const struct key *key)
{
    struct view_large *large = cut->walked;
    while (large != NULL && block_of(large) != key) {
        large = large->next;
    }
    return large;
}

bool view_pins(const struct snapshot_view *cut, const struct key *key)
{
    return is_large(key) && walked_find(cut, key) != NULL;
}

bool view_keeps(const struct snapshot_view *cut, const struct key *key)
{
    return is_large(key) && !cut->failed && (walked_find(cut, key) != NULL || is_ahead(cut, key));
}

void view_share(struct snapshot_view *cut, struct key *key)
{
    assert(key_type_exact(key) == KEYSPACE_STRING);
    struct view_large *large = walked_find(cut, key);
    if (large == NULL) {
        view_remember(cut, key, 0, cut->databases[cut->store->table.id]);
        large = cut->walked;
    }
    if (large->string == NULL) {
        large->string = shared_string_new(key);
        large->key = large->string->head;
    }
}

struct shared_string *view_shared(const struct snapshot_view *cut, const struct key *key)
{
    const struct view_large *large = cut != NULL && !cut->failed ? walked_find(cut, key) : NULL;
    return large != NULL ? large->string : NULL;
}

static struct view_large *block_keep(struct key *key, size_t bytes, unsigned database)
{
    struct view_large *large = must_malloc(sizeof *large);
    *large = (struct view_large){.key = key, .bytes = bytes, .database = database};
    return large;
}

bool view_take_block(struct snapshot_view *cut, struct key *key, size_t bytes)
{
    struct view_large *walked = walked_find(cut, key);
    if (walked != NULL) {
        walked->owned = true;
        return true;
    }
    assert(!cut->detached);
    if (side_is_full(cut)) {
        return false;
    }
    struct view_large *large = block_keep(key, bytes, cut->databases[cut->store->table.id]);
    large->owned = true;
    saved_add(cut, large);
    return true;
}

bool view_take_dataset(struct snapshot_view *cut)
{
    const struct store *store = cut->store;
    if (cut->detached) {
        return false;
    }
    assert(cut->memory == store->memory);
    cut->memory = memory_detach(store->memory);
    for (unsigned i = 0; i < store->n_databases; i++) {
        const struct table *table = database_table(store, i);
        if (table->n_segments > 0) {
            cut->detached_tables[table->id] = *table;
            cut->detached_tables[table->id].memory = cut->memory;
        }
    }
    cut->detached = true;
    return true;
}

/* --- What the walk does ------------------------------------------------------------------------------------------- */

const struct table *view_table(const struct snapshot_view *cut, uint32_t id)
{
    for (unsigned i = 0; i < cut->store->n_databases && !cut->detached; i++) {
        const struct table *table = database_table(cut->store, i);
        if (table->n_segments > 0 && table->id == id) {
            return table;
        }
    }
    return &cut->detached_tables[id];
}

void view_count(struct snapshot_view *cut, unsigned database, uint64_t digest)
{
    cut->n_keys[database]++;
    cut->digests[database] += digest;
}

void view_remember(struct snapshot_view *cut, struct key *key, size_t bytes, unsigned database)
{
    struct view_large *large = key_large(key) != NULL ? tree_new(key, database) : block_keep(key, bytes, database);
    large->next = cut->walked;
    cut->walked = large;
}

void view_remember_copy(struct snapshot_view *cut, struct tier_fetch *fetch, unsigned database)
{
    struct view_large *large = copy_new(tier_fetch_raw(fetch), database);
    large->n_flat = fetch->stub.n_elements;
    large->flat_sum = fetch->stub.sum;
    large->next = cut->walked;
    cut->walked = large;
}

struct view_large *view_next_large(const struct snapshot_view *cut)
{
    return cut->saved != NULL ? cut->saved : cut->walked;
}

uint64_t view_open_tree(struct snapshot_view *cut, struct view_large *large)
{
    const uint64_t count = large->tree->tree.count;

    memo_forget(large->tree->memo); /* its leaves stay shared, although the value may have one owner again */
    drain_begin(&cut->drain, large->tree->tree.root);
    tree_drop(cut, large);
    return count;
}

void view_drop(struct snapshot_view *cut, struct view_large *large)
{
    if (cut->saved == large) {
        cut->saved = large->next;
        cut->saved_last = cut->saved == NULL ? NULL : cut->saved_last;
        cut->side_bytes -= large->bytes;
    } else {
        struct view_large **link = &cut->walked;
        while (*link != large) {
            assert(*link != NULL);
            link = &(*link)->next;
        }
        *link = large->next;
    }
    large_free(cut, large);
}

void view_drop_chunk(struct snapshot_view *cut)
{
    struct view_chunk *chunk = cut->chunks;
    assert(chunk != NULL);
    cut->chunks = chunk->next;
    cut->chunks_last = cut->chunks == NULL ? NULL : cut->chunks_last;
    cut->side_bytes -= VIEW_CHUNK_BYTES;
    if (cut->spare == NULL) {
        cut->spare = chunk;
    } else {
        free(chunk);
    }
}
