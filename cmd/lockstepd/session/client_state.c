#include "cmd/lockstepd/session/client_state.h"

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/name_hash.h"

void client_state_begin(struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = command_leaf(r->entry, r->argv, r->argc)->row;
    struct client_state *state = &s->state;

    /* In a transaction, a refusal aborts EXEC. A forwarded request has brought its state along. */
    state->running = (leaf->traits & TRAIT_SETS_STATE) != 0 && !s->in_multi && s->remote == NULL ? leaf : NULL;
    state->running_hash = s->database;
    for (unsigned i = 1; state->running != NULL && (leaf->traits & TRAIT_WATCH) != 0 && i < r->argc; i++) {
        state->running_hash += name_hash(r->argv[i], 0);
    }
    state->running_hash = state->running_hash >> 1 | 1; /* neither 0 nor UINT64_MAX */
}

/* Redis gives these errors too, and a client that ignores them has the same connection there. */
static bool is_as_in_redis(struct iovec error)
{
    static const char *const codes[] = {"ERR ", "NOAUTH ", "NOPERM ", "WRONGPASS ", "NOPROTO ", "MOVED ", "REDIRECT "};
    bool found = false;

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        found = found || arg_begins_with(error, arg_of(codes[i]));
    }
    return found;
}

/* AUTH and HELLO stand in for each other: libraries fall back from one to the other. */
static bool sets_same_state(const struct store_command *a, const struct store_command *b)
{
    return a == b || (a->flags & b->flags & COMMAND_NO_AUTH) != 0;
}

static void forget_failure(struct client_state *state)
{
    for (unsigned i = 0; i < state->n_failed && state->n_failed <= CLIENT_STATE_FAILURES_MAX; i++) {
        if (sets_same_state(state->failed[i], state->running)) {
            state->failed[i] = state->failed[--state->n_failed];
        }
    }
}

static void note_result(struct session *s, bool has_failed)
{
    struct client_state *state = &s->state;

    if ((state->running->traits & TRAIT_WATCH) == 0) {
        forget_failure(state);
        if (has_failed && state->n_failed <= CLIENT_STATE_FAILURES_MAX &&
            state->n_failed++ < CLIENT_STATE_FAILURES_MAX) {
            state->failed[state->n_failed - 1] = state->running;
        }
    } else if (state->failed_watch == 0 || state->failed_watch == state->running_hash) {
        state->failed_watch = has_failed ? state->running_hash : 0;
    } else if (has_failed) {
        state->failed_watch = UINT64_MAX;
    }
    state->running = NULL;
    session_update_slow(s);
}

void client_state_end(struct session *s, struct iovec error)
{
    if (s->state.running != NULL && (error.iov_base == NULL || !is_as_in_redis(error))) {
        note_result(s, error.iov_base != NULL);
    }
    s->state.running = NULL;
}

void client_state_fail(struct session *s)
{
    if (s->state.running != NULL) {
        note_result(s, true);
    }
}
