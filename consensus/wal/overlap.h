/* Decides when the WAL starts a write while earlier ones are in flight. Pure: the caller passes in all events and the
 * time. Knows nothing of records or files.
 *
 * With one write at a time, an entry waits for the rest of the current sync and then for its own. Overlapping saves
 * most of the first wait, but costs CPU time, IOPS and padding. So it is used only while all of this holds:
 *
 * - The disk is slow: even its fastest recent writes took more than WAL_OVERLAP_SYNC_MIN_US.
 * - There is contention: an entry recently found a write in flight.
 * - It helps. On a disk that serializes flushes, or is at its IOPS limit, overlapping writes take longer than lone
 *   ones. Overlapping then pauses, with exponential backoff. */
#ifndef LOCKSTEP_CONSENSUS_WAL_OVERLAP_H
#define LOCKSTEP_CONSENSUS_WAL_OVERLAP_H

#include "consensus/env.h"

#define WAL_OVERLAP_SYNC_MIN_US 1500u
/* Lone writes that are measured before a disk can count as slow. */
#define WAL_OVERLAP_SAMPLES_MIN 8u
/* A larger write waits for bandwidth rather than for the sync. It is neither measured, padded nor started early. */
#define WAL_OVERLAP_BYTES_MAX (128u << 10)
#define WAL_OVERLAP_CONTENTION_US 1000000u
#define WAL_OVERLAP_SPACING_MIN_US 500u
/* The budget of a process: 1,000 writes per second, with short bursts. */
#define WAL_OVERLAP_COST_US 1000u
#define WAL_OVERLAP_BURST_US 8000u
/* Overlapping writes are evaluated in windows of this many. */
#define WAL_OVERLAP_WINDOW 32u
#define WAL_OVERLAP_PAUSE_MIN_US 1000000u
#define WAL_OVERLAP_BACKOFF_MAX 6u /* doublings of the pause */

/* The measurements of one WAL. Initialize it with zeros. */
struct wal_overlap {
    /* private */
    uint64_t floor_us, typical_us; /* the shortest and the mean time of recent lone writes */
    unsigned samples;
    unsigned judged, delayed; /* overlapping writes in this window, and the slow ones among them */
    unsigned backoff;
    uint64_t contended_until_us;
    uint64_t paused_until_us;
};

struct wal_overlap_write {
    uint64_t started_us, took_us;
    size_t bytes;
    bool overlapped; /* the write started while another was in flight */
};

void wal_overlap_measure(struct wal_overlap *overlap, const struct wal_overlap_write *write);
/* While this is false, so is wal_overlap_is_on, and the caller need not read the clock. */
static inline bool wal_overlap_disk_is_slow(const struct wal_overlap *overlap)
{
    return overlap->floor_us > WAL_OVERLAP_SYNC_MIN_US && overlap->samples == WAL_OVERLAP_SAMPLES_MIN;
}
/* Record that entries are ready while a write is in flight. */
void wal_overlap_contend(struct wal_overlap *overlap, uint64_t now_us);
/* True if a write of this size should be padded, and may overlap earlier ones. */
bool wal_overlap_is_on(const struct wal_overlap *overlap, size_t bytes, uint64_t now_us);
/* The earliest start of a write that overlaps one which started at `previous_us`. Writes are spread over the sync time:
 * a burst would take all lanes, and the next entry would wait for a whole sync. */
uint64_t wal_overlap_due_us(const struct wal_overlap *overlap, const struct env_write_budget *budget,
                            uint64_t previous_us);
/* Charge the budget for a write that starts. Lone writes are charged too, although they never wait for it. */
void wal_overlap_charge(struct env_write_budget *budget, uint64_t now_us);

#endif
