/* The apply mark says which request a replica is applying, and which one has ended its process. The owner keeps it in
 * memory that outlives the process. Format: docs/internals/FORMATS.md, section Apply mark. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_APPLY_MARK_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_APPLY_MARK_H

#include <stdbool.h>
#include <stdint.h>

/* The replica stalls at an entry that has ended the process so often in a row (stall.h). */
#define APPLY_DEATHS_MAX 2u
/* In `reached.index`: the mark may be outdated, so any entry of the log may have been applied. */
#define APPLY_INDEX_UNKNOWN UINT64_MAX

struct apply_point {
    uint64_t index; /* of the entry */
    uint32_t kept;  /* drops_kept of that entry */
    /* The state machine sets the rest. */
    uint32_t records;    /* how many are applied; ALL_RECORDS: the whole entry is */
    uint64_t user;       /* who has sent the next record; 0: not known */
    uint32_t is_running; /* 0 also while the entry is paused: then other work is to blame for a death */
    uint32_t signal;     /* that has ended the process; 0: none was caught */
};

struct apply_mark {
    struct apply_point now;
    struct apply_point reached; /* the furthest point of all earlier processes: what precedes it may be acknowledged */
    struct apply_point fatal;   /* the point of the last death */
    uint64_t deaths;            /* in a row, in the entry of `fatal` */
    uint64_t stalled;           /* the last entry with too many deaths: a leader may log a drop of it */
};

/* Call at a start: notes how the last process has ended. `is_current` is false if changes of the mark may be lost, as
 * in a power cut. The owner makes the result durable before the replica gets the mark. */
void apply_mark_restart(struct apply_mark *mark, bool is_current);

#endif
