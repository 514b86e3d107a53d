/* HOTKEYS, as in Redis 8.6: the keys that cost this node the most time and the most client traffic. While it collects,
 * the meter times every command. */
#include <limits.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "cmd/lockstepd/commands/diagnostics/hotkeys.h"

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/slow_calls.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "store/command.h"

#define COUNT_MAX 64
#define DURATION_S_MAX 1000000
#define SLOTS_MAX 16383

struct hotkeys_collection {
    bool active, by_time, by_bytes;
    unsigned count;            /* keys to report */
    int64_t sample;            /* one in this many commands is sampled */
    uint64_t duration_ms;      /* as requested; 0: until STOP */
    uint64_t start_ms, end_ms; /* on the clock of uv_now */
    uint64_t start_wall_ms;
    uint64_t user_ms, system_ms; /* CPU time of the process at the start */
    uint64_t ns, bytes;          /* the totals of all commands */
    uint64_t sampled_bytes;
    uint32_t random;
    struct hotkeys times, sizes; /* in nanoseconds, and in bytes */
};

static void read_cpu(uint64_t *user_ms, uint64_t *system_ms)
{
    struct rusage self;

    (void)getrusage(RUSAGE_SELF, &self);
    *user_ms = (uint64_t)self.ru_utime.tv_sec * 1000 + (uint64_t)self.ru_utime.tv_usec / 1000;
    *system_ms = (uint64_t)self.ru_stime.tv_sec * 1000 + (uint64_t)self.ru_stime.tv_usec / 1000;
}

static void stop(struct sessions *owner)
{
    struct hotkeys_collection *c = owner->services->collection;

    c->active = false;
    c->end_ms = uv_now(owner->loop);
    if (c->duration_ms > 0 && c->end_ms > c->start_ms + c->duration_ms) {
        c->end_ms = c->start_ms + c->duration_ms;
    }
    owner->observer.meter.each = NULL;
    slow_calls_configure(owner);
}

/* Stops collecting if the requested duration has passed. */
static void stop_if_expired(struct sessions *owner)
{
    const struct hotkeys_collection *c = owner->services->collection;

    if (c != NULL && c->active && c->duration_ms > 0 && uv_now(owner->loop) >= c->start_ms + c->duration_ms) {
        stop(owner);
    }
}

void hotkeys_free(struct sessions *owner)
{
    if (owner->services->collection != NULL) {
        hotkeys_clear(&owner->services->collection->times);
        hotkeys_clear(&owner->services->collection->sizes);
        free(owner->services->collection);
        owner->services->collection = NULL;
    }
}

/* --- Collecting --------------------------------------------------------------------------------------------------- */

/* The cost of one command, which is divided among its keys. */
struct shares {
    struct hotkeys_collection *collection;
    uint64_t ns, bytes;
    unsigned keys;
};

static void count_key(void *ctx, struct iovec key, unsigned use)
{
    (void)key;
    ((struct shares *)ctx)->keys += (use & KEY_NOT_KEY) == 0;
}

static void add_key(void *ctx, struct iovec key, unsigned use)
{
    const struct shares *s = ctx;

    if ((use & KEY_NOT_KEY) != 0) {
        return;
    }
    if (s->collection->by_time) {
        hotkeys_add(&s->collection->times, key, s->ns / s->keys);
    }
    if (s->collection->by_bytes) {
        hotkeys_add(&s->collection->sizes, key, s->bytes / s->keys);
    }
}

static void each_cb(void *ctx, const struct meter_call *call)
{
    struct sessions *owner = ctx;
    struct hotkeys_collection *c = owner->services->collection;
    struct shares shares = {.collection = c, .ns = call->ns, .bytes = call->request_bytes + call->reply_bytes};

    stop_if_expired(owner);
    if (!c->active) {
        return;
    }
    c->ns += call->ns;
    c->bytes += shares.bytes;
    c->random = c->random * 1664525u + 1013904223u;
    if (c->sample > 1 && (c->random >> 1) % (uint64_t)c->sample != 0) {
        return;
    }
    c->sampled_bytes += shares.bytes;
    (void)store_command_keys(call->command, call->argv, call->argc, count_key, &shares);
    if (shares.keys > 0) {
        (void)store_command_keys(call->command, call->argv, call->argc, add_key, &shares);
    }
}

/* --- START -------------------------------------------------------------------------------------------------------- */

