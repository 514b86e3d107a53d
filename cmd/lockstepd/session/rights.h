/* What the clients of this node may do: connects sessions with the users of the cluster (acl/users.h). Each command is
 * checked on the node that has the client, before the command is executed or sent to the leader. A forwarded request
 * names its user and the version of the rules, and a leader with newer rules declines it. Commands inside of scripts
 * are checked where the script runs. Loop thread only.
 *
 * After a start, this node's copy of the settings may be old: it comes from a snapshot and from part of the log. So the
 * node uses the users in its file until the copy has everything that was acknowledged before the start. A node that has
 * just joined has no such file: it lets nobody in until then.
 *
 * A user may have got another password that this node does not know yet. A client that came, or logged in, while the
 * copy was old is doubtful: when the new password arrives, the client is trusted no longer. Other clients stay trusted,
 * as in Redis. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_RIGHTS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_RIGHTS_H

#include "cmd/lockstepd/acl/log.h"
#include "cmd/lockstepd/acl/users.h"
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/util/timeout.h"
#include "cmd/lockstepd/util/watchers.h"

struct session;
struct sessions;

struct rights {
    /* public, read only */
    struct acl_users users;
    struct acl_log log;
    /* private */
    struct sessions *sessions;
    struct watcher watcher; /* follows the settings of the cluster as soon as they are loaded */
    struct timeout saving;  /* writes the file of users ... */
    uint64_t saved_ms;      /* ... which was last written then; scale of uv_now */
    bool is_unsaved;        /* the file lacks a change */
    bool uses_file;         /* the users are those of the file: this node's copy may be older */
    bool is_ignorant;       /* this node has joined a cluster, and has never known its users: clients must wait */
    bool inherits;          /* it has no `requirepass` of its own: inherited_password.h */
    uint64_t doubtful_us;   /* when the newest doubtful client came, on the scale of env; 0: there is none */
    char error[320];        /* of the last rights_check */
};

/* NULL: out of memory. */
struct rights *rights_new(struct sessions *sessions);
void rights_free(struct rights *rights); /* NULL is fine */
/* The node has started. */
void rights_attach(struct rights *rights);
/* The node stops: writes the file of users if it lacks a change. */
void rights_detach(struct rights *rights);
/* Call it every 100 ms or so. */
void rights_tick(struct rights *rights);

/* --- Users -------------------------------------------------------------------------------------------------------- */

/* Take over the users that this node's copy of the first group has now. */
void rights_follow(struct rights *rights);
/* CONFIG SET has changed the option `requirepass` of this node. */
void rights_password_changed(struct rights *rights);

/* May this node lack a change of users that is older than an election timeout? */
bool rights_may_be_old(const struct rights *rights);
/* The user and the version of its rules, as a leader compares them. */
struct exec_user rights_version(const struct rights *rights, const struct acl_user *user);

/* The session begins as the user `default`, who is trusted if it needs no password. */
void rights_begin(struct session *session);
/* Are users part of the cluster's settings? Not while some nodes may be too old for that. A node that has just
 * started, and does not know yet, must act as if they were. */
bool rights_are_shared(const struct rights *rights);
/* The revision under which the cluster must have this user for a change (STORE_USERS_COMMAND). */
uint64_t rights_revision(const struct rights *rights, const struct acl_user *user);
/* The text of the user `default` with another password (config/password.h). False: out of memory. */
bool rights_write_default(const struct rights *rights, const char *hash, struct resp_buffer *to);
/* With the option `protected-mode`, a client of another machine gets an error, and its connection is closed, while the
 * user `default` needs no password. */
void rights_protect(struct session *session);
/* The session goes on as that user. False: as far as this node knows, there is no such user, or this is not its
 * password. */
bool rights_login(struct session *session, struct iovec name, struct iovec password);
/* A login as `name` was refused: ACL LOG shows it. */
void rights_note_refusal(struct session *session, struct iovec name);

/* --- Clients without a session: those of the console and Sentinel ------------------------------------------------- */

/* `from` is their address, `at` "console" or "sentinel". NULL: there is no such user, or this is not its password; ACL
 * LOG shows the attempt. */
const struct acl_user *rights_admit(struct rights *rights, struct iovec name, struct iovec password, const char *from,
                                    const char *at);
/* May clients from there use this node without a password, if their user needs none? */
bool rights_trust_place(const struct rights *rights, const char *from);
/* The user `default`, if clients from there need no password. NULL: they do. */
const struct acl_user *rights_admit_stranger(const struct rights *rights, const char *from);
/* May the user run this subcommand, which has no keys? */
bool rights_permit(const struct rights *rights, const struct acl_user *user, const char *command, const char *sub);

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* May the session run this command? Its arity is right. */
bool rights_allow(const struct session *session, const struct command_entry *entry, const struct iovec *argv,
                  unsigned argc);
/* The same, but logs a refusal. NULL, or the text of the error, which is borrowed until the next check. */
const char *rights_check(struct session *session, const struct command_entry *entry, const struct iovec *argv,
                         unsigned argc);
/* Outside of a transaction, rights_check leaves the keys of FT.* to this: call it for each prefix of the index. */
const char *rights_check_prefix(struct session *session, const struct iovec *argv, unsigned argc, struct iovec prefix);
/* As rights_check, for a command that has waited. The user may have changed since, or the client is trusted no longer.
 */
const char *rights_check_kept(struct session *session, const struct iovec *argv, unsigned argc);
/* The same for a command that stands in a transaction. The text is static. */
const char *rights_check_again(struct session *session, const struct command_entry *entry, const struct iovec *argv,
                               unsigned argc);
/* The text of Redis for a decision that is no permission. */
void rights_explain(const struct acl_decision *decision, char *text, size_t size);
/* Callback of node_sessions, whose `sessions` is a struct sessions: the same for a command that a script calls. */
const char *rights_check_script(void *sessions, uint64_t user, const struct iovec *argv, unsigned argc);
/* The same: executor_config.compare_user. */
enum executor_rules rights_compare_user(void *sessions, uint64_t user, uint16_t mark, uint64_t since_us);
/* As exec_owner.check_again. */
const char *rights_check_waited(struct rights *rights, const struct store_request *request, struct exec_user *version);

#endif
