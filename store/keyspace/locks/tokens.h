/* Inside store/: fencing tokens, and which keys are being filled.
 *
 * A token is a number that LOCK or GETFILL gives to one client. Each is higher than all tokens that the cluster has
 * given before. Tokens follow the cluster time: 1,048,576 of them belong to each second. So they also rise when a
 * backup is restored, although the backup does not know of the tokens that were given after it.
 *
 * A fill records which client loads the value of a key from its source. The key may exist or not. Any change of the key
 * ends the fill, unless the key expires or is evicted.
 *
 * Tokens and fills are part of the dataset: equal on all replicas, in digests and in snapshots
 * (docs/internals/FORMATS.md, section Tokens). They take 1 MiB while there are fills. */
#ifndef LOCKSTEP_STORE_KEYSPACE_LOCKS_TOKENS_H
#define LOCKSTEP_STORE_KEYSPACE_LOCKS_TOKENS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#define FILL_BUCKETS 4096u
#define FILLS_PER_BUCKET 8u
/* A client that has lost its lease may still fill the key for so long, unless another client has got the lease. */
#define FILL_LATE_MS UINT64_C(60000)
/* Longest lease. */
#define FILL_LEASE_MS_MAX INT64_C(3600000)

struct fill {
    uint64_t hash[2]; /* the hash of the key's name */
    uint64_t token;   /* 0: this entry is free */
    uint64_t until_ms;
};

struct tokens {
    /* public, read only */
    uint64_t last;      /* the highest token; 0: there was none */
    uint64_t forget_ms; /* when all fills are forgotten; 0: there are none */
    uint64_t digests;   /* the digest of this struct; 0 if there was no token */
    unsigned n_fills;
    /* private */
    struct fill *fills; /* ordered by bucket; NULL if there are no fills */
};

void tokens_fini(struct tokens *tokens);
/* Takes everything from `other`, which is left empty. */
void tokens_replace(struct tokens *tokens, struct tokens *other);

/* Returns a new token, at this cluster time. */
uint64_t tokens_next(struct tokens *tokens, uint64_t time_ms);
/* Ensures that later tokens are higher than this one. */
void tokens_raise(struct tokens *tokens, uint64_t token);

/* Returns the fill of a key, or NULL if there is none. The fill's lease may be over. */
const struct fill *fill_find(const struct tokens *tokens, unsigned database, struct iovec name);
/* Record a new fill of the key, replacing any earlier one. If too many other keys of the same bucket are being filled,
 * the fill whose lease ends first is forgotten. Aborts when memory is exhausted: a replica that skips an operation has
 * diverged. */
void fill_begin(struct tokens *tokens, unsigned database, struct iovec name, uint64_t token, uint64_t until_ms);
/* End the key's fill. Returns false if there was none. */
bool fill_end(struct tokens *tokens, unsigned database, struct iovec name);
void fills_end_all(struct tokens *tokens);

/* --- For snapshots and overlays ----------------------------------------------------------------------------------- */

/* Returns the fill at an index below FILL_BUCKETS * FILLS_PER_BUCKET, or NULL if that entry is free. */
const struct fill *fill_at(const struct tokens *tokens, unsigned place);
/* Add a fill that fill_at returned in another store. Returns false if the fill is not valid here. */
bool fill_add(struct tokens *tokens, const struct fill *fill);
/* Set `last` and `forget_ms`, before any fill is added. */
void tokens_set(struct tokens *tokens, uint64_t last, uint64_t forget_ms);
/* fill_bucket returns the bucket to which a key belongs. fills_copy copies all fills of a bucket. */
unsigned fill_bucket(unsigned database, struct iovec name);
void fills_copy(struct tokens *to, const struct tokens *from, unsigned bucket);

#endif
