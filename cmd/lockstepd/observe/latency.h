/* What has made this node slow, and when: LATENCY. Keeps the newest samples of each event. Knows nothing of how they
 * are measured. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_LATENCY_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_LATENCY_H

#include <stdint.h>

/* X(constant, name, what it is, what to do), for LATENCY DOCTOR. */
#define LATENCY_EVENTS(X)                                                                                              \
    X(LATENCY_COMMAND, "command", "a command whose time depends on the size of its keys or arguments",                 \
      "SLOWLOG GET names the commands. Use SCAN instead of KEYS, ask for parts of large keys, and split large "        \
      "values.")                                                                                                       \
    X(LATENCY_FAST_COMMAND, "fast-command", "a command that should take a few microseconds",                           \
      "The machine is overloaded, or its memory is being swapped to disk. Compare loop_core_wait_us in INFO "          \
      "lockstep.")                                                                                                     \
    X(LATENCY_FSYNC, "fsync", "a write to the log on disk",                                                            \
      "Every write of a client waits for the disks of a majority. Use disks with a fast fsync, and keep other work "   \
      "off them.")                                                                                                     \
    X(LATENCY_LEADERLESS, "leaderless", "a time in which this node knew no leader",                                    \
      "Writes waited. The log of the node says why: look for elections and lost links.")                               \
    X(LATENCY_SNAPSHOT, "snapshot", "an iteration of the event loop while a snapshot was being taken",                 \
      "Lower snapshot-rate: the snapshot takes longer, and slows clients down less.")                                  \
    X(LATENCY_TURN, "turn", "an iteration of the event loop, in which all clients wait",                               \
      "Look for slow commands first. If there are none, the machine has too few CPU cores for what runs on it.")

enum latency_event {
#define EVENT(constant, name, what, advice) constant,
    LATENCY_EVENTS(EVENT)
#undef EVENT
        LATENCY_EVENTS_N
};
extern const char *const latency_event_names[LATENCY_EVENTS_N];

#define LATENCY_SAMPLES 160u

struct latency_sample {
    uint64_t time_s, ms; /* `ms` is the longest latency in the second `time_s` */
};

struct latency_series {
    struct latency_sample samples[LATENCY_SAMPLES]; /* a ring */
    unsigned n, next;
    uint64_t max_ms; /* since the last reset */
};

/* Starts as zeros. */
struct latency {
    uint64_t threshold_ms; /* public: shorter samples are not kept; 0 turns sampling off */
    struct latency_series events[LATENCY_EVENTS_N];
};

void latency_add(struct latency *latency, enum latency_event event, uint64_t time_s, uint64_t us);
/* Returns sample `i`, counted from the oldest. `i` must be below history->n. */
const struct latency_sample *latency_at(const struct latency_series *history, unsigned i);

#endif
