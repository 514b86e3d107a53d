#include "cmd/lockstepd/session/waiting/rerun.h"

#include "cmd/lockstepd/session/session.h"

struct kept_call {
    struct wait wait; /* must be first */
    struct rerun_condition again;
};

static bool answer_cb(struct wait *wait, bool late)
{
    const struct rerun_condition *again = &((struct kept_call *)wait)->again;
    const bool runs = again->is_ready(wait->session->owner, again->since_us) || late;

    if (runs) {
        wait_run_again(wait);
    }
    return runs;
}

bool rerun_later(struct call *call, const struct rerun_condition *again)
{
    struct session *s = call->session;
    struct kept_call *kept =
        call->in_exec || call->is_last_try ? NULL : wait_new(s, sizeof *kept, call->argv, call->argc);

    if (kept != NULL) {
        kept->again = *again;
        kept->wait.answer = answer_cb;
        kept->wait.deadline_ms = uv_now(s->owner->loop) + again->ms_max;
        kept->wait.is_not_yet_blocked = true;
        session_wait(s, &kept->wait);
    }
    return kept != NULL;
}
