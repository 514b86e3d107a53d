#include "cmd/lockstepd/node/stop_watchdog.h"

#include <pthread.h>
#include <time.h>
#include <unistd.h>

#include "cmd/lockstepd/util/detached.h"

#define IDLE_SECONDS_MAX 5u
/* A second counts as idle if the thread has had less CPU time than this. */
#define IDLE_CPU_US 10000u

static struct {
    pthread_mutex_t mutex;
    const struct log *log; /* NULL once the watchdog is cancelled */
    clockid_t clock;
    int code;
} watchdog = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static uint64_t cpu_us(void)
{
    struct timespec t = {0};

    (void)clock_gettime(watchdog.clock, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static void *watch(void *unused)
{
    for (unsigned idle = 0; idle < IDLE_SECONDS_MAX;) {
        const uint64_t before_us = cpu_us();
        (void)sleep(1);
        idle = cpu_us() - before_us < IDLE_CPU_US ? idle + 1 : 0;
    }
    pthread_mutex_lock(&watchdog.mutex);
    if (watchdog.log != NULL) {
        log_last_line(watchdog.log, "the stop hangs, so this node ends as after a crash. Check its disk");
        _exit(watchdog.code);
    }
    pthread_mutex_unlock(&watchdog.mutex);
    return unused;
}

void stop_watchdog_start(const struct log *log, int code)
{
    watchdog.log = log;
    watchdog.code = code;
    if (pthread_getcpuclockid(pthread_self(), &watchdog.clock) == 0) {
        (void)detached_run(watch, NULL); /* if the thread can't start, the stop waits for the disk */
    }
}

void stop_watchdog_cancel(void)
{
    pthread_mutex_lock(&watchdog.mutex);
    watchdog.log = NULL;
    pthread_mutex_unlock(&watchdog.mutex);
}
