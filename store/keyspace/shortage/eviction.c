/* Chooses keys to evict by random sampling, as Redis does. Locks are never evicted. */
#include "store/eviction.h"

#include <stdlib.h>

#include "store/database_rules.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/shortage/score.h"
#include "store/merge/hooks.h"
#include "store/merge_eviction.h"
#include "store/prefixes/conversion/marker.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"

/* SAMPLES is the number of keys that volatile-ttl compares. No policy probes more than TRIES slots to find keys. */
#define SAMPLES 16u
#define TRIES 256u
/* LRU and LFU sample batches of keys until a score reaches store->local.victim_bar. The bar falls by 1/BAR_PART with
 * each batch and rises with each victim, so it settles where a victim takes BATCHES_MEAN batches. Unlike the best of a
 * fixed number, this rarely takes a valuable key because a sample was unlucky. */
#define BATCH 4u
#define BATCHES_MEAN 3u
#define BATCHES_MAX 16u
#define BAR_PART 64u
/* The number of keys to scan sequentially if sampling finds none that may be evicted. */
#define SCANNED 4096u
/* The table that marks chosen victims has MARKS_PER_VICTIM places for each that is not removed yet, within these
 * bounds. A victim whose mark is overwritten may be chosen again, in vain. */
#define MARKS_PER_VICTIM 16u
#define MARKS_MIN ((size_t)32 * 1024)
#define MARKS_MAX ((size_t)256 * 1024)

void store_set_policy(struct store *store, enum store_policy policy)
{
    const bool is_lru = policy == STORE_VOLATILE_LRU || policy == STORE_ALLKEYS_LRU;
    const bool is_lfu = policy == STORE_VOLATILE_LFU || policy == STORE_ALLKEYS_LFU;

    store->local.policy = policy;
    if (store->local.uses == NULL || !(uses_counts_reuses(store->local.uses) ? is_lfu : is_lru)) {
        uses_free(store->local.uses);
        store->local.uses = is_lru || is_lfu ? uses_new(store, is_lfu) : NULL;
        store->local.victim_bar = SCORE_MAX;
    }
}

/* Returns the mark that identifies a key as a recently chosen victim. It uses the key's revision, which is unique. */
static uint64_t mark_of(const struct store *store, uint64_t revision)
{
    return revision << 16 | store->local.chosen_round;
}

static bool is_chosen(const struct store *store, const struct key *key)
{
    const uint64_t revision = key_revision_get(key);
    return store->local.chosen != NULL &&
           store->local.chosen[revision & (store->local.n_chosen - 1)] == mark_of(store, revision);
}

/* Each mark is copied to both places that its key may have in the larger table. */
static void grow_marks(struct store *store)
{
    const size_t before = store->local.n_chosen, n = before > 0 ? 2 * before : MARKS_MIN;
    uint64_t *marks = calloc(n, sizeof *marks);

    if (marks == NULL) {
        return;
    }
    for (size_t i = 0; before > 0 && i < n; i++) {
        marks[i] = store->local.chosen[i & (before - 1)];
    }
    free(store->local.chosen);
    store->local.chosen = marks;
    store->local.n_chosen = n;
}

static void mark_chosen(struct store *store, uint64_t revision, uint64_t n_pending)
{
    if (n_pending * MARKS_PER_VICTIM >= store->local.n_chosen && store->local.n_chosen < MARKS_MAX) {
        grow_marks(store);
    }
    if (store->local.chosen != NULL) {
        store->local.chosen[revision & (store->local.n_chosen - 1)] = mark_of(store, revision);
    }
}

/* A hash without a deadline is in the expiry queue if a field has one. Volatile policies must not evict it. */
static const struct key *if_volatile(const struct key *key)
{
    return key_deadline_get(key) != KEYSPACE_NO_DEADLINE ? key : NULL;
}

static const struct key *pick(struct store *store, unsigned database)
{
    const struct deadlines *deadlines = database_deadlines(store, database);
    const uint64_t random = keyspace_victim_random(store);
    if (!store_policy_is_volatile(store->local.policy)) {
        const struct table *table = database_table(store, database);
        return table->n_keys > 0 ? table_pick(table, random) : NULL;
    }
    return deadlines->n > 0 ? if_volatile(deadlines_at(deadlines, (uint32_t)(random % deadlines->n))) : NULL;
}

/* The hash that merit_of needs. */
static uint64_t hash_of(const struct store *store, const struct key *key)
{
    return key != NULL && store->local.uses != NULL ? keyspace_hash(store, key_name(key)) : 0;
}

/* How good a victim the key is: greater is better. */
static uint64_t merit_of(const struct store *store, const struct key *key, uint64_t hash)
{
    if (store->local.uses != NULL) {
        return uses_score(store->local.uses, hash);
    }
    return store->local.policy == STORE_VOLATILE_TTL ? UINT64_MAX - key_deadline_get(key) : 0;
}

