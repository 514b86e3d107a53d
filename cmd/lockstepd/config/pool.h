/* The options of a node of the pool. All nodes of a host read the same file, and pool-index gives each its share of the
 * ports, the directories and the memory. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_POOL_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_POOL_H

#include "cmd/lockstepd/config/config.h"

/* Makes a pool node a spare with its own address. Call it before the other steps of config_finish. */
bool config_finish_pool(struct config *config, char *error);
/* Parses "HOST[:PORT[:PEERPORT]] [REGION]", as in the options pool and pool-seeds. */
bool config_parse_pool_address(const char *text, struct config_member *member);

#endif
