/* Linked into the servers for ThreadSanitizer, which sees neither openat nor libuv's close, a raw system call. If
 * a file got the number of a closed socket, its first use would look like a race. It does see open. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>

int seen_openat(int dir_fd, const char *name, int flags, mode_t mode) __asm__("__wrap_openat");

int seen_openat(int dir_fd, const char *name, int flags, mode_t mode)
{
    char path[PATH_MAX];

    if (dir_fd == AT_FDCWD || name[0] == '/') {
        return open(name, flags, mode);
    }
    if (snprintf(path, sizeof path, "/proc/self/fd/%d/%s", dir_fd, name) >= (int)sizeof path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return open(path, flags, mode);
}
