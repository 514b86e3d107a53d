#include "cmd/lockstepd/session/inherited_password.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/join/records.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/small_file_save.h"

static const char file_name[] = "password";

static void save(const struct config *config)
{
    char text[LOG_LINE_MAX];

    if (!small_file_save(config->dir, file_name, config->password)) {
        (void)snprintf(text, sizeof text, "can't write %.400s/%s: %s. Set requirepass before this node restarts",
                       config->dir, file_name, strerror(errno));
        log_write(config->log, LOG_LEVEL_ERROR, 0, text);
    }
}

bool inherited_password_load(struct config *config, bool is_new)
{
    char text[PASSWORD_HASH_BYTES] = "";

    if (!small_file_exists(config->dir, file_name)) {
        if (is_new && config->password[0] == '\0') {
            save(config);
        }
        return is_new && config->password[0] == '\0';
    }
    if (config->password[0] != '\0') {
        (void)small_file_remove(config->dir, file_name);
        return false;
    }
    if (small_file_read(config->dir, file_name, text, sizeof text) && text[0] == '\0') {
        return true;
    }
    if (text[0] != '#') { /* damaged file: refuse all logins until the cluster's password replaces it */
        memset(text, '0', sizeof text - 1);
        text[0] = '#';
    }
    password_hash(text, config->password);
    return true;
}

bool inherited_password_follow(struct config *config, struct group *first)
{
    char text[RECORD_BYTES];

    if (!records_read(first, RECORD_PASSWORD, text) || strcmp(text, config->password) == 0) {
        return false;
    }
    password_hash(text, config->password);
    save(config);
    log_write(config->log, LOG_LEVEL_INFO, 0, "this node has no requirepass of its own, and takes the cluster's");
    return true;
}
