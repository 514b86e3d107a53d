/* CONFIG SET: changes all of the options given, or none.
 *
 * Options of this node change at once. Options of the whole cluster are replicated like a write (store/settings.h): the
 * command is answered when this node shows the new values, too. With several shards they go through all of them
 * (control/copies/change.h). */
#include "cmd/lockstepd/commands/config/config_set.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/config/password.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/control/copies/change.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/topology/place.h"
#include "store/arg.h"
#include "store/prepared.h"
#include "store/settings.h"

#define PAIRS_MAX 32u
#define VALUE_MAX CONFIG_USER_LIMITS_BYTES /* the longest value of a changeable option, except for texts */
#define INPUT_MAX 4097u                    /* the longest text, or password (which is not stored) */
/* How long the reply waits for this node to apply the change. After that the client is told of success anyway, since
 * this node may have been partitioned right after the change. */
#define SHOWN_MS_MAX 1000u

struct pair {
    const struct config_option *option;
    char value[VALUE_MAX]; /* as config_get gives it */
    char *text;            /* the value of an option of type CONFIG_TEXT; owned by the pair; NULL: it is empty */
};

struct config_set {
    struct wait wait; /* must be first; used only for cluster-wide options */
    struct pair pairs[PAIRS_MAX];
    unsigned n;
    uint64_t done_ms;              /* when the cluster answered; 0: not yet */
    char error[256];               /* empty if there is no error */
    struct copies_change *sharded; /* NULL: the cluster has one shard */
};

static const char *value_of(const struct pair *pair)
{
    return pair->option->type != CONFIG_TEXT ? pair->value : pair->text != NULL ? pair->text : "";
}

static void free_texts(struct config_set *set)
{
    for (unsigned i = 0; i < set->n; i++) {
        free(set->pairs[i].text);
    }
    set->n = 0;
}

/* --- Reading the command ------------------------------------------------------------------------------------------ */

static bool set_failed(struct call *call, const char *name, const char *why)
{
    call_error(call, "ERR CONFIG SET failed (possibly related to argument '%s') - %s", name, why);
    return false;
}

/* Writes which values the option accepts to `why`, in Redis's words if Redis has that type of option. `error` is the
 * error from config_set. */
