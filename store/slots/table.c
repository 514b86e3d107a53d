#include "store/slots/table.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/search/hooks.h"
#include "store/slots/runs.h"

struct slots *slots_new(unsigned shard)
{
    struct slots *slots = must_calloc(1, sizeof *slots);
    assert(shard < STORE_SHARDS_MAX);
    slots->shard = shard;
    return slots;
}

void slots_free(struct slots *slots)
{
    if (slots == NULL) {
        return;
    }
    prepared_fini(&slots->prepared);
    for (unsigned i = 0; i < SLOTS_DATABASES; i++) {
        free(slots->tallies[i]);
    }
    free(slots);
}

void slots_attach_counted(struct store *store, struct slots *slots)
{
    slots->is_counting = true;
    slots_count_rest(store, slots);
    slots_attach(store, slots);
}

void slots_attach(struct store *store, struct slots *slots)
{
    slots_free(store->slots);
    store->slots = slots;
    store->slot_digests = 0;
    store->hidden_keys = 0;
    search_slots_replaced(store);
    if (slots != NULL) {
        slots_refresh(store);
    }
}

/* --- What is derived ---------------------------------------------------------------------------------------------- */

static enum store_slot_state state_of(const struct slots *slots, unsigned slot)
{
    const enum store_move_stage stage = slot_set_has(&slots->move.slots, slot) ? slots->move.stage : STORE_MOVE_NONE;

    if (slots->is_recovering) {
        return slots_has_all_keys(slots, slot) ? STORE_SLOT_READY : STORE_SLOT_AWAY;
    }
    if (slots->owners[slot] == slots->shard && slots->epochs[slot] > 0) {
        return stage == STORE_MOVE_FROZEN ? STORE_SLOT_FROZEN : STORE_SLOT_OPEN;
    }
    return stage == STORE_MOVE_EXPECTED ? STORE_SLOT_ARRIVING
           : stage == STORE_MOVE_READY  ? STORE_SLOT_READY
                                        : STORE_SLOT_AWAY;
}

static uint64_t table_digest(const struct slots *slots)
{
    uint8_t *bytes = must_malloc(SLOTS_BYTES_MAX);
    const size_t len = slots_encode(bytes, slots);
    const uint64_t digest = XXH3_64bits(bytes, len - sizeof slots->move.batches); /* omits the last field, `batches` */
    free(bytes);
    return digest;
}

/* The first slot after this one, and at most `end`, at which the slots of the move begin or end. */
static unsigned move_run_end(const struct slots *slots, unsigned slot, unsigned end)
{
    const struct slot_set *moving = &slots->move.slots;
    const bool moves = slot_set_has(moving, slot);

    while (slot < end && slot_set_has(moving, slot) == moves) {
        slot += moving->words[slot / 64] == (moves ? UINT64_MAX : 0) ? 64 - slot % 64 : 1;
    }
    return slot < end ? slot : end;
}

void slots_refresh(struct store *store)
{
    struct slots *slots = store->slots;
    uint64_t own_epochs = slots->is_recovering; /* epochs reveal slots that left and came back */

    slots->run_starts = slots->served = (struct slot_set){{0}};
    for (unsigned slot = 0, run_end = 0, end; slot < KEY_SLOTS; slot = end) {
        const enum store_slot_state state = state_of(slots, slot);
        if (slot > 0 && (slot == run_end || state != slots->states[slot - 1])) {
            slot_set_add(&slots->run_starts, slot);
        }
        run_end = slot == run_end ? runs_end(slots, slot) : run_end;
        end = move_run_end(slots, slot, run_end);
        memset(slots->states + slot, (int)state, end - slot);
        if (!slots_state_hides(state)) {
            (void)slot_set_put(&slots->served, slot, end, true);
            own_epochs += slots->epochs[slot] * (end - slot);
        }
    }
    slots->served_digest = XXH3_64bits_withSeed(&slots->served, sizeof slots->served, own_epochs) >> 8 | 1;
    slots->states_digest = XXH3_64bits_withSeed(slots->states, sizeof slots->states, own_epochs) | 1;
    slots->digest = table_digest(slots);
    slots_refresh_batches(store);
    slots_count_hidden(store);
}

void slots_refresh_batches(struct store *store)
{
    const uint64_t words[2] = {store->slots->digest, store->slots->move.batches};
    store->slot_digests = XXH3_64bits(words, sizeof words) + store->slots->prepared.digest;
}

/* --- What the owner may ask --------------------------------------------------------------------------------------- */

bool store_is_sharded(const struct store *store)
{
    return store->slots != NULL;
}

uint64_t store_slots_digest(const struct store *store)
{
    return store->slots != NULL ? store->slots->states_digest : 0;
}

unsigned store_slot_run_end(const struct store *store, unsigned slot)
{
    return store->slots != NULL ? slot_set_next(&store->slots->run_starts, slot + 1) : KEY_SLOTS;
}

unsigned store_shard(const struct store *store)
{
    return store->slots->shard;
}

enum store_slot_state store_slot_state(const struct store *store, unsigned slot)
{
    assert(slot < KEY_SLOTS);
    return (enum store_slot_state)store->slots->states[slot];
}

void store_slot(const struct store *store, unsigned slot, struct store_slot *facts)
{
    const enum store_slot_state state = store_slot_state(store, slot);
    const struct tally tally =
        slot_set_has(&store->slots->tallied, slot) ? slots_tally(store->slots, slot) : (struct tally){0};
    const struct tally *cells = store->slots->tallies[DATABASE_CELLS];

    *facts = (struct store_slot){.state = state,
                                 .owner = store->slots->owners[slot],
                                 .epoch = store->slots->epochs[slot],
                                 .keys = tally.keys - (cells != NULL ? cells[slot].keys : 0),
                                 .bytes = tally.bytes};
}

unsigned store_slot_owner(const struct store *store, unsigned slot, uint64_t *epoch)
{
    assert(slot < KEY_SLOTS);
    *epoch = store->slots->epochs[slot];
    return store->slots->owners[slot];
}

const struct store_move *store_move(const struct store *store)
{
    static const struct store_move none = {.stage = STORE_MOVE_NONE};

    return store->slots->is_recovering ? &none : &store->slots->move;
}
