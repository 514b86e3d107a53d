#include "cmd/lockstepd/util/small_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/staged_file.h"
#include "cmd/lockstepd/util/mirror.h"
#include "consensus/env/data_dir.h"

#define PATH_MAX_BYTES 4200u

FILE *small_file_open(const char *dir, const char *name)
{
    char path[PATH_MAX_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return fopen(path, "re");
}

bool small_file_remove(const char *dir, const char *name)
{
    const struct mirrored_file *file = mirror_find(name);
    char path[PATH_MAX_BYTES];

    if (file != NULL) {
        return mirror_remove(dir, file);
    }
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return unlink(path) == 0 || errno == ENOENT;
}

bool small_file_read(const char *dir, const char *name, char *text, size_t size)
{
    FILE *file = small_file_open(dir, name);

    if (file == NULL) {
        return false;
    }
    const size_t n = fread(text, 1, size - 1, file);
    text[n] = '\0';
    const bool ok = ferror(file) == 0;
    (void)fclose(file);
    return ok;
}

bool small_file_exists(const char *dir, const char *name)
{
    char path[PATH_MAX_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return access(path, F_OK) == 0;
}

bool small_file_write(const char *dir, const char *name, const char *text)
{
    const struct mirrored_file *file = mirror_find(name);

    errno = data_dir_make(dir);
    if (errno != 0) {
        return false;
    }
    return file != NULL ? mirror_write(dir, file, text) : small_file_replace(dir, name, text);
}

bool small_file_replace(const char *dir, const char *name, const char *text)
{
    return staged_file_replace(dir, name, text, strlen(text));
}

/* Writes the text in one call. If the old text is longer, empty lines overwrite its rest until the file is
 * truncated. */
static bool overwrite(int fd, const char *text)
{
    const size_t len = strlen(text);
    struct stat old;

    if (fstat(fd, &old) != 0) {
        return false;
    }
    const size_t old_len = (size_t)old.st_size, all = len > old_len ? len : old_len;
    if (len > old_len && fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)len) != 0 && errno == ENOSPC) {
        return false; /* the old text is still whole */
    }
    char *bytes = malloc(all + 1);
    if (bytes == NULL) {
        return false;
    }
    memset(bytes, '\n', all);
    memcpy(bytes, text, len);
    const ssize_t n = pwrite(fd, bytes, all, 0);
    free(bytes);
    if (n >= 0 && (size_t)n < all) {
        errno = ENOSPC;
    }
    return n == (ssize_t)all && fsync(fd) == 0 && ftruncate(fd, (off_t)len) == 0 && fsync(fd) == 0;
}

bool small_file_overwrite(const char *dir, const char *name, const char *text)
{
    char path[PATH_MAX_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    const int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const bool ok = overwrite(fd, text);
    const int why = errno;
    (void)close(fd);
    errno = why;
    return ok;
}
