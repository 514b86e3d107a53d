/* For operators: committed entries for an archive, and digests at an exact index to compare replicas. Loop thread only.
 */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_EXPORT_H
#define LOCKSTEP_CONSENSUS_ENTRIES_EXPORT_H

#include "consensus/replica.h"
#include "consensus/wal/wal.h"

/* The entries that can be read: they are in the log here, durable, and applied. first > last: there are none. */
void replica_log_bounds(const struct replica *replica, uint64_t *first, uint64_t *last);

/* An asynchronous read of committed entries, embedded by its owner. */
struct replica_log_read {
    /* public */
    void *data;
    /* REPLICA_OK: `entries` begin with the one that was asked for; there is at least one. They are valid until return.
     * REPLICA_BUSY: the log has changed meanwhile, ask again. REPLICA_IO: they can't be read. Never called from inside
     * replica_log_read_start. */
    void (*cb)(struct replica_log_read *read, enum replica_status status, const struct wal_entry *entries, unsigned n);
    /* private */
    struct replica *replica; /* NULL: not in flight */
    uint64_t last;
    struct wal_read read;
};
/* Read entries from `index` on, which lies within replica_log_bounds. At most `bytes_max` of data, unless the first
 * entry alone is larger. */
enum replica_status replica_log_read_start(struct replica *replica, struct replica_log_read *read, uint64_t index,
                                           size_t bytes_max) __attribute__((warn_unused_result));
/* Cancel a read: its callback won't be called. Call this before closing the replica. */
void replica_log_read_cancel(struct replica_log_read *read);

/* The digest of the dataset after entry `index`, noted when that entry is applied. Embedded by its owner. */
struct replica_digest_watch {
    uint64_t index;
    bool done;
    uint64_t digest;
    uint32_t formula; /* replica_fsm.digest_formula, from 1 */
    /* private */
    struct replica_digest_watch *next;
};
/* Watch for entry `index`. True: the digest is there already, or will be when that entry is applied; then call
 * replica_digest_unwatch. False: the entry was applied before, and its digest is not kept. */
bool replica_digest_watch(struct replica *replica, struct replica_digest_watch *watch, uint64_t index);
void replica_digest_unwatch(struct replica *replica, struct replica_digest_watch *watch);

#endif
