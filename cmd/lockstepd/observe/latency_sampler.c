#include "cmd/lockstepd/observe/latency_sampler.h"

#include <stdlib.h>
#include <string.h>

#include "store/command.h"
#include "store/store.h"

#define BLOCK_MAX (1u << 30)

const uint64_t sampler_bounds_ns[SAMPLER_BUCKETS] = {
    100000,    250000,    500000,    1000000,    2500000,    5000000,    10000000,    25000000,  50000000,
    100000000, 250000000, 500000000, 1000000000, 2500000000, 5000000000, 10000000000, UINT64_MAX};

/* --- Samples that are done ---------------------------------------------------------------------------------------- */

static void histogram_add(struct sampler_histogram *histogram, uint64_t ns, uint32_t weight)
{
    unsigned i = 0;

    while (ns > sampler_bounds_ns[i]) {
        i++;
    }
    histogram->counts[i] += weight;
    histogram->sum_ns += (double)ns * weight;
}

/* Keep the sample if it is among the minute's slowest. Returns the sample that does not fit, or NULL. */
static struct sampler_sample *keep_if_slow(struct sampler_minute *minute, struct sampler_sample *sample)
{
    const bool is_full = minute->n == SAMPLER_SLOWEST;
    struct sampler_sample *fastest = is_full ? minute->slowest[SAMPLER_SLOWEST - 1] : NULL;

    if (is_full && fastest->ns >= sample->ns) {
        return sample;
    }
    unsigned i = is_full ? SAMPLER_SLOWEST - 1 : minute->n++;
    for (; i > 0 && minute->slowest[i - 1]->ns < sample->ns; i--) {
        minute->slowest[i] = minute->slowest[i - 1];
    }
    minute->slowest[i] = sample;
    return fastest;
}

static void done_cb(struct trace *trace)
{
    struct sampler_sample *sample = (struct sampler_sample *)trace;
    struct latency_sampler *sampler = sample->sampler;
    struct sampler_kind *kind = &sampler->kinds[sample->is_write];

    sample->ns = 0;
    for (unsigned i = 0; i < PHASES; i++) {
        if (trace->ns[i] > 0) {
            sample->ns += trace->ns[i];
            sampler->this_second.ns[i] += trace->ns[i] * sample->weight;
            histogram_add(&kind->phases[i], trace->ns[i], sample->weight);
        }
    }
    sampler->this_second.requests += sample->weight;
    histogram_add(&kind->latency, sample->ns, sample->weight);
    meter_cover(sample->is_write ? &sampler->writes : &sampler->reads, sample->ns, sample->weight);
    free(sampler->spare);
    sampler->spare = keep_if_slow(&sampler->minutes[sampler->minute], sample);
}

/* --- Sampling ----------------------------------------------------------------------------------------------------- */

/* Chooses at random which request of the next block is sampled. That block begins after `gap` requests. */
static void draw(struct latency_sampler *sampler, uint32_t gap)
{
    sampler->random = sampler->random * 6364136223846793005u + 1442695040888963407u;
    const uint32_t position = (uint32_t)((sampler->random >> 32) * sampler->block >> 32);
    sampler->left = gap + position;
    sampler->rest = sampler->block - 1 - position;
}

struct keys {
    struct latency_sampler *sampler;
    unsigned n; /* of this request, so far */
    struct iovec first;
};

static void add_key(void *ctx, struct iovec key, unsigned use)
{
    struct keys *keys = ctx;

    if ((use & KEY_NOT_KEY) == 0 && keys->n < SAMPLER_COMMAND_KEYS) {
        keys->first = keys->n++ == 0 ? key : keys->first;
        hotkeys_add(&keys->sampler->newer, key, keys->sampler->block);
    }
}

static void add_keys(struct keys *keys, const struct store_request *in)
{
    if (in->command != NULL) {
        (void)store_command_keys(in->command, in->argv, in->argc, add_key, keys);
    }
    for (unsigned i = 0; i < in->n_commands && i < SAMPLER_COMMAND_KEYS; i++) {
        const struct store_request one = store_request_at(in, i);
        (void)store_command_keys(one.command, one.argv, one.argc, add_key, keys);
    }
}

