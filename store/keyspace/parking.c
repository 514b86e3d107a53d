#include "store/keyspace/parking.h"

#include "store/keyspace/mutation.h"
#include "store/keyspace/pause.h"
#include "store/slots/table.h"

void parking_add(struct store *store, struct key *key)
{
    deadlines_change(&store->deadlines, key_queue_index_get(key), key, SLOTS_PARKED_MS);
    (void)pause_after(store, KEYSPACE_WORK_KEY);
}

void parking_clear(struct store *store)
{
    const unsigned selected = store->selected;

    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        for (uint32_t place = 0; place < database_deadlines(store, i)->n; place++) {
            database_select(store, i);
            const struct deadline seat = deadlines_entry_at(&store->deadlines, place);
            if (seat.at_ms == SLOTS_PARKED_MS) {
                deadlines_change(&store->deadlines, place, seat.key, mutation_due_ms(seat.key));
            }
            (void)pause_after(store, seat.at_ms == SLOTS_PARKED_MS ? KEYSPACE_WORK_KEY : KEYSPACE_WORK_ELEMENT);
        }
    }
    database_select(store, selected);
}
