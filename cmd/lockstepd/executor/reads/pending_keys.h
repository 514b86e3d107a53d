/* Inside the executor: remembers which keys are touched by entries that this node has received and not yet applied.
 * Under a read grant this node may answer a read at once if no such entry touches the keys of the read
 * (docs/internals/PROOFS.md, exposure).
 *
 * Keys are remembered by hash in a table of fixed size. If two keys share a slot, a read may wait without need. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_PENDING_KEYS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_PENDING_KEYS_H

#include "store/store.h"

#define PENDING_KEYS_SLOTS 8192u /* a power of two */

struct pending_keys {
    /* private */
    uint64_t checked_from, checked_to;    /* range of entries that were parsed here and are well-formed */
    uint64_t time_ms;                     /* the cluster time of the newest entry */
    uint64_t touched_all;                 /* the newest entry that may touch any key */
    uint64_t touched[PENDING_KEYS_SLOTS]; /* by hash: the newest entry that touches such a key */
};

/* Record the keys of an entry that was received from the leader. */
void pending_keys_add(struct pending_keys *pending, const struct store *store, uint64_t index, const void *data,
                      size_t len);
/* Call after a snapshot has replaced the dataset and the log. */
void pending_keys_reset(struct pending_keys *pending);
/* True if this entry was received, and found to be well-formed. */
bool pending_keys_checked(const struct pending_keys *pending, uint64_t index);
/* True if an entry after `applied`, up to `received`, may change what this command reads. An entry touches the keys
 * that it names, and every key that expires by its time. Some entries were not seen here, because an earlier run of
 * this process received them or because this node proposed them as leader. They may touch anything. */
bool pending_keys_touch(const struct pending_keys *pending, const struct store *store, uint64_t applied,
                        uint64_t received, const struct store_request *read);

#endif
