/* A change of topology, with all that must survive whoever runs it: the request, the choices made so far, and what it
 * waits for (docs/internals/JOBS.md). Pure. */
#ifndef LOCKSTEP_TOPOLOGY_JOB_H
#define LOCKSTEP_TOPOLOGY_JOB_H

#include "cmd/topology/place.h"
#include "cmd/topology/report/origins.h"

#define JOB_PARKED_BYTES 2900u
#define JOB_TEXT_BYTES 1024u
#define JOB_ADVICE_BYTES 200u
#define JOB_STALLED_S 10u
#define JOB_PREFIX_BYTES 130u                    /* a longer prefix is cut, and is still too long for the nodes */
#define JOB_NAME_BYTES (NODE_GROUP_NAME_MAX + 1) /* a longer name is truncated, and is still too long */
#define JOB_RECORD_BYTES 3968u

enum job_kind {
    JOB_GROUP_ADD,
    JOB_GROUP_REPAIR,
    JOB_REGION_ADD,
    JOB_REGION_REMOVE,
    JOB_REGION_RECOVER,
    JOB_PREFIX_MERGE,
    JOB_PREFIX_GIVE,
    JOB_RESTART,
    JOB_KINDS
};
enum job_state { JOB_RUNNING, JOB_DONE, JOB_FAILED, JOB_CANCELLED, JOB_STATES };

/* What a running job waits for, or why one has failed. */
enum job_reason {
    JOB_NO_REASON,
    JOB_AWAITS_STEP, /* the effect of an action */
    JOB_AWAITS_NODE, /* a node that does not answer */
    JOB_AWAITS_LEADER,
    JOB_AWAITS_CATCH_UP,
    JOB_AWAITS_RESTART,
    JOB_AWAITS_QUORUM, /* a restart would take a group's majority */
    JOB_AWAITS_JOB,
    JOB_AWAITS_KEYS,     /* the conversion of keys, which ends by itself if it stalls */
    JOB_AWAITS_OPERATOR, /* the text says what to do first */
    JOB_REFUSED,         /* a node has refused an action, or the request can't be met */
    JOB_NO_MEMORY,       /* refused for lack of memory */
    JOB_REASONS
};
extern const char *const job_kinds[JOB_KINDS], *const job_states[JOB_STATES], *const job_reasons[JOB_REASONS];

/* What the operator has asked for. Equal requests are one job. */
struct job_request {
    enum job_kind kind;
    char group[JOB_NAME_BYTES], region[JOB_NAME_BYTES];
    uint64_t number; /* the node to repair, or the nodes of a new region in each shard */
    char prefix[JOB_PREFIX_BYTES], rules[2][JOB_NAME_BYTES];
};

/* A group that a job replaces or ends. */
struct lost_group {
    char name[NODE_GROUP_NAME_MAX];
    char uuid[NODE_GROUP_UUID_BYTES];      /* the uuid of the lost group */
    char successor[NODE_GROUP_UUID_BYTES]; /* uuid of the group that replaces it */
    char home[NODE_GROUP_NAME_MAX];
    bool is_given_up; /* `uuid` is an earlier successor, whose source was lost, too */
    bool ends;        /* a merge group that gets no successor */
    bool has_ended;   /* a node has reported that the group has ended */
    bool is_outdated; /* it ended earlier, and a new group of its name exists */
    bool is_alive;    /* the group still runs, and is replaced only to change its origin */
};

/* The choices of one phase in one shard. */
struct job_visit {
    struct node_set up;     /* nodes that answered at the start of the phase; each restart waits for them */
    struct node_set silent; /* recovery: the nodes whose loss the operator has confirmed */
    struct lost_group lost[NODE_GROUPS_MAX];
    unsigned n_lost;
    uint64_t next_id;      /* region add: the least id for a new node */
    uint64_t copy;         /* repair: the number of the new copy; 0: not chosen */
    uint64_t term;         /* repair: the term of the leader that has met the new copy */
    uint64_t refused_term; /* repair: the term in which the last action was refused */
    bool had_vote;
    char repaired[NODE_GROUP_UUID_BYTES]; /* the group's uuid */
    struct node_set restarted;            /* restart: the nodes that run the installed program */
    uint64_t asked, asked_process;        /* restart: the node that was asked last, and its process at that time */
    struct job_attempts {
        uint64_t state, process; /* the node last asked to restart: a hash of its copies, and its process */
        uint64_t n;              /* how many of its processes were asked in this state, or conversions failed */
    } attempts;
};

/* A restart that goes host by host. It passes over all shards twice for each host (planners/rolling.c). */
struct job_sweep {
    bool is_on;
    char host[PLACE_HOST_BYTES];   /* the current host, or "" until the next one is chosen */
    bool awaits;                   /* this is the second pass */
    bool is_first_asked;           /* a node of the first shard restarts, and its visit is parked */
    char parked[JOB_PARKED_BYTES]; /* the visits of the other shards: " SHARD:ASKED:PROCESS:RESTARTED:RESTARTED..." */
};

struct job {
    uint64_t id, version;                /* the version counts the changes of the record */
    char cluster[NODE_GROUP_UUID_BYTES]; /* the uuid of the group whose leader runs it */
    struct job_request request;
    char token[NODE_GROUP_UUID_BYTES];    /* a new uuid for each submission, from which those of new groups follow */
    uint64_t timeout_ms;                  /* the timeout for each reply of a node */
    struct node_set without;              /* nodes that the operator has declared lost for good */
    char without_shard[NODE_SHARD_BYTES]; /* the shard of `without`; "": the job has only one */
    enum job_state state;
    uint64_t phase, shard;
    bool is_committed; /* it may have changed something, and only goes forward */
    enum job_reason reason;
    char text[JOB_TEXT_BYTES];      /* the reason in words; when done, a remark or "" */
    char advice[JOB_ADVICE_BYTES];  /* continues the text, once the wait has lasted for JOB_STALLED_S */
    uint64_t created_s, progress_s; /* since 1970 */
    uint64_t restarting;            /* the node that was asked to restart, and is not back; 0: none */
    struct job_visit visit;
    struct job_sweep sweep;
    /* What the job has found in the shards that it has visited */
    struct origins origins;
    bool has_region, has_merge_groups, lacks_merge_group;
};

/* True if the job restarts a node, so that no other job of its runner may do so now. Jobs that can run beside a sweep
 * work in the first shard. */
static inline bool job_restarts_node(const struct job *job)
{
    return job->restarting != 0 || job->sweep.is_first_asked;
}

/* Ends the job. No other function changes `state`. */
void job_end(struct job *job, enum job_state state);
/* Returns the feature level from which the cluster stores and runs the job. */
unsigned job_level(const struct job *job);
/* True if the job works in one shard, which also runs it. The first shard runs the jobs that span all shards. */
bool job_is_in_one_shard(const struct job *job);
/* True if the job must delay its first change until `other` has ended. */
bool job_yields_to(const struct job *job, const struct job *other);
bool job_has_request(const struct job *job, const struct job_request *request);
/* Amends a running job whose command was repeated. Returns false, and changes nothing, if the two contradict. */
bool job_amend(struct job *job, const struct job *repeated);
/* Returns the job's text, or "" if that may name keys. */
const char *job_public_text(const struct job *job);
/* The request as a command, such as "group add orders us". */
struct job_title {
    char text[256];
};
struct job_title job_title(const struct job *job);

#endif
