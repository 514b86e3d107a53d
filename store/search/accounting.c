/* What indexes add to the memory of a store. */
#include "base/number.h"
#include "store/command.h"
#include "store/keyspace/state.h"
#include "store/search/catalog.h"
#include "store/search/distance.h"
#include "store/search/hooks.h"

/* For search_growth: the charge for a record, for each field, and for each byte of short words, of short tags, and of
 * other values. */
#define RECORD_BYTES 64u
#define FIELD_BYTES 72u
#define TEXT_FACTOR 24u
#define TAG_FACTOR 6u
#define VALUE_FACTOR 2u

void store_search_set_reserve(struct store *store, store_search_reserve *reserve, void *ctx)
{
    store->search_reserve = reserve;
    store->search_reserve_ctx = ctx;
}

uint64_t store_charged_memory(const struct store *store)
{
    uint64_t bytes = store->logical_bytes + store->others.logical_bytes;
    for (unsigned i = 0; store->search != NULL && i < store->search->n; i++) {
        bytes += search_index_charged_bytes(store->search->indexes[i]);
    }
    return bytes;
}

void search_add_footprint(const struct store *store, uint64_t *held_bytes, uint64_t *used_bytes)
{
    for (unsigned i = 0; store->search != NULL && i < store->search->n; i++) {
        const struct search_index *index = store->search->indexes[i];
        const struct memory *memory = index->content.nodes.memory;
        if (memory != NULL) {
            *held_bytes += memory_bytes(memory) + search_index_array_bytes(index);
            *used_bytes += memory_used(memory) + search_index_array_bytes(index);
        }
    }
    *held_bytes += search_graph_bytes(store);
}

uint64_t search_graph_bytes(const struct store *store)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; store->search != NULL && i < store->search->n; i++) {
        const struct search_index *index = store->search->indexes[i];
        for (unsigned k = 0; k < index->definition.n_fields; k++) {
            bytes += graph_bytes(&index->content.graphs[k], &index->definition.fields[k]);
        }
    }
    return bytes;
}

uint64_t search_key_bytes(const struct store *store, struct iovec name)
{
    uint64_t bytes = 0;
    uint32_t id;
    for (unsigned i = 0; store->search != NULL && i < store->search->n; i++) {
        const struct search_index *index = store->search->indexes[i];
        if (search_definition_covers(&index->definition, name) && search_index_find(index, name, &id)) {
            bytes += search_index_charge(index, id);
        }
    }
    return bytes;
}

struct coverage {
    const struct search_definition *definition;
    uint64_t n_keys;
};

static void count_covered_cb(void *ctx, struct iovec key, unsigned use)
{
    struct coverage *coverage = ctx;
    coverage->n_keys += (use & (KEY_INSERT | KEY_UPDATE)) != 0 && search_definition_covers(coverage->definition, key);
}

static uint64_t estimate(const struct search_definition *d, uint64_t n_keys, uint64_t bytes)
{
    uint64_t fixed = RECORD_BYTES, factor = VALUE_FACTOR;
    for (unsigned i = 0; i < d->n_fields; i++) {
        fixed += FIELD_BYTES + distance_stride(&d->fields[i]) * sizeof(float);
        factor = max_u64(factor, d->fields[i].type == SEARCH_TEXT  ? TEXT_FACTOR
                                 : d->fields[i].type == SEARCH_TAG ? TAG_FACTOR
                                                                   : 0);
    }
    return n_keys * fixed + factor * (bytes < n_keys * DRAFT_BYTES_MAX ? bytes : n_keys * DRAFT_BYTES_MAX);
}

uint64_t search_growth(const struct store *store, const struct store_request *write, uint64_t bytes)
{
    uint64_t sum = 0;
    for (unsigned i = 0; store->search != NULL && i < store->search->n; i++) {
        struct coverage coverage = {.definition = &store->search->indexes[i]->definition};
        const uint32_t writers =
            CATEGORY_KEYSPACE | (coverage.definition->type == KEYSPACE_HASH ? CATEGORY_HASH : CATEGORY_JSON);
        if ((write->command->categories & writers) != 0) {
            (void)store_command_keys(write->command, write->argv, write->argc, count_covered_cb, &coverage);
            sum += estimate(coverage.definition, coverage.n_keys, bytes);
        }
    }
    return sum;
}
