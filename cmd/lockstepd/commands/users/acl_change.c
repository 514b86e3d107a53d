/* ACL SETUSER and ACL DELUSER. Users are part of the cluster's settings (store/settings.h), so a change is replicated
 * like a write. The command is answered when this node has applied the change. With several shards it goes
 * through all of them (control/copies/change.h). */
#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"
#include "cmd/lockstepd/commands/users/acl.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/feature_level.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/control/copies/change.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "store/arg.h"
#include "store/settings.h"

/* How long the reply waits for this node to apply the change. After that the client is told of success anyway, since
 * this node may have been partitioned right after the change. */
#define APPLIED_MS_MAX 1000u
#define USER_ARGS 3u /* the arguments that STORE_USERS_COMMAND takes for each user */

struct acl_change {
    struct wait wait; /* must be first; its arguments are the command for the store */
    int n_removed;    /* the number of users removed, or -1 for SETUSER */
    uint64_t done_ms; /* when the cluster answered; 0: not yet */
    bool closes;      /* the client's own user was removed */
    bool answered;
    char error[256];               /* empty if there is no error */
    struct copies_change *sharded; /* NULL: the cluster has one shard */
};

/* --- Replication -------------------------------------------------------------------------------------------------- */

/* The answer follows when this node has applied the change. */
static void read_reply(struct wait *wait, struct reply_view *reply)
{
    struct acl_change *change = (struct acl_change *)wait;

    if (reply->first.kind == REPLY_ERROR) {
        (void)arg_text(reply->first.text, change->error, sizeof change->error);
    }
    change->done_ms = uv_now(wait->session->owner->loop);
}

static void begin_cb(struct wait *wait)
{
    struct acl_change *change = (struct acl_change *)wait;

    if (wait->session->owner->is_sharded) {
        change->sharded = copies_change_new(wait->session, wait->argv, wait->argc);
        if (change->sharded == NULL) {
            wait_fail(wait, ERROR_NO_MEMORY);
        }
        return;
    }
    wait->session->at = &wait->session->first; /* users are in the first group */
    wait_ask(wait, &(struct wait_request){.reader = read_reply, .argv = wait->argv, .argc = wait->argc});
}

/* True if the change has ended. Sets `*error` to its error, or to NULL if it has succeeded. */
static bool has_ended(struct acl_change *change, const char **error)
{
    const struct session *s = change->wait.session;
    const struct sessions *owner = s->owner;

    if (change->sharded != NULL) {
        const struct copies_outcome *outcome = copies_change_poll(change->sharded);
        *error = outcome != NULL ? outcome->error : NULL;
        return outcome != NULL;
    }
    *error = change->error[0] != '\0' ? change->error : NULL;
    return change->done_ms != 0 &&
           (*error != NULL || store_revision(group_store(owner->first_group)) >= s->first.exec.revision ||
            uv_now(owner->loop) >= change->done_ms + APPLIED_MS_MAX);
}

static bool answer_cb(struct wait *wait, bool late)
{
    struct acl_change *change = (struct acl_change *)wait;
    struct sessions *owner = wait->session->owner;
    struct call call = wait_call(wait);
    const char *error;

    (void)late;
    if (!has_ended(change, &error)) {
        return false;
    }
    if (error != NULL) {
        resp_write_error(call.out, error, strlen(error));
    } else if (change->n_removed >= 0) {
        resp_write_integer(call.out, change->n_removed);
    } else {
        call_ok(&call);
    }
    permissions_sync_users(owner->permissions);
    change->answered = true;
    return true;
}

static void release_cb(struct wait *wait)
{
    struct acl_change *change = (struct acl_change *)wait;

    if (change->closes && change->answered) {
        session_finish(wait->session);
    }
    copies_change_free(change->sharded);
    wait_free(wait);
}

bool acl_close_when_answered(struct session *s)
{
    const bool changes = s->wait != NULL && wait_has_begun(s->wait) && s->wait->release == release_cb;

    if (changes) {
        ((struct acl_change *)s->wait)->closes = true;
    }
    return changes;
}

