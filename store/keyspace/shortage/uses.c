#include "store/keyspace/shortage/uses.h"

#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/shortage/curve.h"
#include "store/keyspace/shortage/recency.h"
#include "store/search.h"

/* The clock follows the traffic, so the policy works alike at any request rate. It ticks when 1/USED_PART of all keys
 * or of the evictable ones have been used, or 1/EVICTED_PART of the latter have been evicted. */
#define USED_PART 64u
#define EVICTED_PART 64u
/* A burst says little about the future, so only one use in each period of so many ticks is sure to count. */
#define BURST_TICKS 4u
/* A key loses half of its reuses for each so many ticks without a use. */
#define HALF_LIFE_TICKS 256u
/* The scale of OBJECT FREQ and of reports is Redis's: a new key has COUNT_NEW, and large counts grow ever slower. */
#define COUNT_NEW 5u
#define COUNT_MAX 255u
#define LOG_FACTOR 10u

/* The table is outside of maxmemory, so with very small keys it has fewer records: it grows only up to 1/RECENCY_PART
 * of the data. */
#define RECENCY_PART 8u
#define RECENCY_BYTES_MIN ((uint64_t)512 * 1024)

#define REPORT_USES_MAX 4096u
/* A report is urgent after a tick's worth of evictions, within these bounds. */
#define REPORT_EVICTIONS_MIN 16u
#define REPORT_EVICTIONS_MAX 256u

#define GOLDEN_RATIO UINT64_C(0x9e3779b97f4a7c15)

struct uses {
    bool counts_reuses;
    struct recency recency;
    struct score_tuner tuner;
    uint64_t random;
    uint64_t uses_left, volatile_uses_left, evictions; /* these count within the current tick */
    struct {
        uint64_t offered, evictions; /* counted since the last report was taken */
        bool is_urgent;
        uint64_t words[REPORT_USES_MAX]; /* each is a key's hash, with LFU's count as its lowest byte */
    } report;
    struct curve curve;
    uint64_t protected_hits, protected_misses; /* the part of store_stats that the curve leaves out */
};

struct uses *uses_new(const struct store *store, bool counts_reuses)
{
    struct uses *u = calloc(1, sizeof *u);
    if (u == NULL || !recency_init(&u->recency)) {
        free(u);
        return NULL;
    }
    u->counts_reuses = counts_reuses;
    score_tuner_init(&u->tuner);
    curve_forget_keys(&u->curve);
    curve_forget_reads(&u->curve, &store->local.stats);
    return u;
}

void uses_free(struct uses *u)
{
    if (u != NULL) {
        recency_fini(&u->recency);
        free(u);
    }
}

bool uses_counts_reuses(const struct uses *u)
{
    return u->counts_reuses;
}

/* --- Records ------------------------------------------------------------------------------------------------------ */

static uint64_t random_below(struct uses *u, uint64_t bound)
{
    u->random = u->random * GOLDEN_RATIO + 1;
    return (u->random >> 32) * bound >> 32;
}

/* Keys of protected and internal databases are not tracked. */
static bool is_tracked(const struct store *store, unsigned database)
{
    return ((STORE_ALL_DATABASES & ~store->local.rules.protected_databases) >> database & 1) != 0;
}

/* The numbers of keys and of evictable keys in the tracked databases. */
static struct store_database tracked(const struct store *store)
{
    struct store_database sum = {0}, part;

    if (store->local.rules.protected_databases == 0) {
        sum.keys = store_keys(store);
        sum.evictable_keys = store_policy_is_volatile(store->local.policy) ? store_keys_with_deadline(store) : sum.keys;
    }
    for (unsigned i = 0; store->local.rules.protected_databases != 0 && i < STORE_DATABASES; i++) {
        if (is_tracked(store, i)) {
            store_database(store, i, &part);
            sum.keys += part.keys;
            sum.evictable_keys += part.evictable_keys;
        }
    }
    return sum;
}

/* The memory of the keys that the curve is about. */
static uint64_t tracked_bytes(const struct store *store)
{
    return store->local.rules.protected_databases == 0 ? store_memory(store) : store_unprotected_bytes(store);
}

/* A tick sweeps a part of the table, which must not dominate if very few keys are evictable. */
static uint64_t tick_events_min(const struct uses *u)
{
    return u->recency.n_buckets / 4096;
}

static struct curve_moment moment_of(const struct store *store)
{
    return (struct curve_moment){store->local.uses->recency.tick, store->time_ms, tracked_bytes(store)};
}

__attribute__((noinline)) static void tick(struct store *store)
{
    struct uses *u = store->local.uses;
    const struct store_database counts = tracked(store);
    const uint64_t n_keys = counts.keys;

    u->uses_left = n_keys / USED_PART;
    u->volatile_uses_left = counts.evictable_keys / USED_PART + tick_events_min(u) + 1;
    u->evictions = 0;
    const uint64_t resident = keyspace_resident_bytes(store, store_charged_memory(store));
    recency_tick(&u->recency, n_keys, max_u64(resident / RECENCY_PART, RECENCY_BYTES_MIN));
    if (curve_is_stale(&u->curve)) {
        curve_rank(&u->curve, &u->tuner.weights, moment_of(store), counts.evictable_keys < n_keys);
    }
}

