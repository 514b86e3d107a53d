/* One client's session: its settings, and its unfinished requests. Knows nothing of sockets (net/server.h), nor of how
 * commands of the store are executed (executor/request.h). Loop thread only.
 *
 *   dispatch.c      the entry point: sends a request to the executor, to a command of the node, or into a transaction
 *   checks.c        the ordered checks that may first defer or refuse it; skipped on the fast path
 *   client_state.h  remembers a failed SELECT, AUTH or WATCH, so that the checks refuse what depends on it
 *   permissions.h   whether the user may execute a command
 *   submit.h        hands requests to the executor or the router
 *   replies.h       keeps replies in the order of their requests
 *   multi.h         transactions; watch.h has the keys on which they depend
 *   sessions.h      all sessions of a node
 *
 * README.md describes the sub-folders. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SESSION_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SESSION_H

#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/session/client_state.h"
#include "cmd/lockstepd/session/confirm.h"
#include "cmd/lockstepd/session/groups/parts.h"
#include "cmd/lockstepd/session/replies.h"
#include "cmd/lockstepd/session/search/hang_up.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/messages/catch_up.h"
#include "cmd/lockstepd/session/messages/subscribe.h"
#include "cmd/lockstepd/session/users/throttle.h"
#include "cmd/lockstepd/session/waiting/wait.h"

struct acl_user;
struct audit_note;
struct multi;
struct remote;
struct session_routing;
struct tracking;
struct watch;

/* Why a session takes no requests; several reasons may hold. */
enum session_pause {
    SESSION_PAUSE_BUDGET = 1u << 0,  /* its user or the node has too much in flight: dispatch_check_load */
    SESSION_PAUSE_REPLIES = 1u << 1, /* too many replies are outstanding: the limits of replies.h */
    SESSION_PAUSE_WAIT = 1u << 2,    /* a command is answered later (wait.h) */
    SESSION_PAUSE_CLOSING = 1u << 3, /* nothing further is read */
    SESSION_PAUSE_ORDER = 1u << 4,   /* a deferred request is being routed (dispatch_again) */
    SESSION_PAUSE_ROUTER = 1u << 5   /* its queue in the router takes no more */
};

enum session_reply_mode {
    SESSION_REPLY_ON,
    SESSION_REPLY_OFF,
    SESSION_REPLY_SKIP,   /* the next request gets no reply */
    SESSION_REPLY_SKIPPED /* the current request gets no reply */
};

enum session_kind {
    SESSION_CLIENT, /* it has a socket */
    SESSION_REMOTE, /* it stands in for a client of any node: session.remote */
    SESSION_JOB     /* it runs one command of a job, whose submitter was checked instead */
};

/* Who the client is. Only permissions.c changes it. */
struct session_login {
    struct acl_user *user;  /* the user as whom the client has logged in, or `default` */
    uint64_t password_mark; /* acl_password_fingerprint of a provisional login; 0: none */
    uint32_t changes;       /* how often the user changed */
    bool is_trusted;        /* authenticated: by password, or none was needed when the client connected */
    bool is_provisional;    /* authenticated while this node's users may have been stale (permissions.h) */
};

/* The settings that the client has chosen. RESET restores their defaults. */
struct session_settings {
    int proto;         /* 2 or 3 */
    unsigned database; /* the selected database; call parts_update after a change */
    enum session_reply_mode reply_mode;
    bool read_mode_is_chosen;      /* the client has chosen a read mode, so prefix-read-modes does not apply */
    bool pipeline_order_is_chosen; /* set by CLIENT PIPELINE-ORDER, or for a read of memcached-port */
    uint8_t pipeline_order;        /* an enum config_pipeline_order; valid if it is chosen */
    bool no_evict, no_touch, readonly;
};

