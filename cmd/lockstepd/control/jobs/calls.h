/* Sends a job's commands to any node of any shard, this one included, over the links between nodes. The receiver runs
 * each in a session of its own, as if an operator had sent it. Nothing is retried. Format: docs/internals/FORMATS.md,
 * section Jobs. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_CALLS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_CALLS_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/topology/plan.h"

#define JOB_ROUTES 64u

/* The owner zeroes this struct and sets the public members. */
struct job_calls {
    /* public */
    struct node *node;
    uv_loop_t *loop;
    struct timeouts *timeouts;
    struct sessions *sessions; /* each call that this node serves runs in a session of its own */
    /* Receives each reply as RESP, borrowed until return. It may be called inside job_calls_send. */
    void (*answered)(void *ctx, uint64_t number, struct iovec reply);
    void *ctx;
    /* private */
    struct list served;
    unsigned n_served;
    uint8_t routes[JOB_ROUTES]; /* by node id: the group whose link is tried first */
    struct timeout timeout;
    bool is_stopped;
};

struct job_call {
    struct shard_peer to;
    uint64_t number;                  /* comes back with the reply */
    uint64_t process;                 /* if not 0, the node refuses the command unless it is this process */
    uint64_t job;                     /* the job that the audit log names */
    const struct plan_action *action; /* only its arguments and its timeout are used */
};

void job_calls_init(struct job_calls *calls);
void job_calls_stop(struct job_calls *calls);
/* Sends the command to its node. Returns false if there is no link. */
bool job_calls_send(struct job_calls *calls, const struct job_call *call);
/* Call when a node has not answered: the next call to it uses the link of another group. */
void job_calls_reroute(struct job_calls *calls, uint64_t node);
/* Handles a frame from a link of `group`, or from another shard if that is NULL. Returns false if it is malformed. */
bool job_calls_receive(struct job_calls *calls, struct group *group, struct shard_peer from, struct iovec frame);

#endif
