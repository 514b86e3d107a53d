#include "cmd/lockstepd/node/cluster_options.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "base/text.h"
#include "cmd/files/shard_uuid.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/settings.h"

static void say(const struct cluster_options *o, struct group *group, int level, const char *text)
{
    log_write(o->config->log, level, group_term(group), text);
}

/* Returns the next cluster-wide option from index `*i` on, or NULL after the last. */
static const struct config_option *next_option(unsigned *i)
{
    const struct config_option *option = config_option_at(*i);

    while (option != NULL && option->change != CONFIG_CLUSTER) {
        option = config_option_at(++*i);
    }
    ++*i;
    return option;
}

void cluster_options_init(struct cluster_options *o, struct config *config)
{
    const struct config_option *option;
    unsigned i = 0;

    *o = (struct cluster_options){.config = config};
    while ((option = next_option(&i)) != NULL) {
        if (config_is_given(config, option)) {
            assert(o->n_own < CLUSTER_OPTIONS_MAX);
            o->own[o->n_own].option = option;
            config_show(config, option, o->own[o->n_own].value, CLUSTER_OPTION_VALUE_MAX);
            o->n_own++;
        }
    }
}

/* --- From the cluster's settings ---------------------------------------------------------------------------------- */

static void take(const struct cluster_options *o, struct group *group, const struct config_option *option,
                 const char *value)
{
    char error[CONFIG_ERROR_MAX], shown[CLUSTER_OPTION_VALUE_MAX], text[CLUSTER_OPTION_VALUE_MAX + 128];

    if (!config_set(o->config, option, value, error)) {
        (void)snprintf(text, sizeof text, "the cluster has a setting that this node can't use: %s", error);
        say(o, group, LOG_LEVEL_ERROR, text);
        return;
    }
    if (!replica_is_loading(group_replica(group))) {
        config_show(o->config, option, shown, sizeof shown);
        (void)snprintf(text, sizeof text, "%s is %s now, on all nodes", option->name, shown);
        say(o, group, LOG_LEVEL_INFO, text);
    }
}

void cluster_options_follow(struct cluster_options *o, struct group *group)
{
    char now[CLUSTER_OPTION_VALUE_MAX], wanted[STORE_SETTING_VALUE_MAX + 1];
    const struct config_option *option;
    struct store_setting setting;
    unsigned i = 0;

    while ((option = next_option(&i)) != NULL) {
        if (o->config->unshared[config_option_number(option)] ||
            !store_setting_find(group_store(group), option->name, &setting)) {
            continue;
        }
        (void)snprintf(wanted, sizeof wanted, "%.*s", (int)setting.value.iov_len, (const char *)setting.value.iov_base);
        (void)config_get(o->config, option, now, sizeof now);
        if (strcmp(now, wanted) != 0) {
            take(o, group, option, wanted);
        }
    }
}

/* --- To the cluster's settings ------------------------------------------------------------------------------------ */

bool cluster_options_are_shared(struct group *group)
{
    return replica_feature_level_newest(group_replica(group)) >=
           store_command_find(STORE_SETTINGS_COMMAND, sizeof STORE_SETTINGS_COMMAND - 1)->level;
}

void cluster_option_args(const struct config_option *option, const char *value, struct iovec words[3])
{
    const bool number = option->type == CONFIG_NUMBER32 || option->type == CONFIG_NUMBER64 ||
                        option->type == CONFIG_SIZE32 || option->type == CONFIG_SIZE64;

    assert(!arg_begins_with(arg_of(option->name), arg_of(STORE_USER_PREFIX))); /* it would be taken for a user */
    words[0] = arg_of(option->name);
    words[1] = arg_of(number ? "number" : "text");
    words[2] = arg_of(value);
}

/* Some options are stored only when they matter, so that the dataset of other clusters stays unchanged. */
static bool is_dormant(const struct cluster_options *o, struct group *group, const struct config_option *option)
{
    const bool is_for_shards = option->type == CONFIG_ORDER || text_starts_with(option->name, "shard-");

    if (config_needs_level_11(option)) {
        return replica_feature_level_newest(group_replica(group)) < LEVEL_DATABASE_RULES;
    }
    if (option->type == CONFIG_BALANCE && o->config->shard_balance == SHARD_BALANCE_ELASTIC) {
        return replica_feature_level_newest(group_replica(group)) < LEVEL_ELASTIC;
    }
    return !config_is_given(o->config, option) &&
           (is_for_shards
                ? !store_setting_find(group_store(group), "shard-0", &(struct store_setting){0})
                : strcmp(option->name, "spare-after-min") == 0 || strcmp(option->name, "maxmemory-overcommit") == 0);
}

const char *cluster_options_dormant(const struct config *config, struct group *group)
{
    char value[CLUSTER_OPTION_VALUE_MAX];
    const struct config_option *option;
    unsigned i = 0;

    if (replica_feature_level_newest(group_replica(group)) >= LEVEL_DATABASE_RULES || !group_is_current(group)) {
        return NULL;
    }
    while ((option = next_option(&i)) != NULL) {
        (void)config_get(config, option, value, sizeof value);
        if (config_needs_level_11(option) && strcmp(value, option->fallback) != 0) {
            return option->name;
        }
    }
    return NULL;
}

static void log_dormant(struct cluster_options *o, struct group *group)
{
    const char *name = o->has_logged_dormant ? NULL : cluster_options_dormant(o->config, group);
    char text[256];

    if (name != NULL) {
        (void)snprintf(text, sizeof text,
                       "%s is set on this node, but other nodes ignore it below feature level 11: upgrade all nodes, "
                       "then run lockstep upgrade",
                       name);
        say(o, group, LOG_LEVEL_WARNING, text);
        o->has_logged_dormant = true;
    }
}

