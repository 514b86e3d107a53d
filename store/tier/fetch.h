/* Inside store/tier/: reads cold values into *copies* of their keys. A copy is an ordinary key that is in no table, and
 * must not be changed. Copies are found by the value's offset, and pin its segments, so a copy is never outdated.
 *
 * A fetch without references is in one of two lists. A prefetched one waits for its command for a few ticks. Any other
 * is kept only until the next tick, or until newer ones displace it. */
#ifndef LOCKSTEP_STORE_TIER_FETCH_H
#define LOCKSTEP_STORE_TIER_FETCH_H

#include "store/keyspace/link.h"
#include "store/merge/buffer.h"
#include "store/tier.h"
#include "store/tier/stub.h"

struct tier;

struct tier_fetch {
    /* private; `link` must be the first member */
    struct link link;
    struct tier_fetch *next_in_bucket, *next_in_read, *next_held;
    uint32_t bytes, references, tick;
    bool is_held;
    uint32_t missing;         /* a bit for each extent that is not loaded */
    struct built_copy *built; /* the tree of a large collection, or NULL until it is needed */
    /* public, read only */
    bool is_loaded, is_prefetched;
    struct stub stub;
    struct stub_extent *extents;
    /* public: the value is to come back into memory, in this database */
    bool is_promoted;
    uint8_t database;
    uint8_t copy[];
};

/* Reads that wait for a buffer. */
struct fetch_queue {
    struct fetch_read *first, *last;
    uint64_t running_bytes; /* the buffer bytes of the reads that the device is running */
};

struct tier_fetches {
    /* public, read only */
    uint64_t prefetched_bytes;
    struct tier_fetch *held; /* the newest that tier_fetch_hold has taken */
    struct link unused;      /* newest first */
    /* private */
    struct link prefetched;
    uint64_t unused_bytes;
    struct tier_fetch **buckets;
    uint64_t buckets_mask;
    struct buffer starting;       /* pointers to the fetches for tier_fetches_start */
    struct fetch_queue queues[2]; /* for commands, and for reading ahead */
};

void tier_fetches_init(struct tier_fetches *fetches, uint64_t n_buckets);
/* Frees the fetches. No read may be in flight. */
void tier_fetches_fini(struct tier_fetches *fetches);
/* Frees the fetches that nobody is going to use. */
void tier_fetches_tick(struct tier *tier);
/* Frees all fetches. No read may be in flight, and no walk may use one. */
void tier_fetches_clear(struct tier *tier);

/* Returns the key with the bytes of the scratch file, which for a large collection are its flat form (value/flat.h). */
static inline struct key *tier_fetch_raw(struct tier_fetch *fetch)
{
    return (struct key *)fetch->copy;
}

/* Returns the copy of a loaded fetch. Builds the tree of a large collection, which counts as work of the store. */
struct key *tier_fetch_copy(struct tier *tier, struct tier_fetch *fetch);
/* Returns the fetch to which a result of tier_fetch_raw or tier_fetch_copy belongs. */
struct tier_fetch *tier_fetch_of(const struct key *copy);
/* The memory that the fetch of a stub takes with its copy. */
uint64_t tier_fetch_bytes(const struct key *stub);

/* Returns the fetch of a stub, or NULL if there is none. */
struct tier_fetch *tier_fetch_find(const struct tier *tier, const struct key *stub);
/* Returns a reference, to be dropped by tier_fetch_put. The next tier_fetches_start reads the value if needed. */
struct tier_fetch *tier_fetch_begin(struct tier *tier, const struct key *stub);
/* Reads the values of the new fetches. Neighbours in the file share a request. */
void tier_fetches_start(struct tier *tier, enum store_tier_io_kind kind);
/* As tier_fetch_begin, but waits for the value. That counts as work of the store. */
struct tier_fetch *tier_fetch_load(struct tier *tier, const struct key *stub);
void tier_fetch_put(struct tier *tier, struct tier_fetch *fetch);

/* Sets whether a command is yet to use the fetch, of which the caller has a reference. */
void tier_fetch_set_prefetched(struct tier *tier, struct tier_fetch *fetch, bool is_prefetched);
/* Reports that no command is going to use the stub's value, in case it was prefetched. */
void tier_fetch_abandon(struct tier *tier, const struct key *stub);
/* Takes over the caller's reference, and keeps it until tier_fetches_release. */
void tier_fetch_hold(struct tier *tier, struct tier_fetch *fetch);
/* Drops the references that were held after `last`, an earlier value of fetches.held. */
void tier_fetches_release(struct tier *tier, const struct tier_fetch *last);

#endif
