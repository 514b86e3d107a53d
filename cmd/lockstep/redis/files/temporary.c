#include "cmd/lockstep/redis/files/temporary.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *directory(void)
{
    const char *named = getenv("TMPDIR");
    return named != NULL && named[0] != '\0' ? named : "/var/tmp";
}

int temporary_open(void)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/lockstep-XXXXXX", directory());
    const int fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0) {
        (void)unlink(path);
    }
    return fd;
}

bool temporary_failed(char *error, size_t capacity)
{
    snprintf(error, capacity, "can't write a temporary file in %.200s: %s. TMPDIR names another directory", directory(),
             strerror(errno));
    return false;
}
