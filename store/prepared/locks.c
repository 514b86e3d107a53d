/* What the locks of a prepared batch stop: requests, the end of a move, and expiry. */
#include <assert.h>
#include <stdlib.h>

#include "store/command.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/plant.h"
#include "store/slots/table.h"

bool store_slot_is_locked(const struct store *store, unsigned slot)
{
    assert(slot < KEY_SLOTS);
    return store->slots != NULL && slot_set_has(&store->slots->prepared.locks, slot);
}

const struct slot_set *store_locks(const struct store *store)
{
    return &store->slots->prepared.locks;
}

struct held_batch *prepared_holder(const struct prepared *prepared, unsigned slot)
{
    for (unsigned i = 0; i < prepared->n_held; i++) {
        if (slot_set_has(&prepared->held[i]->batch.locks, slot)) {
            return prepared->held[i];
        }
    }
    return NULL;
}

const struct store_prepared *store_prepared_with(const struct store *store, unsigned slot)
{
    return store_slot_is_locked(store, slot) ? &prepared_holder(&store->slots->prepared, slot)->batch : NULL;
}

unsigned store_locked_slots(const struct store *store)
{
    unsigned n = 0;

    for (unsigned slot = 0; store_prepared(store) != NULL && slot < KEY_SLOTS; slot++) {
        n += store_slot_is_locked(store, slot) && !slots_state_hides(store->slots->states[slot]);
    }
    return n;
}

bool store_move_meets_lock(const struct store *store)
{
    return store_prepared(store) != NULL &&
           slot_set_first_common(store_locks(store), &store->slots->move.slots) < KEY_SLOTS &&
           !STORE_PLANT(STORE_PLANT_MOVE_IGNORES_LOCK);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

struct search {
    const struct slot_set *locks;
    bool found;
};

static void search_cb(void *ctx, unsigned slot)
{
    struct search *search = ctx;

    search->found = search->found || slot_set_has(search->locks, slot);
}

/* SCRIPT, FUNCTION and internal commands have COMMAND_ALL_KEYS too, but of those only search depends on keys. */
static bool is_about_all_keys(struct store_request one)
{
    const struct store_command *command =
        one.command != NULL ? store_command_guarded(one.command, &one.argv, &one.argc) : NULL;

    return command != NULL && !STORE_PLANT(STORE_PLANT_SCAN_IGNORES_LOCK) &&
           ((command->flags & (COMMAND_ALL_KEYS | COMMAND_INTERNAL | COMMAND_SCRIPT)) == COMMAND_ALL_KEYS ||
            (command->categories & CATEGORY_SEARCH) != 0);
}

bool store_request_meets_any_lock(const struct store_request *request)
{
    bool meets = false;

    for (unsigned i = 0; i < store_request_count(request) && !meets; i++) {
        meets = is_about_all_keys(store_request_at(request, i));
    }
    return meets;
}

static bool is_read(const struct store_request *request)
{
    return request->command != NULL && (request->command->flags & COMMAND_READ) != 0;
}

bool store_request_meets_lock(const struct store *store, const struct store_request *request)
{
    if (store_prepared(store) == NULL || (STORE_PLANT(STORE_PLANT_READ_IGNORES_LOCK) && is_read(request)) ||
        (STORE_PLANT(STORE_PLANT_WRITE_IGNORES_LOCK) && !is_read(request))) {
        return false;
    }
    return store_request_meets_slots(store, request, store_locks(store));
}

bool store_request_meets_slots(const struct store *store, const struct store_request *request,
                               const struct slot_set *locks)
{
    struct search search = {.locks = locks};
    store_request_each_slot(store, request, search_cb, &search);
    return search.found || store_request_meets_any_lock(request);
}

/* --- Parked keys -------------------------------------------------------------------------------------------------- */

/* A parked key is remembered by name, since its block may move. */
struct parked_key {
    struct parked_key *next;
    unsigned database;
    size_t len;
    char name[];
};

void prepared_park(struct store *store, const struct key *key)
{
    const struct iovec name = key_name(key);
    struct held_batch *held = prepared_holder(&store->slots->prepared, slots_key_slot(store->slots, name));
    struct parked_key *parked = malloc(sizeof *parked + name.iov_len);

    assert(held != NULL);
    if (parked == NULL) {
        memory_exhausted(sizeof *parked + name.iov_len);
    }
    *parked = (struct parked_key){.next = held->parked, .database = store->selected, .len = name.iov_len};
    memcpy(parked->name, name.iov_base, name.iov_len);
    held->parked = parked;
}

void prepared_unpark(struct store *store, struct held_batch *held)
{
    const unsigned selected = store->selected;

    for (struct parked_key *parked = held->parked; parked != NULL; parked = parked->next) {
        database_select(store, parked->database);
        struct key *key = keyspace_find_any(store, (struct iovec){parked->name, parked->len});
        if (key != NULL && key_has_deadline(key)) {
            deadlines_change(&store->deadlines, key_queue_index_get(key), key, mutation_due_ms(key));
        }
        (void)pause_after(store, KEYSPACE_WORK_KEY);
    }
    database_select(store, selected);
    prepared_forget_parked(held);
}

void prepared_forget_parked(struct held_batch *held)
{
    while (held->parked != NULL) {
        struct parked_key *first = held->parked;
        held->parked = first->next;
        free(first);
    }
}
