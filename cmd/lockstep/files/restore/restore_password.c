#include "cmd/lockstep/files/restore/restore_password.h"

#include <stdio.h>
#include <string.h>

#include "store/settings.h"

/* docs/internals/FORMATS.md, section Settings. The user overrides the password of the configuration. */
#define DEFAULT_USER STORE_USER_PREFIX "default"
#define CONFIGURED_PASSWORD "admission-password"

bool restore_password_is_kept(const struct store *first)
{
    char rules[STORE_SETTING_VALUE_MAX + 3];
    struct store_setting setting;

    if (!store_setting_find(first, DEFAULT_USER, &setting)) {
        return store_setting_find(first, CONFIGURED_PASSWORD, &setting) && setting.value.iov_len > 0;
    }
    (void)snprintf(rules, sizeof rules, "\t%.*s\t", (int)setting.value.iov_len, (const char *)setting.value.iov_base);
    return strstr(rules, "\ton\tnopass\t") == NULL;
}

void restore_password_warn(const struct store *first)
{
    struct store_setting setting;

    if (restore_password_is_kept(first)) {
        return;
    }
    (void)fflush(stdout);
    fprintf(stderr,
            "lockstep: warning: the data has no password, so anybody who reaches the new cluster can use it. %s\n",
            store_setting_find(first, DEFAULT_USER, &setting)
                ? "Its user `default` overrides the option requirepass: run CONFIG SET requirepass before you let "
                  "clients in"
                : "If the old one had a password, start each node with the option requirepass");
}
