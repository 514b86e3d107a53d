/* The names that ACL rules written for Redis or Valkey may have, whether or not Lockstep has them. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_REDIS_NAMES_H
#define LOCKSTEP_LOCKSTEPD_ACL_REDIS_NAMES_H

#include <stdbool.h>

/* True if Redis or Valkey knows `name`, a rule without its sign, in any letter case: "migrate", "cluster|reset" or
 * "@json". Of the categories, only those of modules are known. */
bool redis_names_have(const char *name);

#endif
