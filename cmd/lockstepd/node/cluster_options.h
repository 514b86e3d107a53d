/* Options that concern the whole cluster (CONFIG_CLUSTER in config/options.c). Their values are settings in the
 * replicated dataset (store/settings.h), so all nodes use the same ones, and keep them over restarts and changes of the
 * leader. `struct config` shows the values in force.
 *
 * The configuration of a node only gives first values: a leader stores its own for every option that the cluster has no
 * value for. That happens in a new cluster, and after an upgrade that brought the option. From then on, a different
 * value in a node's configuration is not used, and the node says so in its log once.
 *
 * The first group's settings count. Commands may depend on settings, and all replicas of a group must execute a command
 * alike. So each group has a copy of the settings in its own log and dataset, which its leader keeps up to date.
 * Likewise a secondary shard stores no first values: it copies those of the first shard (control/copies/copies.h).
 *
 * While the cluster's feature level is 1, each node uses its own values. What CONFIG SET changes on a node
 * meanwhile becomes the cluster's value when the level is raised. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_CLUSTER_OPTIONS_H
#define LOCKSTEP_LOCKSTEPD_NODE_CLUSTER_OPTIONS_H

#include "cmd/lockstepd/node/groups/group.h"

#define CLUSTER_OPTIONS_MAX 32u
#define CLUSTER_OPTION_VALUE_MAX CONFIG_USER_LIMITS_BYTES /* bytes of a value as text, with its NUL */

/* The node embeds this struct. */
struct cluster_options {
    /* private */
    struct config *config;
    struct {
        const struct config_option *option;
        char value[CLUSTER_OPTION_VALUE_MAX];
    } own[CLUSTER_OPTIONS_MAX]; /* the values from this node's file and flags */
    unsigned n_own;
    bool compared; /* `own` was compared with the cluster's values, and the differences were logged */
    bool has_logged_dormant;
};

/* `config` is borrowed, and has the values of file and flags. */
void cluster_options_init(struct cluster_options *options, struct config *config);
/* Brings the configuration up to date. Call it when the replicated settings may have changed. */
void cluster_options_follow(struct cluster_options *options, struct group *group);
/* Call it every 100 ms or so. */
void cluster_options_tick(struct cluster_options *options, struct group *group);
/* If this node leads `group`, give it the values of the first group that it lacks. Call it every 100 ms or so. */
void cluster_options_copy(struct group *first, struct group *group);
/* True if this node's replica of `group` has the same values as the first group. */
bool cluster_options_are_in(struct group *first, struct group *group);

/* True if the values are replicated. False while the cluster still has nodes of feature level 1. */
bool cluster_options_are_shared(struct group *group);
/* Returns the name of an option that this node has set, but the cluster's feature level can't store, or NULL. */
const char *cluster_options_dormant(const struct config *config, struct group *group);
/* Writes an option's name, type and value as the arguments of STORE_SETTINGS_COMMAND. `value` is borrowed. */
void cluster_option_args(const struct config_option *option, const char *value, struct iovec words[3]);

#endif
