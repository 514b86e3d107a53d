/* Makes the requests of a benchmark. Chooses the command (by the weights of a mix) and the key (by a distribution), and
 * patches them into a prepared request, which takes almost no time. Owns the prepared requests. Knows nothing of
 * sockets. Threads share a workload read-only, and each has its own workload_source. */
#ifndef LOCKSTEP_LOCKSTEP_BENCH_WORKLOAD_H
#define LOCKSTEP_LOCKSTEP_BENCH_WORKLOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WORKLOAD_OPS_MAX 16
#define WORKLOAD_NAME_MAX 32
#define WORKLOAD_HOLES_MAX 64 /* most keys and values in one command */
#define WORKLOAD_KEY_BYTES_MIN 4
#define WORKLOAD_KEY_BYTES_MAX 1024
#define WORKLOAD_VALUE_BYTES_MAX (64u << 20)

enum workload_dist { WORKLOAD_UNIFORM, WORKLOAD_ZIPF, WORKLOAD_SEQUENTIAL };

struct workload_hole {
    uint32_t offset; /* offset in `bytes` */
    enum workload_hole_kind { WORKLOAD_KEY, WORKLOAD_VALUE, WORKLOAD_ID } kind;
};

struct workload_op {
    char name[WORKLOAD_NAME_MAX];
    uint32_t weight;
    char *bytes; /* the request; keys and values are patched in */
    size_t len;
    struct workload_hole holes[WORKLOAD_HOLES_MAX];
    unsigned n_holes;
};

struct workload {
    struct workload_op ops[WORKLOAD_OPS_MAX];
    unsigned n_ops;
    uint32_t weight_sum;
    uint64_t keys;
    uint32_t key_bytes, key_digits;
    uint32_t value_bytes;
    enum workload_dist dist;
    double zipf_exponent;
    double zipf_head, zipf_tail, zipf_shortcut; /* constants of the rejection-inversion sampler */
    char *values;                               /* random text, from which values are taken */
};

struct workload_options {
    uint64_t keys;
    uint32_t key_bytes, value_bytes;
    enum workload_dist dist;
    double zipf_exponent; /* above 0; YCSB uses 0.99 */
};

/* The state of one thread: its random numbers and its next sequential key. */
struct workload_source {
    uint64_t random;
    uint64_t next_key, key_stride;
};

/* Initializes a workload. The options must be within their bounds, and key_bytes at least workload_key_bytes_needed. */
bool workload_init(struct workload *workload, const struct workload_options *options);
void workload_fini(struct workload *workload);
uint32_t workload_key_bytes_needed(uint64_t keys);

/* Adds an operation. Spaces separate the template's arguments; {key} and {value} stand for a key and a value, {counter}
 * for a counter's key, and {id} for a text that is unique to each request and seed. Text may precede these in an
 * argument. On failure, *why says what is wrong. */
bool workload_add(struct workload *workload, const char *name, const char *template, uint32_t weight, const char **why);
/* Adds the operations of a mix such as "set:1,get:9". workload_names lists the names. */
bool workload_add_mix(struct workload *workload, const char *mix, const char **why);
const char *workload_names(void);

/* Initializes a thread's state. With `sequential`, the threads together visit every key once before any key repeats. */
void workload_source_init(struct workload_source *source, unsigned thread, unsigned threads, uint64_t seed);
/* Chooses the next operation and returns its number. */
unsigned workload_choose(const struct workload *workload, struct workload_source *source);
/* Writes the request of operation `op` to `out`, which has room for ops[op].len bytes. */
void workload_render(const struct workload *workload, struct workload_source *source, unsigned op, char *out);
/* Chooses the next key: a number from 0 to keys - 1. */
uint64_t workload_key(const struct workload *workload, struct workload_source *source);

#endif
