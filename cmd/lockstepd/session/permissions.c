#include "cmd/lockstepd/session/permissions.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstepd/session/describe.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/session/inherited_password.h"
#include "cmd/lockstepd/session/messages/tracking_state.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "store/settings.h"
#include "store/recovery.h"

/* The file of users is written at most once in this time: the loop waits for the disk. */
#define SAVE_MS 1000u

/* --- Sessions and their users ------------------------------------------------------------------------------------- */

/* Returns a fingerprint of a user's rules, which nearly always differs after a change, or 0 if they can't be
 * compared. */
static uint16_t mark_of(const struct permissions *permissions, const struct acl_user *user)
{
    const bool is_own = permissions->users.own_default && user == permissions->users.standard;

    return is_own || user->version == ACL_VERSION_UNKNOWN ? 0 : (uint16_t)(user->version % EXEC_USER_MARK_MAX + 1);
}

struct exec_user permissions_version(const struct permissions *permissions, const struct acl_user *user)
{
    return (struct exec_user){user->id, mark_of(permissions, user), !user->allows_all};
}

static void apply_user(struct session *s)
{
    s->first.exec.user = permissions_version(s->owner->permissions, s->login.user);
    parts_update(s);
    audit_update_session(s);
    tracking_user_changed(s);
    session_update_conditions(s);
}

/* True if anybody can log in as this user. */
static bool needs_no_password(const struct acl_user *user)
{
    return user->enabled && user->no_password;
}

bool permissions_may_be_old(const struct permissions *permissions)
{
    struct replica *replica = group_replica(permissions->sessions->first_group);
    const uint64_t fresh_us = replica_fresh_us(replica);

    return permissions->uses_file || replica_is_loading(replica) || fresh_us == 0 ||
           group_now_us(permissions->sessions->first_group) >
               fresh_us + (uint64_t)replica_election_timeout_ms(replica) * 1000;
}

static bool lacks_cluster_users(const struct sessions *owner)
{
    return owner->is_outside || store_is_recovering(group_store(owner->first_group));
}

static void mark_if_provisional(struct session *s)
{
    struct permissions *permissions = s->owner->permissions;

    s->login.is_provisional = permissions_may_be_old(permissions) || lacks_cluster_users(s->owner);
    permissions->provisional_us =
        s->login.is_provisional ? group_now_us(permissions->sessions->first_group) : permissions->provisional_us;
}

static void set_user(struct session *s, struct acl_user *user, bool is_trusted)
{
    s->login = (struct session_login){.user = user, .changes = s->login.changes + 1, .is_trusted = is_trusted};
}

void permissions_begin(struct session *s)
{
    const struct permissions *permissions = s->owner->permissions;
    struct acl_user *user = permissions->users.standard;

    set_user(s, user, s->kind == SESSION_JOB || (needs_no_password(user) && !permissions->users_unknown));
    if (s->kind == SESSION_CLIENT) {
        mark_if_provisional(s);
    }
    apply_user(s);
}

void permissions_delegate(struct session *s, struct acl_user *user)
{
    set_user(s, user, true);
    s->first.exec.user = permissions_version(s->owner->permissions, user);
    session_update_conditions(s);
}

void permissions_confirm(struct session *s)
{
    s->login.is_provisional = s->login.is_provisional && store_is_recovering(group_store(s->first.group));
}

static bool is_local(const char *peer)
{
    static const char *const begins[] = {"127.", "[::1]", "[::ffff:127.", "/" /* a Unix socket */};
    bool found = false;

    for (size_t i = 0; i < sizeof begins / sizeof begins[0] && !found; i++) {
        found = text_starts_with(peer, begins[i]);
    }
    return found;
}

void permissions_protect(struct session *s)
{
    static const char error[] =
        "DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the "
        "default user. In this mode connections are only accepted from the loopback interface. Set a password "
        "(requirepass), or turn the option protected-mode off.";

    if (s->owner->config->protected_mode && needs_no_password(s->owner->permissions->users.standard) &&
        !is_local(conn_peer_name(s->conn))) {
        replies_error(s, error);
        session_finish(s);
    }
}

static void log_refusal(struct permissions *permissions, const struct acl_decision *decision, enum acl_context context,
                        struct iovec user, struct iovec client)
{
    struct acl_refusal entry = {.reason = decision->verdict, .context = context};