struct session {
    struct session_part first; /* its part in the first group */
    struct session_part *at;   /* its part in the group of the newest request */
    struct sessions *owner;
    struct list link;         /* in owner->all */
    struct hashed by_id;      /* in owner->by_id */
    struct list monitor_link; /* in owner->monitors, after MONITOR */
    struct conn *conn;        /* NULL after the close, while the session waits for its requests to end */
    unsigned paused;          /* bits of session_pause; 0: requests are taken */
    struct replies replies;
    struct render render;                         /* renders the reply that is being given */
    struct list subscriptions;                    /* the client's channels and patterns (subscribe.h) */
    unsigned n_subscriptions[SUBSCRIPTION_KINDS]; /* indexed by enum subscription_kind */
    size_t subscription_bytes;                    /* memory of the subscriptions */
    struct tracking *tracking;                    /* NULL unless client-side caching is on */
    struct list redirected;                       /* trackings of other clients, whose messages go to this one */
    struct catch_up catch_up;                     /* waits for push messages that are due */
    struct confirmation confirmation;             /* the read barrier of an administrative command */
    struct timeout hang_up;                       /* set if the client's input has ended during a query */
    struct wait *wait;                            /* the command that is answered later; NULL: none */
    struct multi *multi;                          /* NULL until the first transaction */
    struct watch *watch;                          /* NULL until the first key is watched */
    struct session_routing *routing;              /* its queue in the router (submit.h); NULL: it has needed none */
    struct remote *remote;    /* the client that this session proxies (shards/forward/remote.h), or NULL */
    struct user_usage *usage; /* the row in which it counts (users/accounting.h); never NULL */
    enum session_kind kind;
    struct session_login login;
    struct session_settings settings;
    enum exec_read_mode read_mode; /* set by parts_set_read_mode */
    uint64_t stale_max_us;         /* for EXEC_STALE; 0: no bound */
    bool in_multi;
    unsigned conditions; /* the session's bits of enum condition (checks.h); 0: requests can take the fast path */
    struct client_state state;
    bool is_audited;                      /* the audit log has all commands of its user */
    struct audit_read read;               /* the backup read that was logged last: its further chunks need no line */
    struct audit_note *audited;           /* the change to be logged when it is answered; NULL: none */
    bool wants_rdb, wants_only_functions; /* set by REPLCONF */
    /* The client is cluster-aware: it gets -MOVED for keys of other shards, and commands over all keys cover only this
     * shard. It has connected to redirect-port, or it is a node that forwards (shards/forward/forward.h). */
    bool is_routed;
    bool takes_redirects;                /* set by CLIENT CAPA */
    bool speaks_memcached;               /* it has connected to memcached-port, and knows no redirects */
    bool closes;                         /* close the connection once all requests are answered */
    bool input_ended;                    /* the client can send nothing more */
    char *name, *lib_name, *lib_version; /* each is NULL until the client sets it */
    /* Limits */
    bool is_pending; /* it is not decided yet whether the client may stay (users/connection_limits.h) */
    struct timeout pending_deadline;
    struct throttle_share share;
    /* For CLIENT LIST */
    uint64_t listed;                  /* the mark of the last ID filter that named it (sessions.lists_by_id) */
    uint64_t last_ms;                 /* when the last request came; scale of uv_now */
    const struct command_entry *last; /* its command, or subcommand */
};

/* True if the node forwards this client's requests to their shards. */
static inline bool session_forwards(const struct session *session)
{
    return session->owner->is_sharded && !session->is_routed;
}

static inline unsigned session_pipeline_order(const struct session *session)
{
    return session->settings.pipeline_order_is_chosen ? session->settings.pipeline_order
                                                      : session->owner->config->pipeline_order;
}

/* Add or remove a reason to pause. The session takes requests only while there is none. */
void session_pause(struct session *session, enum session_pause reason);
void session_unpause(struct session *session, enum session_pause reason);
/* Take no further request, and close the connection once all earlier ones have been answered. */
void session_finish(struct session *session);
/* Give all settings the values that they have in a new connection (RESET). */
void session_reset(struct session *session);
void session_set_text(char **field, struct iovec value); /* an empty value gives NULL */
/* Call it after any change on which session.conditions depends. */
void session_update_conditions(struct session *session);

/* Creates a connection's session, as the user `default`. session_closed ends it. Returns NULL if out of memory. */
struct session *session_new(struct sessions *sessions, struct conn *conn, enum session_kind kind);
/* Asserts what holds for the session between two events. For the simulator. */
void session_check(const struct session *session);

/* --- For replies.c ------------------------------------------------------------------------------------------------ */

/* Call when the executor has answered all requests. */
void session_answered(struct session *session);
/* Call when a request of a closed session has ended. Frees the session after the last one. */
void session_release(struct session *session);

/* --- For sessions.c: the callbacks of server_config --------------------------------------------------------------- */

void *session_accepted(void *sessions, struct conn *conn);
void session_closed(void *session, struct conn *conn, const char *why);
bool session_eof(void *session, struct conn *conn);
bool session_outlives_socket(void *session, struct conn *conn);
bool session_is_over_budget(const void *session);
void session_malformed(void *session, struct conn *conn, const char *text);

#endif
