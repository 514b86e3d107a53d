/* The apply mark says which request a replica is applying, and which one has ended its process. The owner keeps it in
 * memory that outlives the process. Format: docs/internals/FORMATS.md, section Apply mark. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_APPLY_MARK_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_APPLY_MARK_H

#include <stdbool.h>
#include <stdint.h>

/* The replica stalls at an entry that has ended the process so often in a row (stall.h). */
#define APPLY_DEATHS_MAX 2u
/* This value in `reached.index` means that the mark may be outdated, so any entry may have been applied. */
#define APPLY_INDEX_UNKNOWN UINT64_MAX

struct apply_point {
    uint64_t index; /* the index of the entry */
    uint32_t kept;  /* drops_kept of that entry */
    /* The state machine sets the rest. */
    uint32_t records;    /* the number of records applied, or ALL_RECORDS if the whole entry is */
    uint64_t user;       /* the user who sent the next record, or 0 if unknown */
    uint32_t is_running; /* set while the entry runs; 0 while it is paused, when a crash has another cause */
    uint32_t signal;     /* the signal that ended the process, or 0 if none was caught */
};

struct apply_mark {
    struct apply_point now;
    struct apply_point reached; /* the furthest point of all earlier processes: what precedes it may be acknowledged */
    struct apply_point fatal;   /* the point of the last death */
    uint64_t deaths;            /* the number of consecutive deaths in the entry of `fatal` */
    uint64_t stalled;           /* the last entry with too many deaths: a leader may log a drop of it */
};

/* Call at a start: notes how the last process has ended. `is_current` is false if changes of the mark may be lost, as
 * in a power cut. The owner makes the result durable before the replica gets the mark. */
void apply_mark_restart(struct apply_mark *mark, bool is_current);

#endif
