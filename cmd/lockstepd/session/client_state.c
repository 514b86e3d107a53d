#include "cmd/lockstepd/session/client_state.h"

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/name_hash.h"

#define LOGIN_BIT (1u << 31) /* above the `state_bit` of all commands */

static uint32_t bits_of(const struct client_request *r)
{
    const struct command_entry *leaf = command_leaf(r->entry, r->argv, r->argc);

    if ((leaf->row->traits & TRAIT_HELLO) == 0) {
        return (leaf->row->traits & TRAIT_LOGIN) != 0 ? LOGIN_BIT : leaf->state_bit;
    }
    uint32_t bits = r->argc > 1 ? leaf->state_bit : 0;
    for (unsigned i = 2; i + 2 < r->argc; i++) {
        bits |= arg_is(r->argv[i], "auth") ? LOGIN_BIT : 0;
    }
    return bits;
}

void client_state_begin(struct session *s, const struct client_request *r)
{
    struct client_state *state = &s->state;

    /* In a transaction, a refusal aborts EXEC. A forwarded request has brought its state along. */
    state->running = s->in_multi || s->remote != NULL ? 0 : bits_of(r);
    state->running_watch = 0;
    if (state->running != 0 && (r->entry->row->traits & TRAIT_WATCH) != 0) {
        uint64_t hash = 0;
        for (unsigned i = 1; i < r->argc; i++) {
            hash += name_hash(r->argv[i], s->settings.database);
        }
        state->running_watch = hash >> 1 | 1; /* neither 0 nor UINT64_MAX */
    }
}

/* True if the error's code shows that Redis would give it too, so that a client that ignores it would have the same
 * connection state there. That does not hold after a login that has failed only here. */
static bool is_as_in_redis(const struct session *s, struct iovec error)
{
    static const char *const codes[] = {"NOAUTH ", "NOPERM ",   "WRONGPASS ", "NOPROTO ",
                                        "MOVED ",  "REDIRECT ", "EXECABORT "};
    bool found = false;

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        found = found || arg_begins_with(error, arg_of(codes[i]));
    }
    return found && (s->state.failed & LOGIN_BIT) == 0;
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

void client_state_excuse(struct session *s)
{
    if ((s->state.failed & LOGIN_BIT) == 0) {
        s->state.running = 0;
    }
}

void client_state_end_queued(struct session *s, const struct client_request *r, struct iovec error)
{
    const uint32_t bits = bits_of(r);

    if (bits != 0 && !is_as_in_redis(s, error)) {
        s->state.failed |= bits;
        session_update_conditions(s);
    }
}
