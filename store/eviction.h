/* Which keys may go when memory is short. The store only proposes victims: the owner puts STORE_EVICT_COMMAND into the
 * log, and every replica removes the key, unless it has changed meanwhile.
 *
 *   lockstep.evict KEY REVISION
 *
 * How recently and how often keys are used is knowledge of this process, not content. Called from the store's thread.
 */
#ifndef LOCKSTEP_STORE_EVICTION_H
#define LOCKSTEP_STORE_EVICTION_H

#include "store/store.h"

#define STORE_EVICT_COMMAND "lockstep.evict"

/* Redis's maxmemory-policy. "Volatile" keys have a deadline. */
enum store_policy {
    STORE_NOEVICTION,
    STORE_VOLATILE_LRU, /* the key that was not used for longest */
    STORE_VOLATILE_LFU, /* the same, but keys that were used often stay longer */
    STORE_VOLATILE_RANDOM,
    STORE_VOLATILE_TTL, /* the key that expires first */
    STORE_ALLKEYS_LRU,
    STORE_ALLKEYS_LFU,
    STORE_ALLKEYS_RANDOM
};
/* Their names, in the same order. */
#define STORE_POLICY_WORDS                                                                                             \
    "noeviction, volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random"

static inline bool store_policy_is_volatile(enum store_policy policy)
{
    return policy >= STORE_VOLATILE_LRU && policy <= STORE_VOLATILE_TTL;
}

/* LRU and LFU need 8 to 16 bytes of memory for each key from then on. Without them the policy is as if random. */
void store_set_policy(struct store *store, enum store_policy policy);

/* Replicas report to each other which keys they have read. A *use* is a word of 64 bits that any store of the
 * cluster understands. Gives a sample of at most 4096 uses since the last call, borrowed until the next read. */
struct iovec store_take_uses(struct store *store);
/* True if so many keys were evicted since then that the next report should not wait. */
bool store_uses_are_urgent(const struct store *store);
/* Allowed at any time. Any bytes will do; a rest of less than a word is ignored. */
void store_add_uses(struct store *store, struct iovec uses);

struct store_victim {
    struct iovec name; /* borrowed until the store changes */
    unsigned database;
    uint64_t revision;
    uint64_t bytes;     /* what its end takes from store_memory */
    unsigned looked_at; /* so many keys were compared; also if none was found */
};
/* Choose a key to be evicted. `again`: the victims chosen before may still be there, and are not meant. False: the
 * policy allows none, or thousands of others stand between those that it allows. */
bool store_choose_victim(struct store *store, bool again, struct store_victim *victim);

#endif
