/* Inside store/: the one way to change a key. All consequences of a change happen here: the revision, the digest and
 * the size of the dataset, the key's deadline, old values for a running snapshot, and the call to observers.
 *
 *   mutation_begin  takes the old state of the key out of the sums
 *   the caller      changes the key in place, or puts another block into the table
 *   mutation_end    gives the key its revision and deadline, and adds its new state to the sums
 *
 * Knows nothing of commands. */
#ifndef LOCKSTEP_STORE_KEYSPACE_MUTATION_H
#define LOCKSTEP_STORE_KEYSPACE_MUTATION_H

#include "store/keyspace/keyspace.h"

struct mutation {
    /* public */
    bool has_new_consumer, has_trimmed; /* copied to struct store_change; initially false */
    /* Set this if the key's value does not change for clients: the existing key keeps its revision, so that WATCH and
     * IFREV don't notice, and its fill goes on. Initially false. */
    bool keeps_revision;
    /* private */
    struct store *store;
    uint64_t revision, old_revision;
    const struct key *old; /* NULL: there was no such key */
    uint64_t old_due_ms;   /* the old key's mutation_due_ms, or KEYSPACE_NO_DEADLINE */
    uint32_t old_place;    /* the old key's index in the expiry queue, if it had one */
    bool by_sum;           /* true if mutation_begin_by_sum began the mutation */
    uint64_t sum;
};

/* Begins a mutation that changes or removes `key`, or that creates a key if `key` is NULL. */
void mutation_begin(struct mutation *mutation, struct store *store, const struct key *key);
/* As mutation_begin, for a collection, a chunked string or a new key. Before the end, the caller sets `sum` to the
 * change in the sum over all elements (store/value/tree/sum.h) or chunks, so that they need not all be read. */
void mutation_begin_by_sum(struct mutation *mutation, struct store *store, const struct key *key);
/* Makes the mutation take one more revision. */
void mutation_extend(struct mutation *mutation);
/* Begin a second key, after the first one has ended. It gets the same revision: both changes are one mutation. */
void mutation_join(struct mutation *mutation, const struct key *key);
/* Finish the mutation. `key` is in the table in its new form, in the old block or another one, with space for the
 * deadline if there is one. The old block may be released already. */
void mutation_end(struct mutation *mutation, struct key *key, uint64_t deadline_ms, enum store_event event);
/* Finish a mutation that has removed the key from the table. The caller releases its block afterwards. */
void mutation_end_removed(struct mutation *mutation, enum store_event event);
/* During a flush, remove the mutation's key from the expiry queue. */
void mutation_leave(struct mutation *mutation);
/* Finish a mutation that has emptied a database (all of them for STORE_DATABASES). */
void mutation_end_flushed(struct mutation *mutation, unsigned database);
/* Records that the keys of two databases have been exchanged, as one mutation. */
void mutation_swapped(struct store *store, unsigned a, unsigned b);
/* Records a coming change of settings or prefixes as one mutation, and returns its revision. */
uint64_t mutation_table(struct store *store, enum store_event event);
/* Ensures that later mutations get higher revisions than this one, which is below KEY_REVISION_MAX. */
void mutation_raise(struct store *store, uint64_t revision);
/* Notifies observers that the dataset was replaced by that of another store, revision and sums included. */
void mutation_replaced(struct store *store);

/* Record, as a mutation, that a new client fills the key, or that its fill has `ended`. The key itself is unchanged. */
void mutation_fill(struct store *store, struct iovec name, bool ended);

/* Notify observers of a published message, in order with the changes. `event` gives the kind of channel. */
void mutation_published(struct store *store, enum store_event event, struct iovec channel, struct iovec message);

/* Notify observers that a command or transaction has ended, or that time has advanced. */
void mutation_notify_done(struct store *store);

/* Returns the key's next deadline, which is its own or a field's, or KEYSPACE_NO_DEADLINE if it has none. */
uint64_t mutation_due_ms(const struct key *key);
/* Update the store's sizes and counters when a key of the selected database is added (`by` 1) or removed (-1). */
void mutation_count(struct store *store, const struct key *key, uint64_t by);
/* Returns what a key counts in store_memory. */
uint64_t mutation_logical_bytes(const struct key *key);

#endif
