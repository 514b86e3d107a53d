/* The simulated env (consensus/env.h) of one node, from a start to the next crash or stop. Owns timers; borrows disk
 * and world. Knows nothing of Raft or keys. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_ENV_H
#define LOCKSTEP_TESTS_SIM_SIM_ENV_H

#include "consensus/env.h"
#include "tests/sim/sim_clock.h"
#include "tests/sim/sim_disk.h"

/* How the node handles events of its env. */
struct sim_env_owner {
    void *ctx;
    /* A timer is due. Returns false if the node is stalled until `*until_us` (true time): try again then. */
    bool (*timer)(void *ctx, struct env_timer *timer, uint64_t *until_us);
    bool (*send)(void *ctx, uint64_t peer_id, const struct iovec *pieces, unsigned n);
    void (*log)(void *ctx, int level, const char *text);
    /* The env is dead: fail_stop was called with `what` and `advice`, or the fuse has burned (NULL, NULL). */
    void (*died)(void *ctx, const char *what, const char *advice);
};

struct sim_env {
    struct env env; /* first */
    /* public, read only */
    bool dead;
    unsigned timers; /* initialised and not finished */
    /* public: the node crashes at the fuse-th call into the env from now on, in the middle of its work; 0: it does not
     */
    uint32_t fuse;
    /* private */
    struct sim_world *world;
    struct sim_disk *disk;
    struct sim_clock *clock;
    struct sim_random random;
    struct sim_env_owner owner;
    uint64_t id;
    struct sim_timer *timer_list;
    bool defers;                                      /* see defer_writes */
    struct env_disk_req *log_writes[ENV_WRITE_LANES]; /* in flight */
    struct env_disk_req *deferred[ENV_WRITE_LANES];   /* have ended, and wait for a turn */
    struct env_write_budget budget;
};

void sim_env_init(struct sim_env *env, struct sim_world *world, struct sim_disk *disk, struct sim_clock *clock,
                  struct sim_random random, uint64_t id, const struct sim_env_owner *owner);
/* The rate of the clock has changed: adjust the timers. */
void sim_env_clock_changed(struct sim_env *env);
/* A request has ended. True: it is a deferred write, which does not cause a turn. */
bool sim_env_defers(struct sim_env *env, struct env_disk_req *req, enum env_status status);
/* Something else has caused a turn: call back the deferred writes. */
void sim_env_turn(struct sim_env *env);
/* From now on nothing reaches disk or network. */
void sim_env_kill(struct sim_env *env);
/* Frees timers that were left behind. */
void sim_env_fini(struct sim_env *env);

#endif
