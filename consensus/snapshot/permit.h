/* Decides who may write a snapshot, so that the members of a cluster don't all write at the same time. The leader gives
 * a permit to one member at a time, and each member decides whether to begin. Pure functions. They know nothing of
 * libraft, of messages, or of the clock. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_PERMIT_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_PERMIT_H

#include <stdbool.h>
#include <stdint.h>

/* Who has the permit, as the leader tells a member. The values are on the wire: docs/internals/FORMATS.md, section Peer
 * messages. */
enum snapshot_permit {
    SNAPSHOT_PERMIT_UNKNOWN = 0, /* the leader is of an earlier version, which gives no permits */
    SNAPSHOT_PERMIT_FREE = 1,    /* nobody */
    SNAPSHOT_PERMIT_OTHER = 2,   /* another member */
    SNAPSHOT_PERMIT_OWN = 3      /* this member */
};

/* A member */

/* A snapshot is due at a certain amount of log, or at a certain age. At this many times that amount or age it is begun
 * without a permit, which bounds the log. */
#define SNAPSHOT_OVERDUE_TIMES 2u

struct snapshot_need {
    uint64_t log_bytes, log_bytes_due; /* the log applied since the last snapshot, and its threshold (0 for none) */
    uint64_t age_us, age_us_due;       /* the age of the last snapshot, and its threshold (0 for none) */
    bool asked;                        /* a snapshot was requested explicitly */
};

enum snapshot_step {
    SNAPSHOT_NOT_DUE,
    SNAPSHOT_WAITS,  /* due, but without a permit */
    SNAPSHOT_BEGINS, /* asked for, or due and permitted */
    SNAPSHOT_OVERDUE /* begins without a permit */
};

enum snapshot_step snapshot_step(const struct snapshot_need *need, enum snapshot_permit permit);

/* The leader */

/* What the leader knows of a member, itself included. */
struct snapshot_claim {
    uint64_t id;     /* not 0 */
    bool waits;      /* the member's snapshot is due */
    bool writes;     /* the member is writing a snapshot */
    uint64_t served; /* orders members by when they last began a snapshot; 0 if none was seen */
};

/* Returns the member that has the permit from now on. `holder` had it until now. In both, 0 means nobody.
 *
 * 1. The holder keeps it for as long as it waits or writes.
 * 2. Otherwise it goes to a member that already writes without a permit.
 * 3. Otherwise it goes to the waiting member whose last snapshot began longest ago. Among equals the lowest id goes
 *    first, and the leader last, since clients need its CPU most. */
uint64_t snapshot_permit_next(const struct snapshot_claim *claims, unsigned n, uint64_t holder, uint64_t leader);

#endif
