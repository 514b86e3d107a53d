/* Applies entries to the state machine, in order, once they are committed and exposed (lease/exposure.h). The state
 * machine may finish an entry asynchronously (replica_fsm.apply). Later entries then wait, as does whatever needs the
 * dataset between two entries; the rest of the replica keeps running. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_APPLY_H
#define LOCKSTEP_CONSENSUS_ENTRIES_APPLY_H

#include "consensus/entries/window.h"
#include "consensus/replica.h"
#include "consensus/wal/wal.h"

struct log_tail_entry;

struct replica_apply {
    /* public: changed by apply.c alone */
    uint64_t index, term; /* the index and term of the newest applied entry */
    bool busy;            /* the state machine is still applying the next entry */
    /* private */
    struct wal_entry entry;          /* the entry being applied */
    void *data;                      /* that entry's bytes, if this struct owns them */
    struct wal_read read;            /* reads entries that are not in memory, after a restart */
    const struct wal_entry *entries; /* the result of `read` that is not applied yet */
    unsigned n_entries;
    bool reading;
    uint64_t ticket;            /* while a read waits for the window */
    bool (*is_held)(void *ctx); /* applying pauses while this returns true */
    void *held_ctx;
};

/* Apply all entries that are ready, and free the in-memory entries that are no longer needed. */
void replica_apply_advance(struct replica *r);
/* True if replica_apply_advance would apply an entry now. */
bool replica_apply_begins(const struct replica *r);
/* True if applying is paused (replica_pause_apply). */
bool replica_apply_is_paused(const struct replica *r);
struct window_use replica_apply_window_use(const struct replica *r);
/* Discard the entries read from disk, and cancel a pending read. Must not be called while `busy`. */
void replica_apply_stop(struct replica *r);
/* A snapshot has replaced the dataset: continue after entry (index, term). Must not be called while `busy`. */
void replica_apply_jump(struct replica *r, uint64_t index, uint64_t term);
void replica_apply_close(struct replica *r);
/* The last entry that is applied completely. `index` may already name the one that the state machine works on. */
uint64_t replica_apply_completed(const struct replica *r);

#endif
