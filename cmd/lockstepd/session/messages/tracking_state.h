/* The state of client-side caching, which tracking.c keeps and tracking_commands.c configures. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_TRACKING_STATE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_TRACKING_STATE_H

#include "cmd/lockstepd/session/messages/listen.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/messages/tracking_options.h"
#include "cmd/lockstepd/util/interests.h"

struct tracking {
    struct list link;        /* in trackings->all */
    struct list unread_link; /* in trackings->unread */
    struct session *session;
    struct reader *reader;       /* NULL if the client has read nothing since all keys were forgotten */
    size_t bytes, prefix_bytes;  /* its total memory, and the part used by prefixes */
    struct own_changes *own;     /* the state of NOLOOP, or NULL without that option */
    bool is_exception;           /* CLIENT CACHING was given for the next command */
    bool gets_all_invalidations; /* set because the client's cache may predate the connection (SINCE) */
    uint64_t redirect;           /* the connection that gets the messages; 0: this one */
    struct session *to;          /* the session of `redirect`; NULL: it has closed */
    struct list to_link;         /* in to->redirected */
    struct tracking_scope scope;
    unsigned prefixes_capacity;
};

struct trackings {
    struct sessions *sessions;
    struct listening listening;
    struct list all;
    struct list unread;               /* clients that get invalidations for keys that they have not read */
    struct list left;                 /* abandoned readers, whose reads are still to be freed */
    struct interests reads;           /* the keys that readers have read, least recently read first */
    struct deferred_call step;        /* continues forgetting reads in the next loop iteration */
    struct resp_buffer names;         /* for BCAST: the keys that the running command or transaction has changed */
    uint64_t n_names;                 /* the number of keys in `names` */
    uint64_t n_get_all_invalidations; /* clients with `gets_all_invalidations` */
    uint64_t n_noloop;                /* clients with NOLOOP */
    struct list open;                 /* NOLOOP messages about the running commands (own_changes_add) */
    uint64_t n_prefixes;
    uint64_t n_served;                 /* reads that remote sessions track for clients of other nodes */
    const struct group *checked_group; /* the group whose expiry backlog was checked last */
    uint64_t checked_ms;               /* the cluster time of that check */
};

#endif
