/* Chooses keys to evict when memory is short. The store only proposes victims: the owner puts STORE_EVICT_COMMAND into
 * the log, and every replica removes the key, unless it has changed meanwhile.
 *
 *   lockstep.evict KEY REVISION
 *
 * How recently and how often keys are used is local to this process, not replicated. Called from the store's thread. */
#ifndef LOCKSTEP_STORE_EVICTION_H
#define LOCKSTEP_STORE_EVICTION_H

#include "store/store.h"

#define STORE_EVICT_COMMAND "lockstep.evict"

/* Redis's maxmemory-policy. "Volatile" keys have a deadline. */
enum store_policy {
    STORE_NOEVICTION,
    STORE_VOLATILE_LRU, /* the least recently used key */
    STORE_VOLATILE_LFU, /* as LRU, but frequently used keys stay longer */
    STORE_VOLATILE_RANDOM,
    STORE_VOLATILE_TTL, /* the key that expires first */
    STORE_ALLKEYS_LRU,
    STORE_ALLKEYS_LFU,
    STORE_ALLKEYS_RANDOM
};
/* The policies' names, in the order of the enum. */
#define STORE_POLICY_NAMES                                                                                             \
    "noeviction, volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random"

static inline bool store_policy_is_volatile(enum store_policy policy)
{
    return policy >= STORE_VOLATILE_LRU && policy <= STORE_VOLATILE_TTL;
}

/* Sets the policy. LRU and LFU need 8 to 16 bytes for each key; without that memory, victims are chosen at random. */
void store_set_policy(struct store *store, enum store_policy policy);

/* Replicas report their reads to each other for LRU and LFU. A *use* is a 64-bit record of one access, valid in any
 * store of the cluster. Returns a sample of at most 4096 uses since the last call, borrowed until the next read. */
struct iovec store_take_uses(struct store *store);
/* True if so many keys were evicted since the last store_take_uses that the next report should be sent now. */
bool store_uses_are_urgent(const struct store *store);
/* Merge another replica's report. May be called at any time, with any bytes; a remainder below 8 bytes is ignored. */
void store_add_uses(struct store *store, struct iovec uses);

struct store_victim {
    struct iovec name; /* borrowed until the store changes */
    unsigned database;
    uint64_t revision;
    uint64_t bytes;     /* by how much its eviction lowers store_memory */
    unsigned looked_at; /* candidates examined; set even if no victim was found */
};
/* Choose a key to evict. If `n_pending` victims of earlier calls are not removed yet, those are skipped. Returns
 * false if the policy allows no key, or if eligible keys are too rare among thousands of others to be found. */
bool store_choose_victim(struct store *store, uint64_t n_pending, struct store_victim *victim);
/* As store_choose_victim, among the databases of a bit mask. Neither picks from a protected one (database_rules.h). */
bool store_choose_victim_in(struct store *store, unsigned databases, uint64_t n_pending, struct store_victim *victim);
/* Returns the most that evictions could take from store_charged_memory under the present policy. */
uint64_t store_evictable_bytes(const struct store *store);

#endif
