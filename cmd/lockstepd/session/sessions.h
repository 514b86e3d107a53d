/* All client sessions of a node, and what they share. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SESSIONS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SESSIONS_H

#include "cmd/lockstepd/errors/error_counts.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/observe/observer.h"
#include "cmd/lockstepd/session/audit.h"
#include "cmd/lockstepd/session/save.h"
#include "cmd/lockstepd/util/buckets.h"
#include "cmd/lockstepd/session/waiting/client_pause.h"
#include "cmd/lockstepd/session/replies.h"
#include "cmd/lockstepd/util/deferred.h"
#include "cmd/lockstepd/util/watchers.h"
#include "cmd/lockstepd/util/timeout.h"
#include "cmd/lockstepd/util/block_pool.h"
#include "net/list.h"
#include "store/script.h"

struct client_request;
struct own_commands;
struct permissions;
struct services;
struct session;
struct sessions;

/* Callbacks into the layers above, which wiring.c provides. */
struct sessions_hooks {
    const struct own_commands *commands;       /* borrowed */
    bool (*attach)(struct sessions *sessions); /* called by sessions_attach; false if out of memory */
    void (*tick)(struct sessions *sessions);   /* every second */
    void (*iteration_end)(void *sessions);     /* as in node_sessions */
    /* As in node_sessions, for the channels that don't belong to the sessions. */
    bool (*frame)(struct sessions *sessions, struct group *group, uint64_t peer, struct iovec frame);
    /* Called when the session's user was removed. True if its own command did that: it then closes after the reply. */
    bool (*close_when_answered)(struct session *session);
    void (*stop)(void *ctx); /* stop the node soon, but not before returning */
    void *stop_ctx;
    void (*changed)(void *ctx); /* a leader, a member or a link has changed. Optional */
    void *changed_ctx;
};

struct sessions {
    struct sessions_hooks hooks;
    struct node *node;
    struct group *first_group; /* the group that INFO, CLUSTER and LOCKSTEP commands are about */
    struct executor *executor; /* of the first group */
    struct shards *shards;     /* of the first group */
    struct config *config;
    uv_loop_t *loop;
    struct command_table *commands;
    struct list all;      /* sessions with a connection, in the order in which they were accepted */
    struct buckets by_id; /* the same sessions, by connection id */
    struct list monitors; /* sessions that are shown the commands of all others (monitor.h) */
    struct timeouts timeouts;
    struct client_pause pause;
    struct deferred_queue steps;
    struct watchers watchers;
    struct blocks *blocks;   /* clients that wait for keys */
    struct fillers *fillers; /* clients that wait for the values of missing keys */
    struct sent_scripts *sent_scripts;
    struct subscriptions *subscriptions;
    struct permissions *permissions; /* ACL users and their permissions */
    struct trackings *trackings;     /* clients that get invalidations for client-side caching */
    /* Cached by sessions_follow_shards: shards_are_on for any group, and shards_is_outside for the first */
    bool is_sharded, is_outside;
    bool has_merge_groups;
    /* Optional. While sharded, it is called before a valid, permitted request is executed outside a transaction.
     * Returns true if it takes over a request for all shards. The reply is then in `out`, or comes later
     * (waiting/wait.h). */
    bool (*takes_shared)(struct session *session, const struct client_request *request, struct resp_buffer *out);
    /* The node's shards free these two modules. */
    struct redirects *redirects;   /* shards/redirect.h */
    struct forwarding *forwarding; /* shards/forward/forward.h */

    struct unanswered unanswered; /* replies.h */
    struct block_pool spare;      /* request structs for reuse: replies.c */
    struct resp_buffer scratch;   /* for replies that nobody wants (CLIENT REPLY OFF) */
    struct resp_buffer nowhere;   /* takes the rest of a reply whose client has gone */
    uv_timer_t cron;
    uint64_t commands_processed;
    uint64_t user_limits_hash; /* a hash of the `per-user-limits` in force, or 0 if that is empty */
    uint64_t lists_by_id;      /* grows with each CLIENT LIST and KILL */
    struct observer observer;
    struct store_script_node script_node;
    struct error_counts errors;
    struct audit audit;
    struct saves saves;
    uint64_t clients_evicted;
    bool is_stopping;    /* the node has begun to stop */
    bool restarts;       /* the node stops in order to start again */
    struct list mergers; /* the merges of search results (search/merger.h) */
    unsigned n_begun_mergers;
    struct deferred_call merging;
    struct list cursors; /* the cursors of FT.AGGREGATE (search/cursors.h) */
    uint64_t last_cursor_id;
    struct services *services; /* the layers above (control/services.h), which are opaque here */
};

/* Copies the hooks. Returns NULL if out of memory. */
struct sessions *sessions_new(const struct sessions_hooks *hooks);
/* Fills in the callbacks that node_start needs. */
void sessions_callbacks(struct sessions *sessions, struct node_sessions *callbacks);
/* Bind to a started node, before its loop runs. Returns false if out of memory; sessions_stop is still needed. */
bool sessions_attach(struct sessions *sessions, struct node *node, uv_loop_t *loop);
/* Close the timers, so that the loop can end. */
void sessions_stop(struct sessions *sessions);
/* Call after the loop has ended. */
void sessions_free(struct sessions *sessions);

/* Call when sharding was turned on or off, or this node's shard has joined or left the cluster. */
void sessions_follow_shards(struct sessions *sessions, bool is_sharded, bool is_outside);

/* Stop the node soon, and start it again. */
void sessions_restart(struct sessions *sessions);
/* True if the node, having stopped, is to start again. */
bool sessions_restarts(const struct sessions *sessions);

/* Iterate over all sessions, oldest first. Both return NULL at the end. */
struct session *sessions_first(const struct sessions *sessions);
struct session *sessions_next(const struct session *session);
/* Returns the session whose connection has this id, or NULL if there is none. */
struct session *sessions_find(const struct sessions *sessions, uint64_t id);

#endif