    entry.updated_ms = wall_clock_us() / 1000;
    (void)arg_text(decision->object, entry.object, sizeof entry.object);
    (void)arg_text(user, entry.user, sizeof entry.user);
    (void)arg_text(client, entry.client, sizeof entry.client);
    entry.client[strcspn(entry.client, "\n")] = '\0';
    acl_log_add(&permissions->log, &entry);
}

/* Records a denial in the ACL log. `s` is NULL for a command of a script: its client may be connected to another
 * node. */
static void note(struct permissions *permissions, const struct acl_decision *decision, const char *user,
                 struct session *s)
{
    const enum acl_context context = s == NULL ? ACL_IN_SCRIPT : s->in_multi ? ACL_IN_MULTI : ACL_TOPLEVEL;
    struct resp_buffer client;

    resp_buffer_init(&client);
    if (s != NULL) {
        client_describe(&client, s);
    }
    log_refusal(permissions, decision, context, arg_of(user), (struct iovec){client.data, client.len});
    resp_buffer_fini(&client);
    audit_refusal(permissions->sessions, s, user, decision);
}

bool permissions_login(struct session *s, struct iovec name, struct iovec password)
{
    struct acl_user *user = acl_users_find(&s->owner->permissions->users, name);

    if (user == NULL || !acl_user_check_password(user, password)) {
        return false;
    }
    set_user(s, user, true);
    mark_if_provisional(s);
    s->login.password_mark = s->login.is_provisional ? acl_password_fingerprint(user, password) : 0;
    apply_user(s);
    audit_login(s, name, true);
    return true;
}

bool permissions_assume(struct session *s, struct iovec name)
{
    struct acl_user *user = acl_users_find(&s->owner->permissions->users, name);

    if (user == NULL || !user->enabled) {
        return false;
    }
    set_user(s, user, true); /* not provisional: there is no password that might be outdated */
    apply_user(s);
    audit_login(s, name, true);
    return true;
}

void permissions_note_refusal(struct session *s, struct iovec name)
{
    const struct acl_decision refused = {ACL_WRONG_PASSWORD, arg_of("AUTH")};
    char shown[ACL_LOG_TEXT_MAX];

    /* In Memcached's text protocol any `set` may be a login, so the name may be the start of an item's value. */
    if (s->speaks_memcached && acl_users_find(&s->owner->permissions->users, name) == NULL) {
        name = arg_of("(unknown)");
    }
    (void)arg_text(name, shown, sizeof shown);
    note(s->owner->permissions, &refused, shown, s);
    audit_login(s, name, false);
}

/* --- Clients without a session ------------------------------------------------------------------------------------ */

const struct acl_user *permissions_admit(struct permissions *permissions, struct iovec name, struct iovec password,
                                         const char *from, const char *at)
{
    const struct acl_user *user = acl_users_find(&permissions->users, name);
    const struct acl_decision refused = {ACL_WRONG_PASSWORD, arg_of(at)};
    char client[80];

    if (user != NULL && !permissions->users_unknown && acl_user_check_password(user, password)) {
        return user;
    }
    const int len = snprintf(client, sizeof client, "addr=%s", from);
    log_refusal(permissions, &refused, ACL_TOPLEVEL, name, (struct iovec){client, (size_t)len});
    audit_sessionless(permissions->sessions, name, from, at, NULL);
    return NULL;
}

bool permissions_trust_address(const struct permissions *permissions, const char *from)
{
    const struct config *config = permissions->sessions->config;

    return is_local(from) || (!config->protected_mode && !certificates_are_compulsory(config));
}

const struct acl_user *permissions_admit_anonymous(const struct permissions *permissions, const char *from)
{
    const struct acl_user *user = permissions->users.standard;

    return needs_no_password(user) && !permissions->users_unknown && permissions_trust_address(permissions, from)
               ? user
               : NULL;
}

bool permissions_permit(const struct permissions *permissions, const struct acl_user *user, const char *command,
                        const char *sub)
{
    const struct command_entry *entry = command_table_find(permissions->users.table, command, strlen(command));
    const struct iovec argv[] = {arg_of(command), arg_of(sub)};

    return user->allows_all ||
           acl_check(user, permissions->users.table, entry, &(struct store_queued){argv, 2, 0}).verdict == ACL_ALLOWED;
}

/* --- Users change ------------------------------------------------------------------------------------------------- */

/* Call after the session's user has changed. A client that is no longer authenticated may still send requests, and is
 * asked to log in, but it must not receive further push messages. */
