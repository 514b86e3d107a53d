/* What an operator has to know and do: one list, which the console, LOCKSTEP WARNINGS, `lockstep status` and /metrics
 * show. A pure function of the cluster's state (cluster_state.h). */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_WARNINGS_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_WARNINGS_H

#include "cmd/lockstepd/console/cluster_state.h"

#define WARNINGS_MAX 24u
#define WARNING_STEPS_MAX 5u

enum warning_severity {
    WARNING_CRITICAL, /* clients get errors or wrong answers, or soon will */
    WARNING_NORMAL,
    WARNING_SEVERITIES
};
extern const char *const warning_severities[WARNING_SEVERITIES];

/* The warnings that have a metric of their own. */
struct warning_kind {
    const char *code;
    bool is_violation; /* an invariant is violated, so `lockstep status` fails */
};
#define WARNING_KINDS 28u
extern const struct warning_kind warning_kinds[WARNING_KINDS];
/* Returns the row of warning_kinds with this code, or NULL if there is none. */
const struct warning_kind *warning_kind_find(const char *code);

/* One thing to do. */
struct warning_step {
    char text[200];    /* "": the command follows that of the step before */
    char host[128];    /* where to type the command; "": anywhere */
    char command[300]; /* "": there is nothing to type */
};

struct warning {
    enum warning_severity severity;
    char code[32];                  /* a word for programs, such as "node-down" */
    char shard[SHARD_NAME_MAX + 1]; /* "": there are no shards, or it is about all */
    uint64_t node;                  /* 0: not about a single node */
    bool hurts;                     /* clients get errors because of it */
    char title[160];                /* one sentence */
    char text[420];                 /* what it means; "": nothing to add */
    struct warning_step steps[WARNING_STEPS_MAX];
    unsigned n_steps;
};

/* A list of warnings, with the most urgent first. */
struct warnings {
    struct warning at[WARNINGS_MAX];
    unsigned n;
    unsigned counts[WARNING_SEVERITIES]; /* including the warnings that did not fit into `at` */
    unsigned kind_counts[WARNING_KINDS]; /* the counts by kind, in the order of warning_kinds */
    bool is_checked; /* every group has a leader, and every node has loaded its data and reported lately */
};

/* Finds the warnings of the whole cluster. */
void warnings_find(const struct cluster_state *facts, struct warnings *warnings);
/* Finds the warnings of this node's shard alone. */
void warnings_find_in_shard(const struct cluster_state *facts, struct warnings *warnings);
/* Removes key names from the warnings. It recognizes them by their codes, so it covers those of other shards, too. */
void warnings_hide_keys(struct warnings *warnings);
/* Returns "fail" if clients get errors, "degraded" if something else is wrong, "unknown" if not everything was checked,
 * and otherwise "ok". */
const char *warnings_health(const struct warnings *warnings);

#endif
