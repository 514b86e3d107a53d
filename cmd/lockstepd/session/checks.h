/* The checks that a client's request passes before it is queued or executed: one ordered table (checks.c). Each check
 * applies under certain conditions, and lets the request pass, defers it, or refuses it. A request that meets no
 * condition meets no check, which is the fast path. The checks see arguments and give the text of an error; they know
 * nothing of RESP. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_CHECKS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_CHECKS_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/busy.h"
#include "cmd/lockstepd/session/dispatch.h"

enum condition {
    /* Conditions of the session, which are kept in session.conditions */
    WHEN_UNAUTHENTICATED = 1u << 0,
    WHEN_SUBSCRIBED = 1u << 1,
    WHEN_IN_MULTI = 1u << 2,
    WHEN_STATE_FAILED = 1u << 3, /* a command has failed to set the connection's state (client_state.h) */
    WHEN_PAUSED = 1u << 4,       /* CLIENT PAUSE */
    WHEN_OUTSIDE = 1u << 5,      /* the node's shard is not part of the cluster */
    WHEN_ROUTED = 1u << 6,       /* the node chooses a group or a shard for each request */
    /* Execution does more than submit the request: the client tracks keys, is audited or gets no replies, read modes
     * depend on the key, the node redirects, or the command has no key that names its shard. */
    WHEN_INDIRECT = 1u << 7,
    WHEN_PENDING = 1u << 8,      /* the connection may be above a limit (users/connection_limits.h) */
    WHEN_RATE_LIMITED = 1u << 9, /* its user has a limit of requests per second */
    WHEN_LEFTOVERS = 1u << 10, /* when it was last checked, its user had too many requests of clients that have gone */
    /* Conditions of the node */
    WHEN_LOADING = 1u << 11,
    /* Conditions of the request */
    WHEN_INVALID = 1u << 12,     /* the command is unknown, or has the wrong number of arguments */
    WHEN_OWN_COMMAND = 1u << 13, /* the node runs the command, not the store */
    WHEN_SUSPECT = 1u << 14      /* see checks_is_suspect; only computed for a request that meets no other condition */
};

/* Returns the session's part of the conditions. */
unsigned checks_session_conditions(const struct session *session);
/* True if the user may lack a permission for a valid request, the node is too busy for it, it needs a group that the
 * node lacks, it is always audited, or it uses a cursor of search. */
bool checks_is_suspect(const struct session *session, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc);

/* Returns the conditions that a request meets now. `entry` is NULL for an unknown command. */
static inline unsigned checks_conditions(const struct session *s, const struct command_entry *entry,
                                         const struct iovec *argv, unsigned argc)
{
    const struct sessions *owner = s->owner;
    unsigned conditions = s->conditions;

    if (entry == NULL || !store_command_arity_ok(entry->row, argc)) {
        return conditions | WHEN_INVALID;
    }
    if (__builtin_expect(entry->run != NULL, 0)) {
        conditions |= WHEN_OWN_COMMAND;
    }
    if (owner->config->redirect ||
        (owner->is_sharded && (entry->row->keys[0].use == 0 || (entry->row->flags & COMMAND_GUARD) != 0))) {
        conditions |= WHEN_INDIRECT;
    }
    if (__builtin_expect(replica_is_loading(group_replica(owner->first_group)), 0)) {
        conditions |= WHEN_LOADING;
    }
    const bool may_be_suspect =
        conditions == 0 &&
        (s->first.exec.user.is_restricted || (entry->row->flags & COMMAND_ALL_KEYS) != 0 || busy_is_on(owner->config));
    return may_be_suspect && checks_is_suspect(s, entry, argv, argc) ? WHEN_SUSPECT : conditions;
}

enum check_result {
    CHECK_PASS,
    CHECK_ACCEPT, /* as CHECK_PASS, and the later checks are skipped */
    CHECK_DEFER,  /* the session keeps the request, and dispatches it again later */
    CHECK_REFUSE
};

/* Why a request is refused. A refusal also aborts the open transaction, and a refused EXEC ends it. */
struct check_refusal {
    const char *error; /* the text, perhaps borrowed from `text`; NULL if the connection closes without a reply */
    bool closes;       /* the connection closes after the reply */
    bool aborts_exec;  /* EXEC replies -EXECABORT, with the error as the reason */
    char text[CALL_ERROR_MAX];
};

/* Runs the checks that apply under request->conditions. Gives CHECK_PASS, CHECK_DEFER, or CHECK_REFUSE with `refusal`.
 */
enum check_result checks_run(struct session *session, struct client_request *request, struct check_refusal *refusal);
/* True if the request is valid, and its client is authenticated and permitted to run it. Changes nothing. */
bool checks_would_permit(const struct session *session, const struct command_entry *entry, const struct iovec *argv,
                         unsigned argc);

#endif
