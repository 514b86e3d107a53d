/* Browsers that have logged in to the console. Each has a random token in a cookie. A login ends after 12 hours, when
 * the password of its user changes, or when the user is removed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_LOGINS_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_LOGINS_H

#include "cmd/lockstepd/acl/users.h"

#define LOGINS_MAX 64u /* a new login evicts the oldest */
#define LOGIN_S (12u * 3600)
#define LOGIN_TOKEN_BYTES 33u /* 32 hexadecimal digits and a NUL */

struct login {
    char token[LOGIN_TOKEN_BYTES]; /* "": this entry is free */
    uint64_t user, serial, mark;   /* acl_user.id, acl_user.serial, acl_password_fingerprint */
    uint64_t until_ms;
};

/* A zeroed struct has no logins. */
struct logins {
    struct login at[LOGINS_MAX];
};

/* Adds a login. Returns its token, which is valid until the next call, or NULL if the system has no random numbers. */
const char *logins_add(struct logins *logins, const struct acl_user *user, struct iovec password, uint64_t now_ms);
/* Returns the user of a token, or NULL if the browser has to log in. `token` need not end with a NUL. */
const struct acl_user *logins_find(struct logins *logins, struct acl_users *users, struct iovec token, uint64_t now_ms);
void logins_remove(struct logins *logins, struct iovec token);

#endif
