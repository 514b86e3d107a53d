/* Key iteration for SCAN and KEYS, and random keys. In an overlay, the keys of the base store are included. */
#include "base/levels.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/pause.h"
#include "store/prefixes/conversion/marker.h"
#include "store/slots/table.h"
#include "store/value/ledger/ledger.h"

struct live_walk {
    const struct store *store;
    void (*each)(void *ctx, const struct key *key);
    void *ctx;
    uint64_t from, to; /* cursors, for each_between */
};

static const struct table *table_beneath(const struct store *store, uint64_t *n_keys)
{
    *n_keys = 0;
    return store->beneath != NULL ? store->beneath->table(store->beneath->ctx, n_keys) : NULL;
}

static bool is_hidden(const struct store *store, const struct key *key)
{
    return store->beneath->hides(store->beneath->ctx, key);
}

/* True if the key is not expired, and belongs to no other shard or group. */
static bool is_visible(const struct store *store, const struct key *key)
{
    const bool may_be_foreign = store->hidden_keys > 0 || store->slots_beneath != NULL;
    return !keyspace_is_dead(store, key) && !(may_be_foreign && slots_hide(store, key_name(key))) &&
           (!marker_hides(store, key) || database_is_internal(store->selected));
}

uint64_t keyspace_size(const struct store *store)
{
    uint64_t n_beneath;
    (void)table_beneath(store, &n_beneath);
    return store->table.n_keys + n_beneath - slots_hidden(store, store->selected).keys;
}

struct overdue_count {
    struct store *store;
    bool (*counts)(struct store *store, const struct key *key);
    bool is_beneath;
    uint64_t n;
};

/* Keys that are migrating to another shard or group don't expire. Replicas differ in whether they have parked them. */
static bool may_be_parked(const struct overdue_count *count, const struct key *key)
{
    const struct store *store = count->store;
    const struct slots *slots = slots_of(store);
    return (slots != NULL && slots_state_of(slots, key_name(key)) != STORE_SLOT_OPEN) ||
           marker_hides(count->is_beneath ? store->beneath->store : store, key);
}

static bool count_overdue_cb(void *ctx, struct key *key)
{
    struct overdue_count *count = ctx;
    struct store *store = count->store;
    count->n +=
        count->counts(store, key) && !may_be_parked(count, key) && !(count->is_beneath && is_hidden(store, key));
    return pause_after(store, KEYSPACE_WORK_KEY);
}

/* Count the keys of the selected database that have an overdue deadline, and for which `counts` is true. */
static uint64_t count_overdue(struct store *store, bool (*counts)(struct store *store, const struct key *key))
{
    struct overdue_count count = {.store = store, .counts = counts};
    uint64_t n_beneath;
    deadlines_each_due(&store->deadlines, store->time_ms, count_overdue_cb, &count);
    count.is_beneath = table_beneath(store, &n_beneath) != NULL;
    if (count.is_beneath) {
        /* Copy the queue's struct, since reads may select another database of the base store during a pause. */
        const struct deadlines deadlines = *store->beneath->deadlines(store->beneath->ctx);
        deadlines_each_due(&deadlines, store->time_ms, count_overdue_cb, &count);
    }
    return count.n;
}

static bool is_gone(struct store *store, const struct key *key)
{
    return keyspace_is_dead(store, key) || keyspace_is_emptied(store, key);
}

uint64_t keyspace_size_live(struct store *store)
{
    const uint64_t n_gone = count_overdue(store, is_gone);
    return keyspace_size(store) - n_gone;
}

bool keyspace_is_protected(struct store *store, unsigned database)
{
    const unsigned selected = store->selected;
    bool is_protected = false;
    if (store->running.level < LEVEL_OVERDUE) {
        return keyspace_protected(store, database) > 0;
    }
    for (unsigned i = 0; i < STORE_DATABASES && !is_protected; i++) {
        const uint64_t n = database == i || database == STORE_DATABASES ? keyspace_protected(store, i) : 0;
        if (n > 0) {
            database_select(store, i);
            is_protected = n > count_overdue(store, ledger_protection_is_over);
        }
    }
    database_select(store, selected);
    return is_protected;
}

static void each_live(void *ctx, struct key *key)
{
    const struct live_walk *walk = ctx;
    if (is_visible(walk->store, key)) {
        walk->each(walk->ctx, key);
    }
}

static void each_beneath(void *ctx, struct key *key)
{
    const struct live_walk *walk = ctx;
    if (!is_hidden(walk->store, key)) {
        each_live(ctx, key);
    }
}

static void each_between(void *ctx, struct key *key)
{
    const struct live_walk *walk = ctx;
    const uint64_t cursor = table_cursor(keyspace_hash(walk->store, key_name(key)));
    if (cursor >= walk->from && cursor < walk->to) {
        each_live(ctx, key);
    }
}

/* One scan step in the base store's table, plus the overlay's own keys in the same cursor range. */
static uint64_t scan_both(struct live_walk *walk, const struct table *beneath, uint64_t cursor)
{
    const uint64_t next = table_scan(beneath, cursor, each_beneath, walk);
    const struct table *own = &walk->store->table;
    walk->from = cursor % TABLE_CURSOR_END;
    walk->to = next != 0 ? next : TABLE_CURSOR_END;
    while (own->n_keys > 0 && walk->from < walk->to) {
        const uint64_t reached = table_scan(own, walk->from, each_between, walk);
        walk->from = reached != 0 ? reached : TABLE_CURSOR_END;
    }
    return next;
}

uint64_t keyspace_scan(const struct store *store, uint64_t cursor, void (*each)(void *ctx, const struct key *key),
                       void *ctx)
{
    struct live_walk walk = {.store = store, .each = each, .ctx = ctx};
    uint64_t n_beneath;
    const struct table *beneath = table_beneath(store, &n_beneath);
    return beneath != NULL ? scan_both(&walk, beneath, cursor) : table_scan(&store->table, cursor, each_live, &walk);
}

struct pick {
    const struct store *store;
    const struct key *key;
};

static void remember_live(void *ctx, const struct key *key)
{
    struct pick *found = ctx;
    found->key = keyspace_is_emptied(found->store, key) ? found->key : key;
}

struct key *keyspace_random(struct store *store, uint64_t random)
{
    uint64_t n_beneath;
    const struct table *beneath = table_beneath(store, &n_beneath);
    if (keyspace_size(store) == 0) {
        return NULL;
    }
    const bool is_beneath = beneath != NULL && random % (store->table.n_keys + n_beneath) < n_beneath;
    /* Random probes nearly always succeed, since most slots are full and most keys are live. */
    for (unsigned i = 0; i < 64; i++) {
        random = random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        struct key *key = table_pick(is_beneath ? beneath : &store->table, random ^ random >> 29);
        if (key != NULL && is_visible(store, key) && !keyspace_is_emptied(store, key) &&
            !(is_beneath && is_hidden(store, key))) {
            return key;
        }
    }
    /* Fall back to the first live key from a random cursor on, wrapping around. */
    struct pick found = {.store = store};
    uint64_t cursor = random >> 16;
    unsigned ends = 0;
    while (found.key == NULL && ends < 2 && pause_after(store, KEYSPACE_WORK_KEY)) {
        cursor = keyspace_scan(store, cursor, remember_live, &found);
        ends += cursor == 0 ? 1 : 0;
    }
    return (struct key *)found.key;
}
