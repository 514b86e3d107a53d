/* The syntax of the option `per-user-limits`: entries USER:LIMIT=N[,LIMIT=N] between blanks, such as
 *
 *   batch:connections=100,requests=5000 web:requests=20000
 *
 * The user need not exist yet, and its name may contain colons. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_USER_LIMITS_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_USER_LIMITS_H

#include <stdint.h>

/* What one user may use of each node. 0: no limit. */
struct user_limits {
    uint32_t connections;
    uint32_t requests; /* per second */
};

/* The limits of a user in a valid value. */
struct user_limits user_limits_find(const char *text, const char *user);

#endif
