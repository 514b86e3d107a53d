#include "cmd/lockstepd/node/folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

bool folder_make(const char *path)
{
    errno = data_dir_make(path);
    return errno == 0;
}

bool folder_remove(const char *path)
{
    DIR *dir = opendir(path);

    if (dir == NULL) {
        return errno == ENOENT;
    }
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
        }
    }
    (void)closedir(dir);
    return rmdir(path) == 0;
}

unsigned folder_groups(const char *path, unsigned numbers[DATA_DIR_GROUPS_MAX])
{
    return data_dir_groups(path, numbers);
}

static int open_in(const char *path, const char *name, int flags)
{
    const int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (dir_fd < 0) {
        return -1;
    }
    const int fd = openat(dir_fd, name, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
    (void)close(dir_fd);
    return fd;
}

void folder_read_record(const char *path, const char *name, void *record, size_t bytes)
{
    const int fd = open_in(path, name, O_RDONLY);

    memset(record, 0, bytes);
    if (fd >= 0) {
        (void)!read(fd, record, bytes);
        (void)close(fd);
    }
}

bool folder_write_record(const char *path, const char *name, const void *record, size_t bytes)
{
    const int fd = open_in(path, name, O_WRONLY | O_CREAT);

    if (fd < 0) {
        return false;
    }
    const bool ok = write(fd, record, bytes) == (ssize_t)bytes;
    (void)close(fd);
    return ok;
}

void *folder_map_record(const char *path, const char *name, size_t bytes)
{
    const int fd = open_in(path, name, O_RDWR);

    if (fd < 0) {
        return NULL;
    }
    void *record =
        ftruncate(fd, (off_t)bytes) == 0 ? mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;
    (void)close(fd);
    return record != MAP_FAILED ? record : NULL;
}
