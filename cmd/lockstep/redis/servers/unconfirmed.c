#include "cmd/lockstep/redis/servers/unconfirmed.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CAPACITY_FIRST 1024u
#define IS_IN UINT64_C(1)

/* Hashes a key. The result is never 0, even without the bit IS_IN. The database is not used as a seed, since short
 * names that differ in the same way as their seeds would collide. */
static uint64_t hash_of(const struct unconfirmed *set, unsigned database, struct iovec name)
{
    const uint64_t both[] = {XXH3_64bits(name.iov_base, name.iov_len),
                             database ^ set->swapped[database % STORE_DATABASES]};
    return XXH3_64bits(both, sizeof both) | 2 | IS_IN;
}

/* Returns the table cell that holds the hash, or the free cell where it belongs. */
static uint64_t *find(const struct unconfirmed *set, uint64_t hash)
{
    size_t place = (hash >> 2) & (set->capacity - 1);
    while (set->table[place] != 0 && (set->table[place] | IS_IN) != hash) {
        place = (place + 1) & (set->capacity - 1);
    }
    return &set->table[place];
}

/* Drops the names that were removed. */
static bool rebuild(struct unconfirmed *set)
{
    struct unconfirmed fresh = {.n = set->n, .used = set->n, .capacity = CAPACITY_FIRST};
    while (fresh.capacity < 2 * set->n) {
        fresh.capacity *= 2;
    }
    fresh.table = calloc(fresh.capacity, sizeof *fresh.table);
    if (fresh.table == NULL) {
        return false;
    }
    for (size_t i = 0; i < set->capacity; i++) {
        if ((set->table[i] & IS_IN) != 0) {
            *find(&fresh, set->table[i]) = set->table[i];
        }
    }
    free(set->table);
    memcpy(fresh.swapped, set->swapped, sizeof fresh.swapped);
    *set = fresh;
    return true;
}

bool unconfirmed_add(struct unconfirmed *set, unsigned database, struct iovec name)
{
    if (set->used >= set->capacity / 4 * 3 && !rebuild(set)) {
        return false;
    }
    const uint64_t hash = hash_of(set, database, name);
    uint64_t *place = find(set, hash);
    set->used += *place == 0;
    set->n += *place != hash;
    *place = hash;
    return true;
}

void unconfirmed_remove(struct unconfirmed *set, unsigned database, struct iovec name)
{
    if (set->n > 0) {
        uint64_t *place = find(set, hash_of(set, database, name));
        set->n -= *place & IS_IN;
        *place &= ~IS_IN;
    }
}

bool unconfirmed_has(const struct unconfirmed *set, unsigned database, struct iovec name)
{
    return set->n > 0 && (*find(set, hash_of(set, database, name)) & IS_IN) != 0;
}

void unconfirmed_swap(struct unconfirmed *set, unsigned a, unsigned b)
{
    const unsigned of_a = a ^ set->swapped[a], of_b = b ^ set->swapped[b];
    set->swapped[a] = (uint8_t)(a ^ of_b);
    set->swapped[b] = (uint8_t)(b ^ of_a);
}

void unconfirmed_fini(struct unconfirmed *set)
{
    free(set->table);
}
