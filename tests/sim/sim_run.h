/* One simulation from beginning to end, and its result. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_RUN_H
#define LOCKSTEP_TESTS_SIM_SIM_RUN_H

#include "tests/sim/sim_scenario.h"

/* How often things happened in a run with random faults: it shows what the run has tested. */
enum sim_tally {
    SIM_TALLY_TAKEN,   /* snapshots that nodes took */
    SIM_TALLY_PUT_OFF, /* ... after they had waited for a permit */
    SIM_TALLY_OVERDUE, /* ... without a permit */
    SIM_TALLY_FETCHED, /* ... and installed from another node */
    SIM_TALLY_RESUMED, /* ... that were fetched on after a break */
    SIM_TALLY_CHANGES, /* configurations committed after the first */
    SIM_TALLY_SPARES,  /* members that a spare has replaced */
    SIM_TALLY_DAMAGES, /* bits that flipped on disk */
    SIM_TALLY_OUTAGES,
    SIM_TALLY_ERRORS, /* disk requests that failed */
    SIM_TALLY_TORN,   /* writes of which only a part reached the disk */
    SIM_TALLY_OVERLAPPED,
    SIM_TALLY_OVERLAPS_CUT,
    SIM_TALLY_FULL, /* disks that were nearly full */
    SIM_TALLY_NO_SPACE,
    SIM_TALLY_SLOW,     /* disks that were slow */
    SIM_TALLY_RATES,    /* changes of a clock's rate, within the bound */
    SIM_TALLY_JUMPS,    /* wall clocks that jumped */
    SIM_TALLY_MOVES,    /* homes that moved to another region */
    SIM_TALLY_TIMEOUTS, /* election timeouts that were changed */
    SIM_TALLY_REGIONS,  /* faults that hit a whole region */
    SIM_TALLY_STALLS,   /* nodes that stalled for a while */
    SIM_TALLY_GROUPS,   /* clusters with several groups (groups/groups.h) */
    SIM_TALLY_GIVEN,    /* prefixes that one group gave to another */
    SIM_TALLY_APPS,     /* replies that applications have checked (apps/apps.h) */
    SIM_TALLY_VERIFIED, /* writes that apps/backlogs.c has compared with their replies */
    SIM_TALLY_HANDED,   /* moves of slots that reached another shard (shards/sharded.h) */
    SIM_TALLY_ABORTED,  /* ... and that were aborted */
    SIM_TALLY_COMPARED, /* keys that were compared before and after a move */
    SIM_TALLY_MOVED,    /* redirects that clients followed */
    SIM_TALLY_CROSSED,  /* answered requests with keys in several shards */
    SIM_TALLY_PREPARED, /* batches that a shard has prepared */
    SIM_TALLY_LOST,     /* shards that were lost and recovered */
    SIM_TALLY_MERGED,   /* steps that merge groups have merged (merge/merged.h) */
    SIM_TALLY_RESYNCS,  /* comparisons that they have finished */
    SIM_TALLY_CONFLICTS,
    SIM_TALLY_ORIGINS, /* merge groups that went on under a new origin */
    SIM_TALLY_LIMITED,
    SIM_TALLY_SOLD,       /* units of bounded counters */
    SIM_TALLY_COLD_READS, /* the next five: struct scratch_totals */
    SIM_TALLY_READ_AHEADS,
    SIM_TALLY_COLLECTIONS,
    SIM_TALLY_SCRATCH_FAULTS,
    SIM_TALLY_SCRATCH_FAILURES,
    SIM_TALLIES
};
extern const char *const sim_tally_names[SIM_TALLIES];

struct sim_run_result {
    bool violated;
    char invariant[48];
    char text[1024];
    uint64_t trace, events, simulated_us;
    uint64_t ops_ok, ops_failed, ops_unknown, ops_checked, too_hard, steps;
    uint64_t n_unknown, n_tryagain; /* replies with these errors */
    uint64_t faults, elections, crashes, recovery_us;
    uint64_t tally[SIM_TALLIES];
    char stale_text[128];                                    /* describes the first of them */
    uint64_t local_reads, stale, late_max_us, wild_episodes; /* reads that were stale, and excused by a wild clock */
};

/* `scenario` NULL: random faults drawn from the seed. `explain`: print log and history of a violation to stderr. */
void sim_run(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
             struct sim_run_result *result);

#endif
