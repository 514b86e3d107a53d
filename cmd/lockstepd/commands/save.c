/* SAVE, BGSAVE, BGREWRITEAOF and LASTSAVE: snapshots of this node (session/save.h). A follower first applies what the
 * client has written or seen, so that the snapshot has it. */
#include "cmd/lockstepd/commands/lockstep/snapshot.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"

#define CATCH_UP_MS_MAX 10000u

struct save_wait {
    struct wait wait; /* must be first */
    struct save save; /* used only by SAVE */
};

static void start_in_background(struct call *call, bool is_rewrite)
{
    struct saves *saves = &call->session->owner->saves;

    saves->is_rewrite = is_rewrite || (saves->is_rewrite && saves->background.n_pending > 0);
    save_start(&saves->background, call->session->owner);
    if (saves->background.status != REPLICA_OK) {
        snapshot_reply_failed(call, saves->background.status);
    } else {
        call_status(call, "Background %s started", is_rewrite ? "append only file rewriting" : "saving");
    }
}

static void saved_cb(struct save *save)
{
    struct save_wait *w = LIST_OWNER(save, struct save_wait, save);
    struct call call = wait_call(&w->wait);

    if (save->status == REPLICA_OK) {
        call_ok(&call);
    } else {
        snapshot_reply_failed(&call, save->status);
    }
    wait_end(&w->wait);
}

static bool has_caught_up(const struct session *s)
{
    const struct session_part *part = &s->first;

    while (part != NULL && store_revision(group_store(part->group)) >= part->exec.revision) {
        part = part->next;
    }
    return part == NULL;
}

static void begin_cb(struct wait *wait)
{
    wait->deadline_ms = uv_now(wait->session->owner->loop) + CATCH_UP_MS_MAX;
}

static void run_cb(struct wait *wait)
{
    struct save_wait *w = (struct save_wait *)wait;
    const bool is_behind = !has_caught_up(wait->session);

    if (is_behind && wait->late) {
        wait_fail(wait, ERROR_SNAPSHOT_LATER);
    } else if (is_behind) {
        wait_retry(wait, false);
    } else if (arg_is(wait->argv[0], "save")) {
        wait_stop(wait);
        save_start(&w->save, wait->session->owner);
    } else {
        struct call call = wait_call(wait);
        start_in_background(&call, arg_is(wait->argv[0], "bgrewriteaof"));
        wait_end(wait);
    }
}

static void release_cb(struct wait *wait)
{
    save_cancel(&((struct save_wait *)wait)->save);
    wait_free(wait);
}

void run_save(struct call *call)
{
    struct save_wait *w = wait_new_for(call, sizeof *w);

    if (w != NULL) {
        w->save.done = saved_cb;
        w->wait.command = call->command->name;
        w->wait.subcommand = "";
        w->wait.begin = begin_cb;
        w->wait.run = run_cb;
        w->wait.release = release_cb;
        session_wait(call->session, &w->wait);
    }
}

void run_bgsave(struct call *call)
{
    if (call->argc == 2 && arg_is(call->argv[1], "cancel")) {
        call_error(call, "ERR A snapshot can't be cancelled. The node goes on serving while it is written");
    } else if (call->argc > 2 || (call->argc == 2 && !arg_is(call->argv[1], "schedule"))) {
        call_syntax_error(call);
    } else if (call->in_exec) {
        start_in_background(call, false);
    } else {
        run_save(call);
    }
}

void run_bgrewriteaof(struct call *call)
{
    if (call->in_exec) {
        start_in_background(call, true);
    } else {
        run_save(call);
    }
}

void run_lastsave(struct call *call)
{
    resp_write_integer(call->out, (int64_t)save_last_time_s(call->session->owner));
}