static void say_allowed(const struct config_option *option, const char *error, char *why, size_t capacity)
{
    switch (option->type) {
    case CONFIG_SIZE32:
    case CONFIG_SIZE64:
        (void)snprintf(why, capacity, "argument must be a memory value");
        break;
    case CONFIG_BOOL:
        (void)snprintf(why, capacity, "argument must be 'yes' or 'no'");
        break;
    case CONFIG_LEVEL:
    case CONFIG_GRANTS:
    case CONFIG_POLICY:
    case CONFIG_AUTH:
    case CONFIG_ORDER:
    case CONFIG_BALANCE:
        (void)snprintf(why, capacity, "argument(s) must be one of the following: %s", config_choices(option->type));
        break;
    case CONFIG_PASSWORD:
        (void)snprintf(why, capacity, "argument must have at most %u bytes", PASSWORD_BYTES_MAX);
        break;
    case CONFIG_EVENTS:
        (void)snprintf(why, capacity, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
        break;
    case CONFIG_SIGNED:
        (void)snprintf(why, capacity, "argument must be between %d and %d inclusive", INT32_MIN, INT32_MAX);
        break;
    case CONFIG_TEXT:
        (void)snprintf(why, capacity, "argument must be a text of %" PRIu64 " to %" PRIu64 " bytes", option->min,
                       option->max);
        break;
    case CONFIG_DATABASES:
    case CONFIG_DATABASE_LIMITS:
    case CONFIG_USER_LIMITS:
        (void)snprintf(why, capacity, "%.255s", error);
        break;
    case CONFIG_NUMBER32:
    case CONFIG_NUMBER64:
    case CONFIG_MEMBER:
        (void)snprintf(why, capacity, "argument must be between %" PRIu64 " and %" PRIu64 " inclusive", option->min,
                       option->max);
        break;
    }
}

/* This function and the following ones return false after an error reply. */
static bool read_name(struct call *call, struct config_set *set, struct iovec argument)
{
    const struct config_option *option = config_option_named(config_new_name(argument));
    char name[128];

    (void)arg_text(argument, name, sizeof name);
    if (option == NULL && !config_is_constant(argument)) {
        call_error(call, "ERR Unknown option or number of arguments for CONFIG SET - '%s'", name);
        return false;
    }
    if (option == NULL || !config_is_settable(option)) {
        return set_failed(call, name, "can't set immutable config");
    }
    for (unsigned i = 0; i < set->n; i++) {
        if (set->pairs[i].option == option) {
            return set_failed(call, name, "duplicate parameter");
        }
    }
    set->pairs[set->n++] = (struct pair){.option = option};
    return true;
}

/* Tries the value on `trial`, a shallow copy of the configuration that does not own its strings. */
static bool read_value(struct call *call, struct config *trial, struct pair *pair, struct iovec argument)
{
    char **text = pair->option->type == CONFIG_TEXT ? config_text(trial, pair->option) : NULL;
    char value[INPUT_MAX], error[CONFIG_ERROR_MAX] = "argument is too long, or has a NUL byte", why[256];

    if (text != NULL) {
        *text = NULL; /* config_set must not free it */
    }
    if (!arg_text(argument, value, sizeof value) || !config_set(trial, pair->option, value, error)) {
        say_allowed(pair->option, error, why, sizeof why);
        return set_failed(call, pair->option->name, why);
    }
    if (text != NULL) {
        pair->text = *text;
    } else {
        (void)config_get(trial, pair->option, pair->value, sizeof pair->value);
    }
    return true;
}

static bool is_about_tls(const struct pair *pair)
{
    return strncmp(pair->option->name, "tls-", 4) == 0;
}

/* Checks the new TLS options as a set, since they are changed all together or not at all. */
static bool check_certificates(struct call *call, const struct config_set *set, const struct config *trial)
{
    const char *name = NULL;
    char error[CONFIG_ERROR_MAX] = "this node was started without a certificate: give it one, and restart it";

    for (unsigned i = 0; i < set->n; i++) {
        name = is_about_tls(&set->pairs[i]) ? set->pairs[i].option->name : name;
    }
    return name == NULL ||
           (trial->certificates != NULL && config_check_tls(trial, error) && trial->tls_cert_file != NULL &&
            certificates_try(trial, error)) ||
           set_failed(call, name, error);
}

/* Refuses `pipeline-order batch` below feature level 9, since nodes of release 0.3.0 can't use it. */
static bool check_order(struct call *call, const struct config *trial)
{
    const struct sessions *owner = call->session->owner;

    return trial->pipeline_order != PIPELINE_ORDER_BATCH || owner->config->pipeline_order == PIPELINE_ORDER_BATCH ||
           (replica_feature_level(group_replica(owner->first_group)) >= LEVEL_PREPARED &&
            shards_have_transactions(owner->shards)) ||
           set_failed(call, "pipeline-order",
                      "batch needs feature level 9: upgrade all nodes, then run lockstep upgrade");
}

static bool check_balance(struct call *call, const struct config *trial)
{
    const struct sessions *owner = call->session->owner;
    bool is_set = false;

    for (unsigned i = 2; i < call->argc; i += 2) {
        is_set = is_set || arg_is(call->argv[i], "shard-balance");
    }
    return !is_set || trial->shard_balance != SHARD_BALANCE_ELASTIC ||
           (replica_feature_level(group_replica(owner->first_group)) >= LEVEL_ELASTIC &&
            shards_secondaries_have_level(owner->shards, LEVEL_ELASTIC)) ||
           set_failed(call, "shard-balance",
                      "elastic needs feature level 12: upgrade all nodes, then run lockstep upgrade");
}

/* Refuses options that need feature level 11 below that level. An older leader would evict from all databases, and
 * older nodes would ignore the other options. */
static bool check_level(struct call *call, const struct config_set *set)
{
    const struct sessions *owner = call->session->owner;

    for (const struct pair *pair = set->pairs; pair < set->pairs + set->n; pair++) {
        if (config_needs_level_11(pair->option) && strcmp(pair->value, pair->option->fallback) != 0 &&
            (replica_feature_level(group_replica(owner->first_group)) < LEVEL_DATABASE_RULES ||
             !shards_secondaries_have_level(owner->shards, LEVEL_DATABASE_RULES))) {
            return set_failed(call, pair->option->name,
                              "it needs feature level 11: upgrade all nodes, then run lockstep upgrade");
        }
    }
    return true;
}

static bool read_pairs(struct call *call, struct config_set *set)
{
    struct config trial = *call->session->owner->config;

    if (call->argc % 2 != 0 || call->argc / 2 - 1 > PAIRS_MAX) {
        call_syntax_error(call);
        return false;
    }
    for (unsigned i = 2; i < call->argc; i += 2) {
        if (!read_name(call, set, call->argv[i])) {
            return false;
        }
    }
    for (unsigned i = 0; i < set->n; i++) {
        if (!read_value(call, &trial, &set->pairs[i], call->argv[3 + 2 * i])) {
            return false;
        }
    }
    if (!check_certificates(call, set, &trial) || !check_order(call, &trial) || !check_balance(call, &trial) ||
        !check_level(call, set)) {
        return false;
    }
    if (trial.zone != NULL && !place_label_is_valid(trial.zone)) {
        return set_failed(call, "availability-zone", "argument must have " PLACE_LABEL_RULE);
    }
    if (trial.audit_users != NULL && trial.audit == NULL) {
        return set_failed(call, "audit-users", "there is no audit log: start the node with audit-log");
    }
    if (trial.redirect && trial.standalone) {
        return set_failed(call, "standalone", "it excludes redirect yes, which is for clients in cluster mode");
    }
    if (trial.redirect && node_groups(call->session->owner->node) > 1) {
        return set_failed(call, "redirect", "each region has a leader of its own, and every node takes every command");
    }
    return true;
}

/* --- Options of this node ----------------------------------------------------------------------------------------- */

static bool is_shared(const struct sessions *owner, const struct pair *pair)
{
    return pair->option->type == CONFIG_PASSWORD
               ? permissions_are_shared(owner->permissions)
               : pair->option->change == CONFIG_CLUSTER && cluster_options_are_shared(owner->first_group);
}

static void set_own(struct sessions *owner, const struct config_set *set)
{
    char error[CONFIG_ERROR_MAX];
    bool about_tls = false;

    for (unsigned i = 0; i < set->n; i++) {
        about_tls = about_tls || is_about_tls(&set->pairs[i]);
        const bool shared = is_shared(owner, &set->pairs[i]);
        owner->config->unshared[config_option_number(set->pairs[i].option)] =
            !shared && set->pairs[i].option->change == CONFIG_CLUSTER;
        if (!shared) {
            const bool ok = config_set(owner->config, set->pairs[i].option, value_of(&set->pairs[i]), error);
            assert(ok || set->pairs[i].option->type == CONFIG_TEXT); /* read_value has tried it; a text needs memory */
            (void)ok;
        }
    }
    if (about_tls) {
        certificates_change(owner->config->certificates);
    }
    if (owner->config->log != NULL) {
        log_set_level(owner->config->log, owner->config->loglevel);
    }
    permissions_password_changed(owner->permissions);
    audit_users_changed(owner);
    node_config_changed(owner->node);
}

/* --- Options of the whole cluster --------------------------------------------------------------------------------- */

static void read_reply(struct session *s, struct reply_view *reply, void *data, struct resp_buffer *out)
{
    struct config_set *set = (struct config_set *)s->wait;

    (void)data, (void)out; /* the answer follows when this node has applied the change */
    if (reply == NULL) {
        (void)snprintf(set->error, sizeof set->error, "%s", ERROR_NO_MEMORY);
    } else if (reply->first.kind == REPLY_ERROR) {
        (void)arg_text(reply->first.text, set->error, sizeof set->error);
    }
    set->done_ms = uv_now(s->owner->loop);
}

static void submit(struct session *s, const struct iovec *argv, unsigned argc)
{
    struct config_set *set = (struct config_set *)s->wait;
    struct exec_request *request = s->owner->is_sharded ? NULL : replies_expect(s, read_reply);

    set->sharded = s->owner->is_sharded ? copies_change_new(s, argv, argc) : NULL;
    if (set->sharded != NULL) {
        return;
    }
    if (request == NULL) {
        (void)snprintf(set->error, sizeof set->error, "%s", ERROR_NO_MEMORY);
        set->done_ms = uv_now(s->owner->loop);
        return;
    }
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    s->at = &s->first; /* the settings are in the first group */
    submit_command(s, request, command, argv, argc);
}

/* The password belongs to the user `default`. The store refuses it if this node doesn't know the user's newest rules.
 */
static void submit_password(struct session *s, const struct pair *pair)
{
    const struct permissions *permissions = s->owner->permissions;
    struct config_set *set = (struct config_set *)s->wait;
    struct resp_buffer rules;
    char revision[24];

    resp_buffer_init(&rules);
    (void)snprintf(revision, sizeof revision, "%" PRIu64,
                   permissions_revision(permissions, permissions->users.standard));
    if (permissions_write_default(permissions, pair->value, &rules)) {
        const struct iovec argv[] = {
            arg_of(STORE_USERS_COMMAND), arg_of(ACL_DEFAULT_USER), arg_of(revision), {rules.data, rules.len}};
        submit(s, argv, sizeof argv / sizeof argv[0]);
    } else {
        (void)snprintf(set->error, sizeof set->error, "%s", ERROR_NO_MEMORY);
        set->done_ms = uv_now(s->owner->loop);
    }
    resp_buffer_fini(&rules);
}

static void begin_cb(struct wait *wait)
{
    const struct config_set *set = (struct config_set *)wait;
    struct session *s = wait->session;
    struct iovec argv[2 + 3 * PAIRS_MAX] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("always")};
    unsigned argc = 2;

    for (unsigned i = 0; i < set->n; i++) {
        if (!is_shared(s->owner, &set->pairs[i])) {
            continue;
        }
        if (set->pairs[i].option->type == CONFIG_PASSWORD) { /* check_together allows no other shared option */
            submit_password(s, &set->pairs[i]);
            return;
        }
        cluster_option_args(set->pairs[i].option, set->pairs[i].value, argv + argc);
        argc += 3;
    }
    submit(s, argv, argc);
}

