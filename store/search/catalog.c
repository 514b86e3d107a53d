#include "store/search/catalog.h"

#include <stdlib.h>
#include <xxhash.h>

#include "store/entry/allocate.h"
#include "store/keyspace/pause.h"
#include "store/plant.h"
#include "store/search/backfill.h"
#include "store/search/hidden.h"
#include "store/search/hooks.h"
#include "store/search/pending.h"
#include "store/search_shared.h"
#include "store/slots/table.h"

static unsigned count_indexes(const struct store *store)
{
    return store->local.search != NULL ? store->local.search->n : 0;
}

static struct search_index *find_by_name(const struct store *store, struct iovec name)
{
    for (unsigned i = 0; i < count_indexes(store); i++) {
        if (arg_equal(search_index_name(store->local.search->indexes[i]), name)) {
            return store->local.search->indexes[i];
        }
    }
    return NULL;
}

struct search_index *search_catalog_find(const struct store *store, struct iovec name)
{
    struct search_index *found = find_by_name(store, name);

    for (unsigned i = 0; found == NULL && i < count_indexes(store); i++) {
        struct search_index *index = store->local.search->indexes[i];
        found = store_index_is_called(&index->definition.about, name) ? index : NULL;
    }
    return found;
}

bool store_has_indexes(const struct store *store)
{
    return store->local.search != NULL || store->has_indexes_beneath;
}

bool store_index_at(const struct store *store, unsigned i, struct store_index *index)
{
    if (i >= count_indexes(store)) {
        return false;
    }
    *index = store->local.search->indexes[i]->definition.about;
    return true;
}

bool store_index_find(const struct store *store, struct iovec name, struct store_index *index)
{
    const struct search_index *found = search_catalog_find(store, name);
    if (found != NULL) {
        *index = found->definition.about;
    }
    return found != NULL;
}

uint64_t search_catalog_digest(const struct store *store)
{
    uint64_t digest = 0;
    for (unsigned i = 0; i < count_indexes(store); i++) {
        digest += store->local.search->indexes[i]->definition.about.digest;
    }
    return digest;
}

/* --- Definitions -------------------------------------------------------------------------------------------------- */

static struct iovec text_name(char to[1 + SCRIPT_INDEX_NAME_MAX], struct iovec name)
{
    to[0] = SCRIPT_INDEX_MARK;
    memcpy(to + 1, name.iov_base, name.iov_len);
    return (struct iovec){to, 1 + name.iov_len};
}

static void insert(struct store *store, struct search_index *index)
{
    if (store->local.search == NULL) {
        store->local.search = must_calloc(1, sizeof *store->local.search);
    }
    struct search_index **indexes = store->local.search->indexes;
    unsigned i = store->local.search->n++;
    for (; i > 0 && term_compare(search_index_name(indexes[i - 1]), search_index_name(index)) > 0; i--) {
        indexes[i] = indexes[i - 1];
    }
    indexes[i] = index;
}

bool search_adopt(struct store *store, const struct script_text *text)
{
    struct search_error error = {{0}};
    struct search_index *index = search_index_new(text->text, store->nodes.secret_seed, &error);

    if (index == NULL) {
        return false;
    }
    if (count_indexes(store) == SEARCH_INDEXES_MAX || !arg_equal(term_value(text->name), search_index_name(index))) {
        search_index_free(index, store->memory);
        return false;
    }
    insert(store, index);
    return true;
}

static void forget(struct store *store, struct search_index *index)
{
    struct search_catalog *catalog = store->local.search;
    char marked[1 + SCRIPT_INDEX_NAME_MAX];
    unsigned n = 0;

    for (unsigned i = 0; i < catalog->n; i++) {
        if (catalog->indexes[i] != index) {
            catalog->indexes[n++] = catalog->indexes[i];
        }
    }
    catalog->n = n;
    script_texts_remove(&store->scripts, text_name(marked, search_index_name(index)));
    pending_drop_all(catalog, index);
    search_index_free(index, store->memory);
    if (n == 0) {
        search_replace(store, NULL);
    }
}

/* Defines an index from its stored definition. `old` is its previous version, or NULL if there is none. */
static void define(struct store *store, struct search_index *old, struct iovec stored, struct search_error *error)
{
    char marked[1 + SCRIPT_INDEX_NAME_MAX];
    struct search_index *index = search_index_new(stored, store->nodes.secret_seed, error);

    if (index == NULL) {
        return;
    }
    struct script_text text = {
        .name = text_name(marked, search_index_name(index)), .text = stored, .origin = SCRIPT_INDEX};
    if (!script_texts_evict_for(&store->scripts, &text, false)) {
        search_fail(error, SCRIPT_TEXTS_FULL);
        search_index_free(index, store->memory);
        return;
    }
    text.revision = mutation_table(store, STORE_EVENT_SCRIPTS);
    if (old != NULL && old->definition.about.version == index->definition.about.version) {
        search_definition_set_aliases(&old->definition, stored);
        search_index_free(index, store->memory);
    } else {
        index->is_new = true;
        index->before = search_backfill_known_size(old);
        if (old != NULL) {
            forget(store, old);
        }
        insert(store, index);
    }
    script_texts_put(&store->scripts, &text);
}

