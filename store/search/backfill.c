#include "store/search/backfill.h"

#include "store/command.h"
#include "store/search/pending.h"
#include "store/search_shared.h"
#include "store/keyspace/pause.h"
#include "store/search/estimate.h"
#include "store/search/hidden.h"
#include "store/search/hooks.h"
#include "store/tier/lookup.h"

#define BACKGROUND_WORK (8 * PAUSE_EVERY)
#define COLD_WORK (PAUSE_EVERY / 4) /* the work of reading a cold document */
#define OVERSHOOT_PART 32u
/* An index may allocate more memory as long as the node has this much free. */
#define SPARE_BYTES ((uint64_t)4 * 1024 * 1024)

void store_search_set_limit(struct store *store, uint64_t bytes)
{
    store->local.search_limit_bytes = bytes;
    search_free_graphs_for(store, 0);
}

void store_search_set_peak(struct store *store, uint64_t bytes, bool is_tiered)
{
    if (store->local.search != NULL) {
        store->local.search->peak_bytes = bytes;
        store->local.search->is_tiered = is_tiered;
    }
}

/* True if `bytes` is within the limit. An index that is rebuilt may exceed the limit a little, since writes in flight
 * may have made it that large before. */
static bool fits(const struct search_index *index, uint64_t bytes, uint64_t limit)
{
    return limit == 0 || bytes <= limit + (index->is_new ? 0 : limit / OVERSHOOT_PART);
}

static bool has_free_memory(const struct store *store, const struct search_index *index, uint64_t bytes)
{
    struct search_catalog *catalog = store->local.search;
    const uint64_t all = store_charged_memory(store) + bytes, limit = store->local.search_limit_bytes;

    if (fits(index, all, limit) || !fits(index, all, catalog->peak_bytes)) {
        return fits(index, all, limit);
    }
    if (store->local.policy >= STORE_ALLKEYS_LRU && !database_is_protected(store, 0)) {
        return true; /* each document can be evicted, and takes its postings along */
    }
    if (catalog->lasting_bytes == 0 ||
        (index->state != SEARCH_DISCARDED && !fits(index, catalog->lasting_bytes, limit))) {
        catalog->lasting_bytes = search_estimate_lasting(store);
    }
    return fits(index, catalog->lasting_bytes + bytes, limit);
}

double search_backfill_progress(const struct search_index *index)
{
    return index->state == SEARCH_READY ? 1 : (double)index->cursor / (double)TABLE_CURSOR_END;
}

struct search_size search_backfill_known_size(const struct search_index *index)
{
    if (index == NULL || index->state == SEARCH_DISCARDED) {
        return (struct search_size){0};
    }
    return index->state == SEARCH_READY
               ? (struct search_size){search_index_charged_bytes(index), index->definition.n_fields}
               : index->before;
}

uint64_t search_backfill_reserved_bytes(const struct store *store)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index *index = store->local.search->indexes[i];
        const uint64_t built = search_index_charged_bytes(index);
        bytes += index->before.bytes > built ? index->before.bytes - built : 0;
    }
    return bytes;
}

uint64_t store_search_unbuilt_bytes(const struct store *store)
{
    double bytes = (double)search_backfill_reserved_bytes(store);

    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index *index = store->local.search->indexes[i];
        if (index->state == SEARCH_BUILDING && !index->is_new && index->cursor > 0) {
            const double margin = 2 + 32.0 / (1 + (double)index->content.names.count); /* wider for small samples */
            bytes += margin * (double)search_index_charged_bytes(index) * (1 / search_backfill_progress(index) - 1);
        }
    }
    return bytes < (double)INT64_MAX ? (uint64_t)bytes : INT64_MAX;
}

/* Empties an index that does not fit, and estimates the memory that a rebuild needs. The estimate has a margin, so that
 * a replica at its limit does not build the index again and again. */
static void discard(struct store *store, struct search_index *index, struct memory *recipient)
{
    const double progress = search_backfill_progress(index);
    index->needed_bytes =
        (uint64_t)(1.1 * (double)search_index_charged_bytes(index) / (progress > 0.5 ? progress : 0.5));
    index->keys_bytes = database_bytes(store, 0);
    search_index_clear(index, recipient);
    index->state = SEARCH_DISCARDED;
    index->before = (struct search_size){0};
    search_fail(&store->local.search->warning,
                "the index %.*s does not fit into this node's memory, so its queries fail here. Delete keys, raise "
                "maxmemory or drop an index: it is built again when there is room",
                SEARCH_QUOTED(search_index_name(index)));
}

/* True if the node has `bytes` free. This asks for half, since search_reserve requires twice the requested amount to be
 * free. */
static bool node_has(const struct store *store, uint64_t bytes)
{
    return store->local.search_reserve == NULL ||
           store->local.search_reserve(store->local.search_reserve_ctx, 0, bytes / 2);
}

/* Returns the index that has grown most above the limit, or NULL if none has. */
static struct search_index *most_grown(const struct store *store)
{
    struct search_index *most = NULL;

