/* Inside store/merge/: a set of names, each in a numbered group, that keeps their insertion order. Owns copies of the
 * names. Ends the process when memory is exhausted. */
#ifndef LOCKSTEP_STORE_MERGE_NAME_SET_H
#define LOCKSTEP_STORE_MERGE_NAME_SET_H

#include "store/merge/buffer.h"

struct name {
    /* public: 0 at first */
    uint32_t next, last;
    bool is_marked;
    /* public, read only */
    uint32_t group;
    /* private */
    uint32_t slot;
    uint64_t hash;
    size_t at, len;
};

/* A zeroed struct is empty. */
struct name_set {
    /* public */
    struct name *at;
    uint32_t n;
    uint64_t seed; /* clients must not know it */
    /* private */
    uint32_t *slots; /* an index plus 1; 0: free */
    uint32_t n_slots;
    struct buffer bytes;
};

void name_set_fini(struct name_set *names);
/* Empties the set, but keeps a moderate amount of its memory. */
void name_set_clear(struct name_set *names);
/* Adds the name if it is new, and returns its index. A new name gets the index that `n` had before the call. */
uint32_t name_set_add(struct name_set *names, uint32_t group, struct iovec name);
bool name_set_has(const struct name_set *names, uint32_t group, struct iovec name);
/* Returns name `i`, which is borrowed until the next change. */
struct iovec name_set_at(const struct name_set *names, uint32_t i);
/* Returns the memory of the names, including the set's overhead for each. */
size_t name_set_bytes(const struct name_set *names);

#endif
