/* The syntax of the option `per-user-limits`: a list (base/text_list.h) of USER:LIMIT=N[,LIMIT=N], such as
 *
 *   batch:connections=100,requests=5000 web:requests=20000
 *
 * The user need not exist yet, and its name may contain colons and commas. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_USER_LIMITS_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_USER_LIMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* What one user may use of each node. A value of 0 means no limit. */
struct user_limits {
    uint32_t connections;
    uint32_t requests; /* per second */
};

struct user_limits_entry {
    const char *user; /* borrows the value */
    size_t user_len;
    struct user_limits limits;
};

/* Reads the entry at `*text` of a valid value, and moves to the next one. Returns false if there is none left. */
bool user_limits_next(const char **text, struct user_limits_entry *entry);
/* Returns the limits of a user in a valid value. */
struct user_limits user_limits_find(const char *text, const char *user);

#endif
