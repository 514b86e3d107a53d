#include "cmd/lockstepd/session/slow_calls.h"

#include <stdio.h>
#include <time.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/users/accounting.h"

/* With a threshold below this, every call is timed: the meter does not notice shorter calls by itself. */
#define NOTICED_NS 1000000u

/* Gets the client's address and name. If its commands come through another node, the address is that node's. */
static void describe_client(const struct sessions *owner, const struct exec_session *exec, char *address, size_t bytes,
                            const char **name)
{
    struct member member;

    address[0] = '\0';
    *name = "";
    if (!exec->is_proxy) {
        const struct session *s = ((const struct session_part *)exec)->session;
        (void)snprintf(address, bytes, "%s", s->conn != NULL ? conn_peer_name(s->conn) : "");
        *name = s->name != NULL ? s->name : "";
    } else if (member_find(owner->node, exec->peer, &member)) {
        (void)snprintf(address, bytes, "%s:%u", member.host, member.port);
    }
}

static uint64_t entries_max(const struct config *c, enum slowlog_kind kind)
{
    return kind == SLOWLOG_SLOW            ? c->slowlog_entries_max
           : kind == SLOWLOG_LARGE_REQUEST ? c->large_requests_max
                                           : c->large_replies_max;
}

static void log_call(struct sessions *owner, const struct meter_call *call, enum slowlog_kind kind, uint64_t amount)
{
    struct iovec argv[SLOWLOG_ARGS_MAX];
    char address[sizeof((struct member *)NULL)->host + 8];
    const char *name;

    if ((call->command->flags & (COMMAND_SKIP_SLOWLOG | COMMAND_INTERNAL)) != 0) {
        return;
    }
    for (unsigned i = 0; i < call->argc && i < SLOWLOG_ARGS_MAX; i++) {
        argv[i] = arg_is_secret(call->argv, call->argc, i) ? (struct iovec){"(redacted)", 10} : call->argv[i];
    }
    describe_client(owner, call->session, address, sizeof address, &name);
    slowlog_add(&owner->observer.logs[kind],
                &(struct slowlog_entry){.time_s = (uint64_t)time(NULL),
                                        .amount = amount,
                                        .address = address,
                                        .name = (char *)(uintptr_t)name,
                                        .argc = call->argc},
                argv, entries_max(owner->config, kind));
}

static void slow_cb(void *ctx, const struct meter_call *call)
{
    struct sessions *owner = ctx;
    const uint64_t time_s = (uint64_t)time(NULL);
    const uint32_t flags = call->command->flags;
    const int64_t limit_us = owner->config->slowlog_us;

    latency_add(&owner->observer.latency, (flags & COMMAND_FAST) != 0 ? LATENCY_FAST_COMMAND : LATENCY_COMMAND, time_s,
                call->ns / 1000);
    if (limit_us >= 0 && call->ns / 1000 >= (uint64_t)limit_us) {
        log_call(owner, call, SLOWLOG_SLOW, call->ns / 1000);
    }
}

static void large_cb(void *ctx, const struct meter_call *call)
{
    struct sessions *owner = ctx;
    const struct meter *meter = &owner->observer.meter;

    if (call->request_bytes >= meter->large_request_bytes) {
        log_call(owner, call, SLOWLOG_LARGE_REQUEST, call->request_bytes);
    }
    if (call->reply_bytes >= meter->large_reply_bytes) {
        log_call(owner, call, SLOWLOG_LARGE_REPLY, call->reply_bytes);
    }
}

void slow_calls_configure(struct sessions *owner)
{
    const struct config *c = owner->config;
    struct meter *meter = &owner->observer.meter;
    const uint64_t log_ns = c->slowlog_us >= 0 ? (uint64_t)c->slowlog_us * 1000 : UINT64_MAX;
    const uint64_t event_ns = c->latency_threshold_ms > 0 ? c->latency_threshold_ms * 1000000 : UINT64_MAX;

    meter->slow_ns = log_ns < event_ns ? log_ns : event_ns;
    meter_time_all(meter, meter->slow_ns < NOTICED_NS || meter->each != NULL);
    owner->observer.latency.threshold_ms = c->latency_threshold_ms;
    meter->slow = slow_cb;
    meter->large = large_cb;
    meter->timed = accounting_add_time;
    meter->ctx = owner;
    meter->large_request_bytes = c->large_request_bytes >= 0 ? (uint64_t)c->large_request_bytes : UINT64_MAX;
    meter->large_reply_bytes = c->large_reply_bytes >= 0 ? (uint64_t)c->large_reply_bytes : UINT64_MAX;
    for (enum slowlog_kind kind = 0; kind < SLOWLOG_KINDS; kind++) {
        slowlog_trim(&owner->observer.logs[kind], entries_max(c, kind));
    }
}
