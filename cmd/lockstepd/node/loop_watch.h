/* Measures how long the iterations of the event loop take. Owns the metrics, and a descriptor of the kernel's
 * scheduling statistics of this thread. Knows nothing of what an iteration does. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LOOP_WATCH_H
#define LOCKSTEP_LOCKSTEPD_NODE_LOOP_WATCH_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define LOOP_STALL_US 10000u

/* Times are in microseconds, and count since the last reset. Three maxima are kept over all iterations:
 *
 *   max       from the first event of an iteration to its end
 *   max_cpu   the part of that time in which the thread ran, to within a millisecond
 *   max_own   the part of that time in which the thread ran or was blocked, but did not wait for a processor core
 *
 * On an overloaded machine `max` says more about the machine than about this program. */
struct loop_metrics {
    uint64_t last, last_cpu, max, max_cpu, max_own;
    uint64_t over_10ms, own_over_10ms; /* iterations above LOOP_STALL_US, by `max` and by `max_own` */
    uint64_t core_wait;                /* sum of the times in which the thread was ready to run and had no core */
};

struct loop_watch {
    uv_loop_t *loop;
    int schedstat; /* that descriptor; if it is negative, waiting for a core counts in max_own */
    uint64_t at_us, idle_us;
    uint64_t cpu_us, unread_us; /* CPU time as last read, and how long the iterations since then took */
    uint64_t waited_us;         /* time spent waiting for a core, as last read */
    struct loop_metrics figures;
};

/* Call it in the loop's thread, before the first iteration. */
void loop_watch_init(struct loop_watch *watch, uv_loop_t *loop);
void loop_watch_fini(struct loop_watch *watch);
/* Call it at the end of each iteration, before the loop may sleep. The iteration also counts in `also`, unless that is
 * NULL. Makes no system call in most short iterations. */
void loop_watch_iteration(struct loop_watch *watch, struct loop_metrics *also);
/* Call it every 100 ms or so: reads the kernel's statistics, so that old waits don't count in a later iteration. */
void loop_watch_tick(struct loop_watch *watch);
void loop_watch_reset(struct loop_watch *watch);

/* Returns the CPU time that the calling thread has used. */
uint64_t loop_watch_cpu_us(void);

/* Count one iteration. `busy` is the time from its first event to its end, `cpu` the part in which the thread ran, and
 * `waited` the time without a core, in the iteration or shortly before it. */
void loop_metrics_add(struct loop_metrics *figures, uint64_t busy, uint64_t cpu, uint64_t waited);

#endif
