/* Inside store/: how a changed value gets into its key's block. */
#ifndef LOCKSTEP_STORE_KEYSPACE_PUT_H
#define LOCKSTEP_STORE_KEYSPACE_PUT_H

#include "store/keyspace/mutation.h"

struct large;

/* Call mutation_begin, or mutation_begin_by_sum, for a live key or a new one (NULL). Returns `key`. */
struct key *put_begin(struct mutation *mutation, struct store *store, struct iovec name, struct key *key, bool by_sum);
/* Takes the tree from the block of `key`, whose mutation has begun. Returns NULL if there is none. */
struct large *put_take_large(const struct mutation *mutation, struct key *key);

struct put_value {
    enum keyspace_type type;
    bool timed;           /* elements have deadlines */
    bool large;           /* the bytes are a pointer to a `struct large`, whose ownership the key takes */
    uint64_t deadline_ms; /* used only by put_new */
    const struct iovec *pieces;
    unsigned n; /* the number of pieces: 1 or 2 */
};
/* Ends the mutation with a new value for the key, which keeps its deadline. */
void put_value(struct mutation *mutation, struct iovec name, struct key *key, const struct put_value *value,
               enum store_event event);
/* Gives `name` a new value and deadline, whatever it held before, as a mutation of its own. */
void put_new(struct store *store, struct iovec name, const struct put_value *value, enum store_event event);
/* As keyspace_set_string, without looking for the key again. Returns false, and changes nothing, if `key` is NULL or
 * dead, or its block has another size. */
bool put_in_place(struct store *store, struct key *key, struct iovec value, uint64_t deadline_ms,
                  enum store_event event);
/* Ends the mutation by deleting the key. */
void put_nothing(struct mutation *mutation, struct key *key, enum store_event event);

#endif