static void recheck_login(struct session *s)
{
    const bool listens = !list_empty(&s->subscriptions) || !list_empty(&s->monitor_link) || s->tracking != NULL;

    s->login.is_trusted = s->login.is_provisional ? acl_user_check_fingerprint(s->login.user, s->login.password_mark)
                                                  : s->login.is_trusted || needs_no_password(s->login.user);
    if (!s->login.is_trusted && listens) {
        conn_close(s->conn, "it came before this node knew the password");
    }
}

/* True if the client receives commands or key names of all databases, and its user may no longer ask for that. */
static bool observes_denied_databases(const struct session *s)
{
    const struct iovec bcast[] = {arg_of("client"), arg_of("tracking"), arg_of("on"), arg_of("bcast")};
    const struct command_table *table = s->owner->commands;

    if (!s->login.user->has_database_rules || s->remote != NULL) {
        return false;
    }
    if (!list_empty(&s->monitor_link) && !permissions_permit(s->owner->permissions, s->login.user, "monitor", "")) {
        return true;
    }
    return s->tracking != NULL && (tracking_is_bcast(s) || s->tracking->gets_all_invalidations) &&
           !permissions_allow(s, command_table_find(table, bcast[0].iov_base, bcast[0].iov_len), bcast, 4);
}

static void changed_cb(void *ctx, struct acl_user *user)
{
    const struct permissions *permissions = ctx;

    for (struct session *s = sessions_first(permissions->sessions); s != NULL; s = sessions_next(s)) {
        if (s->login.user != user) {
            continue;
        }
        recheck_login(s);
        apply_user(s);
        if (!subscribe_is_allowed(s)) {
            conn_close(s->conn, "its user may not listen to these channels any more");
        } else if (observes_denied_databases(s)) {
            conn_close(s->conn, "its user may not observe all databases any more");
        }
    }
}

/* A client that has removed its own user still gets the answer. */
static void removed_cb(void *ctx, struct acl_user *user)
{
    const struct permissions *permissions = ctx;

    for (struct session *s = sessions_first(permissions->sessions); s != NULL; s = sessions_next(s)) {
        if (s->login.user != user) {
            continue;
        }
        set_user(s, permissions->users.standard, false);
        apply_user(s);
        if (!permissions->sessions->hooks.close_when_answered(s)) {
            conn_close(s->conn, "its user was removed");
        }
    }
}

/* CONFIG GET shows the password that is in force. */
static void show_password(const struct permissions *permissions)
{
    const struct acl_user *standard = permissions->users.standard;
    struct config *config = permissions->sessions->config;

    if (standard->revision != 0) {
        (void)snprintf(config->password, sizeof config->password, "%s%s", standard->passwords.n > 0 ? "#" : "",
                       standard->passwords.n > 0 ? standard->passwords.at[0] : "");
    }
}

static void write_file(struct permissions *permissions)
{
    const struct sessions *owner = permissions->sessions;

    permissions->is_unsaved = !acl_users_save(&permissions->users, owner->config->dir);
    if (permissions->is_unsaved) {
        node_log(owner->node, 1, "the file with the users of the cluster can't be written: %s", strerror(errno));
    }
}

static void save(struct permissions *permissions)
{
    struct sessions *owner = permissions->sessions;
    const uint64_t now_ms = uv_now(owner->loop);

    if (permissions->users.own_default) {
        return; /* the file keeps the cluster's rules of that user for the next start */
    }
    permissions->is_unsaved = true;
    if (permissions->saved_ms != 0 && now_ms < permissions->saved_ms + SAVE_MS) {
        timeout_set(&owner->timeouts, &permissions->saving, permissions->saved_ms + SAVE_MS);
        return;
    }
    if (!disk_work_drain(0)) { /* the disk is slow, and versions of the file must not pile up in memory */
        timeout_set(&owner->timeouts, &permissions->saving, now_ms + SAVE_MS);
        return;
    }
    permissions->saved_ms = now_ms;
    write_file(permissions);
}

static void saving_cb(struct timeout *timeout)
{
    save(LIST_OWNER(timeout, struct permissions, saving));
}

/* True if the node must wait for its replica of the users to catch up. */
static bool is_behind(const struct permissions *permissions)
{
    struct replica *replica = group_replica(permissions->sessions->first_group);

    return replica_is_loading(replica) ||
           ((permissions->uses_file || permissions->users_unknown) && replica_fresh_us(replica) == 0);
}

