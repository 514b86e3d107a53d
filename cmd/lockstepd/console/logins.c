#include "cmd/lockstepd/console/logins.h"

#include <stdio.h>
#include <sys/random.h>

#include "base/text.h"

#define RANDOM_BYTES ((LOGIN_TOKEN_BYTES - 1) / 2)

const char *logins_add(struct logins *logins, const struct acl_user *user, struct iovec password, uint64_t now_ms)
{
    struct login *place = &logins->at[0];
    unsigned char random[RANDOM_BYTES];

    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
        return NULL;
    }
    for (unsigned i = 1; i < LOGINS_MAX; i++) {
        place = logins->at[i].until_ms < place->until_ms ? &logins->at[i] : place;
    }
    *place = (struct login){.user = user->id,
                            .serial = user->serial,
                            .mark = acl_password_fingerprint(user, password),
                            .until_ms = now_ms + LOGIN_S * (uint64_t)1000};
    hex_format(place->token, random, RANDOM_BYTES);
    return place->token;
}

/* Compares in constant time. */
static bool is_equal(const char token[LOGIN_TOKEN_BYTES], struct iovec given)
{
    const char *bytes = given.iov_base;
    unsigned differs = token[0] == '\0' || given.iov_len != LOGIN_TOKEN_BYTES - 1;

    for (unsigned i = 0; i < LOGIN_TOKEN_BYTES - 1 && given.iov_len == LOGIN_TOKEN_BYTES - 1; i++) {
        differs |= (unsigned char)(token[i] ^ bytes[i]);
    }
    return differs == 0;
}

static struct login *find(struct logins *logins, struct iovec token)
{
    struct login *found = NULL;

    for (unsigned i = 0; i < LOGINS_MAX; i++) {
        found = is_equal(logins->at[i].token, token) ? &logins->at[i] : found;
    }
    return found;
}

const struct acl_user *logins_find(struct logins *logins, struct acl_users *users, struct iovec token, uint64_t now_ms)
{
    struct login *login = find(logins, token);

    if (login == NULL) {
        return NULL;
    }
    const struct acl_user *user = acl_users_find_id(users, login->user);
    if (user == NULL || user->serial != login->serial || now_ms >= login->until_ms ||
        !acl_user_check_fingerprint(user, login->mark)) {
        *login = (struct login){.token = ""};
        return NULL;
    }
    return user;
}

void logins_remove(struct logins *logins, struct iovec token)
{
    struct login *login = find(logins, token);

    if (login != NULL) {
        *login = (struct login){.token = ""};
    }
}
