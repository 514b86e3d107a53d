/* A marker file keeps nodes from starting, and holds the name of the folder for the old files. Its place says whose
 * files are in the directory, and each change of its place is atomic:
 *
 *   no marker  -->  DIR/setting-aside  -->  DIR/group-1/unfinished  -->  no marker
 *   old files       old files, which        new files, which are         new files
 *                   move to DIR/old-N       being written
 *
 * A failed or interrupted run is undone by the same steps backwards. Somebody may have added or put back files since,
 * so nothing is deleted unless all files of a node there are the run's own. Without old files the marker stays, or a
 * node would start as an empty cluster.
 *
 * The caller may be root, while the directory belongs to the node's user. Therefore whatever moves, deletes or changes
 * owners works on descriptors, and follows no symbolic link inside the directory. */
#include "cmd/lockstep/files/restore/target_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/files/artifact.h"
#include "cmd/files/durable.h"
#include "cmd/files/node_file.h"
#include "cmd/files/restored_dir.h"
#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/repository/repository.h"
#include "consensus/env/data_dir.h"

#define SERVICE_USER "lockstep" /* the user of the Debian package and the container image */
#define ASIDE_PREFIX "old-"

struct work {
    const struct target_dir *target;
    int dir_fd, lock_fd;
    char aside[TARGET_DIR_ASIDE_BYTES]; /* the folder for the old files, or "" if nothing is set aside */
    unsigned last_aside;                /* the highest number of such a folder */
    int to_fd;                          /* the folder to which files are being moved */
    struct stat owner;                  /* the owner of the new files */
    struct timespec begun;              /* when the run that is undone wrote its marker */
    char name[NAME_MAX + 1];            /* the entry at which each_entry has stopped */
    char *error;
};

/* Returns 0 to go on, or an errno. */
typedef int entry_visit(struct work *w, int dir_fd, const char *name);

static int errno_unless(bool ok)
{
    return ok ? 0 : errno;
}

/* Returns true if the errno `why` is 0. Otherwise writes the error message for `action`. */
static bool explain(struct work *w, int why, const char *action)
{
    if (why != 0) {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX, "can't %s %.400s: %.200s%s%s", action, w->target->path, w->name,
                       w->name[0] != '\0' ? ": " : "", strerror(why));
    }
    return why == 0;
}