/* Store this leader's values of all options that the cluster has none for. */
static void give_first_values(const struct cluster_options *o, struct group *group)
{
    char values[CLUSTER_OPTIONS_MAX][CLUSTER_OPTION_VALUE_MAX];
    struct iovec argv[2 + 3 * CLUSTER_OPTIONS_MAX] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("absent")};
    const struct config_option *option;
    struct store_setting setting;
    unsigned i = 0, n = 0;

    while ((option = next_option(&i)) != NULL) {
        if (!store_setting_find(group_store(group), option->name, &setting) && !is_dormant(o, group, option)) {
            assert(n < CLUSTER_OPTIONS_MAX);
            (void)config_get(o->config, option, values[n], CLUSTER_OPTION_VALUE_MAX);
            cluster_option_args(option, values[n], argv + 2 + (size_t)3 * n);
            n++;
        }
    }
    if (n > 0) { /* without memory the next tick tries again */
        (void)executor_command(group_executor(group), argv, 2 + 3 * n, EXECUTOR_DROP);
    }
}

/* Store what CONFIG SET has changed on this node while the cluster could keep no settings. */
static void give_unshared_values(const struct cluster_options *o, struct group *group)
{
    char value[CLUSTER_OPTION_VALUE_MAX];
    struct iovec argv[5] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("always")};
    const struct config_option *option;
    struct store_setting known;
    unsigned i = 0;

    while ((option = next_option(&i)) != NULL) {
        bool *unshared = &o->config->unshared[config_option_number(option)];
        if (!*unshared || !group_is_current(group)) {
            continue;
        }
        const size_t len = config_get(o->config, option, value, sizeof value);
        *unshared = !store_setting_find(group_store(group), option->name, &known) || known.value.iov_len != len ||
                    memcmp(known.value.iov_base, value, len) != 0;
        if (*unshared) { /* proposed again until the cluster's settings have the value */
            cluster_option_args(option, value, argv + 2);
            (void)executor_command(group_executor(group), argv, 5, EXECUTOR_FOLLOW);
        }
    }
}

/* True if the first group has a value for the option that `group` lacks. `wanted` gets that value. */
static bool differs(struct group *first, struct group *group, const struct config_option *option,
                    struct store_setting *wanted)
{
    struct store_setting known;

    return store_setting_find(group_store(first), option->name, wanted) &&
           (!store_setting_find(group_store(group), option->name, &known) ||
            known.value.iov_len != wanted->value.iov_len ||
            memcmp(known.value.iov_base, wanted->value.iov_base, known.value.iov_len) != 0);
}

bool cluster_options_are_in(struct group *first, struct group *group)
{
    const struct config_option *option;
    struct store_setting wanted;
    unsigned i = 0;

    while ((option = next_option(&i)) != NULL) {
        if (differs(first, group, option, &wanted)) {
            return false;
        }
    }
    return true;
}

void cluster_options_copy(struct group *first, struct group *group)
{
    char values[CLUSTER_OPTIONS_MAX][CLUSTER_OPTION_VALUE_MAX];
    struct iovec argv[2 + 3 * CLUSTER_OPTIONS_MAX] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("always")};
    const struct config_option *option;
    struct store_setting wanted;
    unsigned i = 0, n = 0;

    if (!replica_is_leader(group_replica(group)) || !cluster_options_are_shared(group) || !group_is_current(first)) {
        return;
    }
    while ((option = next_option(&i)) != NULL) {
        if (differs(first, group, option, &wanted)) {
            assert(n < CLUSTER_OPTIONS_MAX);
            (void)snprintf(values[n], sizeof values[n], "%.*s", (int)wanted.value.iov_len,
                           (const char *)wanted.value.iov_base);
            cluster_option_args(option, values[n], argv + 2 + (size_t)3 * n);
            n++;
        }
    }
    if (n > 0) { /* without memory the next tick tries again */
        (void)executor_command(group_executor(group), argv, 2 + 3 * n, EXECUTOR_DROP);
    }
}

/* Log once which values of this node's configuration the cluster's values override. */
static void compare(struct cluster_options *o, struct group *group)
{
    char now[CLUSTER_OPTION_VALUE_MAX], text[256 + 2 * CLUSTER_OPTION_VALUE_MAX];
    struct store_setting setting;

    if (!group_is_current(group)) {
        return;
    }
    for (unsigned i = 0; i < o->n_own; i++) {
        const struct config_option *option = o->own[i].option;
        if (!store_setting_find(group_store(group), option->name, &setting)) {
            return;
        }
    }
    o->compared = true;
    cluster_options_follow(o, group); /* otherwise the configuration would follow only at the end of this iteration */
    for (unsigned i = 0; i < o->n_own; i++) {
        const struct config_option *option = o->own[i].option;
        config_show(o->config, option, now, sizeof now);
        if (strcmp(now, o->own[i].value) != 0) {
            (void)snprintf(text, sizeof text,
                           "%s is %s in this node's configuration, but %s in the cluster, which counts. CONFIG SET "
                           "changes it on all nodes",
                           option->name, o->own[i].value, now);
            say(o, group, LOG_LEVEL_WARNING, text);
        }
    }
}

void cluster_options_tick(struct cluster_options *o, struct group *group)
{
    const struct replica *replica = group_replica(group);

    log_dormant(o, group);
    if (replica_is_loading(replica) || !cluster_options_are_shared(group)) {
        return;
    }
    if (replica_is_leader(replica) && !shard_uuid_is_further(group_uuid(group))) {
        give_first_values(o, group);
    }
    give_unshared_values(o, group);
    if (!o->compared) {
        compare(o, group);
    }
}
