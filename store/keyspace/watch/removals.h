/* Inside store/: which keys were removed lately, and at which revision. WATCH needs it: a key that does not exist has
 * no revision of its own, and must not look unchanged when it was created and removed again.
 *
 * The table is part of the state: equal on all replicas, and in every snapshot (docs/internals/FORMATS.md, section
 * Removals). It is bounded: a bucket holds the newest removals of the keys whose hashes belong to it. What it no longer
 * holds counts as removed, so a transaction may be refused without need, and a removal is never missed. */
#ifndef LOCKSTEP_STORE_KEYSPACE_WATCH_REMOVALS_H
#define LOCKSTEP_STORE_KEYSPACE_WATCH_REMOVALS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* The table takes 256 KiB. With 4,000 removals of other keys between WATCH and EXEC, one transaction in 40,000 is
 * refused without need; with 10,000 removals, one in 300. */
#define REMOVALS_BUCKETS 4096u
#define REMOVALS_PER_BUCKET 8u

/* One removal: the revision, and 16 bits of the key's hash. */
#define REMOVAL_TAG_BITS 16u

struct removals_bucket {
    uint64_t removals[REMOVALS_PER_BUCKET]; /* newest first; 0 after the last */
};

struct removals {
    /* Removals up to this revision are not known: all keys were removed then, or the cluster reached the feature level
     * that notes removals. */
    uint64_t since;
    struct removals_bucket *buckets; /* NULL: removals are not noted yet */
};

/* Note removals from now on; `revision` is the newest one. Aborts when memory is exhausted. */
void removals_begin(struct removals *removals, uint64_t revision);
void removals_fini(struct removals *removals);
/* Copies the table into `to`, which the caller frees with removals_fini. Returns false if out of memory. */
bool removals_copy(const struct removals *removals, struct removals *to);
/* Records that a key was removed at `revision`, which need not be the newest. Does nothing before removals_begin. */
void removals_add(struct removals *removals, unsigned database, struct iovec name, uint64_t revision);
/* Prefetch what removals_add will touch. */
void removals_prefetch(const struct removals *r, unsigned database, struct iovec name);
/* Records that all keys of a database were removed or exchanged. */
void removals_add_all(struct removals *removals, uint64_t revision);
/* True if the key was removed after `revision`. False positives are possible. Requires removals_begin. */
bool removals_after(const struct removals *removals, unsigned database, struct iovec name, uint64_t revision);

#endif