    for (unsigned i = 0; i < store->local.search->n; i++) {
        struct search_index *index = store->local.search->indexes[i];
        most = index->excess_bytes > (most != NULL ? most->excess_bytes : 0) ? index : most;
    }
    return most;
}

/* Admission control lets writes exceed the limit by a quarter and a little more, but can't account for an index whose
 * creation is in flight. Only growth above the limit counts against an index, since the store may also be that far
 * above the limit because the limit was lowered. */
void search_backfill_check_growth(struct store *store, struct search_index *index, int64_t bytes)
{
    const uint64_t limit = store->local.search_limit_bytes, all = store_charged_memory(store);
    int64_t excess = 0;

    index->excess_bytes += bytes;
    for (unsigned i = 0; i < store->local.search->n; i++) {
        struct search_index *each = store->local.search->indexes[i];
        each->excess_bytes = limit != 0 && all > limit ? each->excess_bytes : 0;
        excess += each->excess_bytes;
    }
    if (bytes <= 0 || all <= limit + limit / 4 + SPARE_BYTES) {
        return;
    }
    for (struct search_index *grown;
         excess > (int64_t)(limit / OVERSHOOT_PART) && (grown = most_grown(store)) != NULL;) {
        store->local.search->lasting_bytes = 0;
        if (grown->state != SEARCH_DISCARDED && !has_free_memory(store, grown, 0)) {
            discard(store, grown, store->memory);
        }
        grown->excess_bytes = 0;
    }
}

void search_backfill_check_memory(struct store *store, struct search_index *index)
{
    const struct memory *memory = index->content.nodes.memory;
    const uint64_t bytes = memory != NULL ? memory_mapped(memory) : 0;

    if (index->lacked_bytes > 0 && node_has(store, index->lacked_bytes + 2 * SPARE_BYTES)) {
        index->lacked_bytes = 0;
    } else if (bytes > index->checked_bytes && !node_has(store, SPARE_BYTES)) {
        struct memory *freed = memory_new();
        index->lacked_bytes = bytes + search_index_array_bytes(index);
        discard(store, index, freed);
        memory_free(freed);
    }
    index->checked_bytes = bytes;
}

bool store_search_has_discarded(const struct store *store)
{
    bool has = false;

    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        has = has || store->local.search->indexes[i]->state == SEARCH_DISCARDED;
    }
    return has;
}

static const struct search_record *first_outdated(const struct store *store, const struct search_index *index)
{
    const struct search_record *expired = search_index_first_due(index, store->time_ms);
    return expired != NULL ? expired : search_index_postponed(index, search_arrival(store));
}

/* Estimates the memory that a discarded index needs now, assuming that it shrinks with the keys of its database. */
static uint64_t needed_now(const struct store *store, const struct search_index *index)
{
    const uint64_t bytes = database_bytes(store, 0);

    return bytes < index->keys_bytes
               ? (uint64_t)((double)index->needed_bytes * (double)bytes / (double)index->keys_bytes)
               : index->needed_bytes;
}

bool search_backfill_is_due(const struct store *store, const struct search_index *index)
{
    if (index->state == SEARCH_READY) {
        return first_outdated(store, index) != NULL;
    }
    return index->state != SEARCH_DISCARDED ||
           (index->lacked_bytes == 0 && has_free_memory(store, index, needed_now(store, index)));
}

static uint64_t refresh(const struct store *store, struct search_index *index, const struct search_record *record)
{
    const struct iovec name = search_record_name(record);
    const struct key *key = keyspace_find_header(store, 0, name), *opened = tier_open(store, key);

    search_index_announce(index, name, opened);
    uint64_t work = search_index_strip(index, name, opened, store->time_ms);
    work = work > 0 ? work : search_index_update(index, name, opened, store->time_ms);
    tier_close(store, key, opened);
    return work + (opened != key ? COLD_WORK : 0);
}

void search_follow_expiry(struct store *store)
{
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        struct search_index *index = store->local.search->indexes[i];
        const uint64_t work_max = PAUSE_EVERY + 2 * index->written_work;
        const struct search_record *record;

        index->written_work = 0;
        for (uint64_t done = 0; done < work_max && (record = search_index_first_due(index, store->time_ms)) != NULL;) {
            const uint64_t work = refresh(store, index, record);
            done += work;
            (void)pause_after(store, work);
        }
    }
}

struct walk {
    const struct store *store;
    struct search_index *index;
    uint64_t time_ms, work, work_max;
};

static bool index_key_cb(void *ctx, struct key *key)
{
    struct walk *walk = ctx;
    const struct search_definition *definition = &walk->index->definition;

    walk->work += KEYSPACE_WORK_KEY;
    if (key_type(key) == definition->type && search_definition_covers(definition, key_name(key))) {
        const struct key *opened = tier_open(walk->store, key);
        walk->work += search_index_update(walk->index, key_name(key), opened, walk->time_ms);
        walk->work += opened != key ? COLD_WORK : 0;
        tier_close(walk->store, key, opened);
    }
    return walk->work < walk->work_max;
}

