/* Waiting with a precision of microseconds, for slow_disk.c and slow_link.c. Any thread. */
#ifndef LOCKSTEP_TESTS_BENCH_DELAY_H
#define LOCKSTEP_TESTS_BENCH_DELAY_H

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <time.h>

/* By default the kernel may fire a timer 50 microseconds late. New threads inherit the setting. */
static inline void delay_init(void)
{
    (void)prctl(PR_SET_TIMERSLACK, 1);
}

static inline uint64_t delay_now_us(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* Wait until `fd` (-1: none) is readable, or until `due_us` (0: no limit). True: it is readable. */
static inline bool delay_wait(int fd, uint64_t due_us)
{
    const uint64_t now_us = delay_now_us(), us = due_us > now_us ? due_us - now_us : 0;
    const struct timespec timeout = {.tv_sec = (time_t)(us / 1000000), .tv_nsec = (long)(us % 1000000 * 1000)};
    struct pollfd wanted = {.fd = fd, .events = POLLIN};

    return ppoll(&wanted, 1, due_us != 0 ? &timeout : NULL, NULL) > 0;
}

#endif
