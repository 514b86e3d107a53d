/* SLOWLOG and COMMANDLOG: the newest commands that took long, or were large (observe/slowlog.h). */
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/session.h"

#define SHOWN_DEFAULT 10u

static void write_entry(struct call *call, const struct slowlog_entry *e)
{
    resp_write_array(call->out, 6);
    resp_write_integer(call->out, (int64_t)e->id);
    resp_write_integer(call->out, (int64_t)e->time_s);
    resp_write_integer(call->out, (int64_t)e->amount);
    resp_write_array(call->out, e->argc);
    for (unsigned i = 0; i < e->argc; i++) {
        resp_write_bulk(call->out, e->argv[i].iov_base, e->argv[i].iov_len);
    }
    call_bulk_text(call, e->address);
    call_bulk_text(call, e->name);
}

/* Returns the log that the last argument of COMMANDLOG names, or NULL after an error reply. */
static struct slowlog *find_log(struct call *call)
{
    static const char *const names[SLOWLOG_KINDS] = {"slow", "large-request", "large-reply"};

    for (unsigned i = 0; i < SLOWLOG_KINDS; i++) {
        if (arg_is(call->argv[call->argc - 1], names[i])) {
            return &call->session->owner->observer.logs[i];
        }
    }
    call_error(call, "ERR type should be one of the following: slow, large-request, large-reply");
    return NULL;
}

/* Returns false after an error reply. */
static bool read_count(struct call *call, int64_t *n)
{
    const bool ok = arg_integer(call->argv[2], n) && *n >= -1;

    if (!ok) {
        call_error(call, "ERR count should be greater than or equal to -1");
    }
    return ok;
}

/* Replies with the newest `n` entries, or with all if `n` is -1. */
static void write_newest(struct call *call, const struct slowlog *log, int64_t n)
{
    n = n == -1 || n > log->n ? log->n : n;
    resp_write_array(call->out, (size_t)n);
    for (const struct slowlog_entry *e = log->newest; n > 0; n--, e = e->older) {
        write_entry(call, e);
    }
}

void run_slowlog_get(struct call *call)
{
    int64_t n = SHOWN_DEFAULT;

    if (call->argc > 3) {
        call_error(call, "ERR unknown subcommand or wrong number of arguments for 'get'. Try SLOWLOG HELP.");
    } else if (call->argc == 2 || read_count(call, &n)) {
        write_newest(call, &call->session->owner->observer.logs[SLOWLOG_SLOW], n);
    }
}

void run_slowlog_len(struct call *call)
{
    resp_write_integer(call->out, call->session->owner->observer.logs[SLOWLOG_SLOW].n);
}

void run_slowlog_reset(struct call *call)
{
    slowlog_trim(&call->session->owner->observer.logs[SLOWLOG_SLOW], 0);
    call_ok(call);
}

void run_commandlog_get(struct call *call)
{
    int64_t n;
    const struct slowlog *log = read_count(call, &n) ? find_log(call) : NULL;

    if (log != NULL) {
        write_newest(call, log, n);
    }
}

void run_commandlog_len(struct call *call)
{
    const struct slowlog *log = find_log(call);

    if (log != NULL) {
        resp_write_integer(call->out, log->n);
    }
}

void run_commandlog_reset(struct call *call)
{
    struct slowlog *log = find_log(call);

    if (log != NULL) {
        slowlog_trim(log, 0);
        call_ok(call);
    }
}