void search_catalog_put(struct store *store, const struct store_index *wanted, struct search_error *error)
{
    struct search_index *old = find_by_name(store, wanted->argv[1]);
    struct buffer stored = {0};

    if (wanted->argv[1].iov_len == 0 || wanted->argv[1].iov_len > SCRIPT_INDEX_NAME_MAX) {
        search_fail(error, "ERR the name of an index has 1 to %u bytes", SCRIPT_INDEX_NAME_MAX);
    } else if (old == NULL && count_indexes(store) == SEARCH_INDEXES_MAX) {
        search_fail(error, "ERR there can be at most %u indexes: drop one first", SEARCH_INDEXES_MAX);
    } else if (!search_definition_encode(&stored, wanted)) {
        search_fail(error, "ERR the definition of an index has at most %u bytes", SEARCH_DEFINITION_BYTES_MAX);
    } else if ((old == NULL || old->definition.about.digest != XXH3_64bits(stored.data, stored.len)) &&
               search_definition_check(buffer_bytes(&stored), store->running.level, error)) {
        define(store, old, buffer_bytes(&stored), error);
    }
    buffer_fini(&stored);
}

void search_catalog_create(struct store *store, const struct iovec *argv, unsigned argc, struct search_error *error)
{
    if (search_catalog_find(store, argv[1]) != NULL) {
        search_fail(error, "Index already exists");
    } else {
        search_catalog_put(store, &(struct store_index){.argv = argv, .argc = argc}, error);
    }
}

void search_catalog_drop(struct store *store, struct search_index *index)
{
    (void)mutation_table(store, STORE_EVENT_SCRIPTS);
    forget(store, index);
}

void search_catalog_keep(struct store *store, const uint64_t *versions, unsigned n)
{
    for (unsigned i = count_indexes(store); i-- > 0 && store->local.search != NULL;) {
        struct search_index *index = store->local.search->indexes[i];
        unsigned at = 0;
        while (at < n && versions[at] != index->definition.about.version) {
            at++;
        }
        if (at == n) {
            search_catalog_drop(store, index);
        }
    }
}

void search_drop_all(struct store *store)
{
    if (store_has_indexes(store)) {
        (void)mutation_table(store, STORE_EVENT_SCRIPTS);
    }
    store->has_indexes_beneath = false;
    while (store->local.search != NULL) {
        forget(store, store->local.search->indexes[0]);
    }
}

void search_replace(struct store *store, struct store *loaded)
{
    for (unsigned i = 0; i < count_indexes(store); i++) {
        pending_drop_all(store->local.search, store->local.search->indexes[i]);
        search_index_free(store->local.search->indexes[i], store->memory);
    }
    free(store->local.search);
    store->local.search = NULL;
    if (loaded != NULL) {
        store->local.search = loaded->local.search;
        loaded->local.search = NULL;
    }
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

static void update(struct store *store, struct search_index *index, struct iovec name, const struct key *key)
{
    for (uint64_t work;
         key == NULL && store->running.applying && (work = search_index_strip(index, name, NULL, 0)) > 0;) {
        (void)pause_after(store, work);
    }
    if (key == NULL || !search_arrives_in_chunks(store, key) ||
        !search_index_postpone(index, name, search_arrival(store))) {
        const uint64_t charged = search_index_charged_bytes(index);
        const uint64_t work = search_index_update(index, name, key, store->time_ms);
        if (search_index_charged_bytes(index) > charged) { /* the index can't reuse memory that keys have freed */
            (void)memory_give_back(store->memory, 2 * (search_index_charged_bytes(index) - charged));
        }
        search_backfill_check_growth(store, index, (int64_t)(search_index_charged_bytes(index) - charged));
        store->local.work += work;
        index->written_work += store->running.applying ? work : 0;
    }
}

bool search_covers(const struct store *store, const struct key *key)
{
    for (unsigned i = 0; i < count_indexes(store); i++) {
        const struct search_definition *definition = &store->local.search->indexes[i]->definition;
        if (key_type(key) == definition->type && search_definition_covers(definition, key_name(key))) {
            return true;
        }
    }
    return false;
}

void search_key_will_change(struct store *store, const struct key *key)
{
    for (unsigned i = 0; store->selected == 0 && i < count_indexes(store); i++) {
        search_index_announce(store->local.search->indexes[i], key_name(key), key);
    }
}

void search_key_changed(struct store *store, struct iovec name, const struct key *key, enum store_event event)
{
    /* One entry may reclaim a thousand expired documents. Removing their postings at once would stall all clients. */
    const bool is_reclaimed =
        store->running.call == NULL && (event == STORE_EVENT_EXPIRED || event == STORE_EVENT_HEXPIRED);

    search_free_graphs_for(store, 0);
    if (STORE_PLANT(STORE_PLANT_MOVE_UNINDEXED) && slots_hide(store, name) && key != NULL) {
        return;
    }
    for (unsigned i = 0; store->selected == 0 && i < count_indexes(store); i++) {
        struct search_index *index = store->local.search->indexes[i];
        if ((index->state != SEARCH_BUILDING && index->state != SEARCH_READY) ||
            !search_definition_covers(&index->definition, name)) {
            continue;
        }
        if (is_reclaimed) {
            store->local.work += search_index_outdate(index, name);
        } else {
            update(store, index, name, key);
            search_backfill_check_memory(store, index);
        }
        if (store->running.applying) {
            (void)pause_after(store, 0);
        }
    }
}

void search_keys_cleared(struct store *store)
{
    for (unsigned i = 0; i < count_indexes(store); i++) {
        search_index_clear(store->local.search->indexes[i], store->memory);
    }
}