/* True if this node has applied the change in every group. The session knows the revision of the leader's dataset. A
 * lost group never gets the change. */
static bool is_shown(struct session *s)
{
    struct sessions *owner = s->owner;
    bool shown = store_revision(group_store(owner->first_group)) >= s->first.exec.revision;

    for (unsigned i = 1; i < node_groups(owner->node) && shown; i++) {
        struct group *group = node_group(owner->node, i);
        shown = group_is_retired(group) || cluster_options_are_in(owner->first_group, group);
    }
    return shown;
}

/* Replies once the change across shards has ended, and returns true then. A change that some shards still lack counts
 * as made, so this node's own options are set in that case, too. */
static bool answer_sharded(const struct config_set *set, struct call *call)
{
    const struct copies_outcome *outcome = copies_change_poll(set->sharded);

    if (outcome == NULL) {
        return false;
    }
    if (outcome->is_made) {
        set_own(call->session->owner, set);
        permissions_sync_users(call->session->owner->permissions);
    }
    if (outcome->error != NULL) {
        resp_write_error(call->out, outcome->error, strlen(outcome->error));
    } else {
        call_ok(call);
    }
    return true;
}

/* Answers once the change is applied here, too. */
static bool answer_cb(struct wait *wait, bool late)
{
    const struct config_set *set = (struct config_set *)wait;
    struct session *s = wait->session;
    struct sessions *owner = s->owner;
    struct call call = wait_call(wait);

    (void)late;
    if (set->sharded != NULL) {
        return answer_sharded(set, &call);
    }
    if (set->done_ms == 0) {
        return false;
    }
    if (set->error[0] != '\0') {
        call_error(&call, "%s", set->error);
        return true;
    }
    if (!is_shown(s) && uv_now(owner->loop) < set->done_ms + SHOWN_MS_MAX) {
        return false;
    }
    set_own(owner, set);
    permissions_sync_users(owner->permissions);
    call_ok(&call);
    return true;
}

