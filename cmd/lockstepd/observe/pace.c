#include "cmd/lockstepd/observe/pace.h"

#include <stdlib.h>
#include <string.h>

#include "store/command.h"
#include "store/store.h"

#define BLOCK_MAX (1u << 30)

const uint64_t pace_bounds_ns[PACE_BUCKETS] = {100000,     250000,     500000,     1000000,     2500000,   5000000,
                                               10000000,   25000000,   50000000,   100000000,   250000000, 500000000,
                                               1000000000, 2500000000, 5000000000, 10000000000, UINT64_MAX};

/* --- Samples that are done ---------------------------------------------------------------------------------------- */

static void histogram_add(struct pace_histogram *histogram, uint64_t ns, uint32_t weight)
{
    unsigned i = 0;

    while (ns > pace_bounds_ns[i]) {
        i++;
    }
    histogram->counts[i] += weight;
    histogram->sum_ns += (double)ns * weight;
}

/* Keep the sample if it is among the minute's slowest. Returns the sample that does not fit, or NULL. */
static struct pace_sample *keep_if_slow(struct pace_minute *minute, struct pace_sample *sample)
{
    const bool is_full = minute->n == PACE_SLOWEST;
    struct pace_sample *fastest = is_full ? minute->slowest[PACE_SLOWEST - 1] : NULL;

    if (is_full && fastest->ns >= sample->ns) {
        return sample;
    }
    unsigned i = is_full ? PACE_SLOWEST - 1 : minute->n++;
    for (; i > 0 && minute->slowest[i - 1]->ns < sample->ns; i--) {
        minute->slowest[i] = minute->slowest[i - 1];
    }
    minute->slowest[i] = sample;
    return fastest;
}

static void done_cb(struct trace *trace)
{
    struct pace_sample *sample = (struct pace_sample *)trace;
    struct pace *pace = sample->pace;
    struct pace_kind *kind = &pace->kinds[sample->is_write];

    sample->ns = 0;
    for (unsigned i = 0; i < PHASES; i++) {
        if (trace->ns[i] > 0) {
            sample->ns += trace->ns[i];
            pace->this_second.ns[i] += trace->ns[i] * sample->weight;
            histogram_add(&kind->phases[i], trace->ns[i], sample->weight);
        }
    }
    pace->this_second.requests += sample->weight;
    histogram_add(&kind->latency, sample->ns, sample->weight);
    meter_cover(sample->is_write ? &pace->writes : &pace->reads, sample->ns, sample->weight);
    free(pace->spare);
    pace->spare = keep_if_slow(&pace->minutes[pace->minute], sample);
}

/* --- Sampling ----------------------------------------------------------------------------------------------------- */

/* The next block begins after `gap` requests. */
static void draw(struct pace *pace, uint32_t gap)
{
    pace->random = pace->random * 6364136223846793005u + 1442695040888963407u;
    const uint32_t position = (uint32_t)((pace->random >> 32) * pace->block >> 32);
    pace->left = gap + position;
    pace->rest = pace->block - 1 - position;
}

struct keys {
    struct pace *pace;
    unsigned n; /* of this request, so far */
    struct iovec first;
};

static void add_key(void *ctx, struct iovec key, unsigned use)
{
    struct keys *keys = ctx;

    if ((use & KEY_NOT_KEY) == 0 && keys->n < PACE_COMMAND_KEYS) {
        keys->first = keys->n++ == 0 ? key : keys->first;
        hotkeys_add(&keys->pace->newer, key, keys->pace->block);
    }
}

static void add_keys(struct keys *keys, const struct store_request *in)
{
    if (in->command != NULL) {
        (void)store_command_keys(in->command, in->argv, in->argc, add_key, keys);
    }
    for (unsigned i = 0; i < in->n_commands && i < PACE_COMMAND_KEYS; i++) {
        const struct store_request one = store_request_at(in, i);
        (void)store_command_keys(one.command, one.argv, one.argc, add_key, keys);
    }
}

/* A command may run as its read-only form. */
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
    struct pace *pace = keys->pace;
    struct pace_sample *sample = pace->spare != NULL ? pace->spare : malloc(sizeof *sample);

    if (sample == NULL) {
        return;
    }
    pace->spare = NULL;
    sample->pace = pace;
    sample->weight = pace->block;
    sample->is_write = is_write;
    sample->command = command;
    sample->has_key = keys->n > 0;
    sample->key_len = keys->first.iov_len;
    if (sample->key_len > 0) {
        memcpy(sample->key, keys->first.iov_base, sample->key_len < PACE_KEY_BYTES ? sample->key_len : PACE_KEY_BYTES);
    }
    const size_t len = strnlen(client, sizeof sample->client - 1);
    memcpy(sample->client, client, len);
    sample->client[len] = '\0';
    trace_start(&sample->trace, &pace->lingering, done_cb);
    pace->current = &sample->trace;
}

void pace_begin(struct pace *pace, const struct store_request *in, bool is_write, const char *client)
{
    struct keys keys = {.pace = pace};

    add_keys(&keys, in);
    if (client != NULL && pace->current == NULL) {
        start_sample(&keys, name_of(in), is_write, client);
    }
    if (++pace->seen % PACE_REQUESTS == 0 && pace->block < BLOCK_MAX) {
        pace->block *= 2; /* the load has grown */
    }
    draw(pace, pace->rest);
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

static void minute_clear(struct pace_minute *minute)
{
    while (minute->n > 0) {
        free(minute->slowest[--minute->n]);
    }
}

void pace_tick(struct pace *pace, uint64_t requests)
{
    traces_expire(&pace->lingering);
    pace->last_second = pace->this_second;
    pace->this_second = (struct pace_second){0};
    pace->block = requests / PACE_REQUESTS < BLOCK_MAX ? (uint32_t)(requests / PACE_REQUESTS) + 1 : BLOCK_MAX;
    draw(pace, 0);
    pace->seen = 0;
    pace->seconds++;
    if (pace->seconds % PACE_PERIOD_S == 0) {
        const bool has_reads = pace->reads.covered > 0, has_writes = pace->writes.covered > 0;
        pace->read_us = has_reads ? take_percentile_us(&pace->reads) : 0;
        pace->write_us = has_writes ? take_percentile_us(&pace->writes) : 0;
    }
    if (pace->seconds % PACE_KEYS_S == 0) {
        hotkeys_clear(&pace->keys);
        pace->keys = pace->newer;
        pace->newer.n = 0;
        hotkeys_sort(&pace->keys);
    }
    if (pace->seconds % 60 == 0) {
        pace->minute = (pace->minute + 1) % PACE_MINUTES;
        minute_clear(&pace->minutes[pace->minute]);
    }
}

void pace_init(struct pace *pace)
{
    *pace = (struct pace){.block = 1};
    list_init(&pace->lingering);
}

void pace_fini(struct pace *pace)
{
    while (!list_empty(&pace->lingering)) {
        traces_expire(&pace->lingering);
    }
    for (unsigned i = 0; i < PACE_MINUTES; i++) {
        minute_clear(&pace->minutes[i]);
    }
    free(pace->spare);
    free(pace->reads.histogram);
    free(pace->writes.histogram);
    hotkeys_clear(&pace->keys);
    hotkeys_clear(&pace->newer);
}
