/* A library to preload into a node. While the first byte of the file HUNG_DISK_CONTROL is not 0, every call on a file
 * in the directory HUNG_DISK_DIR waits. If the main thread has to wait, the call's name is put after that byte. */
#undef _FORTIFY_SOURCE /* its inline functions would replace those below */
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CONTROL_BYTES 256u

static char *control;
static const char *dir;

__attribute__((constructor)) static void begin(void)
{
    const int fd = (int)syscall(SYS_openat, AT_FDCWD, getenv("HUNG_DISK_CONTROL"), O_RDWR | O_CLOEXEC);
    void *map = mmap(NULL, CONTROL_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    dir = getenv("HUNG_DISK_DIR");
    if (map == MAP_FAILED || dir == NULL) {
        abort();
    }
    control = map;
}

static bool hangs(void)
{
    return control != NULL && __atomic_load_n(control, __ATOMIC_ACQUIRE) != 0;
}

/* The file is `path`, or else `fd` or a file in it. */
static void wait_for_disk(const char *call, int fd, const char *path)
{
    char link[32], target[PATH_MAX] = "";

    if (!hangs()) {
        return;
    }
    if (path == NULL || path[0] != '/') {
        (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        (void)!readlink(link, target, sizeof target - 1);
        path = target;
    }
    if (strncmp(path, dir, strlen(dir)) != 0) {
        return;
    }
    if (gettid() == getpid()) {
        (void)snprintf(control + 1, CONTROL_BYTES - 1, "%.20s of %.200s", call, path + strlen(dir));
    }
    while (hangs()) {
        (void)usleep(10000);
    }
}

#define WRAP(type, name, parameters, arguments, fd, path)                                                              \
    type name parameters                                                                                               \
    {                                                                                                                  \
        static __typeof__(name) *real;                                                                                 \
        if (real == NULL) {                                                                                            \
            *(void **)&real = dlsym(RTLD_NEXT, #name);                                                                 \
        }                                                                                                              \
        wait_for_disk(#name, fd, path);                                                                                \
        return real arguments;                                                                                         \
    }

typedef int (*dirent_filter)(const struct dirent *);
typedef int (*dirent_order)(const struct dirent **, const struct dirent **);

WRAP(int, access, (const char *p, int mode), (p, mode), -1, p)
WRAP(int, close, (int fd), (fd), fd, NULL)
WRAP(int, faccessat, (int fd, const char *p, int mode, int flags), (fd, p, mode, flags), fd, p)
WRAP(int, fallocate, (int fd, int mode, off_t at, off_t n), (fd, mode, at, n), fd, NULL)
WRAP(int, fdatasync, (int fd), (fd), fd, NULL)
WRAP(int, flock, (int fd, int how), (fd, how), fd, NULL)
WRAP(FILE *, fopen, (const char *p, const char *mode), (p, mode), -1, p)
WRAP(int, fstat, (int fd, struct stat *s), (fd, s), fd, NULL)
WRAP(int, fstatat, (int fd, const char *p, struct stat *s, int flags), (fd, p, s, flags), fd, p)
WRAP(int, fstatvfs, (int fd, struct statvfs *s), (fd, s), fd, NULL)
WRAP(int, fsync, (int fd), (fd), fd, NULL)
WRAP(int, ftruncate, (int fd, off_t n), (fd, n), fd, NULL)
WRAP(int, lstat, (const char *p, struct stat *s), (p, s), -1, p)
WRAP(int, mkdir, (const char *p, mode_t mode), (p, mode), -1, p)
WRAP(DIR *, opendir, (const char *p), (p), -1, p)
WRAP(int, posix_fadvise, (int fd, off_t at, off_t n, int advice), (fd, at, n, advice), fd, NULL)
WRAP(ssize_t, pread, (int fd, void *to, size_t n, off_t at), (fd, to, n, at), fd, NULL)
WRAP(ssize_t, pwrite, (int fd, const void *from, size_t n, off_t at), (fd, from, n, at), fd, NULL)
WRAP(ssize_t, read, (int fd, void *to, size_t n), (fd, to, n), fd, NULL)
WRAP(int, rename, (const char *p, const char *to), (p, to), -1, p)
WRAP(int, renameat, (int fd, const char *p, int to_fd, const char *to), (fd, p, to_fd, to), fd, p)
WRAP(int, rmdir, (const char *p), (p), -1, p)
WRAP(int, scandir, (const char *p, struct dirent ***l, dirent_filter f, dirent_order o), (p, l, f, o), -1, p)
WRAP(int, stat, (const char *p, struct stat *s), (p, s), -1, p)
WRAP(int, statvfs, (const char *p, struct statvfs *s), (p, s), -1, p)
WRAP(int, unlink, (const char *p), (p), -1, p)
WRAP(int, unlinkat, (int fd, const char *p, int flags), (fd, p, flags), fd, p)
WRAP(ssize_t, write, (int fd, const void *from, size_t n), (fd, from, n), fd, NULL)

static int open_at(int fd, const char *path, int flags, va_list more)
{
    const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(more, mode_t) : 0;

    wait_for_disk("open", fd, path);
    return (int)syscall(SYS_openat, fd, path, flags, mode);
}

int open(const char *path, int flags, ...)
{
    va_list more;

    va_start(more, flags);
    const int fd = open_at(AT_FDCWD, path, flags, more);
    va_end(more);
    return fd;
}

int openat(int dir_fd, const char *path, int flags, ...)
{
    va_list more;

    va_start(more, flags);
    const int fd = open_at(dir_fd, path, flags, more);
    va_end(more);
    return fd;
}
