/* LOCKSTEP DIGEST [index [wait-ms]]: the digest of this node's dataset at exactly one entry of the log, for comparing
 * replicas. docs/guides/monitor.md. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/entries/export.h"

#define WAIT_MS_DEFAULT 1000
#define WAIT_MS_MAX 60000

struct digest_wait {
    struct wait wait; /* must be first */
    struct replica *replica;
    uint64_t index; /* the entry to digest; 0 becomes the last applied entry when the wait begins */
    uint64_t wait_ms;
    struct replica_digest_watch watch;
};

static void begin_cb(struct wait *wait)
{
    struct digest_wait *w = (struct digest_wait *)wait;

    if (w->index == 0) {
        w->index = replica_applied(w->replica);
    }
    if (!replica_digest_watch(w->replica, &w->watch, w->index)) {
        struct call call = wait_call(wait);
        call_error(&call, ERROR_PASSED, w->index, replica_applied(w->replica));
        wait_end(wait);
        return;
    }
    wait->deadline_ms = uv_now(wait->session->owner->loop) + w->wait_ms;
}

static bool answer_cb(struct wait *wait, bool late)
{
    const struct digest_wait *w = (struct digest_wait *)wait;
    struct call call = wait_call(wait);
    char text[17];

    if (w->watch.done) {
        (void)snprintf(text, sizeof text, "%016" PRIx64, w->watch.digest);
        resp_write_array(call.out, 3);
        resp_write_integer(call.out, (int64_t)w->index);
        call_bulk_text(&call, text);
        resp_write_integer(call.out, (int64_t)w->watch.formula);
    } else if (late) {
        call_error(&call, ERROR_DIGEST_LATE, w->index, w->wait_ms, replica_applied(w->replica));
    }
    return w->watch.done || late;
}

static void release_cb(struct wait *wait)
{
    struct digest_wait *w = (struct digest_wait *)wait;

    replica_digest_unwatch(w->replica, &w->watch);
    free(w);
}

void run_lockstep_digest(struct call *call)
{
    int64_t index = 0, wait_ms = WAIT_MS_DEFAULT;

    if (call->argc > 4) {
        reply_wrong_arity(call->out, "lockstep|digest");
    } else if (call->argc >= 3 && (!arg_integer(call->argv[2], &index) || index < 0)) {
        call_error(call, "ERR the index must be a number from 0 (0: the newest entry applied)");
    } else if (call->argc == 4 && (!arg_integer(call->argv[3], &wait_ms) || wait_ms < 0 || wait_ms > WAIT_MS_MAX)) {
        call_error(call, "ERR the time to wait must be 0 to %d ms", WAIT_MS_MAX);
    } else {
        struct digest_wait *w = calloc(1, sizeof *w);
        if (w == NULL) {
            call_error(call, "ERR out of memory");
            return;
        }
        w->replica = group_replica(call->group);
        w->index = (uint64_t)index;
        w->wait_ms = (uint64_t)wait_ms;
        w->wait = (struct wait){.begin = begin_cb, .answer = answer_cb, .release = release_cb};
        session_wait(call->session, &w->wait);
    }
}
