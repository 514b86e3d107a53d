/* LOCKSTEP VECTOR [SUMS] GROUP name: a linearizable read of a merge group's version vector, for comparing regions.
 * docs/internals/MERGE.md. */
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "store/merge.h"

struct vector_wait {
    struct wait wait; /* must be first */
    struct group *group;
};

static void ask_cb(struct wait *wait)
{
    struct group *group = ((struct vector_wait *)wait)->group;
    const bool is_loading = replica_is_loading(group_replica(group));
    struct session_part *part = is_loading ? NULL : parts_get(wait->session, group);
    const struct iovec argv[] = {arg_of("lockstep.vector"), arg_of("SUMS")};

    if (part == NULL) {
        wait_fail(wait, is_loading ? ERROR_LOADING : ERROR_NO_MEMORY);
        return;
    }
    wait->session->at = part;
    wait_ask(wait, &(struct wait_request){
                       .reader = wait_pass_on, .argv = argv, .argc = wait->argc - 1, .is_linearizable = true});
}

void run_lockstep_vector(struct call *call)
{
    if (call->argc > 3 || (call->argc == 3 && !arg_is(call->argv[2], "sums"))) {
        call_error(call, "ERR LOCKSTEP VECTOR [SUMS] GROUP group");
        return;
    }
    if (!store_is_merge_group(group_name(call->group))) {
        call_error(call, "ERR only merge groups have a version vector: name one with GROUP");
        return;
    }
    struct vector_wait *w = wait_new_for(call, sizeof *w);
    if (w != NULL) {
        w->group = call->group;
        w->wait.begin = wait_go;
        w->wait.run = ask_cb;
        w->wait.command = "lockstep";
        w->wait.subcommand = "vector";
        session_wait(call->session, &w->wait);
    }
}
