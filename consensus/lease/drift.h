/* Compares the rate of another node's clock with ours, from instants passed in. One struct per peer. It reads no clock,
 * and knows nothing of leases. docs/internals/PROOFS.md, "When the drift bound is broken".
 *
 * An exchange is a reading of the other clock that was taken between two readings of ours. Two exchanges give a lower
 * and an upper bound of how far our clock has advanced between them, and how far the other clock has. If every possible
 * ratio is outside of what rho allows, an error is certain. A small error shows only over a long time. So each exchange
 * is compared with several earlier ones, each twice as old as the one before. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_DRIFT_H
#define LOCKSTEP_CONSENSUS_LEASE_DRIFT_H

#include <stdbool.h>
#include <stdint.h>

#define DRIFT_LEVELS 8u

struct drift_exchange {
    uint64_t before, after; /* our clock before and after the reading of theirs */
    uint64_t theirs;        /* the reading of the other node's clock */
};

struct drift {
    /* private */
    struct drift_exchange bases[DRIFT_LEVELS]; /* bases[k] is 2^k to 2^(k+1) windows old, or unused if `after` is 0 */
    uint64_t compared_us;                      /* the longest time over which exchanges were compared */
    bool seen;
    uint64_t seen_us; /* when the newest error was seen, by our clock */
};

struct drift_config {
    uint64_t window_us; /* exchanges are compared if at least this far apart, by either clock; must not be 0 */
    uint32_t rho_ppm;   /* the bound on each clock's rate error, 1 to 100000 */
};

/* Call when the connection, term or peer changes: forgets the exchanges, but not a detected error. */
void drift_restart(struct drift *drift);
/* Forget everything. */
void drift_forget(struct drift *drift);
void drift_note(struct drift *drift, const struct drift_config *config, const struct drift_exchange *exchange);
/* True once two exchanges at least `apart_us` apart have been compared. Until then the drift is unknown. */
bool drift_is_compared(const struct drift *drift, uint64_t apart_us);
/* True if excessive drift was detected in the last 2^7 windows. */
bool drift_is_seen(const struct drift *drift);

#endif
