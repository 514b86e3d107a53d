#include "cmd/lockstepd/config/redis_leftovers.h"

#include <dirent.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "consensus/env/data_dir.h"

static bool is_of_redis(const char *name)
{
    return fnmatch("*.rdb", name, 0) == 0 || fnmatch("*.aof", name, 0) == 0 || strcmp(name, "appendonlydir") == 0;
}

/* True if `dir` has data of Redis, and none of a node. */
static bool find_file(const char *dir, char name[NAME_MAX + 1])
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    DIR *listing = dir != NULL && data_dir_groups(dir, numbers) == 0 ? opendir(dir) : NULL;
    const struct dirent *entry;

    if (listing == NULL) {
        return false;
    }
    while ((entry = readdir(listing)) != NULL && !is_of_redis(entry->d_name)) {
    }
    const bool found = entry != NULL;
    (void)snprintf(name, NAME_MAX + 1, "%s", found ? entry->d_name : "");
    (void)closedir(listing);
    return found;
}

bool config_check_redis_leftovers(const struct config *config, char *error)
{
    const bool has_flags = config->ignored_flags[0] != '\0';
    char name[NAME_MAX + 1];

    if (find_file(config->dir, name)) {
        (void)snprintf(
            error, CONFIG_ERROR_MAX,
            "%.500s/%s is data of Redis, which a node does not load. Move it out of this directory, and give "
            "it to `lockstep import` when the cluster runs",
            config->dir, name);
        if (has_flags) {
            return false;
        }
        (void)fprintf(stderr, "lockstepd: warning: %s\n", error);
    }
    if (has_flags) {
        (void)fprintf(stderr,
                      "lockstepd: warning: ignoring flags of Redis that have no effect here:%s. Lockstep always saves "
                      "every write to disk\n",
                      config->ignored_flags);
    }
    return true;
}
