/* Bounds how much memory a write may add to the dataset, before it is applied. The leader checks this before it logs a
 * write, since a replica that lacks the memory for a committed entry can only stop. Reads the store's keys, and
 * remembers how large logged but unapplied writes may make values, since later writes may copy or extend them. Loop
 * thread. */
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
/* True if the last bound is *rough*: a worst case that may be far above what the write adds. Speculative execution can
 * measure such a write instead (store_speculation_measure). */
bool store_growth_is_rough(const struct store_growth *growth);
/* The last request will be measured, so no memory is reserved for it: later writes must not count on any. */
void store_growth_measured(struct store_growth *growth);
/* The bound if any key may have any value by then, as after a script. Remembers nothing of the request. */
uint64_t store_growth_worst(struct store_growth *growth, const struct store_request *request, uint64_t entry);
/* Forget the last request passed to store_growth_bound: it will not be logged. */
void store_growth_refused(struct store_growth *growth);
/* The entries up to this number are applied, or never will be. */
void store_growth_applied(struct store_growth *growth, uint64_t entry);
/* True if the bound of an unapplied write excludes the memory that its value has already. If an earlier write deletes
 * that value, the write needs the memory again, so the freed memory must not be promised to other writes. */
bool store_growth_relies_on_values(const struct store_growth *growth);

/* Memory that a command may use while it runs, beyond its bound. Nodes keep that much free for large requests. */
#define STORE_GROWTH_WORKING_BYTES ((uint64_t)16 * 1024 * 1024)

/* For speed, a plain command need not be asked about: one without a function `growth` in its row, whose record has at
 * most STORE_GROWTH_PLAIN_BYTES. It adds at most the size of its record and STORE_GROWTH_PLAIN_MORE. That does not hold
 * for a store that merges (store/merge.h), or that has indexes: there no command is plain. */
#define STORE_GROWTH_PLAIN_BYTES 1024u
#define STORE_GROWTH_PLAIN_MORE 64u

#endif