static unsigned decayed_reuses(const struct uses *u, const struct recency_record *record)
{
    return (unsigned)((uint64_t)record->reuses >> recency_read(&u->recency, record).age / HALF_LIFE_TICKS);
}

/* The reuses of a key that is used now. */
static unsigned next_reuses(struct uses *u, const struct recency_record *record)
{
    const unsigned reuses = decayed_reuses(u, record);
    if (reuses < SCORE_REUSES_MAX && recency_read(&u->recency, record).age > u->recency.tick % BURST_TICKS) {
        return reuses + 1;
    }
    return reuses + (reuses < COUNT_MAX - COUNT_NEW && random_below(u, (uint64_t)(reuses + 1) * LOG_FACTOR) == 0);
}

/* Record a use. `record` is the key's, or NULL. Returns false if nothing has changed, as for most uses of a hot key. */
static inline bool update(struct store *store, uint64_t hash, struct recency_record *record, unsigned reuses)
{
    struct uses *u = store->local.uses;
    if (record == NULL) {
        record = recency_add(&u->recency, hash);
    } else if (recency_read(&u->recency, record).age == 0 && record->reuses == reuses) {
        return false;
    } else if (u->counts_reuses) {
        score_tuner_note_reuse(&u->tuner, recency_read(&u->recency, record));
    }
    record->tick = u->recency.tick & SCORE_AGE_MAX;
    record->reuses = reuses & 0xffu;
    if (u->uses_left-- == 0) {
        tick(store);
    }
    return true;
}

uint32_t uses_score(const struct uses *u, uint64_t hash)
{
    const struct recency_record *record = recency_find(&u->recency, hash);
    return record != NULL ? score_of(&u->tuner.weights, recency_read(&u->recency, record)) : SCORE_MAX;
}

void uses_prefetch(const struct uses *u, uint64_t hash)
{
    __builtin_prefetch(recency_bucket(&u->recency, hash));
}

bool keyspace_frequency(const struct store *store, const struct key *key, unsigned *frequency)
{
    const struct uses *u = store->local.uses;
    if (u == NULL || !u->counts_reuses) {
        return false;
    }
    const struct recency_record *record = recency_find(&u->recency, keyspace_hash(store, key_name(key)));
    *frequency = record != NULL ? COUNT_NEW + decayed_reuses(u, record) : 0;
    return true;
}

/* --- Reports ------------------------------------------------------------------------------------------------------ */

/* Reservoir sampling: if there are more uses than a report holds, all have the same chance. */
static void offer(struct uses *u, uint64_t use)
{
    const uint64_t n = u->report.offered++;
    const uint64_t at = n < REPORT_USES_MAX ? n : random_below(u, n + 1);
    if (at < REPORT_USES_MAX) {
        u->report.words[at] = use;
    }
}

bool store_uses_are_urgent(const struct store *store)
{
    return store->local.uses != NULL && store->local.uses->report.is_urgent;
}

struct iovec store_take_uses(struct store *store)
{
    struct uses *u = store->local.uses;
    if (u == NULL) {
        return (struct iovec){0};
    }
    const size_t n = u->report.offered < REPORT_USES_MAX ? (size_t)u->report.offered : REPORT_USES_MAX;
    u->report.offered = u->report.evictions = 0;
    u->report.is_urgent = false;
    return (struct iovec){.iov_base = u->report.words, .iov_len = n * sizeof *u->report.words};
}

/* The sender's count includes what was reported to the sender, so the larger count stands for the sum. */
static inline void add_reported(struct store *store, uint64_t use)
{
    struct uses *u = store->local.uses;
    struct recency_record *record = recency_find(&u->recency, use);
    unsigned reuses = 0;
    if (u->counts_reuses) {
        const unsigned count = use & 0xffu, own = record != NULL ? decayed_reuses(u, record) : 0;
        reuses = count > COUNT_NEW + own ? count - COUNT_NEW : own;
    }
    if (update(store, use, record, reuses) && curve_samples(&u->curve, use)) {
        curve_touch(&u->curve, use, u->recency.tick, reuses);
    }
}

void store_add_uses(struct store *store, struct iovec uses)
{
    uint64_t use;
    for (size_t at = 0; uses.iov_len - at >= sizeof use && store->local.uses != NULL; at += sizeof use) {
        memcpy(&use, (const uint8_t *)uses.iov_base + at, sizeof use);
        add_reported(store, use);
    }
}

void uses_relay(struct store *store, uint64_t use)
{
    add_reported(store, use);
    offer(store->local.uses, use);
}

/* --- Events of this replica --------------------------------------------------------------------------------------- */

__attribute__((noinline)) static void sample_key(struct store *store, uint64_t hash, const struct key *key,
                                                 unsigned reuses)
{
    struct uses *u = store->local.uses;
    const uint64_t deadline_ms = key_deadline_get(key);
    if (deadline_ms == KEYSPACE_NO_DEADLINE && store_policy_is_volatile(store->local.policy)) {
        curve_delete(&u->curve, hash);
    } else {
        curve_put(&u->curve, hash, mutation_logical_bytes(key), deadline_ms);
        curve_touch(&u->curve, hash, u->recency.tick, reuses);
    }
}

