/* LOCKSTEP SNAPSHOT: TAKE makes a snapshot on demand, and is answered when it is on stable storage of this node. LIST
 * names the finished ones. READ is in snapshot_read.c, and snapshot.h names the files of the rest. */
#include "cmd/lockstepd/commands/lockstep/snapshot.h"

#include <stdlib.h>

#include "cmd/lockstepd/commands/lockstep/snapshot_pin.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/snapshot/file/snapshot.h"

struct take_wait {
    struct wait wait; /* must be first */
    struct replica *replica;
    struct replica_snapshot_request request;
};

void snapshot_reply_failed(struct call *call, enum replica_status status)
{
    switch (status) {
    case REPLICA_NO_SPACE:
        call_error(call, ERROR_SNAPSHOT_NOSPACE);
        break;
    case REPLICA_BUSY:
        call_error(call, ERROR_SNAPSHOT_LATER);
        break;
    default:
        call_error(call, "ERR no snapshot was taken: %s; the log of this node says more", replica_strerror(status));
        break;
    }
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct wait *wait = request->data;
    struct call call = wait_call(wait);

    if (status == REPLICA_OK) {
        if (wait->session->owner->is_sharded) {
            snapshot_pin_unmark_sharded(wait->session->owner->services->snapshot_pins,
                                        replica_snapshots(((struct take_wait *)wait)->replica), info->index,
                                        info->term);
        }
        resp_write_array(call.out, 3);
        resp_write_integer(call.out, (int64_t)info->index);
        resp_write_integer(call.out, (int64_t)info->term);
        resp_write_integer(call.out, (int64_t)info->file_bytes);
    } else {
        snapshot_reply_failed(&call, status);
    }
    wait_end(wait);
}

static void begin_cb(struct wait *wait)
{
    struct take_wait *w = (struct take_wait *)wait;
    const enum replica_status status = replica_snapshot_take(w->replica, &w->request);

    if (status != REPLICA_OK) {
        taken_cb(&w->request, status, NULL);
    }
}

static void release_cb(struct wait *wait)
{
    struct take_wait *w = (struct take_wait *)wait;

    replica_snapshot_cancel(w->replica, &w->request);
    free(w);
}

static void run_take(struct call *call)
{
    struct take_wait *w = calloc(1, sizeof *w);

    if (w == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    w->replica = group_replica(call->group);
    w->request.data = &w->wait;
    w->request.cb = taken_cb;
    w->wait = (struct wait){.begin = begin_cb, .release = release_cb};
    session_wait(call->session, &w->wait);
}

static void run_list(struct call *call)
{
    const struct snapshot_dir *dir = replica_snapshots(group_replica(call->group));
    unsigned n = 0;

    if (dir == NULL) {
        call_error(call, "ERR this node has no snapshots");
        return;
    }
    for (size_t i = 0; snapshot_dir_at(dir, i) != NULL; i++) {
        n += snapshot_dir_at(dir, i)->status == SNAPSHOT_OK;
    }
    resp_write_array(call->out, n);
    for (size_t i = 0; snapshot_dir_at(dir, i) != NULL; i++) {
        const struct snapshot_info *info = snapshot_dir_at(dir, i);
        if (info->status != SNAPSHOT_OK) {
            continue;
        }
        resp_write_array(call->out, 3);
        resp_write_integer(call->out, (int64_t)info->index);
        resp_write_integer(call->out, (int64_t)info->term);
        resp_write_integer(call->out, (int64_t)info->file_bytes);
    }
}

void run_lockstep_snapshot(struct call *call)
{
    if (arg_is(call->argv[2], "take") && call->argc == 3) {
        run_take(call);
    } else if (arg_is(call->argv[2], "list") && call->argc == 3) {
        run_list(call);
    } else if (arg_is(call->argv[2], "read") &&
               (call->argc == 7 || (call->argc == 8 && arg_is(call->argv[7], "shard")))) {
        run_lockstep_snapshot_read(call);
    } else if (arg_is(call->argv[2], "shards") && call->argc == 3) {
        run_lockstep_snapshot_shards(call);
    } else if (arg_is(call->argv[2], "hold") && call->argc == 3) {
        run_lockstep_snapshot_hold(call);
    } else if (arg_is(call->argv[2], "cut") && call->argc == 5) {
        run_lockstep_snapshot_cut(call);
    } else if (arg_is(call->argv[2], "release") && call->argc == 3) {
        run_lockstep_snapshot_release(call);
    } else if (arg_is(call->argv[2], "mark") && call->argc <= 5) {
        run_lockstep_snapshot_mark(call);
    } else if (arg_is(call->argv[2], "note") && (call->argc == 7 || call->argc == 9)) {
        run_lockstep_snapshot_note(call);
    } else if (arg_is(call->argv[2], "repositories") && call->argc == 3) {
        run_lockstep_snapshot_repositories(call);
    } else if (arg_is(call->argv[2], "forget") && call->argc == 4) {
        run_lockstep_snapshot_forget(call);
    } else {
        call_error(call, "ERR usage: LOCKSTEP SNAPSHOT TAKE | LIST | READ index term offset bytes [SHARD] | SHARDS | "
                         "HOLD | CUT index term | RELEASE | MARK [ms] [DIGEST] | NOTE place history point-ms "
                         "max-age-ms [rehearsal-ms deadline-ms] | "
                         "REPOSITORIES | FORGET place");
    }
}
