/* Files with keys and values are for their owner alone, whatever the umask is. Any thread. */
#ifndef LOCKSTEP_FILES_PRIVATE_FILE_H
#define LOCKSTEP_FILES_PRIVATE_FILE_H

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* As fopen for writing. A file of this name is replaced, since others may be able to read it. */
static inline FILE *private_file_create(const char *path)
{
    (void)unlink(path);
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;

    if (file == NULL && fd >= 0) {
        (void)close(fd);
    }
    return file;
}

#endif
