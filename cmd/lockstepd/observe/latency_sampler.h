/* Samples the requests of this node's clients: how long they wait from the moment when a request has been read to its
 * reply, in which phases (trace.h), and which keys they use most. Loop thread only.
 *
 * Requests are split into blocks of equal length, and one of each block is drawn at random, before its latency is
 * known. It counts for its whole block. So the statistics are unbiased, also if the load changes or repeats a pattern,
 * and the other requests cost only a counter. The generator has a fixed seed, which keeps simulations deterministic. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_LATENCY_SAMPLER_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_LATENCY_SAMPLER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "cmd/lockstepd/observe/hotkeys.h"
#include "cmd/lockstepd/observe/meter.h"
#include "cmd/lockstepd/observe/trace.h"

#define SAMPLER_REQUESTS 256u    /* the most samples per second, if the load is steady */
#define SAMPLER_PERIOD_S 10u     /* the period over which percentiles are computed */
#define SAMPLER_KEYS_S 60u       /* the period over which hot keys are counted */
#define SAMPLER_COMMAND_KEYS 16u /* the most keys counted per command, so that the loop does not stall */
#define SAMPLER_SLOWEST 16u      /* how many of each minute's slowest samples are kept */
#define SAMPLER_MINUTES 15u      /* for how many minutes they are kept */
#define SAMPLER_KEY_BYTES 128u
#define SAMPLER_BUCKETS 17u

struct store_request;

struct sampler_sample {
    struct trace trace; /* must be first. Its `since_ns` is when the request has ended */
    struct latency_sampler *sampler;
    uint64_t ns;
    uint32_t weight; /* the requests that it stands for */
    bool is_write, has_key;
    const char *command; /* static */
    size_t key_len;      /* the length of the first key; `key` may hold only its beginning */
    char key[SAMPLER_KEY_BYTES];
    char client[64];
};

/* The inclusive upper bounds of the histograms' buckets. The last one is UINT64_MAX. */
extern const uint64_t sampler_bounds_ns[SAMPLER_BUCKETS];

struct sampler_histogram {
    uint64_t counts[SAMPLER_BUCKETS]; /* not cumulative */
    double sum_ns;
};

/* Histograms of reads, or of writes, since the start. A phase counts only the requests that spent time in it. */
struct sampler_kind {
    struct sampler_histogram latency, phases[PHASES];
};

/* Sums over the requests that have ended in one second. */
struct sampler_second {
    uint64_t requests, ns[PHASES];
};

struct sampler_minute {
    struct sampler_sample *slowest[SAMPLER_SLOWEST]; /* the slowest first */
    unsigned n;
};

struct latency_sampler {
    /* public */
    struct trace *current; /* the trace of the request that is being routed, or NULL */
    struct list lingering; /* the traces that await a report after their end (trace.h) */
    /* public, read only */
    uint64_t read_us, write_us;   /* the 99th percentiles of the last period, or 0 without requests */
    struct hotkeys keys;          /* the last minute's hot keys, sorted; a weight counts requests */
    struct sampler_kind kinds[2]; /* indexed by `is_write` */
    struct sampler_second last_second;
    struct sampler_minute minutes[SAMPLER_MINUTES]; /* a ring */
    uint32_t block;                                 /* one of so many requests is sampled */
    /* private */
    uint32_t left, rest; /* requests before the next sample, and after it in its block */
    uint32_t seen;       /* the requests that were sampled in this second */
    unsigned minute;     /* the current index in `minutes` */
    uint64_t random, seconds;
    struct sampler_sample *spare;
    struct sampler_second this_second;
    struct meter_row reads, writes; /* the latencies of the current period */
    struct hotkeys newer;           /* the hot keys of the current minute */
};

void sampler_init(struct latency_sampler *sampler);
/* All traces must have ended. */
void sampler_fini(struct latency_sampler *sampler);

/* True if the next request is to be sampled: then call sampler_begin. */
static inline bool sampler_is_due(struct latency_sampler *sampler)
{
    if (sampler->left > 0) {
        sampler->left--;
        return false;
    }
    return true;
}
/* Start a sample in `current`, if that is free and there is memory. `client` is an address, or NULL for a client of
 * another node: that node samples the latency, so only the keys count here. */
void sampler_begin(struct latency_sampler *sampler, const struct store_request *request, bool is_write,
                   const char *client);
/* Take over the trace in `current`. The caller must end it with trace_end. */
static inline struct trace *sampler_take(struct latency_sampler *sampler)
{
    struct trace *trace = sampler->current;

    sampler->current = NULL;
    return trace;
}
/* Call it after a request was routed. If nobody has taken its trace, the request is answered, and the trace ends. */
static inline void sampler_routed(struct latency_sampler *sampler)
{
    if (sampler->current != NULL) {
        trace_end_immediate(sampler_take(sampler));
    }
}

/* Call it every second, with the number of requests in that second. */
void sampler_tick(struct latency_sampler *sampler, uint64_t requests);

#endif
