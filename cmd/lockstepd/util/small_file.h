/* Small text files. A write replaces the whole file: after a crash it holds either the old text or the new one. Writes
 * and removals in a data directory include the file's mirror, if it has one (mirror.h). Blocking. A function that
 * returns false or NULL sets errno. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_SMALL_FILE_H
#define LOCKSTEP_LOCKSTEPD_UTIL_SMALL_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Reads `dir`/`name` into `text`, truncated to `size` - 1 bytes and followed by a NUL. */
bool small_file_read(const char *dir, const char *name, char *text, size_t size);
/* Gives (fclose) a stream that reads the text. */
FILE *small_file_open(const char *dir, const char *name);
/* Removes the file, and succeeds also if there is none. The removal is not durable yet. */
bool small_file_remove(const char *dir, const char *name);
/* True if the file exists. For marker files, whose text may be unreadable. */
bool small_file_exists(const char *dir, const char *name);
/* Replaces the file durably; after a failure the old text is still there. Creates `dir` and its parents if they are
 * missing. A new file is for this user only, and an existing one keeps its permissions. */
bool small_file_write(const char *dir, const char *name, const char *text);
/* Like small_file_write outside the data directory: `dir` must exist, and there is no mirror, whatever the name. */
bool small_file_replace(const char *dir, const char *name, const char *text);
/* Overwrites a file in place, for a directory in which this user can't create another one. If the process is killed
 * meanwhile, the file has either text, maybe followed by empty lines. If the power fails, it may have parts of both, so
 * a durable copy should exist elsewhere. */
bool small_file_overwrite(const char *dir, const char *name, const char *text);

/* True if `text` begins with `format`, such as "lockstep-groups ", and a version above `version_max`. */
static inline bool small_file_is_newer(const char *text, const char *format, unsigned version_max)
{
    const size_t len = strlen(format);

    return strncmp(text, format, len) == 0 && strtol(text + len, NULL, 10) > (long)version_max;
}

#endif
