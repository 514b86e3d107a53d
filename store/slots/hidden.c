/* Keys of slots that are not open: hides them, and keeps them from expiring. */
#include "store/keyspace/parking.h"
#include "store/keyspace/state.h"
#include "store/plant.h"
#include "store/slots/table.h"

const struct slots *slots_of(const struct store *store)
{
    return store->slots != NULL ? store->slots : store->slots_beneath;
}

const struct together *store_together(const struct store *store)
{
    static const struct together none;
    const struct slots *slots = slots_of(store);

    return slots != NULL ? &slots->together : &none;
}

bool slots_hide(const struct store *store, struct iovec name)
{
    const struct slots *slots = slots_of(store);

    return slots != NULL && !database_is_internal(store->selected) && slots_state_hides(slots_state_of(slots, name)) &&
           !STORE_PLANT(STORE_PLANT_MOVE_SHOWS_HIDDEN);
}

struct tally slots_hidden(const struct store *store, unsigned database)
{
    const bool has_some = store->slots != NULL && database < STORE_DATABASES;

    return has_some && !STORE_PLANT(STORE_PLANT_MOVE_SHOWS_HIDDEN) ? store->slots->hidden[database] : (struct tally){0};
}

bool slots_stop_time(const struct store *store, const struct key *key)
{
    if (store->slots == NULL || database_is_internal(store->selected)) {
        return false;
    }
    const unsigned slot = slots_key_slot(store->slots, key_name(key));
    switch (store->slots->states[slot]) {
    case STORE_SLOT_OPEN:
        return store_slot_is_locked(store, slot) && !STORE_PLANT(STORE_PLANT_EXPIRY_IGNORES_LOCK);
    case STORE_SLOT_FROZEN:
        return !STORE_PLANT(STORE_PLANT_MOVE_EXPIRES_FROZEN);
    default:
        return !STORE_PLANT(STORE_PLANT_MOVE_EXPIRES_ARRIVING);
    }
}

void slots_park(struct store *store, struct key *key)
{
    if (slots_state_of(store->slots, key_name(key)) == STORE_SLOT_OPEN) {
        prepared_park(store, key);
    } else {
        store->slots->has_parked = true;
    }
    parking_add(store, key);
}

void slots_unpark(struct store *store)
{
    if (store->slots->has_parked) {
        parking_clear(store);
    }
    store->slots->has_parked = false;
}
