#include "cmd/lockstepd/node/loop_watch.h"

#include <fcntl.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

/* The kernel's statistics take a system call, so they are read only after this much work, not in each iteration. */
#define SAMPLE_US 1000u

uint64_t loop_watch_cpu_us(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

/* How long the thread has waited for a core since the last call. In schedstat (proc(5)) the second number is that wait
 * in nanoseconds. */
static uint64_t core_wait_us(struct loop_watch *watch)
{
    char text[96];
    unsigned long long ran_ns, waited_ns;
    const ssize_t n = watch->schedstat < 0 ? -1 : pread(watch->schedstat, text, sizeof text - 1, 0);

    if (n <= 0) {
        return 0;
    }
    text[n] = '\0';
    if (sscanf(text, "%llu %llu", &ran_ns, &waited_ns) != 2 || waited_ns / 1000 < watch->waited_us) {
        return 0;
    }
    const uint64_t more = waited_ns / 1000 - watch->waited_us;
    watch->waited_us += more;
    watch->figures.core_wait += more;
    return more;
}

void loop_watch_init(struct loop_watch *watch, uv_loop_t *loop)
{
    *watch = (struct loop_watch){.loop = loop};
    (void)uv_loop_configure(loop, UV_METRICS_IDLE_TIME);
    watch->schedstat = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC);
    loop_watch_reset(watch);
}

void loop_watch_fini(struct loop_watch *watch)
{
    if (watch->schedstat >= 0) {
        close(watch->schedstat);
        watch->schedstat = -1;
    }
}

static void raise_to(uint64_t *max, uint64_t value)
{
    if (value > *max) {
        *max = value;
    }
}

void loop_metrics_add(struct loop_metrics *f, uint64_t busy, uint64_t cpu, uint64_t waited)
{
    const uint64_t off_cpu = busy > cpu ? busy - cpu : 0;
    const uint64_t own = busy - (waited < off_cpu ? waited : off_cpu);

    f->last = busy;
    f->last_cpu = cpu;
    raise_to(&f->max, busy);
    raise_to(&f->max_cpu, cpu);
    raise_to(&f->max_own, own);
    f->over_10ms += busy > LOOP_STALL_US;
    f->own_over_10ms += own > LOOP_STALL_US;
}

/* The CPU time of the iteration that has just ended. Short iterations count as if they had run all the time, so the
 * result for a long one that follows may be too low by up to SAMPLE_US. */
static uint64_t iteration_cpu_us(struct loop_watch *watch, uint64_t busy)
{
    const uint64_t before = watch->cpu_us + watch->unread_us;

    if (watch->unread_us + busy <= SAMPLE_US) {
        watch->unread_us += busy;
        return busy;
    }
    watch->cpu_us = loop_watch_cpu_us();
    watch->unread_us = 0;
    const uint64_t cpu = watch->cpu_us > before ? watch->cpu_us - before : 0;
    return cpu < busy ? cpu : busy;
}

void loop_watch_iteration(struct loop_watch *watch, struct loop_metrics *also)
{
    const uint64_t at_us = uv_hrtime() / 1000;
    const uint64_t idle_us = uv_metrics_idle_time(watch->loop) / 1000;

    if (watch->at_us != 0) {
        const uint64_t elapsed = at_us - watch->at_us;
        const uint64_t idle = idle_us - watch->idle_us;
        const uint64_t busy = elapsed > idle ? elapsed - idle : 0;
        const uint64_t waited = busy > SAMPLE_US ? core_wait_us(watch) : 0;
        const uint64_t cpu = iteration_cpu_us(watch, busy);
        loop_metrics_add(&watch->figures, busy, cpu, waited);
        if (also != NULL) {
            loop_metrics_add(also, busy, cpu, waited);
        }
    } else {
        watch->cpu_us = loop_watch_cpu_us();
    }
    watch->at_us = at_us;
    watch->idle_us = idle_us;
}

void loop_watch_tick(struct loop_watch *watch)
{
    (void)core_wait_us(watch);
}

void loop_watch_reset(struct loop_watch *watch)
{
    (void)core_wait_us(watch);
    watch->figures = (struct loop_metrics){0};
}
