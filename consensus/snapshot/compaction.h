/* Log compaction (Raft thesis, chapter 5): decides which entries stay in the log after a snapshot.
 *
 * Entries up to the newest snapshot are dropped, except the last `keep_bytes`, which help followers that are behind. If
 * a follower is being sent a snapshot, the entries that it will need after it are pinned.
 *
 * To continue after a snapshot, libraft also needs the term of the snapshot's last entry. If that entry is not in the
 * log, libraft knows its term only until a newer snapshot is reported. So that report waits until the pin has ended.
 *
 * A pin has no effect while the log takes more than half of the disk space that is there for it, or has more than
 * HELD_ENTRIES_MAX entries. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_COMPACTION_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_COMPACTION_H

#include "consensus/replica.h"
#include "consensus/members/configuration.h"
#include "consensus/snapshot/file/snapshot.h"

#define COMPACTION_POINTS 32u

struct replica_compaction {
    /* public: changed by compaction.c alone */
    uint64_t log_start; /* first entry that libraft still has; the WAL may have earlier ones */
    uint64_t bytes;     /* bytes of log applied since the start */
    /* private */
    uint64_t core_index;      /* the newest snapshot that was reported to libraft, or 0 */
    uint64_t bytes_at_newest; /* value of `bytes` when the newest snapshot began */
    uint64_t hold;            /* no entry above this one is dropped; UINT64_MAX if nothing is pinned */
    uint64_t covered;         /* the newest snapshot makes entries up to here superfluous */
    struct {
        uint64_t index, bytes;
    } points[COMPACTION_POINTS]; /* how far the log had grown when an index was applied */
    unsigned n_points;
};

void replica_compaction_init(struct replica *r);
/* Call when the log is open, before any entry is applied. */
void replica_compaction_started(struct replica *r);
/* Call when an entry of `len` bytes has been applied. */
void replica_compaction_applied(struct replica *r, size_t len);
/* Bytes of log applied since the newest snapshot began. */
uint64_t replica_compaction_bytes_since(const struct replica *r);
/* True if a follower that has all entries up to `index` can catch up from the log. */
bool replica_compaction_can_resume_after(const struct replica *r, uint64_t index);
/* Drop no entry above `index` until the next call. */
void replica_compaction_pin(struct replica *r, uint64_t index);
/* Drop the damaged log up to `index`, which the newest snapshot covers, even if a follower needs those entries. */
void replica_compaction_drop(struct replica *r, uint64_t index);
void replica_compaction_iteration_end(struct replica *r);

/* Call when a snapshot has been taken, which began when `log_bytes` had been applied. Reports it to libraft as the
 * newest, and drops the entries that it makes superfluous. Returns false if this node has stopped. */
bool replica_compaction_taken(struct replica *r, const struct replica_snapshot_info *info,
                              const struct configuration_entry *configuration, uint64_t log_bytes);
/* Call when the dataset has been replaced by that of the newest snapshot. */
void replica_compaction_loaded(struct replica *r);
/* Call when the log has been reset, and continues after `index`. */
void replica_compaction_reset(struct replica *r, uint64_t index);
/* Call when the dataset has been replaced by a snapshot that the log goes beyond. Reports the snapshot to libraft, and
 * keeps the log. Returns false if this node has stopped. */
bool replica_compaction_adopt(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes);

#endif
