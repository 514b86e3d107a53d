/* The options that can be checked only on this machine: addresses to listen on, and paths. Asks the name service and
 * the file system, so it may block: call it before the loop runs, after config_finish. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_MACHINE_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_MACHINE_H

#include "cmd/lockstepd/config/config.h"

enum config_bind {
    CONFIG_BIND_OK,
    CONFIG_BIND_ABSENT, /* this machine lacks an address, which may come later */
    CONFIG_BIND_WRONG
};

/* Fills in config->addresses and config->host from the option bind. On failure `error` says why. */
enum config_bind config_resolve(struct config *config, char *error);
/* True if this machine has all addresses. Otherwise `error` and config->more_errors say which it lacks. Call it after
 * config_resolve. */
bool config_can_listen(struct config *config, char *error);
/* True if `host`, which may be a name, is this machine. Each loopback address counts as a machine of its own. Call it
 * after config_resolve. */
bool config_shares_host(const struct config *config, const char *host);
/* True if this is the configuration of another host. `address` then gets the node's address, which this host lacks. */
bool config_is_of_other_host(const struct config *config, char address[CONFIG_ERROR_MAX]);
/* Checks that this user could start a node here. Changes nothing, and ignores ports in use, since the node may be
 * running. Call it after config_resolve. On failure, `error` and config->more_errors say why. */
bool config_check_machine(struct config *config, char *error);

#endif
