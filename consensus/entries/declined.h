/* A follower *declines* an entry for which the owner has no memory (replica_windows): it does not store the entry, or
 * does not apply it, and tries again later. Once the entry is committed, the follower also asks its leader for a
 * snapshot that covers it (integrity/rebuild.c).
 *
 * A leader has admitted the entries of its own term by its memory, and applies them all. If it declines an earlier one,
 * it looks for a successor, as a stalled leader does (integrity/stall.h). If it finds none, the owner may let it
 * use its last memory. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_DECLINED_H
#define LOCKSTEP_CONSENSUS_ENTRIES_DECLINED_H

#include "consensus/replica.h"

struct replica_declined {
    /* private */
    uint64_t index;      /* the entry that was last declined, or 0 if it has been taken since */
    uint64_t retry_us;   /* it is not applied before this time, */
    uint64_t term;       /* unless the term is no longer this one */
    uint64_t stuck_term; /* the last term in which this node has led, and found no successor */
};

/* Call for a frame of `len` bytes from `peer` that did not fit into memory, and begins with `head`. Returns true if it
 * has entries, which then count as declined. */
bool replica_frame_skipped(struct replica *r, uint64_t peer, struct iovec head, size_t len);

/* Inside consensus/: */
/* Returns this replica's part of replica_windows_due_bytes. */
uint64_t replica_due_bytes(const struct replica *r);
/* True if the leader's entries from `index` on, of so many bytes, may be stored. */
bool replica_may_store(struct replica *r, uint64_t index, uint64_t bytes, bool is_committed);
/* True if the next entry, which has these bytes, may be applied. `data` is NULL if it has yet to be read. */
bool replica_may_apply(struct replica *r, const void *data, size_t len);
/* True if there is memory for the buffers of work that can wait (replica_windows.can_buffer). */
bool replica_may_buffer(const struct replica *r, uint64_t bytes, bool can_drop);
/* Implements replica_load_config.has_memory. */
bool replica_may_load(void *replica);
/* True if the next entry to apply was declined a moment ago. */
bool replica_declined_waits(const struct replica *r);

#endif
