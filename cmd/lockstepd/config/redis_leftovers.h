/* What a node that takes the place of a Redis may inherit from it, and does not use: flags and files. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_REDIS_LEFTOVERS_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_REDIS_LEFTOVERS_H

#include "cmd/lockstepd/config/config.h"

/* Warns on standard error of ignored flags, and of Redis's files in the directory of a new node. With both, the user
 * expects the data to be loaded: then returns false, and `error` (CONFIG_ERROR_MAX bytes) says what to do. */
bool config_check_redis_leftovers(const struct config *config, char *error);

#endif