static void release_cb(struct wait *wait)
{
    copies_change_free(((struct config_set *)wait)->sharded);
    free_texts((struct config_set *)wait);
    free(wait);
}

/* Starts changing cluster-wide options. Takes ownership of the strings in `read`. */
static void set_shared(struct call *call, struct config_set *read)
{
    struct config_set *set;

    if (outside_defers_or_refuses(call)) { /* joining would overwrite the change */
        return;
    }
    if (call->is_last_try) { /* the session's only wait was used for the shard's admission */
        call_error(call, ERROR_TRYAGAIN);
        return;
    }
    if (call->in_exec) {
        call_error(call, "ERR CONFIG SET of an option of the whole cluster can't be part of a transaction");
        return;
    }
    set = malloc(sizeof *set);
    if (set == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    *set = *read;
    read->n = 0;
    set->wait =
        (struct wait){.begin = begin_cb, .answer = answer_cb, .release = release_cb, .deadline_ms = WAIT_NO_DEADLINE};
    session_wait(call->session, &set->wait);
}

/* Refuses to change the password together with another cluster-wide option: users and settings are changed by different
 * store commands, so that would not be atomic. Sets `*n_shared` to the number of cluster-wide options. */
static bool check_together(struct call *call, const struct config_set *set, unsigned *n_shared)
{
    const struct config_option *password = NULL;

    *n_shared = 0;
    for (unsigned i = 0; i < set->n; i++) {
        if (is_shared(call->session->owner, &set->pairs[i])) {
            password = set->pairs[i].option->type == CONFIG_PASSWORD ? set->pairs[i].option : password;
            ++*n_shared;
        }
    }
    return password == NULL || *n_shared == 1 ||
           set_failed(call, password->name, "can't be changed together with other options of the whole cluster");
}

/* True if the command only sets the keyspace events to their current value while the region is partitioned. Subscribers
 * set that option each time they start, so this must work without the first group's leader. */
static bool is_redundant_in_partition(const struct sessions *owner, const struct config_set *set)
{
    struct group *own = autonomy_group(owner->node);
    struct store_setting setting;

    return own != NULL && set->n == 1 && set->pairs[0].option->type == CONFIG_EVENTS &&
           !executor_has_leader(owner->executor) && group_is_current(own) &&
           store_setting_find(group_store(own), set->pairs[0].option->name, &setting) &&
           arg_equal(setting.value, arg_of(set->pairs[0].value));
}

void run_config_set(struct call *call)
{
    struct config_set set = {.n = 0};
    unsigned n_shared;

    if (read_pairs(call, &set) && check_together(call, &set, &n_shared)) {
        if (n_shared > 0 && !is_redundant_in_partition(call->session->owner, &set)) {
            set_shared(call, &set);
        } else {
            set_own(call->session->owner, &set);
            call_ok(call);
        }
    }
    free_texts(&set);
}