/* The arguments are borrowed until return. */
static void replicate(struct call *call, const struct iovec *argv, unsigned argc, int n_removed)
{
    struct acl_change *change;

    if (replica_is_loading(group_replica(call->session->owner->first_group))) {
        call_error(call, ERROR_LOADING);
        return;
    }
    if (outside_defers_or_refuses(call)) { /* joining would overwrite the change */
        return;
    }
    if (call->is_last_try) { /* the session's only wait was used for the shard's admission */
        call_error(call, ERROR_TRYAGAIN);
        return;
    }
    if (call->in_exec) {
        call_error(call, "ERR users can't be changed in a transaction");
        return;
    }
    change = wait_new(call->session, sizeof *change, argv, argc);
    if (change == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    change->n_removed = n_removed;
    change->wait.begin = begin_cb;
    change->wait.answer = answer_cb;
    change->wait.release = release_cb;
    session_wait(call->session, &change->wait);
}

/* --- SETUSER ------------------------------------------------------------------------------------------------------ */

/* Joins the arguments over which a rule in parentheses is spread. Returns their number, or 0 if the closing parenthesis
 * is missing. */
static unsigned join_parentheses(const struct iovec *argv, unsigned argc, struct resp_buffer *to)
{
    unsigned n = 0;
    bool closed = false;

    resp_buffer_clear(to);
    while (n < argc && !closed) {
        const struct iovec word = argv[n++];
        resp_buffer_append(to, " ", n > 1 ? 1 : 0);
        resp_buffer_append(to, word.iov_base, word.iov_len);
        closed = word.iov_len > 0 && ((const char *)word.iov_base)[word.iov_len - 1] == ')';
    }
    return closed ? n : 0;
}

/* Returns false after an error reply. `user` may then be partly changed. */
static bool apply_rules(struct call *call, struct acl_user *user, struct resp_buffer *joined)
{
    const struct command_table *table = call->session->owner->commands;
    const char *error = NULL;
    char shown[512];

    for (unsigned i = 3; i < call->argc && error == NULL;) {
        struct iovec rule = call->argv[i];
        unsigned n = 1;
        (void)arg_text(rule, shown, sizeof shown);
        if (shown[0] == '(') {
            n = join_parentheses(call->argv + i, call->argc - i, joined);
            rule = (struct iovec){joined->data, joined->len};
            (void)arg_text(n > 0 ? rule : call->argv[i], shown, sizeof shown);
        }
        if (n == 0) {
            call_error(call, "ERR Unmatched parenthesis in acl selector starting at '%s'.", shown);
            return false;
        }
        error = joined->failed ? acl_no_memory : acl_user_apply(user, table, rule);
        i += n;
    }
    if (error != NULL) {
        call_error(call, "ERR Error in ACL SETUSER modifier '%s': %s", shown, error);
    }
    return error == NULL;
}

/* True if the name contains white space or a NUL, which no user's name may. */
static bool has_blanks(struct iovec name)
{
    const char *at = name.iov_base;
    bool found = false;

    for (size_t i = 0; i < name.iov_len && !found; i++) {
        found = at[i] == '\0' || at[i] == ' ' || (at[i] >= '\t' && at[i] <= '\r');
    }
    return found;
}

static bool is_name(struct iovec name)
{
    return name.iov_len > 0 && name.iov_len <= STORE_USER_NAME_MAX && !has_blanks(name);
}

static bool check_name(struct call *call, struct iovec name)
{
    const struct acl_user *same = acl_users_find_id(&call->session->owner->permissions->users, acl_user_id(name));

    if (has_blanks(name)) {
        call_error(call, "ERR Usernames can't contain spaces or null characters");
        return false;
    }
    if (!is_name(name)) {
        call_error(call, "ERR Usernames must have 1 to %zu bytes", STORE_USER_NAME_MAX);
        return false;
    }
    if (same != NULL && !arg_equal(arg_of(same->name), name)) {
        call_error(call, "ERR this name is too similar to that of another user, choose another one");
        return false;
    }
    return true;
}

/* Checks that every node can understand the user's stored rules. Returns false after an error reply. */
static bool check_level(struct call *call, const struct acl_user *user)
{
    const struct sessions *owner = call->session->owner;

    if (!user->has_database_rules || replica_is_loading(group_replica(owner->first_group))) {
        return true; /* a node that is loading refuses every change */
    }
    if (!feature_level_may_be(owner, LEVEL_USER_DATABASES)) {
        call_error(call, "ERR database permissions need feature level %u: upgrade all nodes, then run lockstep upgrade",
                   LEVEL_USER_DATABASES);
        return false;
    }
    if (!feature_level_is_known(owner)) {
        call_error(call, ERROR_SHARD_LEVEL_UNKNOWN);
        return false;
    }
    return true;
}

static void store_user(struct call *call, const struct acl_user *user)
{
    char revision[24];
    struct resp_buffer text;

    resp_buffer_init(&text);
    acl_user_write(user, &text, '\t');
    (void)snprintf(revision, sizeof revision, "%" PRIu64,
                   permissions_revision(call->session->owner->permissions, user));
    const struct iovec argv[1 + USER_ARGS] = {
        arg_of(STORE_USERS_COMMAND), arg_of(user->name), arg_of(revision), {text.data, text.len}};
    if (text.failed) {
        call_error(call, ERROR_NO_MEMORY);
    } else {
        replicate(call, argv, 1 + USER_ARGS, -1);
    }
    resp_buffer_fini(&text);
}

void run_acl_setuser(struct call *call)
{
    struct resp_buffer joined;
    struct acl_user *user;

    permissions_sync_users(call->session->owner->permissions);
    if (!check_name(call, call->argv[2])) {
        return;
    }
    user = acl_users_copy(&call->session->owner->permissions->users, call->argv[2]);
    if (user == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    resp_buffer_init(&joined);
    if (apply_rules(call, user, &joined) && check_level(call, user)) {
        store_user(call, user);
    }
    resp_buffer_fini(&joined);
    acl_user_free(user);
}

/* --- DELUSER ------------------------------------------------------------------------------------------------------ */

/* True if the same user was named earlier in the command. It then counts once. */
static bool is_repeated(const struct iovec *names, unsigned i)
{
    bool found = false;

    for (unsigned k = 0; k < i && !found; k++) {
        found = arg_equal(names[k], names[i]);
    }
    return found;
}

/* The most users that one ACL DELUSER may name. */
#define REMOVED_MAX 256u

void run_acl_deluser(struct call *call)
{
    const struct acl_users *users = &call->session->owner->permissions->users;
    char revisions[REMOVED_MAX][24];
    struct iovec argv[1 + USER_ARGS * REMOVED_MAX] = {arg_of(STORE_USERS_COMMAND)};
    /* This node may not know a user yet. Then the revision 0 does not match, and the client is told to retry. */
    const bool checks_unknown = !call->in_exec && permissions_are_shared(call->session->owner->permissions);
    unsigned n = 0;
    int n_removed = 0;

    permissions_sync_users(call->session->owner->permissions);
    if (call->argc - 2 > REMOVED_MAX) {
        call_error(call, "ERR at most %u users can be removed at once", REMOVED_MAX);
        return;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        const struct acl_user *user = acl_users_find(users, call->argv[i]);
        if (user != NULL && user == users->standard) {
            call_error(call, "ERR The 'default' user cannot be removed");
            return;
        }
        const bool may_exist = user != NULL || (checks_unknown && is_name(call->argv[i]));
        if (may_exist && !is_repeated(call->argv + 2, i - 2)) {
            (void)snprintf(revisions[n], sizeof revisions[n], "%" PRIu64, user != NULL ? user->revision : 0);
            argv[1 + USER_ARGS * n] = call->argv[i];
            argv[2 + USER_ARGS * n] = arg_of(revisions[n]);
            argv[3 + USER_ARGS * n] = arg_of("");
            n++;
            n_removed += user != NULL;
        }
    }
    if (n == 0) {
        resp_write_integer(call->out, 0);
    } else {
        replicate(call, argv, 1 + USER_ARGS * n, n_removed);
    }
}
