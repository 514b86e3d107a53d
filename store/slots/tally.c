/* The counters of each slot. They are kept by database, so that no change of a slot's state needs a walk over keys. */
#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/entry/allocate.h"
#include "store/keyspace/digest/digest.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/pause.h"
#include "store/merge/merged.h"
#include "store/slots/table.h"
#include "store/value/value.h"

/* The work limit of one step of the walk, in bytes hashed, and the fixed cost of each key. */
#define STEP_WORK ((uint64_t)512 * 1024)
#define KEY_WORK 1024u

static void tally_add(struct tally *to, const struct tally *tally)
{
    to->bytes += tally->bytes;
    to->checksum += tally->checksum;
    to->keys += tally->keys;
    to->with_deadline += tally->with_deadline;
    to->protected += tally->protected;
}

static struct tally tally_of(const struct key *key, uint64_t checksum, uint64_t by)
{
    return (struct tally){.bytes = by * mutation_logical_bytes(key),
                          .checksum = by * checksum,
                          .keys = (uint32_t)by,
                          .with_deadline = key_has_deadline(key) ? (uint32_t)by : 0,
                          .protected = value_is_protected(key) ? (uint32_t)by : 0};
}

static struct tally *tally_at(struct slots *slots, unsigned database, unsigned slot)
{
    if (slots->tallies[database] == NULL) {
        slots->tallies[database] = must_calloc(KEY_SLOTS, sizeof(struct tally));
        slots->tallies_end = database < slots->tallies_end ? slots->tallies_end : database + 1;
    }
    slot_set_add(&slots->tallied, slot);
    return &slots->tallies[database][slot];
}

unsigned slots_slot_in(const struct slots *slots, unsigned database, struct iovec name)
{
    if (!database_is_internal(database)) {
        return slots_key_slot(slots, name);
    }
    const bool is_of_key =
        database == DATABASE_CELLS && name.iov_len > 0 && hidden_kind_of(name) <= HIDDEN_EXPIRED_BODY;
    return is_of_key ? slots_key_slot(slots, without_tag(name)) : STORE_NO_SLOT;
}

bool slots_key_is(const struct slots *slots, unsigned database, struct iovec name, enum store_slot_state state)
{
    const unsigned slot = slots_slot_in(slots, database, name);

    return slot != STORE_NO_SLOT && slots->states[slot] == state;
}

/* True if the scan has not reached the key yet, and so will count it in its later state. */
static bool is_uncounted(const struct store *store, const struct key *key)
{
    return store->slots->is_counting &&
           store->selected * TABLE_CURSOR_END + table_cursor(keyspace_hash(store, key_name(key))) >=
               store->slots->counted;
}

void slots_count(struct store *store, const struct key *key, uint64_t checksum, uint64_t by)
{
    struct slots *slots = store->slots;
    const unsigned slot = slots_slot_in(slots, store->selected, key_name(key));
    if (slot == STORE_NO_SLOT || is_uncounted(store, key)) {
        return;
    }
    const struct tally tally = tally_of(key, checksum, by);

    tally_add(tally_at(slots, store->selected, slot), &tally);
    if (slots_state_hides(slots->states[slot])) {
        tally_add(&slots->hidden[store->selected], &tally);
        store->hidden_keys += database_is_internal(store->selected) ? 0 : by;
        slots->leftover_keys += slots->states[slot] == STORE_SLOT_AWAY ? by : 0;
    }
}

void slots_correct(struct store *store, const struct key *key, uint64_t checksum)
{
    const unsigned slot = slots_slot_in(store->slots, store->selected, key_name(key));

    if (slot != STORE_NO_SLOT && !is_uncounted(store, key)) {
        tally_at(store->slots, store->selected, slot)->checksum += checksum;
    }
}

/* --- The walk over keys that are older than the table ------------------------------------------------------------- */

struct counting {
    struct slots *slots;
    unsigned database;
    uint64_t work;
};

