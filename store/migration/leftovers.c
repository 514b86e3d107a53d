/* Finds the keys that moves have left behind. */
#include <assert.h>
#include <stdio.h>

#include "store/arg.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/migration.h"
#include "store/slots/table.h"

#define HEAD_ARGS 3u
/* Limits of one call: the keys and segments that it visits, and the bytes of the names and keys that it finds. */
#define PROBES_MAX 2048u
#define NAME_BYTES_MAX ((size_t)32 * 1024)
#define KEY_BYTES_MAX ((uint64_t)256 * 1024)
/* Spare arguments for keys that the scan visits after it was asked to stop. The next scan finds any further ones. */
#define SPARE_ARGS 8u

struct search {
    const struct slots *slots;
    struct store_leftovers *found;
    unsigned looks;
    size_t bytes;
};

static bool goes_on(const struct search *search)
{
    return search->looks < PROBES_MAX && search->bytes < NAME_BYTES_MAX && search->found->bytes < KEY_BYTES_MAX &&
           search->found->argc < HEAD_ARGS + STORE_LEFTOVERS_MAX - SPARE_ARGS;
}

static bool search_cb(void *ctx, struct key *key)
{
    struct search *search = ctx;
    struct store_leftovers *found = search->found;
    const struct iovec name = key_name(key);

    search->looks++;
    if (slots_key_is(search->slots, found->database, name, STORE_SLOT_AWAY) &&
        found->argc < HEAD_ARGS + STORE_LEFTOVERS_MAX) {
        found->argv[found->argc++] = name;
        found->bytes += mutation_logical_bytes(key);
        search->bytes += name.iov_len;
    }
    return goes_on(search);
}

uint64_t store_leftover_keys(const struct store *store)
{
    return store->slots != NULL ? store->slots->leftover_keys : 0;
}

bool store_leftovers_next(const struct store *store, struct store_leftovers *found)
{
    struct search search = {.slots = store->slots, .found = found};

    assert(!store->running.applying);
    found->argc = 0;
    found->bytes = 0;
    while (found->database < SLOTS_DATABASES &&
           (store->slots == NULL || store->slots->hidden[found->database].keys == 0)) {
        found->database++;
        found->cursor = 0;
    }
    if (found->database == SLOTS_DATABASES) {
        found->database = 0;
        return false;
    }
    (void)snprintf(found->number, sizeof found->number, "%u", found->database % SLOTS_DATABASES);
    found->argv[0] = arg_of(STORE_SLOTS_COMMAND);
    found->argv[1] = arg_of("drop");
    found->argv[2] = arg_of(found->number);
    for (found->argc = HEAD_ARGS; found->cursor < TABLE_CURSOR_END && goes_on(&search); search.looks++) {
        found->cursor = table_walk(database_table(store, found->database), found->cursor, search_cb, &search);
    }
    found->argc = found->argc > HEAD_ARGS ? found->argc : 0;
    found->database += found->cursor == TABLE_CURSOR_END;
    found->cursor %= TABLE_CURSOR_END;
    return true;
}