static int open_folder(int dir_fd, const char *name)
{
    return openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

static void close_if_open(int fd)
{
    if (fd >= 0) {
        (void)close(fd);
    }
}

static bool exists(int dir_fd, const char *name)
{
    struct stat st;

    return fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

static int sync_folder(int dir_fd, const char *name)
{
    const int fd = open_folder(dir_fd, name);
    const int why = errno_unless(fd >= 0 && fsync(fd) == 0);

    close_if_open(fd);
    return why;
}

/* Visits the entries that the folder `folder` of `dir_fd` has at the time of the call. */
static int each_entry(struct work *w, int dir_fd, const char *folder, entry_visit *visit)
{
    struct dirent **entries = NULL;
    const int fd = open_folder(dir_fd, folder);
    const int n = fd >= 0 ? scandirat(fd, ".", &entries, NULL, alphasort) : -1;
    int why = errno_unless(n >= 0);

    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;
        if (why == 0 && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && (why = visit(w, fd, name)) != 0) {
            (void)snprintf(w->name, sizeof w->name, "%s", name);
        }
        free(entries[i]);
    }
    free(entries);
    close_if_open(fd);
    return why;
}

/* --- Names -------------------------------------------------------------------------------------------------------- */

static bool is_aside_name(const char *name)
{
    const size_t len = strlen(ASIDE_PREFIX);

    return text_starts_with(name, ASIDE_PREFIX) && name[len] != '\0' &&
           name[len + strspn(name + len, "0123456789")] == '\0';
}

/* True for a node's own files. Other files, such as the configuration, certificates and backups, stay where they
 * are. */
static bool is_of_node(const char *name)
{
    return node_file_kind(name) != NODE_FILE_NONE;
}

static bool is_mark(const struct work *w, const char *name)
{
    return strcmp(name, "state") == 0 && data_dir_is_marked(w->target->path);
}

/* True for an entry that an otherwise empty directory may have: a file system has `lost+found`, and a node that has not
 * written data yet leaves its lock and the mark. */
static bool is_harmless(const struct work *w, const char *name)
{
    return strcmp(name, "lost+found") == 0 || is_aside_name(name) || strcmp(name, "lock") == 0 ||
           strcmp(name, RESTORED_MARKER_MOVING) == 0 || is_mark(w, name);
}

static int stop_at_any_file(struct work *w, int dir_fd, const char *name)
{
    (void)dir_fd;
    return is_harmless(w, name) ? 0 : ENOTEMPTY;
}

static int stop_at_node_file(struct work *w, int dir_fd, const char *name)
{
    return is_of_node(name) ? stop_at_any_file(w, dir_fd, name) : 0;
}

/* --- The owner ---------------------------------------------------------------------------------------------------- */

/* Finds who should own the new files. A volume of root may be open to the node through its group or mode. Then the old
 * node's files show its user, except in a sticky directory such as /tmp, where they could be anybody's. */
static bool find_owner(struct work *w)
{
    static const char *const names[] = {RESTORED_FIRST_GROUP, "lock"};
    struct stat st;

    if (fstat(w->dir_fd, &w->owner) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (w->owner.st_uid == 0 && (w->owner.st_mode & S_ISVTX) == 0 &&
            fstatat(w->dir_fd, names[i], &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_uid != 0) {
            w->owner.st_uid = st.st_uid;
            w->owner.st_gid = st.st_gid;
        }
    }
    return true;
}

static void warn_of_owner(const struct work *w)
{
    const bool is_of_group = w->owner.st_uid == 0 && w->owner.st_gid != 0 && (w->owner.st_mode & S_IWGRP) != 0;
    struct stat st;

    if (fstatat(w->dir_fd, RESTORED_FIRST_GROUP, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        (w->owner.st_uid != 0 ? st.st_uid != w->owner.st_uid : is_of_group && st.st_uid == 0)) {
        fprintf(stderr,
                "lockstep: warning: only the user with the id %u can read the new files in %s. If the node runs as "
                "another user, give them to it with chown -R\n",
                (unsigned)st.st_uid, w->target->path);
    }
}

/* Changes a file's owner. Only root can do that, and not even root without CAP_CHOWN, on NFS with root_squash, or to an
 * id outside its user namespace: see warn_of_owner. A file with a second hard link is refused, since the link may be a
 * file elsewhere. */
static int give_fd(const struct stat *owner, int fd)
{
    struct stat st;

    if (geteuid() != 0 || owner->st_uid == 0) {
        return 0;
    }
    if (fstat(fd, &st) != 0) {
        return errno;
    }
    if (!S_ISDIR(st.st_mode) && (!S_ISREG(st.st_mode) || st.st_nlink != 1)) {
        return EPERM;
    }
    if (st.st_uid == owner->st_uid) {
        return 0;
    }
    if (fchown(fd, owner->st_uid, owner->st_gid) != 0) {
        return errno == EPERM || errno == EINVAL ? 0 : errno;
    }
    return errno_unless(fsync(fd) == 0);
}

static int give(struct work *w, int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const int why = fd >= 0 ? give_fd(&w->owner, fd) : errno;

    close_if_open(fd);
    return why;
}

/* Changes the owner of a new entry. A folder is changed after its files, since its new owner could replace them. */
static int give_if_new(struct work *w, int dir_fd, const char *name)
{
    const int why = data_dir_group_number(name) != 0 ? each_entry(w, dir_fd, name, give) : 0;

    return why == 0 && (is_of_node(name) || strcmp(name, w->aside) == 0) ? give(w, dir_fd, name) : why;
}

/* A directory that root has created goes to the owner of its parent, or if that is root, to the service's user. If this
 * fails it stays root's, which systemd corrects for the unit's StateDirectory. */
static void give_created(const char *path)
{
    const int fd = open_folder(AT_FDCWD, path);
    struct stat owner;

    if (fd >= 0 && fstatat(fd, "..", &owner, 0) == 0) {
        const struct passwd *user = owner.st_uid == 0 ? getpwnam(SERVICE_USER) : NULL;
        if (user != NULL) {
            owner = (struct stat){.st_uid = user->pw_uid, .st_gid = user->pw_gid};
        }
        (void)give_fd(&owner, fd);
    }
    close_if_open(fd);
}

bool target_dir_make(const struct target_dir *target, char error[TARGET_DIR_ERROR_MAX])
{
    struct work w = {.target = target, .error = error};
    const size_t len = strlen(target->path);
    char above[PATH_MAX];
    int why = len < sizeof above ? 0 : ENAMETOOLONG;

    for (size_t i = 1; i <= len && why == 0; i++) {
        (void)snprintf(above, sizeof above, "%.*s", (int)i, target->path);
        if ((i == len || target->path[i] == '/') && access(above, F_OK) != 0 && (why = data_dir_make(above)) == 0) {
            give_created(above);
        }
    }
    return explain(&w, why, "make the directory") &&
           explain(&w, errno_unless(access(target->path, W_OK) == 0), "write to");
}

/* --- Moving ------------------------------------------------------------------------------------------------------- */

static int move_if_of_node(struct work *w, int dir_fd, const char *name)
{
    if (!is_of_node(name)) {
        return 0;
    }
    return exists(w->to_fd, name) ? EEXIST : errno_unless(rename_unsynced_at(dir_fd, name, w->to_fd, name));
}

/* Moves the files of a node durably from one folder of the directory to another; "." is the directory itself. */
static int move_node_files(struct work *w, const char *from, const char *to)
{
    w->to_fd = open_folder(w->dir_fd, to);
    int why = w->to_fd >= 0 ? each_entry(w, w->dir_fd, from, move_if_of_node) : errno;

    close_if_open(w->to_fd);
    why = why != 0 ? why : sync_folder(w->dir_fd, to);
    return why != 0 ? why : sync_folder(w->dir_fd, from);
}

/* --- The marker --------------------------------------------------------------------------------------------------- */

static int marker_create(struct work *w)
{
    const int fd = openat(w->dir_fd, RESTORED_MARKER_MOVING, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const size_t len = strlen(w->aside);

    if (fd < 0) {
        return errno == EEXIST && len == 0 ? 0 : errno; /* an undone run has left the marker */
    }
    errno = ENOSPC; /* what a short write means */
    const int why = errno_unless(write(fd, w->aside, len) == (ssize_t)len && fsync(fd) == 0 && fsync(w->dir_fd) == 0);
    (void)close(fd);
    return why;
}

/* If the marker was not written completely, nothing has been moved yet. */
static int marker_read(struct work *w, const char *marker)
{
    struct stat st = {0};
    const int fd = openat(w->dir_fd, marker, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const ssize_t len = fd >= 0 && fstat(fd, &st) == 0 ? read(fd, w->aside, sizeof w->aside - 1) : -1;
    const int why = errno_unless(len >= 0);

    w->begun = st.st_mtim;
    close_if_open(fd);
    w->aside[len > 0 ? len : 0] = '\0';
    if (!is_aside_name(w->aside)) {
        w->aside[0] = '\0';
    }
    return why;
}

enum marker_step {
    MARKER_TO_WRITING,
    MARKER_TO_MOVING,
    MARKER_REMOVE /* removes the marker from the group's folder */
};

static int marker_step(struct work *w, enum marker_step step)
{
    const int group_fd = open_folder(w->dir_fd, RESTORED_FIRST_GROUP);
    bool ok = false;

    /* While the folder is root's, the node's user must be able to see the marker in it. */
    (void)fchmod(group_fd, step == MARKER_REMOVE ? 0700 : 0711);
    if (group_fd >= 0 && step == MARKER_TO_WRITING) {
        ok = rename_unsynced_at(w->dir_fd, RESTORED_MARKER_MOVING, group_fd, RESTORED_MARKER_NAME);
    } else if (group_fd >= 0 && step == MARKER_TO_MOVING) {
        ok = rename_unsynced_at(group_fd, RESTORED_MARKER_NAME, w->dir_fd, RESTORED_MARKER_MOVING);
    } else if (group_fd >= 0) {
        ok = unlinkat(group_fd, RESTORED_MARKER_NAME, 0) == 0;
    }
    const int why = errno_unless(ok && fsync(group_fd) == 0 && fsync(w->dir_fd) == 0);
    close_if_open(group_fd);
    return why;
}

static bool has_marker(const struct work *w)
{
    return exists(w->dir_fd, RESTORED_MARKER_MOVING) || exists(w->dir_fd, RESTORED_MARKER_WRITING);
}

/* --- Undoing ------------------------------------------------------------------------------------------------------ */

/* Returns 0 if the run that is being undone wrote this file, and otherwise an errno. A run writes only a few names, all
 * after its marker. A file that was moved or put back is older than that, and a node that has ever started has a
 * log. */
static int stop_unless_written(struct work *w, int dir_fd, const char *name, bool has_our_name)
{
    struct stat st;

    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno;
    }
    const bool is_older = st.st_mtim.tv_sec != w->begun.tv_sec ? st.st_mtim.tv_sec < w->begun.tv_sec
                                                               : st.st_mtim.tv_nsec < w->begun.tv_nsec;
    return has_our_name && S_ISREG(st.st_mode) && !is_older ? 0 : ENOTEMPTY;
}

static int stop_at_foreign_group_file(struct work *w, int dir_fd, const char *name)
{
    const enum node_file kind = node_file_kind(name);

    return stop_unless_written(w, dir_fd, name,
                               kind == NODE_FILE_STATE || kind == NODE_FILE_SNAPSHOT || strcmp(name, "joined") == 0 ||
                                   strcmp(name, RESTORED_MARKER_NAME) == 0);
}

static int stop_at_foreign_file(struct work *w, int dir_fd, const char *name)
{
    if (data_dir_group_number(name) != 0) {
        return each_entry(w, dir_fd, name, stop_at_foreign_group_file);
    }
    if (!is_of_node(name) || is_mark(w, name)) {
        return 0;
    }
    return stop_unless_written(w, dir_fd, name,
                               strcmp(name, "state.mark") == 0 || strcmp(name, "groups") == 0 ||
                                   strcmp(name, RESTORED_FILE) == 0);
}

static bool check_all_is_new(struct work *w)
{
    if (!explain(w, marker_read(w, RESTORED_MARKER_WRITING), "read")) {
        return false;
    }
    if (w->aside[0] != '\0' && !exists(w->dir_fd, w->aside)) {
        (void)snprintf(
            w->error, TARGET_DIR_ERROR_MAX,
            "an interrupted run has moved the old files of %.400s to %s, which is gone. Nothing was deleted. "
            "If you have put them back or don't need them, remove " RESTORED_MARKER_WRITING
            ", and move the snapshots elsewhere that the run wrote just after that file: they may be of another "
            "cluster. Then run the command with --set-aside",
            w->target->path, w->aside);
        return false;
    }
    const int why = each_entry(w, w->dir_fd, ".", stop_at_foreign_file);
    if (why == ENOTEMPTY && w->aside[0] != '\0') {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX,
                       "%.400s has files that the interrupted run did not write (see %.100s). Nothing was deleted. "
                       "Move them elsewhere, or back to %s if they came from there",
                       w->target->path, w->name, w->aside);
        return false;
    }
    if (why == ENOTEMPTY) {
        (void)snprintf(
            w->error, TARGET_DIR_ERROR_MAX,
            "%.400s has files that the interrupted run did not write (see %.100s). Nothing was deleted. Move "
            "them elsewhere. If they are the node's data, remove " RESTORED_MARKER_WRITING
            " instead, and run the command with --set-aside",
            w->target->path, w->name);
        return false;
    }
    return explain(w, why, "read");
}

static int delete_unless_marker(struct work *w, int dir_fd, const char *name)
{
    (void)w;
    return errno_unless(strcmp(name, RESTORED_MARKER_NAME) == 0 || unlinkat(dir_fd, name, 0) == 0);
}

static int delete_if_new(struct work *w, int dir_fd, const char *name)
{
    if (data_dir_group_number(name) == 0) {
        return is_of_node(name) ? delete_unless_marker(w, dir_fd, name) : 0;
    }
    const int why = each_entry(w, dir_fd, name, delete_unless_marker);
    if (why != 0 || strcmp(name, RESTORED_FIRST_GROUP) == 0) {
        return why != 0 ? why : sync_folder(dir_fd, name);
    }
    return errno_unless(unlinkat(dir_fd, name, AT_REMOVEDIR) == 0);
}

static int undo_writing(struct work *w)
{
    int why = each_entry(w, w->dir_fd, ".", delete_if_new);

    why = why != 0 ? why : errno_unless(fsync(w->dir_fd) == 0);
    return why != 0 ? why : marker_step(w, MARKER_TO_MOVING);
}

/* Moves the old files back. If no node's files are left, the marker stays, so that no empty cluster starts; this then
 * returns ENODATA if the run had set files aside. */
static int undo_moving(struct work *w)
{
    int why = marker_read(w, RESTORED_MARKER_MOVING);
    const bool has_aside = w->aside[0] != '\0' && exists(w->dir_fd, w->aside);

    (void)unlinkat(w->dir_fd, RESTORED_FIRST_GROUP, AT_REMOVEDIR); /* removes only the new, empty folder */
    if (why == 0 && has_aside && (why = move_node_files(w, w->aside, ".")) == 0) {
        (void)unlinkat(w->dir_fd, w->aside, AT_REMOVEDIR);
    }
    if (why == 0 && each_entry(w, w->dir_fd, ".", stop_at_node_file) == 0) {
        return w->aside[0] != '\0' ? ENODATA : 0;
    }
    if (!has_aside) {
        w->aside[0] = '\0';
    }
    return why != 0 ? why : errno_unless(unlinkat(w->dir_fd, RESTORED_MARKER_MOVING, 0) == 0 && fsync(w->dir_fd) == 0);
}

static bool undo(struct work *w)
{
    static const char action[] = "undo the interrupted run in";

    w->name[0] = '\0';
    if (has_marker(w) && !exists(w->dir_fd, RESTORED_MARKER_MOVING) &&
        !(check_all_is_new(w) && explain(w, undo_writing(w), action))) {
        return false;
    }
    const int why = has_marker(w) ? undo_moving(w) : 0;
    if (why == ENODATA) {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX,
                       "an interrupted run has moved the old files of %.400s to %s, where they no longer are. Put them "
                       "back there. If you don't need them, remove " RESTORED_MARKER_MOVING,
                       w->target->path, w->aside);
        return false;
    }
    if (why == EEXIST) {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX,
                       "%.400s and its folder %s both have %.100s. Nothing was deleted. If you have copied the old "
                       "files back, move %s elsewhere",
                       w->target->path, w->aside, w->name, w->aside);
        return false;
    }
    return explain(w, why, action);
}

/* --- Checking ----------------------------------------------------------------------------------------------------- */

/* Locks the directory. With DATA_DIR_READ, no file is changed. */
static bool lock(struct work *w, enum data_dir_use use)
{
    char holder[DATA_DIR_NAME_BYTES];

    w->lock_fd = data_dir_lock(w->target->path, use, holder);
    if (w->lock_fd < 0 && errno == EWOULDBLOCK) {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX,
                       "%.400s is in use by a running node or another command (pid %s): stop that process first",
                       w->target->path, holder);
        return false;
    }
    if (w->lock_fd < 0) {
        return (use == DATA_DIR_READ && errno == ENOENT) || explain(w, errno, "lock");
    }
    return use == DATA_DIR_READ || explain(w, give_fd(&w->owner, w->lock_fd), "change the owner of the lock file in");
}

