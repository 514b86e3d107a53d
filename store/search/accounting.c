/* Accounts for the memory that indexes add to a store. */
#include "base/number.h"
#include "store/arg.h"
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
    store->local.search_reserve = reserve;
    store->local.search_reserve_ctx = ctx;
}

uint64_t store_charged_memory(const struct store *store)
{
    uint64_t bytes = store->logical_bytes + store->others.logical_bytes;
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        bytes += search_index_charged_bytes(store->local.search->indexes[i]);
    }
    return bytes;
}

void search_add_footprint(const struct store *store, uint64_t *held_bytes, uint64_t *used_bytes)
{
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index *index = store->local.search->indexes[i];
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
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index *index = store->local.search->indexes[i];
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
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index *index = store->local.search->indexes[i];
        if (search_definition_covers(&index->definition, name) && search_index_find(index, name, &id)) {
            bytes += search_index_charge(index, id);
        }
    }
    return bytes;
}

uint64_t search_evictable_bytes(const struct store *store)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; store->local.search != NULL && !database_is_protected(store, 0) && i < store->local.search->n;
         i++) {
        const struct search_index *index = store->local.search->indexes[i];
        const bool has_victims = !store_policy_is_volatile(store->local.policy) || index->content.deadlines.count > 0;
        bytes += has_victims ? search_index_charged_bytes(index) : 0;
    }
    return bytes;
}

/* --- The estimate ------------------------------------------------------------------------------------------------- */

/* True if the path may select by position or by a filter, so that a small change can make it select other values. */
static bool may_select_others(struct iovec path)
{
    const char *text = path.iov_base;
    bool selects = false;
    for (size_t i = 1; i < path.iov_len; i++) {
        selects = selects || (text[i - 1] == '[' && text[i] != '*' && text[i] != '"' && text[i] != '\'');
    }
    return selects;
}

/* Several fields may index the same value: in a hash all fields with its name, and in a JSON document any fields. */
struct search_rates search_rates_of(const struct search_definition *d)
{
    static const unsigned factors[SEARCH_VECTOR + 1] = {[SEARCH_TEXT] = TEXT_FACTOR, [SEARCH_TAG] = TAG_FACTOR};
    struct search_rates rates = {.per_key = RECORD_BYTES};

    for (const struct search_field *field = d->fields; field < d->fields + d->n_fields; field++) {
        uint64_t per_byte = 0;
        for (const struct search_field *other = d->fields; other < d->fields + d->n_fields; other++) {
            if (d->type == KEYSPACE_JSON || arg_equal(field->location.identifier, other->location.identifier)) {
                per_byte += max_u64(factors[other->type], VALUE_FACTOR);
            }
        }
        rates.per_key += FIELD_BYTES + distance_stride(field) * sizeof(float);
        rates.per_byte = max_u64(rates.per_byte, per_byte);
        rates.may_reveal |= d->type == KEYSPACE_JSON && may_select_others(field->location.identifier);
    }
    return rates;
}

struct coverage {
    const struct store *store;
    const struct search_index *index;
    uint64_t bytes; /* the bytes that the write adds */
    uint64_t n_keys, revealed_bytes;
};

/* Counts a written key that the index covers. If the key has failed to be indexed, any write, even a removal, can bring
 * its existing content into the index. */
static void count_covered_cb(void *ctx, struct iovec name, unsigned use)
{
    struct coverage *c = ctx;
    const struct search_index *index = c->index;
    uint32_t id;

    if ((use & (KEY_RW | KEY_OW)) == 0 || !search_definition_covers(&index->definition, name)) {
        return;
    }
    const bool may_reveal =
        index->rates.may_reveal ||
        (index->content.n_failed > 0 && search_index_find(index, name, &id) && index->content.records[id]->has_failed);
    const struct key *key = may_reveal ? keyspace_find_header(c->store, 0, name) : NULL;
    c->revealed_bytes += key != NULL ? key_value_bytes(key) : 0;
    c->n_keys += key != NULL || (c->bytes > 0 && (use & (KEY_INSERT | KEY_UPDATE)) != 0);
}

uint64_t search_growth(const struct store *store, const struct store_request *write, uint64_t bytes)
{
    uint64_t sum = 0;
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index *index = store->local.search->indexes[i];
        const uint32_t writers =
            CATEGORY_KEYSPACE | (index->definition.type == KEYSPACE_HASH ? CATEGORY_HASH : CATEGORY_JSON);
        if ((write->command->categories & writers) != 0) {
            struct coverage c = {.store = store, .index = index, .bytes = bytes};
            (void)store_command_keys(write->command, write->argv, write->argc, count_covered_cb, &c);
            sum += c.n_keys * index->rates.per_key +
                   index->rates.per_byte * min_u64(bytes + c.revealed_bytes, c.n_keys * DRAFT_BYTES_MAX);
        }
    }
    return sum;
}