/* This function and the following parsers return false after an error reply. */
static bool read_metrics(struct call *call, struct hotkeys_collection *c, unsigned *next)
{
    int64_t n;

    if (call->argc < 4 || !arg_is(call->argv[2], "metrics")) {
        call_error(call, "ERR METRICS parameter is required");
        return false;
    }
    if (!arg_integer(call->argv[3], &n) || n < 1 || n > 2) {
        call_error(call, "ERR METRICS count must be > 0 and <= 2");
        return false;
    }
    if (call->argc < 4 + (unsigned)n) {
        call_error(call, "ERR METRICS count does not match number of metric types provided");
        return false;
    }
    for (*next = 4; *next < 4 + (unsigned)n; ++*next) { /* later versions may add metrics that are unknown here */
        const struct iovec word = call->argv[*next];
        const bool time = arg_is(word, "cpu"), bytes = arg_is(word, "net");
        if ((time && c->by_time) || (bytes && c->by_bytes)) {
            call_error(call, "ERR METRICS %s defined more than once!", time ? "CPU" : "NET");
            return false;
        }
        c->by_time = c->by_time || time;
        c->by_bytes = c->by_bytes || bytes;
    }
    if (!c->by_time && !c->by_bytes) {
        call_error(call, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
    }
    return c->by_time || c->by_bytes;
}

static bool read_option(struct call *call, struct hotkeys_collection *c, struct iovec name, struct iovec value)
{
    int64_t n = 0;
    const bool is_number = arg_integer(value, &n);

    if (arg_is(name, "count")) {
        if (!is_number || n < 1 || n > COUNT_MAX) {
            call_error(call, "ERR COUNT must be between 1 and %d", COUNT_MAX);
            return false;
        }
        c->count = (unsigned)n;
    } else if (arg_is(name, "duration")) {
        if (!is_number || n < 0 || n > DURATION_S_MAX) {
            call_error(call, "ERR DURATION must be between 0 and %d", DURATION_S_MAX);
            return false;
        }
        c->duration_ms = (uint64_t)n * 1000;
    } else if (arg_is(name, "sample")) {
        if (!is_number || n < 1 || n > INT_MAX) {
            call_error(call, "ERR SAMPLE ratio must be positive");
            return false;
        }
        c->sample = n;
    } else if (arg_is(name, "slots")) {
        call_error(call, "ERR SLOTS parameter cannot be used in non-cluster mode");
        return false;
    } else {
        call_syntax_error(call);
        return false;
    }
    return true;
}

void run_hotkeys_start(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct hotkeys_collection read = {.active = true, .count = 10, .sample = 1, .random = 1};
    unsigned next;

    stop_if_expired(owner);
    if (owner->services->collection != NULL && owner->services->collection->active) {
        call_error(call, "ERR hotkey tracking session already in progress");
        return;
    }
    if (!read_metrics(call, &read, &next)) {
        return;
    }
    for (; next < call->argc; next += 2) {
        if (next + 1 == call->argc) {
            call_syntax_error(call);
            return;
        }
        if (!read_option(call, &read, call->argv[next], call->argv[next + 1])) {
            return;
        }
    }
    hotkeys_free(owner);
    owner->services->collection = malloc(sizeof *owner->services->collection);
    if (owner->services->collection == NULL) {
        call_error(call, "ERR out of memory");
        return;
    }
    read.start_wall_ms = wall_clock_us() / 1000;
    read.start_ms = uv_now(owner->loop);
    read_cpu(&read.user_ms, &read.system_ms);
    *owner->services->collection = read;
    owner->observer.meter.each = each_cb;
    slow_calls_configure(owner);
    call_ok(call);
}

/* --- STOP, GET, RESET --------------------------------------------------------------------------------------------- */

void run_hotkeys_stop(struct call *call)
{
    struct sessions *owner = call->session->owner;

    stop_if_expired(owner);
    if (owner->services->collection == NULL || !owner->services->collection->active) {
        resp_write_null(call->out, call->proto);
        return;
    }
    stop(owner);
    call_ok(call);
}

void run_hotkeys_reset(struct call *call)
{
    struct sessions *owner = call->session->owner;

    stop_if_expired(owner);
    if (owner->services->collection != NULL && owner->services->collection->active) {
        call_error(call, "ERR hotkey tracking session in progress, stop tracking first");
        return;
    }
    hotkeys_free(owner);
    call_ok(call);
}

static void write_keys(struct call *call, const char *name, struct hotkeys *keys, uint64_t unit)
{
    const struct hotkeys_collection *c = call->session->owner->services->collection;
    unsigned n = 0;

    hotkeys_sort(keys);
    while (n < keys->n && n < c->count && keys->keys[n].weight * (uint64_t)c->sample >= unit) {
        n++;
    }
    call_bulk_text(call, name);
    resp_write_array(call->out, 2 * (size_t)n);
    for (unsigned i = 0; i < n; i++) {
        resp_write_bulk(call->out, keys->keys[i].name.iov_base, keys->keys[i].name.iov_len);
        resp_write_integer(call->out, (int64_t)(keys->keys[i].weight * (uint64_t)c->sample / unit));
    }
}

void run_hotkeys_get(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct hotkeys_collection *c = owner->services->collection;
    uint64_t user_ms, system_ms;

    stop_if_expired(owner);
    if (c == NULL) {
        resp_write_null(call->out, call->proto);
        return;
    }
    resp_write_array(call->out, 1); /* one map for each node that a client has asked */
    resp_write_map(call->out, call->proto, 7u + (c->by_time ? 3u : 0u) + (c->by_bytes ? 2u : 0u));
    call_pair_number(call, "tracking-active", c->active);
    call_pair_number(call, "sample-ratio", (uint64_t)c->sample);
    call_bulk_text(call, "selected-slots");
    resp_write_array(call->out, 1);
    resp_write_array(call->out, 2);
    resp_write_integer(call->out, 0);
    resp_write_integer(call->out, SLOTS_MAX);
    call_pair_number(call, "all-commands-all-slots-us", c->ns / 1000);
    call_pair_number(call, "net-bytes-all-commands-all-slots", c->bytes);
    call_pair_number(call, "collection-start-time-unix-ms", c->start_wall_ms);
    call_pair_number(call, "collection-duration-ms", (c->active ? uv_now(owner->loop) : c->end_ms) - c->start_ms);
    if (c->by_time) {
        read_cpu(&user_ms, &system_ms);
        call_pair_number(call, "total-cpu-time-user-ms", user_ms - c->user_ms);
        call_pair_number(call, "total-cpu-time-sys-ms", system_ms - c->system_ms);
    }
    if (c->by_bytes) {
        call_pair_number(call, "total-net-bytes", c->sampled_bytes * (uint64_t)c->sample);
    }
    if (c->by_time) {
        write_keys(call, "by-cpu-time-us", &c->times, 1000);
    }
    if (c->by_bytes) {
        write_keys(call, "by-net-bytes", &c->sizes, 1);
    }
}
