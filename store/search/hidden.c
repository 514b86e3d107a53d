#include "store/search/hidden.h"

#include "store/keyspace/pause.h"
#include "store/plant.h"
#include "store/prefixes/conversion/marker.h"
#include "store/search/catalog.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"

#define WORK_ID 32u
#define LARGE_BYTES ((uint64_t)128 * 1024)

bool search_slot_is_hidden(struct store *store, const struct search_index_data *c, uint32_t id)
{
    store->local.work += WORK_ID;
    if (c->records[id] == NULL || STORE_PLANT(STORE_PLANT_MOVE_SHOWS_HIDDEN)) {
        return false;
    }
    if (c->slots[id] == 0) {
        c->slots[id] = (uint16_t)(1 + slots_key_slot(store->slots, search_record_name(c->records[id])));
        store->local.work += KEYSPACE_WORK_KEY + 8 * (uint64_t)c->records[id]->name_len;
    }
    return slots_state_hides(store->slots->states[c->slots[id] - 1]);
}

void search_slots_replaced(struct store *store)
{
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        const struct search_index_data *c = &store->local.search->indexes[i]->content;
        if (c->n_ids > 0) {
            memset(c->slots, 0, c->n_ids * sizeof *c->slots);
        }
    }
}

uint64_t search_count_hidden(struct store *store, const struct search_index_data *c, bool have_failed)
{
    uint64_t n = 0;
    if (store->hidden_keys == 0 || (have_failed && c->n_failed == 0)) {
        return 0;
    }
    for (uint32_t id = 0; pause_after(store, 0) && id < c->n_ids; id++) {
        n += search_slot_is_hidden(store, c, id) && (c->n_failed == 0 || c->records[id]->has_failed == have_failed);
    }
    return n;
}

uint64_t search_arrival(const struct store *store)
{
    if (store->slots == NULL || store->slots->move.stage != STORE_MOVE_EXPECTED) {
        return 0;
    }
    return 1 + (store->slots->move.epoch * STORE_SHARDS_MAX + store->slots->move.source) % (UINT64_C(1) << 61);
}

bool search_arrives_in_chunks(const struct store *store, const struct key *key)
{
    return search_arrival(store) != 0 && key_value_bytes(key) > LARGE_BYTES &&
           slots_state_of(store->slots, key_name(key)) == STORE_SLOT_ARRIVING;
}

bool search_meets_copy(const struct store *store, const struct store_index *index)
{
    bool meets = false;
    for (unsigned i = 0; i < index->n_prefixes && !meets; i++) {
        meets = marker_overlaps(store, index->prefixes[i]);
    }
    return meets;
}

/* True if this group has assigned the row's prefix to another. Rows within such a prefix don't count: they may be
 * outdated, since the new owner decides about them. */
static bool is_gift(const struct store *store, const struct store_prefix *row)
{
    struct store_prefix outer;
    return row->state == STORE_PREFIX_AWAY && row->prefix.iov_len > 0 &&
           (!store_prefix_of_key(store, arg_span(row->prefix.iov_base, row->prefix.iov_len - 1), &outer) ||
            outer.state != STORE_PREFIX_AWAY);
}

static bool has_keys_of(const struct store *store, const struct store_prefix *row, struct iovec prefix)
{
    struct store_prefix longest;
    return arg_begins_with(row->prefix, prefix) ||
           (arg_begins_with(prefix, row->prefix) && store_prefix_of_key(store, prefix, &longest) &&
            longest.prefix.iov_len == row->prefix.iov_len);
}

bool search_next_assigned_group(const struct store *store, const struct store_index *index, unsigned *cursor,
                                struct iovec *group)
{
    struct store_prefix row;
    while (store_prefix_at(store, (*cursor)++, &row)) {
        for (unsigned i = 0; i < index->n_prefixes; i++) {
            if (has_keys_of(store, &row, index->prefixes[i]) && is_gift(store, &row)) {
                *group = row.group;
                return true;
            }
        }
    }
    return false;
}