/* Call once the cluster's users are known. Saves their file, even if empty, so that the next start knows this. */
static void mark_users_known(struct permissions *permissions)
{
    if (permissions->users_unknown) {
        permissions->users_unknown = false;
        changed_cb(permissions, permissions->users.standard);
        save(permissions);
    }
}

void permissions_sync_users(struct permissions *permissions)
{
    struct sessions *owner = permissions->sessions;
    const struct acl_listener listener = {.changed = changed_cb, .removed = removed_cb, .ctx = permissions};

    if (is_behind(permissions)) {
        watchers_add(&owner->watchers, &permissions->watcher);
        return;
    }
    list_remove(&permissions->watcher.link);
    permissions->uses_file = false;
    executor_set_users_old(owner->executor, false);
    if (acl_users_follow(&permissions->users, group_store(owner->first_group), &listener)) {
        show_password(permissions);
        save(permissions);
    }
    if (permissions->inherits && permissions->users.standard->revision == 0 &&
        inherited_password_follow(owner->config, owner->first_group)) {
        permissions_password_changed(permissions);
    }
    mark_users_known(permissions);
}

static void settings_cb(void *permissions)
{
    permissions_sync_users(permissions);
}

static void check_cb(struct watcher *watcher)
{
    permissions_sync_users(LIST_OWNER(watcher, struct permissions, watcher));
}

/* Provisional logins become final once the node knows all passwords that were set before them. */
void permissions_tick(struct permissions *permissions)
{
    if (permissions->provisional_us == 0 || lacks_cluster_users(permissions->sessions) || is_behind(permissions) ||
        replica_fresh_us(group_replica(permissions->sessions->first_group)) < permissions->provisional_us) {
        return;
    }
    permissions_sync_users(permissions);
    for (struct session *s = sessions_first(permissions->sessions); s != NULL; s = sessions_next(s)) {
        s->login.is_provisional = false;
    }
    permissions->provisional_us = 0;
}

bool permissions_are_shared(const struct permissions *permissions)
{
    const struct store_command *command = store_command_find(STORE_USERS_COMMAND, sizeof STORE_USERS_COMMAND - 1);
    const struct replica *replica = group_replica(permissions->sessions->first_group);

    return replica_feature_level_newest(replica) >= command->level || replica_is_loading(replica);
}

/* With `own-default-user`, this node's user `default` is local, so the cluster's revision is read from the store. */
uint64_t permissions_revision(const struct permissions *permissions, const struct acl_user *user)
{
    const struct store *store = group_store(permissions->sessions->first_group);
    struct store_setting setting;

    if (!permissions->users.own_default || strcmp(user->name, ACL_DEFAULT_USER) != 0) {
        return user->revision;
    }
    return store_setting_find(store, STORE_USER_PREFIX ACL_DEFAULT_USER, &setting) ? setting.revision : 0;
}

bool permissions_write_default(const struct permissions *permissions, const char *hash, struct resp_buffer *to)
{
    const struct iovec rules[] = {arg_of("resetpass"), arg_of(hash[0] != '\0' ? hash : "nopass")};
    struct acl_user *user = acl_users_copy(&permissions->users, arg_of(ACL_DEFAULT_USER));
    bool ok = user != NULL;

    for (unsigned i = 0; i < 2 && ok; i++) {
        ok = acl_user_apply(user, permissions->users.table, rules[i]) == NULL;
    }
    if (ok) {
        acl_user_write(user, to, '\t');
    }
    acl_user_free(user);
    return ok && !to->failed;
}

