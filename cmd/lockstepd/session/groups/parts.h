/* A session has one *part* in each group of the node: its state at that group's executor. The executor keeps the order
 * of the session's requests within the group, and the router keeps it across groups. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_PARTS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_PARTS_H

#include "cmd/lockstepd/executor/request.h"

struct group;
struct session;
struct store_command;

struct session_part {
    struct exec_session exec; /* must be first */
    struct session *session;
    struct group *group;
    struct executor *executor; /* the group's executor */
    uint64_t flushed_lock;     /* lock_age.number: the client has cached no key of that lock since its last flush */
    bool has_copies;           /* CLIENT TRACKING: the client may cache keys of the group (missed_changes.h) */
    /* The next two fields are set by READMODE session. */
    bool is_unnamed;           /* the client's token does not name the group: reads in it stay linearizable */
    uint64_t presented;        /* the revision in the client's token, until this replica has it; 0: none */
    struct session_part *next; /* the session's next part, or NULL */
};

/* Gives a new session its part in the first group. */
void parts_init(struct session *session);
/* Returns the session's part in a group, and creates it on first use. Returns NULL if out of memory. */
struct session_part *parts_get(struct session *session, struct group *group);
/* Call when the client has sent its last request. */
void parts_hang_up(struct session *session);
/* Detaches all parts from their executors, when the connection has closed. */
void parts_detach(struct session *session);
/* Frees the parts, after all requests have ended. */
void parts_free(struct session *session);

/* Applies the session's settings to the commands submitted from now on, in all groups. Call it after a change of:
 *
 *   - session.settings.database
 *   - `user` or `answered` in session.first.exec
 *   - whether the client watches keys. While it does, its reads are as new as the revisions that WATCH has noted: the
 *     mode `session` takes the place of `stale` */
void parts_update(struct session *session);
/* Sets the mode of reads that are submitted from now on, in all groups. Returns false if out of memory. */
bool parts_set_read_mode(struct session *session, const struct read_mode *mode);
/* Call before submitting a command to the group of session.at. A read may need another mode than the session's:
 *
 *   - the one of its keys, with the option prefix-read-modes, if the client has chosen none
 *   - linearizable instead of session, while this node's replica of some group lacks what the client has seen there at
 *     another node. The keys may have moved to that group meanwhile, which the replicas here don't show yet
 *
 * If it returns true, call parts_update after submitting the command. */
bool parts_adapt_read_mode(struct session *session, const struct store_command *command, const struct iovec *argv,
                           unsigned argc);

#endif