void search_backfill_step(struct store *store, struct search_index *index, uint64_t work)
{
    struct walk walk = {.store = store, .index = index, .time_ms = store->time_ms, .work_max = work};

    while (walk.work < work && search_backfill_is_due(store, index)) {
        if (index->state == SEARCH_READY) {
            walk.work += refresh(store, index, first_outdated(store, index));
        } else {
            const uint64_t before = search_index_charged_bytes(index);
            index->cursor = table_walk(database_table(store, 0), index->cursor, index_key_cb, &walk);
            store->local.search->lasting_bytes +=
                store->local.search->lasting_bytes != 0 ? search_index_charged_bytes(index) - before : 0;
            index->state = index->cursor == TABLE_CURSOR_END ? SEARCH_READY : SEARCH_BUILDING;
            walk.work += KEYSPACE_WORK_KEY;
            search_backfill_check_memory(store, index);
            if (search_index_charged_bytes(index) > 0 && !has_free_memory(store, index, 0)) {
                discard(store, index, store->memory);
            }
            index->is_new = index->is_new && index->state != SEARCH_READY;
            index->before = index->state == SEARCH_BUILDING ? index->before : (struct search_size){0};
        }
    }
}

bool search_backfill_finish(struct store *store, struct search_index *index)
{
    search_backfill_step(store, index, PAUSE_EVERY);
    while (search_backfill_is_due(store, index)) {
        if (!pause_after(store, PAUSE_EVERY)) {
            return false;
        }
        search_backfill_step(store, index, PAUSE_EVERY);
    }
    return true;
}

enum store_readiness store_search_prepare(struct store *store, const struct store_request *read, bool may_run_ahead,
                                          uint64_t since)
{
    static const struct {
        const char *name;
        enum pending_kind kind;
        bool is_info;
    } commands[] = {{"ft.search", PENDING_SEARCH, false},
                    {STORE_QUERY_COMMAND, PENDING_SEARCH, false},
                    {STORE_PACKED_SEARCH_COMMAND, PENDING_SEARCH, false},
                    {"ft.aggregate", PENDING_AGGREGATION, false},
                    {STORE_QUERY_AGGREGATE_COMMAND, PENDING_AGGREGATION_PART, false},
                    {STORE_PACKED_AGGREGATE_COMMAND, PENDING_AGGREGATION_PACKED, false},
                    {STORE_PACKED_TAGS_COMMAND, PENDING_NONE, false},
                    {"ft.tagvals", PENDING_NONE, false},
                    {STORE_QUERY_TAGS_COMMAND, PENDING_NONE, false},
                    {"ft.info", PENDING_NONE, true},
                    {STORE_QUERY_INFO_COMMAND, PENDING_NONE, true}};
    const size_t n = (read->command->flags & COMMAND_ALL_KEYS) != 0 ? sizeof commands / sizeof *commands : 0;
    size_t i = 0;

    while (i < n && strcmp(read->command->name, commands[i].name) != 0) {
        i++;
    }
    struct search_index *index = i < n ? search_catalog_find(store, read->argv[1]) : NULL;
    if (index == NULL || (commands[i].is_info && index->state != SEARCH_READY)) {
        return STORE_QUERY_READY;
    }
    search_backfill_step(store, index, PAUSE_EVERY);
    if (search_backfill_is_due(store, index)) {
        return STORE_QUERY_LAGS;
    }
    if (!may_run_ahead || commands[i].kind == PENDING_NONE || index->state != SEARCH_READY || read->argc <= 2) {
        return STORE_QUERY_READY;
    }
    return pending_prepare(store, &(struct pending_call){index, commands[i].kind, read->argv, read->argc, since});
}

static enum store_backfill step_indexes(struct store *store)
{
    struct search_catalog *catalog = store->local.search;
    for (unsigned i = 0; i < catalog->n; i++) {
        struct search_index *index = catalog->indexes[catalog->next_built++ % catalog->n];
        if (search_backfill_is_due(store, index)) {
            search_backfill_step(store, index, BACKGROUND_WORK);
            return search_backfill_is_due(store, index) ? STORE_BACKFILL_BUSY : STORE_BACKFILL_ENDED;
        }
        if (texts_need_sweep(&index->content.texts) && index->n_readers == 0) {
            search_index_sweep(index, 2 * PAUSE_EVERY);
            return STORE_BACKFILL_ENDED; /* no query waits for the sweep */
        }
    }
    return STORE_BACKFILL_IDLE;
}

enum store_backfill store_search_step(struct store *store)
{
    if (store->local.search == NULL) {
        return STORE_BACKFILL_IDLE;
    }
    const enum store_backfill indexes = step_indexes(store), queries = pending_step(store);
    return indexes > queries ? indexes : queries;
}

const char *store_search_take_warning(struct store *store)
{
    struct search_catalog *catalog = store->local.search;
    if (catalog == NULL || search_ok(&catalog->warning)) {
        return NULL;
    }
    catalog->taken_warning = catalog->warning;
    catalog->warning.text[0] = '\0';
    return catalog->taken_warning.text;
}
