/* Converting a directory of an older version moves the files of its group, one rename each, to the new folder
 * `group-1.new`. The last rename gives the folder its name. A start that finds `group-1.new` continues an interrupted
 * conversion. * Older versions must not start on a directory that is partly converted. They take a directory for a new
 * one if it has neither the file `state` nor log files. So `state` is moved first, while the log files are still there.
 * Then the marker file takes its place, and only then the log files are moved. */
#include "cmd/lockstepd/node/dir_claim.h"

#include <dirent.h>
#include <limits.h>
#include <stdbool.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/files/node_file.h"
#include "cmd/files/restored_dir.h"
#include "cmd/lockstepd/node/small_files/check.h"
#include "cmd/lockstepd/node/small_files/lock_tag.h"
#include "consensus/env/data_dir.h"

struct claim {
    const char *path;
    char group[PATH_MAX + DATA_DIR_NAME_BYTES + 1];      /* the folder for the files of an older version */
    char unfinished[PATH_MAX + DATA_DIR_NAME_BYTES + 8]; /* that folder's name while the files are moved into it */
    int lock_fd;
    bool was_tagged; /* the last process here kept the mirrors up to date */
    struct log *log;
};

static enum start_error fail(const struct claim *d, int error)
{
    return dir_refuse(d->path, d->log, error);
}

/* --- The layout of older versions --------------------------------------------------------------------------------- */

/* True for the files of a group, except `state`, which may be the marker file of the new layout. */
static bool is_group_file(const char *name)
{
    static const char *const names[] = {"state.new",        "nodes",         "nodes.new",
                                        "joined",           "joined.new",    "mirror-nodes",
                                        "mirror-nodes.new", "mirror-joined", "mirror-joined.new"};
    const enum node_file kind = node_file_kind(name);

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return kind == NODE_FILE_SNAPSHOT || kind == NODE_FILE_LOG;
}

/* Sets `name` to a group's file other than `state` that lies in the directory itself, or to "" if there is none.
 * Returns 0 or an errno. */
static int find_group_file(const struct claim *d, char name[NAME_MAX + 1])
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

static int move(const struct claim *d, const char *name)
{
    char from[PATH_MAX + NAME_MAX + 2], to[sizeof d->unfinished + NAME_MAX + 2];

    (void)snprintf(from, sizeof from, "%s/%s", d->path, name);
    (void)snprintf(to, sizeof to, "%s/%s", d->unfinished, name);
    return rename_unsynced(from, to) ? 0 : errno;
}

static int move_all(const struct claim *d)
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

/* All moves are durable before the folder gets its name. */
static int finish(const struct claim *d)
{
    return durable_sync_dir(d->unfinished) && durable_sync_dir(d->path) && durable_rename(d->unfinished, d->group)
               ? 0
               : errno;
}

static int convert_files(const struct claim *d)
{
    int error = data_dir_make(d->unfinished);

    if (error == 0) {
        error = move_all(d);
    }
    return error != 0 ? error : finish(d);
}

/* True if the directory itself holds only a file `state` of an older version. Next to a group's folder, or where this
 * version ran last, such a file is a damaged marker instead. */
static bool has_only_state(const struct claim *d)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    char path[PATH_MAX + sizeof "/state"];

    (void)snprintf(path, sizeof path, "%s/state", d->path);
    return !d->was_tagged && access(path, F_OK) == 0 && !data_dir_is_marked(d->path) &&
           data_dir_groups(d->path, numbers) == 0;
}

static enum start_error convert(const struct claim *d)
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
        log_printf(d->log, LOG_LEVEL_ERROR,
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
    log_printf(d->log, LOG_LEVEL_INFO, "the layout of the data directory is new: the files of this node are now in %s",
               d->group);
    return START_OK;
}

/* --- Claiming ----------------------------------------------------------------------------------------------------- */

static enum start_error lock(struct claim *d)
{
    char holder[DATA_DIR_NAME_BYTES];
    const int error = data_dir_make(d->path);

    if (error != 0) {
        return fail(d, error);
    }
    d->was_tagged = lock_tag_is_set(d->path); /* locking removes the tag */
    d->lock_fd = data_dir_lock(d->path, DATA_DIR_WRITE, holder);
    if (d->lock_fd < 0 && errno == EWOULDBLOCK) {
        log_printf(d->log, LOG_LEVEL_ERROR, "the data directory %s is in use by another process (pid %s)", d->path,
                   holder);
        return START_BUSY;
    }
    if (d->lock_fd < 0) {
        return fail(d, errno);
    }
    if (d->was_tagged) {
        (void)lock_tag_set(d->path);
    }
    return START_OK;
}

/* Takes over a directory that is new, or in which an older version may have changed files without their mirrors. */
static enum start_error adopt(const struct claim *d)
{
    const int error = data_dir_is_marked(d->path) ? 0 : data_dir_mark(d->path);

    if (error != 0 || !small_files_drop_mirrors(d->path)) {
        return fail(d, error != 0 ? error : errno);
    }
    (void)lock_tag_set(d->path); /* otherwise the next start drops the mirrors again */
    return START_OK;
}

static enum start_error repair(const struct claim *d)
{
    struct small_files_check check = {.dir = d->path, .round = SMALL_FILES_AT_START};

    small_files_check(&check);
    const int error = small_files_log(&check, d->log);
    return error != 0 ? fail(d, error) : START_OK;
}

enum start_error dir_claim(const char *path, struct log *log, int *lock_fd)
{
    struct claim d = {.path = path, .lock_fd = -1, .log = log};

    (void)snprintf(d.group, sizeof d.group, "%s/group-%u", path, DIR_FIRST_GROUP);
    (void)snprintf(d.unfinished, sizeof d.unfinished, "%s.new", d.group);
    enum start_error error = lock(&d);
    *lock_fd = d.lock_fd;
    if (error == START_OK && restored_dir_is_unfinished(path)) {
        log_printf(log, LOG_LEVEL_ERROR, "%s: " RESTORED_UNFINISHED, path);
        error = START_CONFIG;
    }
    if (error == START_OK) {
        error = convert(&d);
    }
    if (error != START_OK) {
        return error;
    }
    return d.was_tagged ? repair(&d) : adopt(&d);
}

void dir_release(int lock_fd)
{
    if (lock_fd >= 0) {
        (void)close(lock_fd);
    }
}
