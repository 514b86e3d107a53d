#include "consensus/env/data_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "consensus/wal/slots.h"

static const char lock_name[] = "lock";
static const char group_prefix[] = "group-";

static int sync_dir(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = fd >= 0 && fsync(fd) == 0 ? 0 : errno;
    if (fd >= 0) {
        close(fd);
    }
    return error;
}

int data_dir_make(const char *dir)
{
    char path[PATH_MAX], above[PATH_MAX + 4];
    size_t len = strlen(dir);
    if (len == 0 || len >= sizeof path) {
        return len == 0 ? ENOENT : ENAMETOOLONG;
    }
    memcpy(path, dir, len + 1);
    for (size_t i = 1; i <= len; i++) {
        if (path[i] != '/' && path[i] != '\0') {
            continue;
        }
        char kept = path[i];
        path[i] = '\0';
        int error = mkdir(path, 0700) == 0 ? 0 : errno;
        if (error == 0) {
            snprintf(above, sizeof above, "%s/..", path);
            error = sync_dir(above);
        } else if (error == EEXIST || error == EISDIR || access(path, F_OK) == 0) {
            error = 0; /* it is there already */
        }
        if (error != 0) {
            return error;
        }
        path[i] = kept;
    }
    return 0;
}

void data_dir_group_name(unsigned number, char name[DATA_DIR_NAME_BYTES])
{
    snprintf(name, DATA_DIR_NAME_BYTES, "%s%u", group_prefix, number);
}

unsigned data_dir_group_number(const char *name)
{
    char again[DATA_DIR_NAME_BYTES];
    unsigned number;
    if (strncmp(name, group_prefix, sizeof group_prefix - 1) != 0 ||
        sscanf(name + sizeof group_prefix - 1, "%9u", &number) != 1) {
        return 0;
    }
    data_dir_group_name(number, again);
    return strcmp(name, again) == 0 ? number : 0;
}

unsigned data_dir_groups(const char *dir, unsigned numbers[DATA_DIR_GROUPS_MAX])
{
    DIR *d = opendir(dir);
    unsigned n = 0;
    if (d == NULL) {
        return 0;
    }
    for (struct dirent *entry = readdir(d); entry != NULL && n < DATA_DIR_GROUPS_MAX; entry = readdir(d)) {
        const unsigned number = data_dir_group_number(entry->d_name);
        unsigned at = n;
        if (number == 0) {
            continue;
        }
        for (; at > 0 && numbers[at - 1] > number; at--) {
            numbers[at] = numbers[at - 1];
        }
        numbers[at] = number;
        n++;
    }
    closedir(d);
    return n;
}

/* Opens the lock file of `dir`. A group's subdirectory uses the lock file of its parent directory. */
static int open_lock(const char *dir, int flags)
{
    char real[PATH_MAX], path[PATH_MAX + sizeof lock_name + 4];
    if (realpath(dir, real) == NULL) {
        return -1;
    }
    const char *name = strrchr(real, '/') + 1;
    snprintf(path, sizeof path, "%s%s/%s", real, data_dir_group_number(name) > 0 ? "/.." : "", lock_name);
    return open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
}

static void read_holder(int fd, char holder[DATA_DIR_NAME_BYTES])
{
    ssize_t n = pread(fd, holder, DATA_DIR_NAME_BYTES - 1, 0);
    holder[n > 0 ? n : 0] = '\0';
    holder[strcspn(holder, "\n")] = '\0';
    if (holder[0] == '\0') {
        snprintf(holder, DATA_DIR_NAME_BYTES, "?");
    }
}

int data_dir_lock(const char *dir, enum data_dir_use use, char holder[DATA_DIR_NAME_BYTES])
{
    const bool writes = use == DATA_DIR_WRITE;
    int fd = open_lock(dir, writes ? O_RDWR | O_CREAT : O_RDONLY);
    if (fd < 0) {
        return -1;
    }
    if (flock(fd, (writes ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0) {
        const int error = errno;
        read_holder(fd, holder);
        close(fd);
        errno = error;
        return -1;
    }
    if (writes) {
        /* The process id is only informational. The lock is what counts, so a failure here does no harm. */
        char pid[DATA_DIR_NAME_BYTES];
        const int len = snprintf(pid, sizeof pid, "%ld\n", (long)getpid());
        if (ftruncate(fd, 0) == 0) {
            (void)!pwrite(fd, pid, (size_t)len, 0);
        }
    }
    return fd;
}

static void mark_path(const char *dir, const char *suffix, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/state%s", dir, suffix);
}

bool data_dir_is_marked(const char *dir)
{
    uint8_t mark[SLOTS_MARK_BYTES], found[SLOTS_MARK_BYTES];
    char path[PATH_MAX];
    mark_path(dir, "", path);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    slots_mark_encode(mark);
    const size_t n = fread(found, 1, sizeof found, file);
    fclose(file);
    return n == sizeof found && memcmp(mark, found, sizeof mark) == 0;
}

int data_dir_mark(const char *dir)
{
    uint8_t mark[SLOTS_MARK_BYTES];
    char path[PATH_MAX], fresh[PATH_MAX];
    mark_path(dir, "", path);
    mark_path(dir, ".mark", fresh);
    const int fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return errno;
    }
    slots_mark_encode(mark);
    errno = ENOSPC; /* a short write means that the disk is full */
    const bool written = write(fd, mark, sizeof mark) == (ssize_t)sizeof mark && fsync(fd) == 0;
    int error = written ? 0 : errno;
    close(fd);
    if (error == 0 && rename(fresh, path) != 0) {
        error = errno;
    }
    return error != 0 ? error : sync_dir(dir);
}
