/* CONFIG GET, and CONFIG RESETSTAT. */
#include <string.h>

#include "cmd/lockstepd/commands/config/config_set.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/session.h"
#include "store/arg.h"
#include "store/glob.h"

#define CONFIG_VALUE_MAX 4096u

/* Settings of Redis that clients and tools ask for, many of them when they connect, and whose values are fixed here.
 * StackExchange.Redis writes only to a node whose replica-read-only it knows. */
static const struct {
    const char *name, *value;
} fixed[] = {
    {"appendonly", "yes"},     {"appendfsync", "always"}, {"save", ""},      {"replica-read-only", "no"},
    {"slave-read-only", "no"}, {"daemonize", "no"},       {"replicaof", ""}, {"slaveof", ""},
};
#define FIXED (sizeof fixed / sizeof fixed[0])

/* Names from before Redis 7.0, and those of Valkey. */
static const struct {
    const char *old, *name;
} renamed[] = {
    {"hash-max-ziplist-entries", "hash-max-listpack-entries"},
    {"hash-max-ziplist-value", "hash-max-listpack-value"},
    {"zset-max-ziplist-entries", "zset-max-listpack-entries"},
    {"lua-time-limit", "busy-reply-threshold"},
    {"zset-max-ziplist-value", "zset-max-listpack-value"},
    {"list-max-ziplist-size", "list-max-listpack-size"},
    {"commandlog-execution-slower-than", "slowlog-log-slower-than"},
    {"commandlog-slow-execution-max-len", "slowlog-max-len"},
};

struct iovec config_new_name(struct iovec name)
{
    for (size_t i = 0; i < sizeof renamed / sizeof renamed[0]; i++) {
        if (arg_is(name, renamed[i].old)) {
            return arg_of(renamed[i].name);
        }
    }
    return name;
}

/* Returns the first pattern that matches `name`, or NULL. `*steps` is as for glob_match_within. */
static const struct iovec *name_matches(const char *name, const struct iovec *patterns, unsigned n, size_t *steps)
{
    char lower[128];
    struct iovec text = arg_of(name);
    for (unsigned i = 0; i < n && *steps != 0; i++) {
        const struct iovec pattern = config_new_name(patterns[i]);
        size_t len = pattern.iov_len < sizeof lower ? pattern.iov_len : sizeof lower;
        for (size_t c = 0; c < len; c++) {
            char byte = ((const char *)pattern.iov_base)[c];
            lower[c] = byte >= 'A' && byte <= 'Z' ? (char)(byte + 32) : byte;
        }
        *steps -= len < *steps ? len : *steps;
        if (len == pattern.iov_len &&
            glob_match_within((struct iovec){.iov_base = lower, .iov_len = len}, text, steps) == GLOB_YES) {
            return &patterns[i];
        }
    }
    return NULL;
}

/* An option that was asked for by name is returned in the client's spelling, which clients look for. */
static void reply_name(struct call *call, const char *name, const struct iovec *pattern)
{
    if (arg_is(config_new_name(*pattern), name)) {
        resp_write_bulk(call->out, pattern->iov_base, pattern->iov_len);
    } else {
        call_bulk_text(call, name);
    }
}

void run_config_get(struct call *call)
{
    const struct config *config = call->session->owner->config;
    const struct iovec *patterns = call->argv + 2;
    unsigned n_patterns = call->argc - 2;
    const struct config_option *option;
    char value[CONFIG_VALUE_MAX];
    const struct iovec *hit[CONFIG_OPTIONS_MAX] = {NULL};
    const struct iovec *fixed_hit[FIXED];
    size_t n = 0, steps = GLOB_STEPS_OF_COMMAND;
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        hit[i] = name_matches(option->name, patterns, n_patterns, &steps);
        n += hit[i] != NULL ? 1 : 0;
    }
    for (size_t i = 0; i < FIXED; i++) {
        fixed_hit[i] = name_matches(fixed[i].name, patterns, n_patterns, &steps);
        n += fixed_hit[i] != NULL ? 1 : 0;
    }
    if (steps == 0) {
        call_error(call, GLOB_ERROR);
        return;
    }
    resp_write_map(call->out, call->proto, n);
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        if (hit[i] != NULL) {
            size_t len = config_get(config, option, value, sizeof value);
            reply_name(call, option->name, hit[i]);
            resp_write_bulk(call->out, value, len);
        }
    }
    for (size_t i = 0; i < FIXED; i++) {
        if (fixed_hit[i] != NULL) {
            reply_name(call, fixed[i].name, fixed_hit[i]);
            call_bulk_text(call, fixed[i].value);
        }
    }
}

bool config_is_constant(struct iovec name)
{
    for (size_t i = 0; i < FIXED; i++) {
        if (arg_is(name, fixed[i].name)) {
            return true;
        }
    }
    return false;
}

void run_config_resetstat(struct call *call)
{
    struct sessions *owner = call->session->owner;
    node_stats_reset(owner->node);
    owner->commands_processed = 0;
    owner->errors.n = 0;
    owner->errors.total = 0;
    meter_reset(&owner->observer.meter);
    user_usages_reset(&owner->observer.users);
    owner->services->ops_sampled = 0;
    owner->services->items = (struct item_counts){0};
    call_ok(call);
}
