/* The log of this node: on disk (the WAL), with the newest entries also in memory. snapshot/compaction.h decides which
 * entries may be dropped. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_LOG_H
#define LOCKSTEP_CONSENSUS_ENTRIES_LOG_H

#include "consensus/entries/drops.h"
#include "consensus/replica.h"
#include "consensus/wal/tail.h"
#include "consensus/wal/wal.h"

/* A configuration entry may exceed the size limit of other entries by this many bytes. */
#define REPLICA_CONFIGURATION_BYTES 4096u

/* Upper bound of the WAL's overhead per entry. */
#define REPLICA_RECORD_BYTES 128u

/* Bytes read from disk at a time, of entries that are no longer in memory. A larger entry is read whole. */
#define REPLICA_READ_BYTES ((size_t)256 * 1024)

struct replica_log {
    /* public: changed by log.c alone */
    struct wal *wal;                 /* NULL until the log is open */
    struct checkpoints *checkpoints; /* NULL until libraft has started, or if the files could not be created */
    uint64_t checkpoint_us;          /* when the next checkpoint is due */
    struct drops drops;
    struct log_tail tail;     /* the newest entries, in memory */
    uint64_t commit;          /* commit index at the end of libraft's last step */
    uint64_t stored;          /* last durable index reported to libraft */
    uint64_t unannounced;     /* the newest recovered or locally proposed entry, which fsm->received has not seen */
    uint64_t recorded_commit; /* the commit index for checkpoints, first read from them at the start */
    /* Memory available for entries that are not durable yet. */
    uint64_t backlog_bytes_max;
    /* public: changed by messages/receive_append.c */
    struct {
        uint64_t id, term, commit; /* the leader's values when it sent the entries that are being appended */
    } sender;
};

void replica_log_init(struct replica *r);
enum replica_status replica_log_open(struct replica *r, const char **error);
/* Translate a failed read of the WAL into a replica status, and into a text for messages. */
enum replica_status replica_log_status(enum wal_status status);
const char *replica_log_reason(enum wal_status status);
/* Call when libraft starts from the recovered log. */
void replica_log_started(struct replica *r);
void replica_log_close(struct replica *r);

/* True if the entry (index, term) is in the log or already committed, so that a snapshot at that entry is useless. */
bool replica_log_contains(const struct replica *r, uint64_t index, uint64_t term);
/* Append an entry. If `owned` is set, `record->data` is malloc'd and taken. Otherwise it is copied, and announced to
 * the state machine. Returns false if this node has stopped. */
bool replica_log_append(struct replica *r, const struct wal_entry *record, bool owned);
/* Drop the entries from `index` on, which were never committed. */
void replica_log_truncate(struct replica *r, uint64_t index);
/* Call when libraft knows that the entries up to `commit` are committed. */
void replica_log_committed(struct replica *r, uint64_t commit);
/* Forget all entries, and continue after a snapshot of (index, term). Returns false if this node has stopped. */
bool replica_log_reset(struct replica *r, uint64_t index, uint64_t term);
/* Call when the state machine has forgotten which entries were announced to it. */
void replica_log_unannounce(struct replica *r);
/* Returns the most bytes that a read from disk returns, if it begins at `index`. */
uint64_t replica_log_read_bytes(const struct replica *r, uint64_t index);
/* True if the local disk lags far behind while the others commit without it. Entries that are not durable stay in
 * memory, so nothing more may be proposed for now. */
bool replica_log_is_stuck(const struct replica *r);
/* True if a write has been waiting for the disk for an election timeout. */
bool replica_log_hangs(const struct replica *r);
/* Returns the last index that is known to be committed, by this run of the node or an earlier one. */
uint64_t replica_log_known_commit(const struct replica *r);
/* Like wal_end, with the commit index. */
struct wal_end replica_log_end(struct replica *r);
/* Store a checkpoint now, and create those of its files that are missing. */
void replica_log_checkpoint(struct replica *r);
/* True if the log can't be written at present: the disk hangs, or term and vote are being saved. */
bool replica_log_is_stalled(const struct replica *r);
/* True if this follower has no memory for more entries until its disk has caught up. */
bool replica_log_fills_memory(const struct replica *r);
/* Call at the end of a loop iteration, to start writing what was appended. */
void replica_log_iteration_end(struct replica *r, uint64_t now_us);

#endif
