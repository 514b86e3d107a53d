/* The *merger* decides what the leader of a merge group proposes (docs/internals/MERGE.md): the deltas of the other
 * regions, the batches of a comparison (full anti-entropy), heartbeats, purges and seals. Owns the queues of deltas.
 * Only reads the stores: its own group's, and this node's copies of the other merge groups. Knows nothing of Raft, and
 * reads no clock. Called from the stores' thread, never from inside one of their callbacks. */
#ifndef LOCKSTEP_STORE_MERGER_H
#define LOCKSTEP_STORE_MERGER_H

#include "store/merge.h"

#define STORE_MERGER_COPIES_MAX 15u

struct store_merger;

struct store_merger_config {
    struct store *own; /* all stores are borrowed until store_merger_free */
    struct store *copies[STORE_MERGER_COPIES_MAX];
    unsigned n_copies;
    size_t command_bytes_max; /* at least 256; larger keys and deltas are staged in chunks */
    size_t queue_bytes_max;   /* the size limit for the queued deltas of one copy */
    size_t step_bytes_max;    /* a larger delta counts as a gap; at least queue_bytes_max is used */
    uint32_t beat_ms;         /* interval of heartbeats, which are empty deltas; 0: 1,000 */
    uint32_t silence_ms;      /* a region is silent after so long without a delta; 0: 60,000 */
};
/* Returns NULL if out of memory. */
struct store_merger *store_merger_new(const struct store_merger_config *config);
void store_merger_free(struct store_merger *merger);

/* The state of a copy (this node's replica of another region's group), which the node reports to the merger. */
enum store_copy_state {
    STORE_COPY_READY,
    STORE_COPY_BUSY,   /* an entry is half applied */
    STORE_COPY_ABSENT, /* being loaded, dropped for a snapshot, or in quarantine: a comparison with it ends */
    STORE_COPY_LOST,   /* its origin is to be retired; a successor will take its place */
    STORE_COPY_REMOVED /* as STORE_COPY_LOST, but without a successor */
};
/* What the node knows at the time of a call. */
struct store_merger_view {
    /* The term in which this node leads, once it has applied the entries of earlier terms; else 0. */
    uint64_t leads;
    uint64_t now_ms; /* the group's cluster time */
    bool is_busy;    /* this group's store has an entry half applied, or its dataset is absent */
    enum store_copy_state copies[STORE_MERGER_COPIES_MAX];
    bool is_replaying[STORE_MERGER_COPIES_MAX]; /* that copy is older than it was before a restart */
    bool has_backlog[STORE_MERGER_COPIES_MAX];  /* that copy has committed entries that are not applied */
    bool misses_region;                         /* the node can't reach a region whose group has not ended */
    uint64_t memory_max; /* a merge waits if it would take the own store_memory above this; 0: no limit */
    uint64_t peak_max; /* as memory_max, for the peak while a merge stages chunks or adds keys before removing others */
};

struct store_merger_command {
    const struct iovec *argv; /* borrowed until the next call */
    unsigned argc;
};
enum store_merger_next {
    STORE_MERGER_IDLE,   /* until a store changes, a command ends, or 100 ms have passed */
    STORE_MERGER_AGAIN,  /* about 1 ms of work is done: call again in the next loop iteration */
    STORE_MERGER_PROPOSE /* propose `command`, and call again. The merger limits the commands in flight */
};
/* Does a bounded amount of work, and says what to do next. Call it on every node after each loop iteration. */
enum store_merger_next store_merger_next(struct store_merger *merger, const struct store_merger_view *view,
                                         struct store_merger_command *command);
/* Report that any one of the proposed commands has ended. `is_ok` is false after an error or an unknown outcome. May be
 * called while this group's store applies an entry. */
void store_merger_ended(struct store_merger *merger, bool is_ok);

/* True if copy `i` must not change, because its queue is full or it is being compared. The node then applies no entry
 * to it, and installs no snapshot. The result is true only on the leader. May be called at any time. The node must not
 * pin an absent copy: only a comparison may empty its queue, and that needs the dataset. */
bool store_merger_pins_copy(const struct store_merger *merger, unsigned i);

/* The memory that this region's clients must leave to other regions, so that the merged data stays within `limit`. May
 * be called at any time. Call it after each store_merger_next, since it decides which regions are partitioned. */
struct store_merger_reserve {
    uint64_t bytes;       /* the part of `limit` that is reserved for partitioned regions */
    uint64_t pause_bytes; /* above this store_memory, clients wait until the other regions catch up; 0: never */
};
struct store_merger_reserve store_merger_reserve(struct store_merger *merger, uint64_t limit);
/* Returns `limit`, the clients' bound on store_memory, less what pending merges need. May be called at any time. */
uint64_t store_merger_write_limit(const struct store_merger *merger, uint64_t limit);

struct store_merger_stats {
    uint64_t comparisons, compared_keys; /* finished comparisons; keys that differed in them */
    uint64_t purged;
    uint64_t frozen_units; /* units in shares of retired origins, as of the last sweep at this node */
    struct {
        size_t queue_bytes;
        uint64_t missing_bytes; /* unless 0, the copy's changes wait for this much free memory */
        bool is_compared;
        unsigned percent; /* progress of the comparison */
        bool is_foreign;  /* the copy has another hash seed, and can't be compared */
    } copies[STORE_MERGER_COPIES_MAX];
};
void store_merger_stats(const struct store_merger *merger, struct store_merger_stats *stats);

#endif
