/* Converting a directory of an older version moves the files of its group, one rename each, to the new folder
 * `group-1.new`. The last rename gives the folder its name. A start that finds `group-1.new` continues an interrupted
 * conversion.
 *
 * Older versions must not start on a directory that is partly converted. They take a directory for a new one if it has
 * neither the file `state` nor log files. So `state` is moved first, while the log files are still there. Then the mark
 * takes its place, and only then the log files are moved. */
#include "cmd/lockstepd/node/node_dir.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/util/small_file.h"
#include "consensus/env/data_dir.h"

#define FIRST_GROUP 1u

struct node_dir {
    char path[PATH_MAX];
    char group[PATH_MAX + DATA_DIR_NAME_BYTES + 1];      /* the folder for the files of an older version ... */
    char unfinished[PATH_MAX + DATA_DIR_NAME_BYTES + 8]; /* ... and its name while they are moved there */
    struct group_list list;
    char folders[GROUPS_MAX][PATH_MAX + DATA_DIR_NAME_BYTES + 1]; /* of the groups in `list` */
    bool is_new;                                                  /* there is no group yet */
    int lock_fd;
    struct log *log; /* borrowed by node_dir_open */
};

static void dir_log(const struct node_dir *d, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

static void dir_log(const struct node_dir *d, int level, const char *format, ...)
{
    char text[LOG_LINE_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    log_write(d->log, level, 0, text);
}

static enum start_error fail(const struct node_dir *d, int error)
{
    dir_log(d, LOG_LEVEL_ERROR, "can't use the data directory %s: %s", d->path, strerror(error));
    return error == EACCES || error == EPERM || error == EROFS ? START_DENIED : START_IO;
}

/* --- The layout of older versions --------------------------------------------------------------------------------- */

/* All but `state`, which may be the mark. */
static bool is_group_file(const char *name)
{
    static const char *const names[] = {"state.new", "nodes", "nodes.new", "joined", "joined.new", "unfinished"};
    static const char *const prefixes[] = {"wal-", "snapshot-", "quarantined-snapshot"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* The name of a group's file that lies in the directory itself, `state` excepted; "" if there is none. Returns 0 or an
 * errno. */
static int find_group_file(const struct node_dir *d, char name[NAME_MAX + 1])
{
    DIR *dir = opendir(d->path);

    name[0] = '\0';
    if (dir == NULL) {
        return errno;
    }
    for (struct dirent *entry = readdir(dir); entry != NULL && name[0] == '\0'; entry = readdir(dir)) {
        if (is_group_file(entry->d_name)) {
            (void)snprintf(name, NAME_MAX + 1, "%s", entry->d_name);
        }
    }
    (void)closedir(dir);
    return 0;
}

static int move(const struct node_dir *d, const char *name)
{
    char from[PATH_MAX + NAME_MAX + 2], to[sizeof d->unfinished + NAME_MAX + 2];

    (void)snprintf(from, sizeof from, "%s/%s", d->path, name);
    (void)snprintf(to, sizeof to, "%s/%s", d->unfinished, name);
    return rename(from, to) == 0 ? 0 : errno;
}

static int move_all(const struct node_dir *d)
{
    char name[NAME_MAX + 1];
    int error = data_dir_is_marked(d->path) ? 0 : move(d, "state");

    if (error == 0 || error == ENOENT) {
        error = data_dir_mark(d->path);
    }
    while (error == 0 && (error = find_group_file(d, name)) == 0 && name[0] != '\0') {
        error = move(d, name);
    }
    return error;
}

static int sync_dir(const char *path)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int error = fd >= 0 && fsync(fd) == 0 ? 0 : errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    return error;
}

/* All moves are durable before the folder gets its name. */
static int finish(const struct node_dir *d)
{
    int error = sync_dir(d->unfinished);

    if (error == 0) {
        error = sync_dir(d->path);
    }
    if (error == 0 && rename(d->unfinished, d->group) != 0) {
        error = errno;
    }
    return error != 0 ? error : sync_dir(d->path);
}

static int convert_files(const struct node_dir *d)
{
    int error = data_dir_make(d->unfinished);

    if (error == 0) {
        error = move_all(d);
    }
    return error != 0 ? error : finish(d);
}

/* Does the directory itself hold only a file `state` of an older version? Beside a group it is a damaged mark. */
static bool has_only_state(const struct node_dir *d)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    char path[PATH_MAX + sizeof "/state"];

    (void)snprintf(path, sizeof path, "%s/state", d->path);
    return access(path, F_OK) == 0 && !data_dir_is_marked(d->path) && data_dir_groups(d->path, numbers) == 0;
}

static enum start_error convert(const struct node_dir *d)
{
    char name[NAME_MAX + 1];
    int error = find_group_file(d, name);

    if (error == 0 && name[0] == '\0' && access(d->unfinished, F_OK) != 0 && !has_only_state(d)) {
        return START_OK; /* nothing to convert */
    }
    if (error == 0 && rmdir(d->group) != 0 && errno != ENOENT) {
        if (errno != ENOTEMPTY && errno != EEXIST) {
            return fail(d, errno);
        }
        dir_log(d, LOG_LEVEL_ERROR,
                "the data directory %s holds data twice: log and snapshots of an older version, and the folder %s. "
                "Move one of the two to another place, then start this node again",
                d->path, d->group);
        return START_CONFIG;
    }
    if (error == 0) {
        error = convert_files(d);
    }
    if (error != 0) {
        return fail(d, error);
    }
    dir_log(d, LOG_LEVEL_INFO, "the layout of the data directory is new: the files of this node are now in %s",
            d->group);
    return START_OK;
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static enum start_error lock(struct node_dir *d)
{
    char holder[DATA_DIR_NAME_BYTES];
    const int error = data_dir_make(d->path);

    if (error != 0) {
        return fail(d, error);
    }
    d->lock_fd = data_dir_lock(d->path, DATA_DIR_WRITE, holder);
    if (d->lock_fd < 0 && errno == EWOULDBLOCK) {
        dir_log(d, LOG_LEVEL_ERROR, "the data directory %s is in use by another process (pid %s)", d->path, holder);
        return START_BUSY;
    }
    return d->lock_fd < 0 ? fail(d, errno) : START_OK;
}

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
    unsigned numbers[DATA_DIR_GROUPS_MAX] = {FIRST_GROUP};
    unsigned n;

    switch (group_list_read(d->path, &d->list)) {
    case GROUP_LIST_OK:
        name_folders(d);
        return START_OK;
    case GROUP_LIST_IO:
        return fail(d, errno);
    case GROUP_LIST_DAMAGED:
        dir_log(d, LOG_LEVEL_ERROR,
                "the file %s/groups is damaged, or a newer version wrote it: copy it from another node of the cluster",
                d->path);
        return START_CORRUPT;
    case GROUP_LIST_ABSENT:
        break;
    }
    n = data_dir_groups(d->path, numbers);
    if (n > 1) {
        dir_log(d, LOG_LEVEL_ERROR,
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
            dir_log(d, LOG_LEVEL_WARNING,
                    "the member lines name regions, but the data directory %s is that of a cluster without regions: "
                    "`lockstep region name` gives it one",
                    d->path);
        }
        return START_OK;
    }
    assert(n <= GROUPS_MAX);
    d->list.n = n;
    for (unsigned i = 0; i < n; i++) {
        d->list.groups[i].number = FIRST_GROUP + i;
        (void)snprintf(d->list.groups[i].name, sizeof d->list.groups[i].name, "%s", names[i]);
    }
    name_folders(d);
    d->is_new = false;
    return group_list_write(d->path, &d->list) ? START_OK : fail(d, errno);
}

static enum start_error mark(const struct node_dir *d)
{
    const int error = data_dir_is_marked(d->path) ? 0 : data_dir_mark(d->path);

    return error != 0 ? fail(d, error) : START_OK;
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
    d->lock_fd = -1;
    (void)snprintf(d->path, sizeof d->path, "%s", path);
    (void)snprintf(d->group, sizeof d->group, "%s/group-%u", path, FIRST_GROUP);
    (void)snprintf(d->unfinished, sizeof d->unfinished, "%s.new", d->group);
    error = lock(d);
    if (error == START_OK) {
        error = convert(d);
    }
    if (error == START_OK) {
        error = mark(d);
    }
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

/* Higher numbers than those in the list were begun by a start that was interrupted, or belong to groups that have
 * ended. Those have the file `lost`, and stay. */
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
    if (!folder_remove(path)) {
        return fail(d, errno);
    }
    const int error = data_dir_make(path);
    return error != 0 ? fail(d, error) : START_OK;
}

enum start_error node_dir_set(struct node_dir *d, unsigned i, const char *name, unsigned number)
{
    assert(i <= d->list.n);
    assert(i < GROUPS_MAX);
    d->list.n = i == d->list.n ? i + 1 : d->list.n;
    d->list.groups[i].number = number;
    (void)snprintf(d->list.groups[i].name, sizeof d->list.groups[i].name, "%s", name);
    name_folders(d);
    return group_list_write(d->path, &d->list) ? START_OK : fail(d, errno);
}

const char *node_dir_path(const struct node_dir *dir)
{
    return dir->path;
}

void node_dir_close(struct node_dir *dir)
{
    if (dir != NULL && dir->lock_fd >= 0) {
        (void)close(dir->lock_fd);
    }
    free(dir);
}
