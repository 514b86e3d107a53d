/* Files with keys and values are for their owner alone, whatever the umask is. Any thread. */
#ifndef LOCKSTEP_FILES_PRIVATE_FILE_H
#define LOCKSTEP_FILES_PRIVATE_FILE_H

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* Creates a file for writing, like fopen. Replaces an existing file, since others may be able to read that one. */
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