static bool count_cb(void *ctx, struct key *key)
{
    struct counting *c = ctx;
    const struct tally tally = tally_of(key, digest_checksum(NULL, key, digest_key(key)), 1);
    const unsigned slot = slots_slot_in(c->slots, c->database, key_name(key));

    if (slot != STORE_NO_SLOT) {
        tally_add(tally_at(c->slots, c->database, slot), &tally);
    }
    c->work += KEY_WORK + tally.bytes;
    return c->work < STEP_WORK;
}

void slots_count_step(const struct store *store, struct slots *slots)
{
    for (struct counting c = {.slots = slots}; slots->is_counting && c.work < STEP_WORK; c.work += KEY_WORK) {
        c.database = (unsigned)(slots->counted / TABLE_CURSOR_END);
        const struct table *table = database_table(store, c.database);
        const uint64_t cursor = slots->counted % TABLE_CURSOR_END;
        const uint64_t next = table->n_keys > 0 && c.database != DATABASE_IDMP ? table_walk(table, cursor, count_cb, &c)
                                                                               : TABLE_CURSOR_END;
        slots->counted = c.database * TABLE_CURSOR_END + next;
        slots->is_counting = slots->counted < SLOTS_DATABASES * TABLE_CURSOR_END;
    }
}

void slots_count_rest(struct store *store, struct slots *slots)
{
    while (slots->is_counting) {
        slots_count_step(store, slots);
        (void)pause_after(store, STEP_WORK);
    }
}

bool store_slots_are_counted(const struct store *store)
{
    return !store->slots->is_counting;
}

void store_slots_count(struct store *store)
{
    assert(!store->running.applying);
    slots_count_step(store, store->slots);
}

/* --- All slots ---------------------------------------------------------------------------------------------------- */

void slots_count_none(struct store *store)
{
    for (unsigned i = 0; i < SLOTS_DATABASES; i++) {
        free(store->slots->tallies[i]);
        store->slots->tallies[i] = NULL;
    }
    store->slots->is_counting = false;
    slots_count_hidden(store);
}

void slots_count_hidden(struct store *store)
{
    struct slots *slots = store->slots;

    store->hidden_keys = 0;
    slots->leftover_keys = 0;
    for (unsigned i = 0; i < SLOTS_DATABASES; i++) {
        const struct tally *tallies = slots->tallies[i];
        slots->hidden[i] = (struct tally){0};
        for (unsigned slot = 0; tallies != NULL && slot < KEY_SLOTS; slot = slot_set_next(&slots->tallied, slot + 1)) {
            if (tallies[slot].keys > 0 && slots_state_hides(slots->states[slot])) {
                tally_add(&slots->hidden[i], &tallies[slot]);
                slots->leftover_keys += slots->states[slot] == STORE_SLOT_AWAY ? tallies[slot].keys : 0;
            }
        }
        store->hidden_keys += database_is_internal(i) ? 0 : slots->hidden[i].keys;
    }
}

struct tally slots_tally(const struct slots *slots, unsigned slot)
{
    struct tally sum = {0};

    for (unsigned i = 0; i < slots->tallies_end; i++) {
        if (slots->tallies[i] != NULL) {
            tally_add(&sum, &slots->tallies[i][slot]);
        }
    }
    return sum;
}

uint64_t slots_checksum(const struct slots *slots, const struct slot_set *set)
{
    uint64_t words[SLOTS_DATABASES][3] = {{0}};

    for (unsigned i = 0; i < SLOTS_DATABASES; i++) {
        const struct tally *tallies = slots->tallies[i];
        for (unsigned slot = 0; tallies != NULL && slot < KEY_SLOTS; slot = slot_set_next(&slots->tallied, slot + 1)) {
            if (slot_set_has(set, slot)) {
                words[i][0] += tallies[slot].checksum;
                words[i][1] += tallies[slot].keys;
                words[i][2] += tallies[slot].bytes;
            }
        }
    }
    const size_t n = words[DATABASE_CELLS][1] > 0 ? SLOTS_DATABASES : STORE_DATABASES; /* version 0.3.0 has no cells */
    return XXH3_64bits(words, n * sizeof *words) >> 1; /* 63 bits parse as signed and as unsigned */
}