void permissions_password_changed(struct permissions *permissions)
{
    struct acl_user *standard = permissions->users.standard;

    if (strcmp(permissions->users.password, permissions->sessions->config->password) != 0) {
        acl_users_set_password(&permissions->users, permissions->sessions->config->password);
        changed_cb(permissions, standard);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* The command with the database in which it will run. In a transaction, a queued SELECT changes that for the commands
 * that are queued after it, but not for the conditions of EXEC. */
static struct store_queued call_of(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                                   unsigned argc)
{
    const bool is_queued = s->in_multi && (entry->row->flags & COMMAND_IN_MULTI) == 0;

    return (struct store_queued){argv, argc, is_queued ? multi_database(s) : s->settings.database};
}

static bool allows(const struct acl_user *user, const struct command_table *table, const struct command_entry *entry,
                   const struct store_queued *call)
{
    return acl_check(user, table, entry, call).verdict == ACL_ALLOWED &&
           acl_check_patterns(user, table, entry, call) == NULL;
}

bool permissions_allow_queued(const struct session *s, const struct command_entry *entry,
                              const struct store_queued *call)
{
    return s->kind == SESSION_JOB || allows(s->login.user, s->owner->commands, entry, call);
}

bool permissions_allow(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc)
{
    const struct store_queued call = call_of(s, entry, argv, argc);

    return permissions_allow_queued(s, entry, &call);
}

bool permissions_allow_prefix(const struct session *s, const struct iovec *argv, unsigned argc, struct iovec prefix)
{
    return acl_check_prefix(s->login.user, s->owner->commands, &(struct store_queued){argv, argc, s->settings.database},
                            prefix);
}

const char *permissions_check(struct session *s, const struct command_entry *entry, const struct iovec *argv,
                              unsigned argc)
{
    static const char *const errors[] = {
        [ACL_NO_DATABASE] = "NOPERM No permissions to access database",
        [ACL_NO_KEY] = "NOPERM this user has no permissions to access one of the keys used as arguments",
        [ACL_NO_CHANNEL] = "NOPERM this user has no permissions to access one of the channels used as arguments",
    };
    struct permissions *permissions = s->owner->permissions;

    if (s->login.user->allows_all || s->kind == SESSION_JOB) {
        return NULL;
    }
    const struct store_queued call = call_of(s, entry, argv, argc);
    const struct acl_decision decision = acl_check(s->login.user, permissions->users.table, entry, &call);
    if (decision.verdict == ACL_ALLOWED) {
        const bool is_lone_search = (entry->row->categories & CATEGORY_SEARCH) != 0 && !s->in_multi;
        return is_lone_search ? NULL : acl_check_patterns(s->login.user, permissions->users.table, entry, &call);
    }
    note(permissions, &decision, s->login.user->name, s);
    if (decision.verdict != ACL_NO_COMMAND) {
        return errors[decision.verdict];
    }
    (void)snprintf(permissions->error, sizeof permissions->error,
                   "NOPERM this user has no permissions to run the '%.*s' command", (int)decision.object.iov_len,
                   (const char *)decision.object.iov_base);
    return permissions->error;
}

const char *permissions_check_prefix(struct session *s, const struct iovec *argv, unsigned argc, struct iovec prefix)
{
    if (s->login.is_trusted && permissions_allow_prefix(s, argv, argc, prefix)) {
        return NULL;
    }
    note(s->owner->permissions, &(struct acl_decision){ACL_NO_KEY, prefix}, s->login.user->name, s);
    return "NOPERM this user has no permissions to access all keys that the index covers";
}

const char *permissions_check_deferred(struct session *s, const struct iovec *argv, unsigned argc)
{
    const struct command_entry *entry = command_table_find(s->owner->commands, argv[0].iov_base, argv[0].iov_len);

    return s->login.is_trusted ? permissions_check(s, entry, argv, argc) : ERROR_NOAUTH;
}

const char *permissions_check_again(struct session *s, const struct command_entry *entry,
                                    const struct store_queued *call)
{
#define CHANGED                                                                                                        \
    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is " \
    "no longer allowed for the following reason: "
    static const char *const errors[] = {
        [ACL_NO_DATABASE] = CHANGED "no permission",
        [ACL_NO_COMMAND] = CHANGED "no permission to execute the command or subcommand",
        [ACL_NO_KEY] = CHANGED "no permission to touch the specified keys",
        [ACL_NO_CHANNEL] = CHANGED "no permission to access one of the channels used as arguments",
    };
#undef CHANGED
    struct permissions *permissions = s->owner->permissions;
    const struct acl_decision decision = acl_check(s->login.user, permissions->users.table, entry, call);

    if (decision.verdict == ACL_ALLOWED) {
        return acl_check_patterns(s->login.user, permissions->users.table, entry, call);
    }
    note(permissions, &decision, s->login.user->name, s);
    return errors[decision.verdict];
}

const char *permissions_check_script(void *sessions, uint64_t id, const struct store_queued *call)
{
    static const char *const errors[] = {
        [ACL_NO_DATABASE] = "ACL failure in script: No permissions to access database",
        [ACL_NO_COMMAND] = "The user executing the script can't run this command or subcommand",
        [ACL_NO_KEY] =
            "The user executing the script can't access at least one of the keys mentioned in the command arguments",
        [ACL_NO_CHANNEL] = "The user executing the script can't publish to the channel mentioned in the command",
    };
    struct permissions *permissions = ((struct sessions *)sessions)->permissions;
    const struct acl_user *user = acl_users_find_id(&permissions->users, id);
    const struct command_entry *entry =
        command_table_find(permissions->users.table, call->argv[0].iov_base, call->argv[0].iov_len);

    if (user == NULL) {
        return "The node that leads does not know the user executing the script";
    }
    if (user->allows_all || entry == NULL || !store_command_arity_ok(entry->row, call->argc)) {
        return NULL; /* a malformed call gets its own error later */
    }
    const struct acl_decision decision = acl_check_called(user, permissions->users.table, entry, call);
    if (decision.verdict == ACL_ALLOWED) {
        const char *error = acl_check_patterns(user, permissions->users.table, entry, call);
        return error != NULL ? error + sizeof "ERR" : NULL; /* the script engine adds "ERR " itself */
    }
    note(permissions, &decision, user->name, NULL);
    return errors[decision.verdict];
}

enum executor_rules permissions_compare_user(void *sessions, uint64_t id, uint16_t mark, uint64_t since_us)
{
    struct sessions *owner = sessions;
    struct permissions *permissions = owner->permissions;
    const struct acl_user *user = acl_users_find_id(&permissions->users, id);
    struct replica *replica = group_replica(owner->first_group);

    if (user != NULL && (mark_of(permissions, user) == mark || mark_of(permissions, user) == 0)) {
        return EXECUTOR_RULES_SAME;
    }
    const bool is_current =
        !is_behind(permissions) && (replica_is_leader(replica) || replica_fresh_us(replica) >= since_us);
    return is_current ? EXECUTOR_RULES_NEWER : EXECUTOR_RULES_UNSURE;
}

const char *permissions_check_waited(struct permissions *permissions, const struct store_request *request,
                                     struct exec_user *version)
{
    const struct acl_user *user = acl_users_find_id(&permissions->users, version->id);

    if (user == NULL || mark_of(permissions, user) == version->mark) {
        return user == NULL ? ERROR_RULES_CHANGED : NULL;
    }
    *version = permissions_version(permissions, user);
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        const struct command_entry *entry =
            command_table_find(permissions->users.table, one.argv[0].iov_base, one.argv[0].iov_len);
        /* A command without an entry was made by the node. */
        if (entry != NULL &&
            !allows(user, permissions->users.table, entry, &(struct store_queued){one.argv, one.argc, one.database})) {
            return ERROR_RULES_CHANGED;
        }
    }
    return NULL;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct permissions *permissions_new(struct sessions *sessions)
{
    struct permissions *permissions = sessions->commands != NULL ? calloc(1, sizeof *permissions) : NULL;

    if (permissions == NULL || !acl_users_init(&permissions->users, sessions->commands)) {
        free(permissions);
        return NULL;
    }
    permissions->sessions = sessions;
    permissions->watcher.check = check_cb;
    list_init(&permissions->watcher.link);
    permissions->saving.fired = saving_cb;
    return permissions;
}

void permissions_attach(struct permissions *permissions)
{
    struct config *config = permissions->sessions->config;

    memcpy(permissions->configured_password, config->password, sizeof config->password);
    permissions->users.own_default = config->own_default_user;
    permissions->uses_file = acl_users_load(&permissions->users, config->dir);
    permissions->users_unknown = config->n_joined > 0 && !permissions->uses_file && !config->own_default_user;
    permissions->inherits = !config->own_default_user &&
                            inherited_password_load(config, permissions->users_unknown || config->bootstraps_shard);
    acl_users_set_password(&permissions->users, config->password);
    executor_set_users_old(permissions->sessions->executor, permissions->uses_file);
    executor_on_settings(permissions->sessions->executor, settings_cb, permissions);
    permissions_sync_users(permissions);
}

void permissions_detach(struct permissions *permissions)
{
    executor_on_settings(permissions->sessions->executor, NULL, NULL);
    if (permissions->is_unsaved) {
        write_file(permissions);
    }
}

void permissions_free(struct permissions *permissions)
{
    if (permissions != NULL) {
        acl_log_clear(&permissions->log);
        acl_users_fini(&permissions->users);
        free(permissions);
    }
}
