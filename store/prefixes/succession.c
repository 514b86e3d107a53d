#include "store/succession.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/arg.h"
#include "store/keyspace/key.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/prefixes.h"
#include "store/prefixes/conversion/marker.h"
#include "store/slots.h"

#define LIFT (UINT64_C(1) << 32)
#define KEPT (UINT64_C(1) << 46)               /* revisions reserved for later: the clock counts only until 2070 */
#define CLOCK_BEGIN_MS UINT64_C(1577836800000) /* 2020 */
#define REVISIONS_PER_MS 128u
#define SKEW_MS 1000u /* allowed clock skew between the host that has made a group and its leader */
/* The setting that records when the revision was last lifted. The store's time is not used for this, since a wrong
 * clock on a tool's host must not expire keys. */
#define LIFTED_SETTING "lifted-ms"

static bool follows_first_shard(const struct store *store)
{
    return store_is_sharded(store) && store_shard(store) != 0 && store->prefixes.n > 0;
}

/* Adds or replaces a row. In a secondary shard the row keeps the first shard's revision: with the shard's own revision,
 * all later tables could seem outdated. */
static bool put(struct store *store, struct store_prefix row)
{
    struct store_prefix known;
    if (!prefix_is_valid(&row) ||
        (store->prefixes.n == STORE_PREFIXES_MAX && !prefixes_find(&store->prefixes, row.prefix, &known))) {
        return false;
    }
    const uint64_t revision = mutation_table(store, STORE_EVENT_PREFIXES);
    row.revision = follows_first_shard(store) ? store->prefixes.oldest : revision;
    prefixes_put(&store->prefixes, &row);
    return true;
}

bool store_succession_away(struct store *store, struct iovec prefix, struct iovec group)
{
    return put(store, (struct store_prefix){.prefix = prefix, .state = STORE_PREFIX_AWAY, .group = group});
}

bool store_succession_open(struct store *store, struct iovec prefix)
{
    return put(store, (struct store_prefix){.prefix = prefix, .state = STORE_PREFIX_OPEN});
}

bool store_succession_freeze(struct store *store)
{
    char prefix[STORE_PREFIX_BYTES_MAX] = ""; /* a row can't be replaced by one that borrows from it */
    struct store_prefix held = {.prefix = {prefix, 0},
                                .state = STORE_PREFIX_FROZEN,
                                .until_ms = STORE_PREFIX_NO_TIMEOUT},
                        row;
    if (!follows_first_shard(store) || store->merge != NULL) { /* a merge group gives no prefix away */
        return true;
    }
    bool ok = prefixes_find(&store->prefixes, held.prefix, &row) || put(store, held);
    for (unsigned i = 0; ok && prefixes_at(&store->prefixes, i, &row); i++) {
        if (row.state == STORE_PREFIX_OPEN) {
            memcpy(prefix, row.prefix.iov_base, row.prefix.iov_len);
            held.prefix.iov_len = row.prefix.iov_len;
            ok = put(store, held);
        }
    }
    return ok;
}

struct search {
    const struct store *store;
    const struct key *found;
};

/* Finds a key of another group's prefix. A complete copy is spared: the giving group may have dropped its own keys. */
static void search_key(void *ctx, struct key *key)
{
    struct search *search = ctx;
    struct store_prefix row;
    if (search->found == NULL && prefixes_of_key(&search->store->prefixes, key_name(key), &row) &&
        row.state == STORE_PREFIX_AWAY && !marker_is_complete(search->store, key_name(key))) {
        search->found = key;
    }
}

/* Deletes and counts the keys that search_key finds. Includes hidden keys: during a recovery, all keys are hidden. */
static uint64_t drop_in_database(struct store *store)
{
    uint64_t cursor = 0, n = 0;
    for (;;) {
        struct search search = {.store = store};
        const uint64_t next = table_scan(database_table(store, store->selected), cursor, search_key, &search);
        if (search.found != NULL) { /* there may be more of them at this cursor */
            keyspace_delete(store, keyspace_find_any(store, key_name(search.found)), STORE_EVENT_DEL);
            n++;
        } else if (next == 0) {
            return n;
        } else {
            cursor = next;
        }
    }
}

uint64_t store_succession_drop(struct store *store)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < store->n_databases; i++) {
        database_select(store, i);
        n += !database_is_internal(i) && database_table(store, i)->n_keys > 0 ? drop_in_database(store) : 0;
    }
    database_select(store, 0);
    return n;
}

static uint64_t revision_at(uint64_t time_ms)
{
    const uint64_t elapsed_ms = time_ms > CLOCK_BEGIN_MS ? time_ms - CLOCK_BEGIN_MS : 0;

    return elapsed_ms <= (KEY_REVISION_MAX - KEPT) / REVISIONS_PER_MS ? elapsed_ms * REVISIONS_PER_MS : 0;
}

uint64_t store_succession_revision(uint64_t revision, uint64_t known_ms, uint64_t now_ms)
{
    const uint64_t by_clock = revision_at(now_ms);
    const bool is_enough = by_clock > revision && now_ms >= known_ms && revision <= revision_at(known_ms + SKEW_MS);
    const uint64_t lifted = is_enough || revision > KEY_REVISION_MAX - LIFT ? revision : revision + LIFT;

    return by_clock > lifted ? by_clock : lifted;
}

/* When the revision was last lifted; 0 if never, or at an unknown time. */
static uint64_t lifted_ms_of(const struct store *store)
{
    uint64_t time_ms;

    return store_setting_number(store, LIFTED_SETTING, &time_ms) ? time_ms : 0;
}

/* Records the time of a lift. If the settings are full it is not recorded, and the next lift may add a needless
 * margin. */
static void note_lift(struct store *store, uint64_t time_ms)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, time_ms);
    const struct store_setting lifted = {.name = arg_of(LIFTED_SETTING),
                                         .value = arg_of(text),
                                         .type = STORE_SETTING_NUMBER,
                                         .revision = store->revision};
    settings_remove(&store->settings, lifted.name);
    if (revision_at(time_ms) > 0 && store->settings.bytes + setting_bytes(&lifted) <= STORE_SETTINGS_BYTES_MAX) {
        settings_put(&store->settings, &lifted);
    }
}

void store_succession_raise_revision(struct store *store, uint64_t now_ms)
{
    const uint64_t lifted_ms = lifted_ms_of(store), known_ms = lifted_ms > store->time_ms ? lifted_ms : store->time_ms;

    store->revision = store_succession_revision(store->revision, known_ms, now_ms);
    note_lift(store, now_ms);
}

void store_succession_inherit(struct store *to, const struct store *from)
{
    if (lifted_ms_of(from) > lifted_ms_of(to)) {
        note_lift(to, lifted_ms_of(from));
    }
}
