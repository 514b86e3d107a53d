/* Inside store/: sends a large collection to another store in chunks, while clients keep changing it
 * (docs/internals/SHARDS.md). Knows nothing of moves, batches and the key's own deadline.
 *
 * A sender works in rounds. A round shares the value's tree as it is then, and encodes its difference from the tree of
 * the round before, which the receiver has. Shared subtrees are skipped, so only the first round is long.
 *
 * The source keeps one sender for each such key until the move ends, and steps it again whenever the key has changed:
 *
 *   struct delta_chunk piece = {.bytes = buffer, .capacity = buffer_bytes};
 *   const enum delta_state state = delta_step(sender, key, &piece);   // `key` is NULL if it was removed
 *   if (piece.len > 0)         add (database, name, piece) to the batch
 *   if (state == DELTA_EQUAL)  add the key's deadline; nothing more to do until the key changes
 *   if (state == DELTA_GONE)   delta_sender_free(sender); send the key whole, or its removal
 *
 * The target applies all chunks in order, with the key's database selected:
 *
 *   const char *error = delta_apply(store, name, key, piece, event);
 *
 * The receiver has no state but keys. Between two chunks the value is one that snapshots can hold, but commands and
 * expiry must not see it: a stream may lack its head, a sorted set may have a member twice, and the key may be
 * absent. An element that is longer than a chunk is staged in a list with a random name in the same slot and
 * database, which has no deadline and is removed with the element's last chunk. keyspace_find must find that list. */
#ifndef LOCKSTEP_STORE_VALUE_DELTA_H
#define LOCKSTEP_STORE_VALUE_DELTA_H

#include "store/keyspace/keyspace.h"

/* --- Sending: from the store's thread, between entries ------------------------------------------------------------ */

#define DELTA_CAPACITY_MIN 256u

struct delta_sender;

struct delta_chunk {
    uint8_t *bytes;  /* the caller's buffer */
    size_t capacity; /* at least DELTA_CAPACITY_MIN. Elements that don't fit are staged, so 64 KiB or more is best */
    size_t len;      /* set by delta_step; 0 if there is nothing to send this time */
};

enum delta_state {
    DELTA_MORE,
    DELTA_EQUAL, /* after this chunk the receiver's value equals the key's, in elements, digest and logical size */
    DELTA_GONE,  /* the key is no large collection now. The receiver's key holds anything: replace or remove it */
    DELTA_NO_MEMORY
};

/* True if the key is a large collection, which needs a sender. False for NULL, strings and small collections. */
bool delta_is_for(const struct key *key);
/* Creates a sender for one key, or returns NULL if memory is exhausted. An idle sender takes about 150 bytes, and keeps
 * alive the nodes that clients have replaced since its last round. */
struct delta_sender *delta_sender_new(struct store *store, unsigned database, struct iovec name);
/* Works for about 0.2 ms at most, and writes at most one chunk. `key` is the key that has the name now, even if it was
 * replaced since the last call. The first chunk replaces whatever the receiver has. */
enum delta_state delta_step(struct delta_sender *sender, const struct key *key, struct delta_chunk *chunk);
/* Estimates the bytes still to be sent for `key`, in constant time. Returns 0 only if the receiver's value is equal. */
uint64_t delta_left(const struct delta_sender *sender, const struct key *key);
/* Frees a sender (or NULL) in constant time; nodes_free_dead frees its nodes. Allowed until the store is freed, also
 * after a flush. Unless the last step gave DELTA_EQUAL or DELTA_GONE, the receiver may keep a staged list. */
void delta_sender_free(struct delta_sender *sender);

/* --- Receiving: within an entry ----------------------------------------------------------------------------------- */

/* Applies one chunk. `key` is the key of that name, even if it has expired, or NULL. It keeps its deadline, unless it
 * is replaced or becomes empty on the way. Makes up to three mutations with `event`. Returns NULL, or what is wrong
 * with the chunk: then a part of it may have been applied, the same part on all replicas. */
const char *delta_apply(struct store *store, struct iovec name, struct key *key, struct iovec chunk,
                        enum store_event event);
/* Adds one element of another store's value, which has this rank there. Returns NULL, or what is wrong with it. */
struct value_change;
const char *delta_insert(struct value_change *change, uint64_t rank, struct iovec element);

#endif
