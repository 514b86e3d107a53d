#include "store/keyspace/ledger_marks.h"

#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/state.h"
#include "store/ledger_search.h"
#include "store/prefixes/conversion/marker.h"
#include "store/slots/table.h"

#define RANGES (1u << 20)
#define RANGE_CURSORS (TABLE_CURSOR_END / RANGES)

static uint64_t range_of(const struct store *store, const struct key *key)
{
    return table_cursor(keyspace_hash(store, key_name(key))) / RANGE_CURSORS;
}

void ledger_marks_add(struct store *store, const struct key *ledger)
{
    if (store->is_speculative) {
        return;
    }
    if (store->local.ledger_marks == NULL) {
        store->local.ledger_marks = must_calloc(RANGES / 64, sizeof(uint64_t));
    }
    const uint64_t range = range_of(store, ledger);
    store->local.ledger_marks[range / 64] |= UINT64_C(1) << range % 64;
}

struct visit {
    const struct store *store;
    const struct store_ledger_search *search;
    unsigned database;
    uint64_t keys;
    bool has_ledger;
};

static bool visit_key(void *ctx, struct key *key)
{
    struct visit *v = ctx;

    v->keys++;
    if (range_of(v->store, key) != v->search->cursor) {
        return false;
    }
    if (key_type_exact(key) == KEYSPACE_LEDGER) {
        v->has_ledger = true;
        if (!slots_hide(v->store, key_name(key)) && !marker_hides(v->store, key)) {
            v->search->each(v->search->ctx, v->database, key_name(key));
        }
    }
    return true;
}

static void visit_range(struct visit *v)
{
    const uint64_t first = v->search->cursor * RANGE_CURSORS;

    v->has_ledger = false;
    v->keys++; /* an empty range takes time, too */
    for (v->database = 0; v->database < STORE_DATABASES; v->database++) {
        const struct table *table = database_table(v->store, v->database);
        for (uint64_t at = first; table->n_keys > 0 && at < first + RANGE_CURSORS;) {
            at = table_walk(table, at, visit_key, v);
        }
    }
}

bool store_ledger_search(struct store *store, struct store_ledger_search *search, uint64_t keys_max)
{
    struct visit v = {.store = store, .search = search};

    if (store->running.applying) {
        return false;
    }
    while (store->local.ledger_marks != NULL && search->cursor < RANGES) {
        uint64_t *word = &store->local.ledger_marks[search->cursor / 64];
        const uint64_t ahead = *word >> search->cursor % 64;
        if (ahead == 0) {
            search->cursor = (search->cursor | 63) + 1;
            continue;
        }
        if (v.keys >= keys_max) {
            return false;
        }
        search->cursor += (uint32_t)__builtin_ctzll(ahead);
        visit_range(&v);
        if (!v.has_ledger) {
            *word &= ~(UINT64_C(1) << search->cursor % 64);
        }
        search->cursor++;
    }
    search->cursor = 0;
    return true;
}

bool store_has_ledger(const struct store *store, unsigned database, struct iovec name)
{
    const struct key *key = keyspace_find_header(store, database, name);

    return key != NULL && key_type_exact(key) == KEYSPACE_LEDGER;
}