/* Opens and locks the directory. The caller calls work_close even after a failure. */
static bool work_open(struct work *w, const struct target_dir *target, enum data_dir_use use, char *error)
{
    *w = (struct work){.target = target, .lock_fd = -1, .error = error};
    w->dir_fd = open(target->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return explain(w, errno_unless(w->dir_fd >= 0 && find_owner(w)), "open") && lock(w, use);
}

static void work_close(struct work *w)
{
    close_if_open(w->lock_fd);
    close_if_open(w->dir_fd);
}

static bool check_files(struct work *w)
{
    const char *path = w->target->path;

    if (artifact_of(path) == ARTIFACT_ARCHIVE || backup_set_is_local(path) || repository_is_named(path)) {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX,
                       "%.400s is not empty: it is a backup, an archive or a repository. Give another directory", path);
        return false;
    }
    const int why = w->target->set_aside ? 0 : each_entry(w, w->dir_fd, ".", stop_at_any_file);

    if (why == ENOTEMPTY) {
        (void)snprintf(w->error, TARGET_DIR_ERROR_MAX,
                       "%.400s is not empty (it has %.100s): give a directory that is empty or does not exist. Or add "
                       "--set-aside, which moves the files of the old node to a folder " ASIDE_PREFIX "N in it",
                       w->target->path, w->name);
        return false;
    }
    return explain(w, why, "read");
}

