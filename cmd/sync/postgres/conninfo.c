#include "cmd/sync/postgres/conninfo.h"

#include <libpq-fe.h>
#include <string.h>

bool conninfo_is_valid(const char *text)
{
    PQconninfoOption *options = PQconninfoParse(text, NULL);
    bool is_valid = options != NULL || strpbrk(text, "=:") == NULL;

    /* If a URI does not encode a password's @ or /, parts of the password end up in options that messages quote. */
    for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++) {
        const char *value = o->val != NULL ? o->val : "";
        if (strcmp(o->keyword, "host") == 0) {
            is_valid = is_valid && (value[0] == '/' || value[0] == '@' || strchr(value, '@') == NULL);
        } else if (strcmp(o->keyword, "port") == 0) {
            is_valid = is_valid && value[strspn(value, "0123456789, ")] == '\0';
        }
    }
    PQconninfoFree(options);
    return is_valid;
}

unsigned conninfo_hosts(const char *text)
{
    PQconninfoOption *options = PQconninfoParse(text, NULL);
    unsigned n = 1;

    for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL && n == 1; o++) {
        const bool is_list = o->val != NULL && (strcmp(o->keyword, "host") == 0 || strcmp(o->keyword, "hostaddr") == 0);
        for (const char *at = o->val; is_list && *at != '\0'; at++) {
            n += *at == ',';
        }
    }
    PQconninfoFree(options);
    return n;
}
