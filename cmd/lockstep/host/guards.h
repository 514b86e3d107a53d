/* Checks that keep `lockstep host add` from installing what would harm running members. A check that fails prints what
 * to do, and returns false. */
#ifndef LOCKSTEP_LOCKSTEP_HOST_GUARDS_H
#define LOCKSTEP_LOCKSTEP_HOST_GUARDS_H

#include <jansson.h>
#include <stdbool.h>

/* The operator's options.conf must not override what the command writes for each host. */
bool guards_check_options(void);
/* The members on a host of hosts.json must accept the password, this version, and their new share of memory. `facts` is
 * what remote.sh has reported. A member that does not answer passes, so that it can be mended. */
bool guards_check_members(const json_t *host, const json_t *facts);

#endif
