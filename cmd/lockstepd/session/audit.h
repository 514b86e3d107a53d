/* Decides what the audit log records: logins, refusals, emptied databases, changes of users, options, members and
 * groups, backups, and all commands of the users that the option `audit-users` names. Each node logs what its own
 * clients do. Never logs passwords or values, and logs keys only for those users. A change is logged once, with its
 * result, when it has been answered. Does nothing without the option `audit-log`. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_AUDIT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_AUDIT_H

#include "cmd/lockstepd/calls/command.h"

struct acl_decision;
struct group;
struct session;
struct sessions;

/* Limits the lines per second on failed logins and refusals, so that unauthenticated clients can't fill the disk. */
#define AUDIT_REFUSALS_MAX 100u

/* What a client reads for a backup. */
struct audit_read {
    const struct group *group; /* the group that is read, or NULL */
    int64_t index, term;       /* the snapshot's index and term, or -1 if the client reads the log */
};

/* All zero at the start. */
struct audit {
    bool fails; /* public, read only: the file can't be written, and the log of the node has a warning */
    /* private */
    uint64_t lost_written; /* lost lines that the audit file has reported */
    uint64_t lost_warned;  /* lost lines that the node's log has warned of */
    unsigned refusals;     /* lines about failed logins and refusals since the last tick */
    uint64_t left_out;     /* such lines that were suppressed, and not reported yet */
};

/* Log the result of AUTH or HELLO. */
void audit_login(struct session *session, struct iovec user, bool ok);
/* Log an event, such as "login", of a client without a session (permissions_admit). NULL is a failed login. */
void audit_sessionless(struct sessions *sessions, struct iovec user, const char *from, const char *at,
                       const char *event);
/* Log a command that ACL rules have refused. `session` is NULL for a command of a script. */
void audit_refusal(struct sessions *sessions, const struct session *session, const char *user,
                   const struct acl_decision *decision);

/* Call these after the session's user, or the option `audit-users`, has changed. */
void audit_update_session(struct session *session);
void audit_users_changed(struct sessions *sessions);
/* True if the command is logged for every user, because it empties or swaps databases. */
static inline bool audit_is_always_logged(const struct store_command *command)
{
    const uint32_t all = COMMAND_WRITE | COMMAND_ALL_KEYS;

    return (command->flags & all) == all;
}
/* Log a command of a session with `is_audited`, or one for which audit_is_always_logged is true. */
void audit_command(struct session *session, const struct command_entry *entry, const struct iovec *argv, unsigned argc);

/* Log that a request's scripts have emptied or swapped databases (bits of enum exec_clears). `by_user` is true if the
 * session's user is still the one who sent the request. */
void audit_script(struct session *session, uint8_t clears, bool by_user);

/* Call these before and after a command that the node runs itself. `entry` is its subcommand, if it has one. */
void audit_change_begin(const struct call *call, const struct command_entry *entry);
void audit_change_end(const struct call *call, size_t reply_begin);
/* Log the result of a change that is answered later. `reply` is empty if the client has disconnected. */
#define AUDIT_NO_REPLY ((struct iovec){(void *)(uintptr_t) "+", 1}) /* for a command that sends no reply */
void audit_change_answered(struct session *session, struct iovec reply);

/* A decision on a node that is to join (join/gate.h). */
struct audit_admission {
    const char *address;
    const char *credential; /* the credential that the node has shown, or NULL */
    bool is_checked;        /* the node has answered the probe */
    const char *refusal;    /* why the node is refused, or NULL if it is admitted */
};
/* Add the decision to the line of the session's command. For a spare, `session` is NULL and a new line is written. */
void audit_admission(struct sessions *sessions, struct session *session, const struct audit_admission *admission);

/* Call once a second. Logs how many refusals were suppressed, and warns in the node's log if the audit file can't be
 * written. */
void audit_tick(struct sessions *sessions);

#endif