/* Ledgers and locks are never evicted, nor are hidden keys, or those of slots that are locked or not open. */
static bool stays(const struct store *store, const struct key *key)
{
    return key_type(key) == KEYSPACE_LEDGER || keyspace_is_lock(key) || marker_hides(store, key) ||
           (store->slots != NULL && !slots_is_usable(store->slots, slots_key_slot(store->slots, key_name(key))));
}

/* The best victim so far. */
struct choice {
    struct store *store;
    struct store_victim *victim;
    unsigned databases;  /* a bit mask of the databases that may lose a key and have candidates */
    uint64_t candidates; /* the number of candidates in these databases */
    const struct key *best;
    uint64_t merit;
    unsigned database; /* the database of the next key */
    unsigned found, looked_at;
    unsigned wanted; /* the number of keys to find */
};

static uint64_t candidates_in(const struct store *store, unsigned database)
{
    return store_policy_is_volatile(store->local.policy) ? database_deadlines(store, database)->n
                                                         : database_table(store, database)->n_keys;
}

static void find_databases(struct choice *choice, unsigned allowed)
{
    const struct store *store = choice->store;
    for (unsigned i = 0; i < store->n_databases && i < STORE_DATABASES; i++) {
        const uint64_t n = (allowed >> i & 1) != 0 && !database_is_protected(store, i) ? candidates_in(store, i) : 0;
        choice->databases |= n > 0 ? 1u << i : 0;
        choice->candidates += n;
    }
}

/* Chooses a database, weighted by its number of keys, so that all keys are equally likely. */
static unsigned choose_database(const struct choice *choice)
{
    struct store *store = choice->store;
    uint64_t left = store->others.n_keys > 0 ? keyspace_victim_random(store) % choice->candidates : 0;
    for (unsigned rest = choice->databases;; rest &= rest - 1) {
        const unsigned database = (unsigned)__builtin_ctz(rest);
        if ((rest & (rest - 1)) == 0 || left < candidates_in(store, database)) {
            return database;
        }
        left -= candidates_in(store, database);
    }
}

static inline void consider_hashed(struct choice *choice, const struct key *key, uint64_t hash)
{
    struct store *store = choice->store;
    choice->looked_at++;
    if (key == NULL) {
        return;
    }
    const uint64_t merit = merit_of(store, key, hash);
    const bool is_better = choice->best == NULL || merit > choice->merit;
    if (is_better && (stays(store, key) || is_chosen(store, key))) {
        return;
    }
    choice->found++;
    if (is_better) {
        choice->best = key;
        choice->merit = merit;
        choice->victim->database = choice->database;
    }
}

static void consider(struct choice *choice, const struct key *key)
{
    consider_hashed(choice, key, hash_of(choice->store, key));
}

static void consider_cb(void *ctx, struct key *key)
{
    consider(ctx, key);
}

/* Some keys lead the queue though others are better victims: those that are never evicted, and hashes with a field that
 * expires before they do. Many of them can hide the best ones from a search, so samples are taken as well. */
static bool suits_cb(void *ctx, const struct key *key)
{
    struct choice *choice = ctx;
    const unsigned found = choice->found;
    consider(choice, if_volatile(key));
    if (stays(choice->store, key) || mutation_due_ms(key) != key_deadline_get(key)) {
        choice->found = found;
        choice->wanted = SAMPLES;
        return false;
    }
    return !is_chosen(choice->store, key);
}

/* Consider keys that expire soon. */
static void search(struct choice *choice)
{
    struct store *store = choice->store;
    for (unsigned rest = choice->databases; rest != 0; rest &= rest - 1) {
        choice->database = (unsigned)__builtin_ctz(rest);
        deadlines_search(database_deadlines(store, choice->database), keyspace_victim_random(store), suits_cb, choice);
    }
}

/* Consider a batch of keys at random. This takes three passes, so that their cache misses overlap. */
static void sample(struct choice *choice)
{
    struct store *store = choice->store;
    const struct key *keys[BATCH];
    unsigned databases[BATCH];
    uint64_t hashes[BATCH] = {0};
    for (unsigned i = 0; i < BATCH; i++) {
        databases[i] = choose_database(choice);
        keys[i] = pick(store, databases[i]);
        __builtin_prefetch(keys[i]);
    }
    for (unsigned i = 0; i < BATCH && store->local.uses != NULL; i++) {
        hashes[i] = hash_of(store, keys[i]);
        uses_prefetch(store->local.uses, hashes[i]);
    }
    for (unsigned i = 0; i < BATCH; i++) {
        choice->database = databases[i];
        consider_hashed(choice, keys[i], hashes[i]);
    }
}

