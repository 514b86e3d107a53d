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
    return store->slots != NULL && slot_set_has(&store->slots->prepared.batch.locks, slot);
}

unsigned store_locked_slots(const struct store *store)
{
    const struct store_prepared *batch = store_prepared(store);
    unsigned n = 0;

    for (unsigned slot = 0; batch != NULL && slot < KEY_SLOTS; slot++) {
        n += slot_set_has(&batch->locks, slot) && !slots_state_hides(store->slots->states[slot]);
    }
    return n;
}

bool store_move_meets_lock(const struct store *store)
{
    const struct store_prepared *batch = store_prepared(store);
    uint64_t both = 0;

    for (unsigned i = 0; batch != NULL && i < KEY_SLOTS / 64; i++) {
        both |= batch->locks.words[i] & store->slots->move.slots.words[i];
    }
    return both != 0 && !STORE_PLANT(STORE_PLANT_MOVE_IGNORES_LOCK);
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

static bool is_read(const struct store_request *request)
{
    return request->command != NULL && (request->command->flags & COMMAND_READ) != 0;
}

bool store_request_meets_lock(const struct store *store, const struct store_request *request)
{
    const struct store_prepared *batch = store_prepared(store);

    if (batch == NULL || (STORE_PLANT(STORE_PLANT_READ_IGNORES_LOCK) && is_read(request)) ||
        (STORE_PLANT(STORE_PLANT_WRITE_IGNORES_LOCK) && !is_read(request))) {
        return false;
    }
    return store_request_meets_slots(store, request, &batch->locks);
}

bool store_request_meets_slots(const struct store *store, const struct store_request *request,
                               const struct slot_set *locks)
{
    struct search search = {.locks = locks};
    store_request_each_slot(store, request, search_cb, &search);
    for (unsigned i = 0; i < store_request_count(request) && !search.found; i++) {
        search.found = is_about_all_keys(store_request_at(request, i));
    }
    return search.found;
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
    struct prepared *prepared = &store->slots->prepared;
    struct parked_key *parked = malloc(sizeof *parked + name.iov_len);

    assert(prepared_has_batch(prepared));
    if (parked == NULL) {
        memory_exhausted(sizeof *parked + name.iov_len);
    }
    *parked = (struct parked_key){.next = prepared->parked, .database = store->selected, .len = name.iov_len};
    memcpy(parked->name, name.iov_base, name.iov_len);
    prepared->parked = parked;
}

void prepared_unpark(struct store *store)
{
    struct prepared *prepared = &store->slots->prepared;
    const unsigned selected = store->selected;

    for (struct parked_key *parked = prepared->parked; parked != NULL; parked = parked->next) {
        database_select(store, parked->database);
        struct key *key = keyspace_find_any(store, (struct iovec){parked->name, parked->len});
        if (key != NULL && key_has_deadline(key)) {
            deadlines_change(&store->deadlines, key_queue_index_get(key), key, mutation_due_ms(key));
        }
        (void)pause_after(store, KEYSPACE_WORK_KEY);
    }
    database_select(store, selected);
    prepared_forget_parked(prepared);
}

void prepared_forget_parked(struct prepared *prepared)
{
    while (prepared->parked != NULL) {
        struct parked_key *first = prepared->parked;
        prepared->parked = first->next;
        free(first);
    }
}