bool target_dir_check(const struct target_dir *target, char error[TARGET_DIR_ERROR_MAX])
{
    struct work w;

    if (access(target->path, F_OK) != 0 && errno == ENOENT) {
        return true;
    }
    const bool ok = work_open(&w, target, DATA_DIR_READ, error) && (has_marker(&w) || check_files(&w));
    work_close(&w);
    return ok;
}

bool target_dir_prepare(const struct target_dir *target, char error[TARGET_DIR_ERROR_MAX])
{
    struct work w;

    if (!restored_dir_is_unfinished(target->path)) {
        return target_dir_check(target, error);
    }
    const bool ok = work_open(&w, target, DATA_DIR_WRITE, error) && undo(&w);
    if (ok && w.aside[0] != '\0') {
        fprintf(stderr, "lockstep: an interrupted run was undone: the files of %s/%s are in %s again\n", target->path,
                w.aside, target->path);
    }
    const bool is_usable = ok && check_files(&w);
    work_close(&w);
    return is_usable;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static int note_aside(struct work *w, int dir_fd, const char *name)
{
    (void)dir_fd;
    if (is_aside_name(name)) {
        const unsigned long number = strtoul(name + strlen(ASIDE_PREFIX), NULL, 10);
        w->last_aside = number > w->last_aside && number < UINT_MAX ? (unsigned)number : w->last_aside;
    }
    return 0;
}

/* Chooses the folder for the old files. The newest folder has the highest number. */
static int choose_aside(struct work *w)
{
    int why = each_entry(w, w->dir_fd, ".", stop_at_node_file);

    w->aside[0] = w->name[0] = '\0';
    if (why == ENOTEMPTY && (why = each_entry(w, w->dir_fd, ".", note_aside)) == 0) {
        (void)snprintf(w->aside, sizeof w->aside, ASIDE_PREFIX "%u", w->last_aside + 1);
    }
    return why;
}

static int set_aside(struct work *w)
{
    if (w->aside[0] == '\0') {
        return 0;
    }
    return mkdirat(w->dir_fd, w->aside, 0700) == 0 ? move_node_files(w, ".", w->aside) : errno;
}

static int begin_writing(struct work *w)
{
    const int why = mkdirat(w->dir_fd, RESTORED_FIRST_GROUP, 0700) == 0 ? marker_step(w, MARKER_TO_WRITING) : errno;

    return why != 0 ? why : data_dir_mark(w->target->path);
}

static bool write_locked(struct work *w, target_dir_fill *fill, void *ctx)
{
    const bool ok = explain(w, choose_aside(w), "read") && explain(w, marker_create(w), "write to") &&
                    explain(w, set_aside(w), "set aside the files in") && explain(w, begin_writing(w), "write to") &&
                    fill(ctx, w->target->path, w->error) && explain(w, sync_folder(w->dir_fd, "."), "write to") &&
                    explain(w, each_entry(w, w->dir_fd, ".", give_if_new), "change the owner of the files in") &&
                    explain(w, marker_step(w, MARKER_REMOVE), "write to");

    if (!ok) {
        char ignored[TARGET_DIR_ERROR_MAX];
        struct work undoing = *w;
        undoing.error = ignored;
        (void)undo(&undoing); /* if this fails too, the marker stays, and the next run tries again */
    }
    return ok;
}

bool target_dir_write(struct target_dir *target, target_dir_fill *fill, void *ctx, char error[TARGET_DIR_ERROR_MAX])
{
    struct work w;

    if (!target_dir_make(target, error)) {
        return false;
    }
    const bool ok =
        work_open(&w, target, DATA_DIR_WRITE, error) && undo(&w) && check_files(&w) && write_locked(&w, fill, ctx);
    if (ok && w.aside[0] != '\0') {
        memcpy(target->aside, w.aside, sizeof target->aside);
        fprintf(stderr, "The files of the old node are now in %s/%s\n", target->path, w.aside);
    }
    if (ok) {
        warn_of_owner(&w);
    }
    work_close(&w);
    return ok;
}

void target_dir_locate(const struct target_dir *target, const char *dir, char path[PATH_MAX])
{
    struct stat ours, theirs;
    const bool has_moved = target->aside[0] != '\0' && stat(target->path, &ours) == 0 && stat(dir, &theirs) == 0 &&
                           ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;

    (void)snprintf(path, PATH_MAX, "%.4000s%s%s", dir, has_moved ? "/" : "", has_moved ? target->aside : "");
}
