/* Lets an owner collect work during an iteration of the libuv loop, and finish it at its end. Owns a prepare, a
 * check and an idle handle. Knows nothing of sockets. Loop thread only.
 *
 * libuv runs timers, idle, prepare, poll (sockets, uv_async, thread pool), check and close callbacks, and begins again.
 * Collected work is finished in the prepare phase. That is the last moment before the loop may sleep, and it comes
 * after all phases that produce replies and frames. But another prepare handle that runs later may still produce some.
 * Such late replies and frames must not wait for the next event. So an idle handle is active while there is work, and
 * the poll phase does not block. Starting and stopping an idle handle costs no system call. */
#ifndef LOCKSTEP_NET_ITERATION_H
#define LOCKSTEP_NET_ITERATION_H

#include <uv.h>

#include <stdbool.h>
#include <stdint.h>

struct iteration {
    /* public */
    uint64_t number; /* grows by one in each iteration, right after the poll phase */
    void *data;
    /* Both are called once per iteration after iteration_schedule. */
    void (*work)(struct iteration *iteration);  /* in the idle phase; may be NULL */
    bool (*flush)(struct iteration *iteration); /* in the prepare phase; returning true schedules both again */
    /* private */
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle;
    void (*closed)(struct iteration *iteration);
    unsigned open;
    bool awake;
};

/* Start the handles, after the caller has set data, work and flush. They keep the loop alive only while there is work.
 * Returns 0 or a libuv error. */
int iteration_init(struct iteration *iteration, uv_loop_t *loop);
/* Have `work` and `flush` called in this iteration. The call is cheap. */
void iteration_schedule(struct iteration *iteration);
/* Close the handles. `closed` is called when none is left on the loop; only then may the memory be released. */
void iteration_close(struct iteration *iteration, void (*closed)(struct iteration *iteration));

#endif