/* Returns the command name that the client sent, even if the command runs as its read-only form. */
static const char *name_of(const struct store_request *in)
{
    if (in->command == NULL) {
        return "exec";
    }
    const bool is_as_named = in->argv[0].iov_len == in->command->name_len;
    return (is_as_named ? in->command : meter_find(in->command, in->argv, in->argc))->name;
}

static void start_sample(const struct keys *keys, const char *command, bool is_write, const char *client)
{
    struct latency_sampler *sampler = keys->sampler;
    struct sampler_sample *sample = sampler->spare != NULL ? sampler->spare : malloc(sizeof *sample);

    if (sample == NULL) {
        return;
    }
    sampler->spare = NULL;
    sample->sampler = sampler;
    sample->weight = sampler->block;
    sample->is_write = is_write;
    sample->command = command;
    sample->has_key = keys->n > 0;
    sample->key_len = keys->first.iov_len;
    if (sample->key_len > 0) {
        memcpy(sample->key, keys->first.iov_base,
               sample->key_len < SAMPLER_KEY_BYTES ? sample->key_len : SAMPLER_KEY_BYTES);
    }
    const size_t len = strnlen(client, sizeof sample->client - 1);
    memcpy(sample->client, client, len);
    sample->client[len] = '\0';
    trace_start(&sample->trace, &sampler->lingering, done_cb);
    sampler->current = &sample->trace;
}

void sampler_begin(struct latency_sampler *sampler, const struct store_request *in, bool is_write, const char *client)
{
    struct keys keys = {.sampler = sampler};

    add_keys(&keys, in);
    if (client != NULL && sampler->current == NULL) {
        start_sample(&keys, name_of(in), is_write, client);
    }
    if (++sampler->seen % SAMPLER_REQUESTS == 0 && sampler->block < BLOCK_MAX) {
        sampler->block *= 2; /* the load has grown */
    }
    draw(sampler, sampler->rest);
}

/* --- Time --------------------------------------------------------------------------------------------------------- */

static uint64_t take_percentile_us(struct meter_row *row)
{
    const uint64_t ns = meter_percentile_ns(row, 99);

    if (row->histogram != NULL) {
        memset(row->histogram, 0, METER_BUCKETS * sizeof *row->histogram);
    }
    row->covered = row->ns = 0;
    return (ns + 999) / 1000;
}

static void minute_clear(struct sampler_minute *minute)
{
    while (minute->n > 0) {
        free(minute->slowest[--minute->n]);
    }
}

void sampler_tick(struct latency_sampler *sampler, uint64_t requests)
{
    traces_expire(&sampler->lingering);
    sampler->last_second = sampler->this_second;
    sampler->this_second = (struct sampler_second){0};
    sampler->block = requests / SAMPLER_REQUESTS < BLOCK_MAX ? (uint32_t)(requests / SAMPLER_REQUESTS) + 1 : BLOCK_MAX;
    draw(sampler, 0);
    sampler->seen = 0;
    sampler->seconds++;
    if (sampler->seconds % SAMPLER_PERIOD_S == 0) {
        const bool has_reads = sampler->reads.covered > 0, has_writes = sampler->writes.covered > 0;
        sampler->read_us = has_reads ? take_percentile_us(&sampler->reads) : 0;
        sampler->write_us = has_writes ? take_percentile_us(&sampler->writes) : 0;
    }
    if (sampler->seconds % SAMPLER_KEYS_S == 0) {
        hotkeys_clear(&sampler->keys);
        sampler->keys = sampler->newer;
        sampler->newer.n = 0;
        hotkeys_sort(&sampler->keys);
    }
    if (sampler->seconds % 60 == 0) {
        sampler->minute = (sampler->minute + 1) % SAMPLER_MINUTES;
        minute_clear(&sampler->minutes[sampler->minute]);
    }
}

void sampler_init(struct latency_sampler *sampler)
{
    *sampler = (struct latency_sampler){.block = 1};
    list_init(&sampler->lingering);
}

void sampler_fini(struct latency_sampler *sampler)
{
    while (!list_empty(&sampler->lingering)) {
        traces_expire(&sampler->lingering);
    }
    for (unsigned i = 0; i < SAMPLER_MINUTES; i++) {
        minute_clear(&sampler->minutes[i]);
    }
    free(sampler->spare);
    free(sampler->reads.histogram);
    free(sampler->writes.histogram);
    hotkeys_clear(&sampler->keys);
    hotkeys_clear(&sampler->newer);
}
