/* Commands that are answered later: BLPOP, GETFILL, WAIT, LOCKSTEP TRANSFER and the like. Such a command hands a
 * `struct wait` to session_wait. The session takes no further request until the command has been answered, so each
 * session has at most one wait. Loop thread only.
 *
 *            earlier requests           next loop iteration
 *   QUEUED --- have ended ---> READY -------- `run` --------> BUSY --- wait_park ---> PARKED
 *                                ^                            |  ^                      | an event, the deadline,
 *                                +--------- wait_go ----------+  |                      v CLIENT UNBLOCK
 *                                                                +------- `run` ------ DUE
 *
 * A command without `run` goes from QUEUED to BUSY. wait_end, or a closed connection, calls `release` in any state. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_WAIT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_WAIT_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/session/replies.h"
#include "cmd/lockstepd/util/timeout.h"
#include "cmd/lockstepd/util/watchers.h"

struct session;
struct sessions;
struct wait;

#define WAIT_NO_DEADLINE UINT64_MAX

enum wait_state {
    WAIT_QUEUED, /* after earlier requests of the session */
    WAIT_READY,  /* the first try, or the next step of a try, is scheduled */
    WAIT_BUSY,   /* a try is in progress. It may pop data, so the connection stays open for the reply */
    WAIT_PARKED, /* the last try found nothing; an event or the deadline starts the next */
    WAIT_DUE     /* another try is scheduled. It is dropped if the client has hung up */
};

/* What has happened since the try was scheduled. */
enum wait_event {
    WAIT_NOTHING,
    WAIT_EXPIRED, /* no event: the try runs only because the deadline has passed */
    WAIT_CHANGED  /* wait_wake was called: the try may have missed a change */
};

/* Gets the reply to wait_ask, borrowed until it returns. */
typedef void wait_reader(struct wait *wait, struct reply_view *reply);

struct wait {
    /* public: set before session_wait; the deadline may change until `begin` returns. Each callback is optional. A
     * command without `begin`, `run` and `answer` does not wait for earlier requests. */
    /* Called once all earlier requests have been answered, perhaps from inside their group. May end the wait. */
    void (*begin)(struct wait *wait);
    /* Makes one try. It ends the wait, parks it, or starts a request whose completion does so. */
    void (*run)(struct wait *wait);
    /* Holds `run` back until it returns true or the deadline passes. Called after any event (watchers.h). */
    bool (*is_ready)(const struct wait *wait);
    /* Instead of `run`, if any event may bring the answer (watchers.h): write it and return true, or return false if
     * there is none yet. With `late` there must be one. */
    bool (*answer)(struct wait *wait, bool late);
    /* Called last, once: release everything that was begun, and the memory. */
    void (*release)(struct wait *wait);
    /* The client's command, if it has no keys and the wait submits other commands for it. Its permission is checked
     * again before `begin`, and when a request has waited. Otherwise it is NULL. */
    const char *command, *subcommand;
    uint64_t deadline_ms; /* on the scale of uv_now, or WAIT_NO_DEADLINE */
    size_t bytes;         /* the wait's size, which counts as the client's memory */
    /* The wait may never end. So the connection is closed when its input ends, since the client may have gone. */
    bool endless;
    bool is_blocking; /* CLIENT UNBLOCK can end it */
    /* The client does not count as blocked: the wait is internal, or it is not known yet whether it must block. */
    bool is_not_yet_blocked;
    /* public */
    enum wait_event event;
    bool spans_shards; /* wait_ask goes to whichever shards own the keys, and is linearizable */
    const char *error; /* replaces the next try, and ends the command: CLIENT UNBLOCK ERROR */
    /* public, read only */
    enum wait_state state;
    enum exec_outcome outcome; /* the outcome of the last wait_ask */
    bool late;                 /* the deadline has passed: this try is the last one */
    struct session *session;   /* the waiting session, or NULL for another node's client (wait_init) */
    struct iovec *argv;        /* the copy of the command's arguments that wait_new has made */
    unsigned argc;
    /* private */
    struct sessions *sessions;
    struct deferred_call step;
    struct timeout timeout;
    struct watcher watcher;
    wait_reader *reader;
    size_t reply_begin;    /* the answer's offset in the output (wait_call), or SIZE_MAX if nothing is written */
    bool mute;             /* the answer is dropped, because of CLIENT REPLY OFF or SKIP */
    const char *no_memory; /* the error if memory runs out: -UNKNOWN once a write was submitted */
};

static inline bool wait_has_begun(const struct wait *wait)
{
    return wait->state != WAIT_QUEUED;
}

