/* Time moves forward, and keys expire. */
#include <assert.h>

#include "base/levels.h"
#include "store/budgets.h"
#include "store/commands/call.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/parking.h"
#include "store/merge/hooks.h"
#include "store/overdue.h"
#include "store/prefixes/conversion/marker.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"
#include "store/tier/hooks.h"
#include "store/tier/stub.h"
#include "store/value/hash.h"
#include "store/value/value.h"

static_assert(KEYSPACE_EXPIRE_MAX <= DEADLINE_PREFETCH && KEYSPACE_EXPIRE_MAX <= TABLE_PREFETCH_MAX,
              "a batch is fetched ahead in one call");

/* The database with the key that expires next, or the selected one if no key has a deadline. On a tie, the lowest
 * database number wins. */
static unsigned next_to_expire(const struct store *store)
{
    unsigned next = store->selected;
    uint64_t at_ms = KEYSPACE_NO_DEADLINE;
    for (unsigned i = 0; i < store->n_databases; i++) {
        const struct deadline *first = deadlines_first(database_deadlines(store, i));
        if (first != NULL && first->at_ms < at_ms) {
            at_ms = first->at_ms;
            next = i;
        }
    }
    return next;
}

static bool expiry_is_suspended(const struct store *store, const struct key *key)
{
    return marker_stops_time(store, key) || (store->slots != NULL && slots_stop_time(store, key));
}

/* Removes up to `max` keys in expiry order, as long as they have expired and are in the selected database. Returns
 * their number. */
static unsigned expire_some(struct store *store, uint64_t max)
{
    struct key *keys[KEYSPACE_EXPIRE_MAX];
    unsigned n = 0;
    for (; n < max && n < KEYSPACE_EXPIRE_MAX; n++) {
        const struct deadline *first = deadlines_first(&store->deadlines);
        if (first == NULL || !keyspace_is_dead(store, first->key) || expiry_is_suspended(store, first->key) ||
            (store->others.n_deadlines > 0 && next_to_expire(store) != store->selected)) {
            break;
        }
        keys[n] = first->key;
        deadlines_remove_first(&store->deadlines);
    }
    keyspace_expire(store, keys, n);
    if (n == KEYSPACE_EXPIRE_MAX) {
        deadlines_prefetch(&store->deadlines);
    }
    return n;
}

void keyspace_advance(struct store *store, uint64_t time_ms, unsigned budget)
{
    keyspace_advance_until(store, time_ms, budget, UINT64_MAX);
}

void keyspace_advance_until(struct store *store, uint64_t time_ms, unsigned budget, uint64_t last)
{
    if (time_ms > store->time_ms) {
        store->time_ms = time_ms;
    }
    for (unsigned spent = 1; budget > 0 && store->revision < last; budget -= spent < budget ? spent : budget) {
        if (store->others.n_deadlines > 0) {
            database_select(store, next_to_expire(store));
        }
        const struct deadline *first = deadlines_first(&store->deadlines);
        if (first == NULL || first->at_ms > store->time_ms) {
            break;
        }
        if (expiry_is_suspended(store, first->key)) {
            (marker_stops_time(store, first->key) ? parking_add : slots_park)(store, first->key);
            spent = 0; /* parking is free, since other replicas may have parked the key earlier */
        } else if (store->merge != NULL && !database_is_internal(store->selected) &&
                   keyspace_is_dead(store, first->key)) {
            merge_hide(store, first->key);
            spent = 1;
        } else if (keyspace_is_dead(store, first->key)) {
            spent = expire_some(store, budget < last - store->revision ? budget : last - store->revision);
        } else {
            const bool was_cold = key_is_cold(first->key);
            spent = value_expire(store, first->key, store_budgets()->step_fields);
            if (was_cold) {
                tier_command_ended(store);
            }
        }
        (void)keyspace_should_continue(store, 0);
    }
    database_select(store, 0);
    if (store->local.search != NULL && store->running.applying) {
        search_follow_expiry(store);
    }
}

bool keyspace_is_emptied(const struct store *store, const struct key *key)
{
    struct value hash;
    if (!key_has_deadline(key) || key_type_exact(key) != KEYSPACE_HASH || value_next_deadline(key) > store->time_ms) {
        return false;
    }
    if (store->running.call != NULL && store->running.call->level < LEVEL_OVERDUE && !store->is_speculative) {
        return false;
    }
    if (key_is_cold(key)) {
        return stub_of(key).emptied_ms <= store->time_ms;
    }
    value_open(&hash, key, KEYSPACE_HASH);
    return hash_count(&hash, store->time_ms) == 0;
}

struct lifespan keyspace_lifespan(const struct key *key, uint64_t time_ms)
{
    return lifespan_until(time_ms, key != NULL && key_deadline_get(key) > time_ms ? mutation_due_ms(key) : UINT64_MAX);
}

uint64_t keyspace_ttl_time_ms(const struct store *store)
{
    return store->running.origin_ms != 0 ? store->running.origin_ms : keyspace_read_time_ms(store);
}

uint64_t keyspace_deadline_after(const struct store *store, uint64_t ms)
{
    if (store->running.origin_ms == 0 || ms == 0) {
        return store->time_ms + ms;
    }
    return store->running.origin_ms + ms > store->time_ms ? store->running.origin_ms + ms : store->time_ms + 1;
}