__attribute__((noinline)) static void sample_read(struct store *store, uint64_t hash, bool is_hit)
{
    curve_count_read(&store->local.uses->curve, hash, moment_of(store), is_hit);
}

__attribute__((always_inline)) static inline void note(struct store *store, uint64_t hash, const struct key *key,
                                                       bool is_hit)
{
    struct uses *u = store->local.uses;
    struct recency_record *record = recency_find(&u->recency, hash);
    const unsigned reuses = u->counts_reuses && record != NULL ? next_reuses(u, record) : 0;
    const bool has_changed = update(store, hash, record, reuses);

    if (has_changed && key_has_deadline(key) && u->volatile_uses_left-- == 0) {
        tick(store);
    }
    if (has_changed && !store->running.applying) { /* every replica sees the uses in entries */
        offer(u, hash >> 8 << 8 | (u->counts_reuses ? COUNT_NEW + reuses : 0));
    }
    /* A second read within a tick is a hit at any size of interest. A write may have changed the key's size. */
    if ((has_changed || !is_hit) && curve_samples(&u->curve, hash)) {
        if (is_hit) {
            sample_read(store, hash, true);
        }
        sample_key(store, hash, key, reuses);
    }
}

__attribute__((noinline)) static void note_use(struct store *store, const struct key *key)
{
    note(store, keyspace_hash(store, key_name(key)), key, false);
}

void uses_note_in(struct store *store, unsigned database, const struct key *key)
{
    if (store->local.uses != NULL && is_tracked(store, database)) {
        note_use(store, key);
    }
}

void keyspace_note_use(struct store *store, const struct key *key)
{
    uses_note_in(store, store->selected, key);
}

void uses_note_read(struct store *store, uint64_t hash, const struct key *key)
{
    if (database_is_protected(store, store->selected)) {
        ++*(key != NULL ? &store->local.uses->protected_hits : &store->local.uses->protected_misses);
    } else if (key != NULL) {
        note(store, hash, key, true);
    } else if (curve_samples(&store->local.uses->curve, hash)) {
        sample_read(store, hash, false);
    }
}

void uses_note_eviction(struct store *store, uint64_t hash)
{
    struct uses *u = store->local.uses;
    const struct recency_record *record = u->counts_reuses ? recency_find(&u->recency, hash) : NULL;
    const uint64_t n_keys = tracked(store).evictable_keys, unreported = ++u->report.evictions;

    if (record != NULL) {
        score_tuner_note_victim(&u->tuner, recency_read(&u->recency, record), n_keys);
    }
    if (curve_samples(&u->curve, hash)) {
        curve_evict(&u->curve, hash);
    }
    u->report.is_urgent = unreported >= REPORT_EVICTIONS_MAX ||
                          (unreported >= REPORT_EVICTIONS_MIN && unreported > n_keys / EVICTED_PART);
    if (++u->evictions > n_keys / EVICTED_PART + tick_events_min(u)) {
        tick(store);
    }
}

void uses_note_deletion(struct store *store, uint64_t hash)
{
    if (curve_samples(&store->local.uses->curve, hash) && is_tracked(store, store->selected)) {
        curve_delete(&store->local.uses->curve, hash);
    }
}

void uses_note_flush(struct store *store)
{
    curve_forget_keys(&store->local.uses->curve);
}

void uses_note_stats_reset(struct store *store)
{
    store->local.uses->protected_hits = store->local.uses->protected_misses = 0;
    curve_forget_reads(&store->local.uses->curve, &store->local.stats);
}

/* The total bytes that `database-limits` allows for the tracked databases that have keys. */
static uint64_t tracked_bytes_max(const struct store *store)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        if (is_tracked(store, i) && database_table(store, i)->n_keys > 0) {
            sum += store->local.rules.limit_bytes[i] != 0 ? store->local.rules.limit_bytes[i]
                                                          : UINT64_MAX / STORE_DATABASES;
        }
    }
    return sum != 0 ? sum : UINT64_MAX;
}

void store_forecast(struct store *store, uint64_t limit_bytes, uint64_t now_ms, struct store_forecast *forecast)
{
    *forecast = (struct store_forecast){0};
    if (store->local.uses != NULL && limit_bytes > 0) {
        /* Indexes take their share of any limit. */
        const double share = (double)(store_memory(store) + 1) / (double)(store_charged_memory(store) + 1);
        const struct curve_space space = {.limit_bytes = (uint64_t)(share * (double)limit_bytes),
                                          .taken_bytes = store_memory(store) - tracked_bytes(store),
                                          .bytes_max = tracked_bytes_max(store)};
        const struct store_stats reads = {.hits = store->local.stats.hits - store->local.uses->protected_hits,
                                          .misses = store->local.stats.misses - store->local.uses->protected_misses};
        curve_decay(&store->local.uses->curve, &reads, now_ms);
        curve_forecast(&store->local.uses->curve, &reads, space, forecast);
    }
}