static inline bool wait_is_scheduled(const struct wait *wait)
{
    return wait->state == WAIT_READY || wait->state == WAIT_DUE;
}

/* Gives `size` zeroed bytes that begin with a wait. It has a copy of the arguments and no deadline, and its `release`
 * is wait_free. Returns NULL if out of memory. */
void *wait_new(struct session *session, size_t size, const struct iovec *argv, unsigned argc);
void wait_free(struct wait *wait);
/* Like wait_new, for the running command. If memory is exhausted, it replies with an error and returns NULL. */
void *wait_new_for(struct call *call, size_t size);
/* Makes the wait a blocking command with the timeout in its arguments (store_block_time). If they ask for no blocking,
 * or the timeout is invalid, the client gets the reply of the first try that is not refused. Returns the error text for
 * an invalid timeout, else NULL. */
const char *wait_set_blocking(struct wait *wait, const struct store_command *command);
/* Take over the answer of the command that is running: it writes nothing to call->out. Borrows `wait` until `release`.
 */
void session_wait(struct session *session, struct wait *wait);
/* Sets up a wait without a session, for a client of another node. It begins parked, and only `run` is called. */
void wait_init(struct wait *wait, struct sessions *sessions);
/* Cancels the wait's scheduled try, its timer and its watcher. */
void wait_stop(struct wait *wait);

/* True if the user still has the permission for wait.command, if there is none, or if the wait has not begun. */
bool wait_is_permitted(const struct wait *wait);

/* --- Tries -------------------------------------------------------------------------------------------------------- */

/* Try in the next loop iteration. */
void wait_go(struct wait *wait);
/* Runs a scheduled try at once, before the requests that other clients send in this loop iteration. */
void wait_go_now(struct wait *wait);
/* Reports a change: schedules a try if the wait is parked, or else sets WAIT_CHANGED for the current try. */
void wait_wake(struct wait *wait);
/* Parks the wait after a try has found nothing. It retries at once (`again`), or when woken or at the deadline. */
void wait_park(struct wait *wait, bool again);
/* As wait_park, but the wait retries after `ms` at the latest. */
void wait_park_for(struct wait *wait, uint64_t ms, bool again);
/* Parks the wait without setting a timer, after a try that has found nothing and missed no change. */
void wait_park_without_timer(struct wait *wait);
/* Parks the wait after its request was refused. Whether there is data is unknown, so it retries soon in any case. */
void wait_retry(struct wait *wait, bool again);

/* A request that the session makes for the command, in the group `session.at`. */
struct wait_request {
    wait_reader *reader;
    const struct iovec *argv; /* borrowed until return; NULL if there was no memory to build them */
    unsigned argc;
    const struct store_command *command; /* the command, or NULL for the one that argv[0] names */
    bool is_internal_read, has_waited;   /* as in struct exec_request */
    bool is_linearizable;                /* a read is linearizable, whatever the session's read mode is */
    struct exec_user user;               /* replaces the session's user if it has an id */
};
/* Submits a request for the command. If memory runs out, now or for the reply, the wait ends with an error. */
void wait_ask(struct wait *wait, const struct wait_request *question);
/* True if the reply is an error with this prefix. For errors such as WRONGTYPE; refusals are in wait.outcome. */
bool wait_reply_is(const struct reply_view *reply, const char *error);
/* Returns a static error if the outcome means that the request was not executed but may be retried, and else NULL. */
const char *wait_refusal(enum exec_outcome outcome);

/* --- Ends --------------------------------------------------------------------------------------------------------- */

/* Returns a call for writing the answer, in a callback or before wait_end. It is valid until the next wait_call. */
struct call wait_call(struct wait *wait);
/* Releases the wait after the answer has been written. The session then takes requests again. */
void wait_end(struct wait *wait);
/* As wait_end, after writing this error or reply as the answer. */
void wait_fail(struct wait *wait, const char *error);
void wait_pass_on(struct wait *wait, struct reply_view *reply);
/* Runs the node command in wait.argv again, with call.is_last_try, so that it writes the answer. */
void wait_run_again(struct wait *wait);

/* Ends the command soon, as a timeout or with an error (CLIENT UNBLOCK). Returns false if it is not blocked. */
bool session_unblock(struct session *session, bool with_error);
/* True if the session counts as blocked, for INFO and CLIENT LIST. */
bool session_is_blocked(const struct session *session);

/* --- For session.c ------------------------------------------------------------------------------------------------ */

/* Call when the session's earlier requests have been answered. */
void wait_begin(struct wait *wait);
/* Call when the client has closed its sending side. */
void wait_input_ended(struct wait *wait);
/* Releases the wait without an answer, when the connection closes. */
void wait_cancel(struct wait *wait);

#endif
