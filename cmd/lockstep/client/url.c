#include "cmd/lockstep/client/url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstep/client/connection.h"

/* Ends a text at `separator`, which may be NULL. Returns what follows, or NULL. */
static char *split_at(char *separator)
{
    if (separator == NULL) {
        return NULL;
    }
    *separator = '\0';
    return separator + 1;
}

/* Sets a variable to the text with its %XX decoded, in place. */
static bool set_decoded(const char *variable, char *text)
{
    char *to = text;
    for (const char *at = text; *at != '\0'; to++) {
        if (at[0] == '%' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
            *to = (char)strtol((const char[]){at[1], at[2], '\0'}, NULL, 16);
            at += 3;
        } else {
            *to = *at++;
        }
    }
    *to = '\0';
    return setenv(variable, text, 1) == 0;
}

/* Parses USER:PASSWORD, or a password alone, as for redis-cli. */
static bool take_login(char *login)
{
    char *password = split_at(strchr(login, ':'));
    return password == NULL
               ? set_decoded(CONNECTION_PASSWORD_VARIABLE, login)
               : set_decoded(CONNECTION_USER_VARIABLE, login) && set_decoded(CONNECTION_PASSWORD_VARIABLE, password);
}

bool url_take(char *text, struct address *address, uint32_t *database)
{
    char *rest = split_at(strstr(text, "://"));
    const bool tls = strcasecmp(text, "rediss") == 0 || strcasecmp(text, "valkeys") == 0;

    if (rest == NULL || (!tls && strcasecmp(text, "redis") != 0 && strcasecmp(text, "valkey") != 0)) {
        fputs("lockstep: -u wants redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS\n", stderr);
        return false;
    }
    rest += strlen("//");
    char *after_login = split_at(strrchr(rest, '@'));
    char *place = after_login != NULL ? after_login : rest;
    const char *path = split_at(strchr(place, '/'));
    if (!option_address("-u", place, address) ||
        (path != NULL && path[0] != '\0' && !option_u32("the database in -u", path, 0, INT32_MAX, database))) {
        return false;
    }
    if ((tls && setenv(CONNECTION_TLS_VARIABLE, "yes", 1) != 0) || (after_login != NULL && !take_login(rest))) {
        fputs("lockstep: not enough memory\n", stderr);
        return false;
    }
    return true;
}
