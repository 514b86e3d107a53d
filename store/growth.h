/* How much writes may add to the content, known before they are applied. A leader asks before it puts a write into the
 * log: every replica has to apply what is committed, and a replica without memory for that can only stop. Knows the
 * keys of the store, and remembers how large the writes in the log may make values, since later ones may copy or extend
 * them. Loop thread. */
#ifndef LOCKSTEP_STORE_GROWTH_H
#define LOCKSTEP_STORE_GROWTH_H

#include "store/store.h"

struct store_growth;

/* Borrows the store. NULL: out of memory. */
struct store_growth *store_growth_new(const struct store *store);
void store_growth_free(struct store_growth *growth);

/* An upper bound of what the write `request` adds to store_memory, after the writes that were asked about before.
 * `entry` numbers the log entry that the request goes to; later entries have greater numbers, from 1. With indexes, an
 * estimate of the new postings is added. */
uint64_t store_growth_bound(struct store_growth *growth, const struct store_request *request, uint64_t entry);
/* True if the last bound is *rough*: a worst case that may be far above what the write adds. A trial can measure such a
 * write instead (store_trial_measure). */
bool store_growth_is_rough(const struct store_growth *growth);
/* The last request will be measured, so no memory is reserved for it: later writes must not count on any. */
void store_growth_measured(struct store_growth *growth);
/* The bound if any key may have any value by then, as after a script. Remembers nothing of the request. */
uint64_t store_growth_worst(struct store_growth *growth, const struct store_request *request, uint64_t entry);
/* The request that was asked about last does not go into the log: forget it. */
void store_growth_refused(struct store_growth *growth);
/* The entries up to this number are applied, or never will be. */
void store_growth_settled(struct store_growth *growth, uint64_t entry);
/* Is there a write, not settled yet, whose bound leaves out the memory that a value has already? If an earlier write
 * deletes that value, the write needs the memory again. So nobody else may have it meanwhile. */
bool store_growth_relies(const struct store_growth *growth);

/* Memory that a command may use while it runs, beyond its bound. Nodes keep that much free for large requests. */
#define STORE_GROWTH_WORKING_BYTES ((uint64_t)16 * 1024 * 1024)

/* For speed, a plain command need not be asked about: one without a function `growth` in its row, whose record has at
 * most STORE_GROWTH_PLAIN_BYTES. It adds at most the size of its record and STORE_GROWTH_PLAIN_MORE. That does not hold
 * for a store that merges (store/merge.h), or that has indexes: there no command is plain. */
#define STORE_GROWTH_PLAIN_BYTES 1024u
#define STORE_GROWTH_PLAIN_MORE 64u

#endif
