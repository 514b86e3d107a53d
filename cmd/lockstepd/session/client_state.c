#include "cmd/lockstepd/session/client_state.h"

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/name_hash.h"

static uint32_t login_bit(const struct session *s)
{
    return command_table_find(s->owner->commands, "auth", 4)->state_bit;
}

/* HELLO with the option AUTH also logs in. Without arguments, it sets nothing. */
static uint32_t bits_of(const struct session *s, const struct client_request *r)
{
    const struct command_entry *leaf = command_leaf(r->entry, r->argv, r->argc);
    uint32_t bits = (leaf->row->flags & COMMAND_NO_AUTH) != 0 && r->argc == 1 ? 0 : leaf->state_bit;

    for (unsigned i = 2; bits != 0 && (leaf->row->flags & COMMAND_NO_AUTH) != 0 && i + 2 < r->argc; i++) {
        bits |= arg_is(r->argv[i], "auth") ? login_bit(s) : 0;
    }
    return bits;
}

void client_state_begin(struct session *s, const struct client_request *r)
{
    struct client_state *state = &s->state;

    /* In a transaction, a refusal aborts EXEC. A forwarded request has brought its state along. */
    state->running = s->in_multi || s->remote != NULL ? 0 : bits_of(s, r);
    state->running_watch = 0;
    if (state->running != 0 && (r->entry->row->traits & TRAIT_WATCH) != 0) {
        uint64_t hash = 0;
        for (unsigned i = 1; i < r->argc; i++) {
            hash += name_hash(r->argv[i], s->database);
        }
        state->running_watch = hash >> 1 | 1; /* neither 0 nor UINT64_MAX */
    }
}

/* True if Redis would give this error too, so that a client that ignores it has the same connection there. After a
 * login that has failed only here, Redis would not. */
static bool is_as_in_redis(const struct session *s, struct iovec error)
{
    static const char *const codes[] = {"ERR ",     "NOAUTH ", "NOPERM ",   "WRONGPASS ",
                                        "NOPROTO ", "MOVED ",  "REDIRECT ", "EXECABORT "};
    bool found = false;

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        found = found || arg_begins_with(error, arg_of(codes[i]));
    }
    return found && (s->state.failed & login_bit(s)) == 0;
}

static void note_result(struct session *s, bool has_failed)
{
    struct client_state *state = &s->state;

    if (state->running_watch == 0) {
        state->failed = has_failed ? state->failed | state->running : state->failed & ~state->running;
    } else if (state->failed_watch == 0 || state->failed_watch == state->running_watch) {
        state->failed_watch = has_failed ? state->running_watch : 0;
    } else if (has_failed) {
        state->failed_watch = UINT64_MAX;
    }
    state->running = 0;
    session_update_conditions(s);
}

void client_state_end(struct session *s, struct iovec error)
{
    if (s->state.running != 0 && (error.iov_base == NULL || !is_as_in_redis(s, error))) {
        note_result(s, error.iov_base != NULL);
    }
    s->state.running = 0;
}

void client_state_fail(struct session *s)
{
    if (s->state.running != 0) {
        note_result(s, true);
    }
}

void client_state_end_queued(struct session *s, const struct client_request *r, struct iovec error)
{
    const uint32_t bits = bits_of(s, r);

    if (bits != 0 && !is_as_in_redis(s, error)) {
        s->state.failed |= bits;
        session_update_conditions(s);
    }
}
