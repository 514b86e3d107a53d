/* Gives operators committed entries for archives, and digests at an index to compare replicas. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_EXPORT_H
#define LOCKSTEP_CONSENSUS_ENTRIES_EXPORT_H

#include "consensus/replica.h"
#include "consensus/wal/wal.h"

/* Gets the range of readable entries, which are in this node's log, durable and applied. If empty, first > last. */
void replica_log_bounds(const struct replica *replica, uint64_t *first, uint64_t *last);

/* An asynchronous read of committed entries, embedded by its owner. */
struct replica_log_read {
    /* public */
    void *data;
    /* Called with the result, never from inside replica_log_read_start. On REPLICA_OK there is at least one entry, the
     * first is the requested one, and they are valid until return. On REPLICA_BUSY the log has changed meanwhile, so
     * ask again. On REPLICA_IO the entries can't be read. */
    void (*cb)(struct replica_log_read *read, enum replica_status status, const struct wal_entry *entries, unsigned n);
    /* private */
    struct replica *replica; /* NULL unless the read is in flight */
    uint64_t last;
    struct wal_read read;
};
/* Read entries from `index` on, which must lie within replica_log_bounds. Reads at most `bytes_max` of data, unless the
 * first entry alone is larger. */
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
/* Watch for the digest at entry `index`. Returns true if it is known, or will be when that entry is applied; call
 * replica_digest_unwatch afterwards. Returns false if the entry was applied earlier, and its digest is not kept. */
bool replica_digest_watch(struct replica *replica, struct replica_digest_watch *watch, uint64_t index);
void replica_digest_unwatch(struct replica *replica, struct replica_digest_watch *watch);

#endif
