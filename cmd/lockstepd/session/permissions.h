/* ACL enforcement: connects sessions with the users of the cluster (acl/users.h). Each command is checked on the
 * client's node, before it is executed or sent to the leader. A forwarded request names its user and the version of the
 * rules, and a leader with newer rules declines it. Commands inside scripts are checked where the script runs. Loop
 * thread only.
 *
 * After a restart, this node's replica of the settings may be stale: it comes from a snapshot and part of the log. So
 * the node uses the users in its file until the replica has everything that was acknowledged before the restart. A node
 * that has just joined has no such file, and lets nobody in until then.
 *
 * A password may have changed without this node knowing yet. So a client that connects or logs in while the replica is
 * stale is authenticated provisionally, and loses that status when a new password arrives. Other clients stay
 * authenticated, as in Redis. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_PERMISSIONS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_PERMISSIONS_H

#include "cmd/lockstepd/acl/log.h"
#include "cmd/lockstepd/acl/users.h"
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/util/timeout.h"
#include "cmd/lockstepd/util/watchers.h"

struct session;
struct sessions;

struct permissions {
    /* public, read only */
    struct acl_users users;
    struct acl_log log;
    /* private */
    struct sessions *sessions;
    struct watcher watcher; /* follows the settings of the cluster as soon as they are loaded */
    struct timeout saving;  /* writes the file of users */
    uint64_t saved_ms;      /* when that file was last written; scale of uv_now */
    bool is_unsaved;        /* the file lacks a change */
    bool uses_file;         /* the users were read from the file, as the replica may be older */
    bool users_unknown;     /* this node has joined a cluster, and has never known its users: clients must wait */
    bool inherits;          /* this node has no `requirepass` of its own (inherited_password.h) */
    /* The hash of `requirepass` with which this node would start; config->password follows the cluster's. */
    char configured_password[PASSWORD_HASH_BYTES];
    uint64_t provisional_us; /* time of the newest provisional login, on the scale of env; 0: none */
    char error[320];         /* the error of the last permissions_check */
};

/* Returns NULL if out of memory. */
struct permissions *permissions_new(struct sessions *sessions);
void permissions_free(struct permissions *permissions); /* NULL is fine */
/* Call when the node has started. */
void permissions_attach(struct permissions *permissions);
/* Call when the node stops. Writes the file of users if it lacks a change. */
void permissions_detach(struct permissions *permissions);
/* Call it every 100 ms or so. */
void permissions_tick(struct permissions *permissions);

/* --- Users -------------------------------------------------------------------------------------------------------- */

/* Loads the users from this node's replica of the first group. */
void permissions_sync_users(struct permissions *permissions);
/* Call when CONFIG SET has changed the option `requirepass` of this node. */
void permissions_password_changed(struct permissions *permissions);

/* True if this node may lack a change of users that is older than an election timeout. */
bool permissions_may_be_old(const struct permissions *permissions);
/* Returns the user and the version of its rules, as a leader compares them. */
struct exec_user permissions_version(const struct permissions *permissions, const struct acl_user *user);

/* Logs a new session in as the user `default`, and trusts it if that user needs no password. */
void permissions_begin(struct session *session);
/* Gives a remote session the user as whom its client has logged in at another node. */
void permissions_delegate(struct session *session, struct acl_user *user);
/* Call when the leader has confirmed the users against which the login was checked. */
void permissions_confirm(struct session *session);
/* True if users are part of the cluster's settings, which requires that all nodes support it. Also true on a node that
 * has just started and does not know yet. */
bool permissions_are_shared(const struct permissions *permissions);
/* Returns the revision that STORE_USERS_COMMAND must expect for this user. */
uint64_t permissions_revision(const struct permissions *permissions, const struct acl_user *user);
/* Writes the text of the user `default` with another password (config/password.h). Returns false if out of memory. */
bool permissions_write_default(const struct permissions *permissions, const char *hash, struct resp_buffer *to);
/* With the option `protected-mode`, a client of another machine gets an error, and its connection is closed, while the
 * user `default` needs no password. */
void permissions_protect(struct session *session);
/* Authenticate the session as that user. False if, as far as this node knows, the user does not exist or the password
 * is wrong. */
bool permissions_login(struct session *session, struct iovec name, struct iovec password);
/* Authenticate the session as that user without a password. Returns false if the user is missing or disabled. */
bool permissions_assume(struct session *session, struct iovec name);
/* Records in ACL LOG that a login as `name` was refused. */
void permissions_note_refusal(struct session *session, struct iovec name);

/* --- Clients without a session: those of the console and Sentinel ------------------------------------------------- */

/* Authenticates a client and returns its user. `from` is its address, and `at` is "console" or "sentinel". Returns NULL
 * if the user does not exist or the password is wrong; ACL LOG then shows the attempt. */
const struct acl_user *permissions_admit(struct permissions *permissions, struct iovec name, struct iovec password,
                                         const char *from, const char *at);
/* True if clients at the address `from` may connect without a password, provided that their user needs none. */
bool permissions_trust_address(const struct permissions *permissions, const char *from);
/* Returns the user `default` if clients at the address `from` need no password, and else NULL. */
const struct acl_user *permissions_admit_anonymous(const struct permissions *permissions, const char *from);
/* True if the user may run this subcommand, which has no keys. */
bool permissions_permit(const struct permissions *permissions, const struct acl_user *user, const char *command,
                        const char *sub);

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* True if the session may run this command. The arity must have been checked. */
bool permissions_allow(const struct session *session, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc);
/* Like permissions_allow, for a command that brings its own database, as those of a forwarded transaction do. */
bool permissions_allow_queued(const struct session *session, const struct command_entry *entry,
                              const struct store_queued *call);
/* True if the session may run this FT.* command on an index with this key prefix. */
bool permissions_allow_prefix(const struct session *session, const struct iovec *argv, unsigned argc,
                              struct iovec prefix);
/* Like permissions_allow, but logs a refusal. Returns NULL, or an error that is borrowed until the next check. */
const char *permissions_check(struct session *session, const struct command_entry *entry, const struct iovec *argv,
                              unsigned argc);
/* Call it for each prefix of an FT.* command's index. Outside a transaction, permissions_check skips those keys. */
const char *permissions_check_prefix(struct session *session, const struct iovec *argv, unsigned argc,
                                     struct iovec prefix);
/* Like permissions_check, for a deferred command: the user may have changed, or the login may have become invalid. */
const char *permissions_check_deferred(struct session *session, const struct iovec *argv, unsigned argc);
/* Like permissions_check, at EXEC, for a queued command. The error is static. */
const char *permissions_check_again(struct session *session, const struct command_entry *entry,
                                    const struct store_queued *call);
/* Callback of node_sessions: checks a command that a script calls. `sessions` is a struct sessions. */
const char *permissions_check_script(void *sessions, uint64_t user, const struct store_queued *call);
/* Callback of node_sessions, for executor_config.compare_user. */
enum executor_rules permissions_compare_user(void *sessions, uint64_t user, uint16_t mark, uint64_t since_us);
/* Implements exec_owner.check_again. */
const char *permissions_check_waited(struct permissions *permissions, const struct store_request *request,
                                     struct exec_user *version);

#endif