static void sample_to_bar(struct choice *choice)
{
    uint32_t bar = choice->store->local.victim_bar;
    for (unsigned i = 0; i < BATCHES_MAX && choice->merit < bar; i++) {
        sample(choice);
        bar -= choice->best != NULL ? bar / BAR_PART : 0;
    }
    bar += bar / BAR_PART * BATCHES_MEAN + 1;
    choice->store->local.victim_bar = bar < SCORE_MAX ? bar : SCORE_MAX;
}

/* The fallback if most keys are ledgers or locks: scan many adjacent keys, from a random cursor on. */
static void scan(struct choice *choice)
{
    struct store *store = choice->store;
    const uint64_t random = keyspace_victim_random(store);
    const unsigned last = choice->looked_at + SCANNED;
    choice->database = choose_database(choice);
    const struct deadlines *deadlines = database_deadlines(store, choice->database);
    const struct table *table = database_table(store, choice->database);
    if (store_policy_is_volatile(store->local.policy)) {
        for (uint32_t i = 0; i < deadlines->n && choice->found == 0 && choice->looked_at < last; i++) {
            consider(choice, if_volatile(deadlines_at(deadlines, (uint32_t)((random + i) % deadlines->n))));
        }
        return;
    }
    uint64_t cursor = random % TABLE_CURSOR_END;
    for (unsigned i = 0; i < SCANNED && table->n_keys > 0 && choice->found == 0 && choice->looked_at < last; i++) {
        cursor = table_scan(table, cursor, consider_cb, choice);
    }
}

/* A key of a merge prefix whose deadline has passed is the best victim: no client sees it. But another region may
 * have extended its life, so a protected database loses it only when STORE_NOEVICTION would. */
static void consider_hidden(struct choice *choice, unsigned allowed)
{
    allowed &=
        store_merge_sheds_hidden(choice->store) ? STORE_ALL_DATABASES : ~choice->store->local.rules.protected_databases;
    for (unsigned i = 0; i < SAMPLES && choice->best == NULL; i++) {
        const struct key *key = merge_pick_hidden(choice->store, choice->victim);
        if (key != NULL && (allowed >> choice->victim->database & 1) != 0 && !is_chosen(choice->store, key)) {
            choice->best = key;
            choice->found = 1;
            choice->looked_at = i + 1;
        }
    }
}

static void consider_visible(struct choice *choice)
{
    if (choice->store->local.policy == STORE_VOLATILE_TTL) {
        search(choice);
    } else if (choice->store->local.uses != NULL) {
        sample_to_bar(choice);
    }
    while (choice->looked_at < TRIES && choice->found < choice->wanted) {
        sample(choice);
    }
    if (choice->found == 0) {
        scan(choice);
    }
}

bool store_choose_victim(struct store *store, uint64_t n_pending, struct store_victim *victim)
{
    return store_choose_victim_in(store, STORE_ALL_DATABASES, n_pending, victim);
}

bool store_choose_victim_in(struct store *store, unsigned databases, uint64_t n_pending, struct store_victim *victim)
{
    struct choice choice = {.store = store, .victim = victim, .wanted = 1};
    if (n_pending == 0) {
        store->local.chosen_round++;
    }
    if (store->merge != NULL && (store->local.policy != STORE_NOEVICTION || store_merge_sheds_hidden(store))) {
        consider_hidden(&choice, databases);
    }
    const bool is_hidden = choice.best != NULL;
    find_databases(&choice, databases);
    if (!is_hidden && store->local.policy != STORE_NOEVICTION && choice.candidates > 0) {
        consider_visible(&choice);
    }
    victim->looked_at = choice.looked_at;
    if (choice.best != NULL) {
        victim->name = is_hidden ? victim->name : key_name(choice.best);
        victim->revision = key_revision_get(choice.best);
        victim->bytes =
            mutation_logical_bytes(choice.best) + (store->merge != NULL ? merge_victim_bytes(store, victim) : 0);
        victim->bytes +=
            store->local.search != NULL && victim->database == 0 ? search_key_bytes(store, victim->name) : 0;
        mark_chosen(store, victim->revision, n_pending);
    }
    return choice.best != NULL;
}

/* All CRDT cells count as evictable, since any of them may belong to a victim. */
uint64_t store_evictable_bytes(const struct store *store)
{
    uint64_t bytes = search_evictable_bytes(store) + database_bytes(store, DATABASE_CELLS);
    for (unsigned i = 0; i < STORE_DATABASES && store->local.policy != STORE_NOEVICTION; i++) {
        if (!database_is_protected(store, i)) {
            bytes += store_policy_is_volatile(store->local.policy) ? database_deadlines(store, i)->volatile_bytes
                                                                   : database_bytes(store, i);
        }
    }
    return bytes;
}
