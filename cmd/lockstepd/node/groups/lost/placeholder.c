#include "cmd/lockstepd/node/groups/lost/placeholder.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/folder.h"

void placeholder_remove(const char *folder)
{
    char path[4400];

    (void)snprintf(path, sizeof path, "%s.stand-in", folder);
    (void)folder_remove(path); /* if that fails, it only takes some space */
}

enum start_error placeholder_open(const struct group_config *config, const uint8_t uuid[16], char **dir,
                                  struct group **group)
{
    struct group_config own = *config;
    const size_t size = strlen(config->dir) + sizeof ".stand-in";

    *group = NULL;
    *dir = malloc(size);
    if (*dir == NULL) {
        return START_IO;
    }
    (void)snprintf(*dir, size, "%s.stand-in", config->dir);
    if (!folder_remove(*dir)) {
        char text[LOG_LINE_MAX];
        (void)snprintf(text, sizeof text, "%s: remove this folder, and start this node again: %s", *dir,
                       strerror(errno));
        log_write(config->log, LOG_LEVEL_ERROR, 0, text);
        return START_IO;
    }
    own.dir = *dir;
    own.gives_up = false;
    own.identity.joined = uuid;
    return group_open(&own, group);
}
