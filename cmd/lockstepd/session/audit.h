/* What the audit log is told of: logins, refusals, emptied databases, changes of users, options, members and groups,
 * backups, and all commands of the users that the option `audit-users` names. Each node writes what its own clients do.
 * Never writes passwords or values. Writes keys only for those users. Does nothing without the option `audit-log`. Loop
 * thread only.
 *
 * A change has one line, when it has been answered: the line tells the result. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_AUDIT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_AUDIT_H

#include "cmd/lockstepd/calls/command.h"

struct acl_decision;
struct group;
struct session;
struct sessions;

/* Lines about failed logins and refusals in a second: clients without a password must not fill the disk. */
#define AUDIT_REFUSALS_MAX 100u

/* What a client reads for a backup. */
struct audit_read {
    const struct group *group; /* NULL: nothing */
    int64_t index, term;       /* of the snapshot; -1: it reads the log */
};

/* All zero at the start. */
struct audit {
    bool fails; /* public, read only: the file can't be written, and the log of the node has a warning */
    /* private */
    uint64_t lost_written; /* the file has a line about so many lost lines ... */
    uint64_t lost_warned;  /* ... and the log of the node has a warning */
    unsigned refusals;     /* lines about failed logins and refusals since the last tick ... */
    uint64_t left_out;     /* ... and how many were left out, which no line has told yet */
};

/* Has AUTH or HELLO succeeded? */
void audit_login(struct session *session, struct iovec user, bool ok);
/* An event of a client without a session (rights_admit), such as "login". NULL: its login has failed. */
void audit_elsewhere(struct sessions *sessions, struct iovec user, const char *from, const char *at, const char *event);
/* `session` is NULL for a command of a script. */
void audit_refusal(struct sessions *sessions, const struct session *session, const char *user,
                   const struct acl_decision *decision);

/* The session has another user, or the option `audit-users` another value. */
void audit_update_session(struct session *session);
void audit_users_changed(struct sessions *sessions);
/* Does every client's call of this command have a line? It empties or swaps databases. */
static inline bool audit_is_always_told(const struct store_command *command)
{
    const uint32_t all = COMMAND_WRITE | COMMAND_ALL_KEYS;

    return (command->flags & all) == all;
}
/* A session with `is_audited` gives this command, or it is always told. */
void audit_command(struct session *session, const struct command_entry *entry, const struct iovec *argv, unsigned argc);

/* Scripts of a request have called such commands: bits of enum exec_clears. `by_user`: the session still has the user
 * who has sent the request. */
void audit_script(struct session *session, uint8_t clears, bool by_user);

/* Around a command that the node runs by itself: `entry` is its subcommand, if it has one. */
void audit_change_begin(const struct call *call, const struct command_entry *entry);
void audit_change_end(const struct call *call, size_t reply_begin);
/* The same for a command that is answered later. An empty reply: its client has gone before. */
#define AUDIT_NO_REPLY ((struct iovec){(void *)(uintptr_t) "+", 1}) /* the command has none */
void audit_change_answered(struct session *session, struct iovec reply);

/* A decision on a node that is to join (admission/gate.h). */
struct audit_admission {
    const char *address;
    const char *credential; /* NULL: it has none */
    bool is_checked;        /* it has described itself */
    const char *refusal;    /* NULL: it is admitted */
};
/* It becomes part of the line of the session's command. `session` NULL: it is a spare's, and has a line of its own. */
void audit_admission(struct sessions *sessions, struct session *session, const struct audit_admission *admission);

/* Call it once a second: tells how many refusals were left out, and warns in the log of the node if the file can't be
 * written. */
void audit_tick(struct sessions *sessions);

#endif
