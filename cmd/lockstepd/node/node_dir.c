#include "cmd/lockstepd/node/node_dir.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/dir_claim.h"
#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/util/small_file.h"
#include "consensus/env/data_dir.h"

struct node_dir {
    char path[PATH_MAX];
    struct group_list list;
    char folders[GROUPS_MAX][PATH_MAX + DATA_DIR_NAME_BYTES + 1]; /* the paths of the groups in `list` */
    bool is_new;                                                  /* there is no group yet */
    int lock;                                                     /* the descriptor from dir_claim */
    struct log *log;                                              /* borrowed by node_dir_open */
};

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static void name_folders(struct node_dir *d)
{
    char name[DATA_DIR_NAME_BYTES];

    for (unsigned i = 0; i < d->list.n; i++) {
        data_dir_group_name(d->list.groups[i].number, name);
        (void)snprintf(d->folders[i], sizeof d->folders[i], "%s/%s", d->path, name);
    }
}

static enum start_error find_groups(struct node_dir *d)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX] = {DIR_FIRST_GROUP};
    unsigned n;

    switch (group_list_read(d->path, &d->list)) {
    case GROUP_LIST_OK:
        name_folders(d);
        return START_OK;
    case GROUP_LIST_IO:
        return dir_refuse(d->path, d->log, errno);
    case GROUP_LIST_NEWER:
        log_printf(d->log, LOG_LEVEL_ERROR, "a newer version wrote the file %s/groups: start that version", d->path);
        return START_CORRUPT;
    case GROUP_LIST_DAMAGED:
        log_printf(d->log, LOG_LEVEL_ERROR,
                   "the file %s/groups is damaged, and has no intact mirror: copy it from another node of the cluster",
                   d->path);
        return START_CORRUPT;
    case GROUP_LIST_ABSENT:
        break;
    }
    n = folder_groups(d->path, numbers);
    if (n > 1) {
        log_printf(
            d->log, LOG_LEVEL_ERROR,
            "the data directory %s holds several groups, but not the file `groups`, which names them: copy it from "
            "another node of the cluster",
            d->path);
        return START_CORRUPT;
    }
    d->is_new = n == 0;
    d->list = (struct group_list){.groups = {{.number = numbers[0]}}, .n = 1};
    name_folders(d);
    return START_OK;
}

enum start_error node_dir_name_groups(struct node_dir *d, const char *const *names, unsigned n)
{
    if (!d->is_new || n == 0) {
        if (n > 0 && d->list.groups[0].name[0] == '\0') {
            log_printf(d->log, LOG_LEVEL_WARNING,
                       "the member lines name regions, but the data directory %s is that of a cluster without regions: "
                       "`lockstep region name` gives it one",
                       d->path);
        }
        return START_OK;
    }
    assert(n <= GROUPS_MAX);
    d->list.n = n;
    for (unsigned i = 0; i < n; i++) {
        d->list.groups[i].number = DIR_FIRST_GROUP + i;
        (void)snprintf(d->list.groups[i].name, sizeof d->list.groups[i].name, "%s", names[i]);
    }
    name_folders(d);
    d->is_new = false;
    return group_list_write(d->path, &d->list) ? START_OK : dir_refuse(d->path, d->log, errno);
}

enum start_error node_dir_open(const char *path, struct log *log, struct node_dir **out)
{
    struct node_dir *d = calloc(1, sizeof *d);
    enum start_error error;

    *out = NULL;
    if (d == NULL) {
        return START_IO;
    }
    d->log = log;
    (void)snprintf(d->path, sizeof d->path, "%s", path);
    error = dir_claim(path, log, &d->lock);
    if (error == START_OK) {
        error = find_groups(d);
    }
    if (error != START_OK) {
        node_dir_close(d);
        return error;
    }
    *out = d;
    return START_OK;
}

unsigned node_dir_groups(const struct node_dir *dir)
{
    return dir->list.n;
}

const char *node_dir_group(const struct node_dir *dir, unsigned i)
{
    assert(i < dir->list.n);
    return dir->folders[i];
}

const char *node_dir_name(const struct node_dir *dir, unsigned i)
{
    assert(i < dir->list.n);
    return dir->list.groups[i].name;
}

/* --- New folders -------------------------------------------------------------------------------------------------- */

/* A folder with a higher number than any in the list is left from an interrupted start, and is reused, or belongs to a
 * group that has ended. The latter has the file `lost`, and is skipped. */
enum start_error node_dir_make_folder(struct node_dir *d, char *path, size_t size, unsigned *number)
{
    char name[DATA_DIR_NAME_BYTES];

    *number = 1;
    for (unsigned i = 0; i < d->list.n; i++) {
        *number = d->list.groups[i].number >= *number ? d->list.groups[i].number + 1 : *number;
    }
    for (;; ++*number) {
        data_dir_group_name(*number, name);
        (void)snprintf(path, size, "%s/%s", d->path, name);
        if (!small_file_exists(path, "lost")) {
            break;
        }
    }
    return folder_remove(path) && folder_make(path) ? START_OK : dir_refuse(d->path, d->log, errno);
}

enum start_error node_dir_set(struct node_dir *d, unsigned i, const char *name, unsigned number)
{
    assert(i <= d->list.n);
    assert(i < GROUPS_MAX);
    d->list.n = i == d->list.n ? i + 1 : d->list.n;
    d->list.groups[i].number = number;
    (void)snprintf(d->list.groups[i].name, sizeof d->list.groups[i].name, "%s", name);
    name_folders(d);
    return group_list_write(d->path, &d->list) ? START_OK : dir_refuse(d->path, d->log, errno);
}

const char *node_dir_path(const struct node_dir *dir)
{
    return dir->path;
}

void node_dir_close(struct node_dir *dir)
{
    if (dir != NULL) {
        dir_release(dir->lock);
    }
    free(dir);
}
