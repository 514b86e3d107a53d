/* Inside store/: a hash map from 32 bits to numbers, for indexes that are made of a value's elements. A hash may have
 * several numbers. The map is a tree by the bits of the hash. Its nodes are shared with copies and snapshots, as those
 * of the elements are (node.h): whoever copies the struct adds an owner to the root.
 *
 * Hashes must be such that clients can't choose many equal ones. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_MAP_H
#define LOCKSTEP_STORE_VALUE_TREE_MAP_H

#include "store/value/tree/node.h"

struct map {
    struct child root; /* its node is NULL if the map is empty */
    uint64_t count;    /* how many numbers the map holds */
};

/* Adds a number, which must not be 0, under this hash. */
void map_add(struct nodes *nodes, struct map *map, uint32_t hash, uint32_t number);
/* Removes a number of this hash. Returns false if the map does not have it. */
bool map_remove(struct nodes *nodes, struct map *map, uint32_t hash, uint32_t number);

/* Iterates over the numbers of one hash, in any order. Valid until the map changes. */
struct map_search {
    /* private */
    const uint64_t *slots;
    uint32_t n_slots, at, hash;
};
void map_search_begin(struct map_search *search, const struct map *map, uint32_t hash);
/* Returns the next number, or 0 if there are no more. */
uint32_t map_search_next(struct map_search *search);
/* Prefetch for a search in two stages: first the path to the hash's page, and a little later the page. */
void map_prefetch_path(const struct map *map, uint32_t hash);
void map_prefetch(const struct map *map, uint32_t hash);

#endif
