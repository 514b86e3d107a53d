/* The random clients of a cluster with shards. Plain ones send pipelines across shards to any node. Routed ones use
 * redirect-port, and follow -MOVED. All operations go into one history. workload.c has the connections, and choices.c
 * what is sent on them. Borrows the cluster. */
#ifndef LOCKSTEP_TESTS_SIM_SHARDS_WORKLOAD_H
#define LOCKSTEP_TESTS_SIM_SHARDS_WORKLOAD_H

#include "tests/sim/groups/conn.h"
#include "tests/sim/shards/tags.h"
#include "tests/sim/shards/trail.h"
#include "tests/sim/sim_command.h"
#include "tests/sim/sim_mixer.h"

#define WORKLOAD_CLIENTS 8u
#define WORKLOAD_PIPELINE 5u
#define WORKLOAD_LIFETIMES 8u

/* What the keys of a database are for. */
enum { DATABASE_USUAL, DATABASE_FLUSHED, DATABASE_COUNTED };

struct sharded;
struct workload_client;

struct workload_call {
    struct sim_command command;      /* first */
    char line[SIM_MIXER_LINE_BYTES]; /* the words of a command that sim_command_build does not make */
    unsigned tag;
    unsigned skip;        /* replies that come before the one that counts */
    bool was_refused;     /* one of those was an error */
    bool is_script;       /* the command is called by a script */
    bool is_once;         /* it is wrapped in IDMP, alone in its pipeline, and retried until its outcome is known */
    bool may_have_run;    /* ... by an earlier attempt */
    uint64_t token_floor; /* the highest token of its slot that a client had got when the call was made */
    /* It has succeeded. Optional. */
    void (*answered)(struct workload_client *client, struct workload_call *call);
};

struct workload_client {
    struct sharded *sharded;
    unsigned number;
    uint64_t further_shards; /* that its node may have listed when the calls were sent, as bits */
    bool is_routed;
    unsigned process, database; /* for the calls */
    struct workload_call calls[WORKLOAD_PIPELINE];
    unsigned n_calls, n_answered;
    /* For workload.c */
    struct conn *conn;
    unsigned connected, selected; /* process and database of `conn` */
    bool selects;                 /* SELECT is on its way */
    bool repeats;
    struct sim_task next, timeout;
    uint64_t streams[TAGS_MAX]; /* of `conn` (trail.h) */
    unsigned owners[TAGS_MAX];  /* of a routed client: the process that it asks */
    /* For choices.c: the last call has begun something that the next one goes on with */
    void (*goes_on)(struct workload_client *client);
    uint64_t pause_us;
    const struct sim_op *begun;
    uint64_t number_seen; /* a token or a cursor */
    bool has_found;
    unsigned tag;
};

struct workload {
    /* public: may be changed */
    uint32_t flush_ppm; /* of the pipelines in DATABASE_FLUSHED */
    unsigned growths;   /* so many calls are still to make values large */
    uint64_t think_us;
    /* public, read only */
    uint64_t ok, failed, unknown, redirects;
    uint64_t written_us[TAGS_MAX]; /* when the newest acknowledged write was sent */
    struct sim_history history;
    struct trail trail;
    /* private */
    struct sim_random random;
    struct workload_client clients[WORKLOAD_CLIENTS];
    bool stopped;
    uint64_t tokens[TAGS_MAX];
    struct {
        const struct sim_op *op;
        unsigned tag;
    } lifetimes[WORKLOAD_LIFETIMES];
    unsigned n_counted; /* keys in DATABASE_COUNTED: one for each tag, in the end */
    const struct sim_op **final;
    size_t final_n, final_at;
};

void workload_init(struct sharded *s);
/* The processes must be down. */
void workload_fini(struct workload *workload);
void workload_start(struct sharded *s);
/* Begin nothing more. What is under way goes on. */
void workload_stop(struct workload *workload);
/* For sharded_until. */
bool workload_is_idle(struct sharded *s, void *unused);
/* When it is idle: read every key of the history once more. It is idle again afterwards. */
void workload_read_all(struct sharded *s);

/* choices.c: make the next calls of a client, and say where they go. */
void choices_make(struct workload_client *client);
/* At the end: each job that was pushed is still in its list, or one blocked client has got it. */
void choices_check_jobs(struct sharded *s);
/* One GET of the key of an earlier operation. */
void choices_read_again(struct workload_client *client, const struct sim_op *earlier);

#endif
