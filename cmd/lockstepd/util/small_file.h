/* Small text files. A write replaces the whole file: after a crash it holds either the old text or the new one.
 * Writes and removals in a data directory include the file's mirror, if it has one (mirror.h). Blocking. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_SMALL_FILE_H
#define LOCKSTEP_LOCKSTEPD_UTIL_SMALL_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The text of `dir`/`name` with a NUL behind it, cut off after `size` - 1 bytes. False: errno says why. */
bool small_file_read(const char *dir, const char *name, char *text, size_t size);
/* Gives (fclose) a stream that reads the text. NULL: errno says why. */
FILE *small_file_open(const char *dir, const char *name);
/* True also if there is no such file. The removal is not durable yet. False: errno says why. */
bool small_file_remove(const char *dir, const char *name);
/* True if the file exists. For marker files, whose text may be unreadable. False: errno says why. */
bool small_file_exists(const char *dir, const char *name);
/* The text is durable when this returns true. Creates `dir` and the directories above it if they are missing. A new
 * file is for this user only; otherwise it keeps its permissions. False: errno says why, and the old text is still
 * there. */
bool small_file_write(const char *dir, const char *name, const char *text);
/* Like small_file_write outside the data directory: `dir` must exist, and there is no mirror, whatever the name. */
bool small_file_replace(const char *dir, const char *name, const char *text);
/* For a file in a directory in which this user can't create another one: writes into the file itself. If the process is
 * killed meanwhile, the file has either text, maybe with empty lines behind it. If the power fails, it may have parts
 * of both, so a durable copy should exist elsewhere. False: errno says why. */
bool small_file_overwrite(const char *dir, const char *name, const char *text);

/* True if `text` begins with `format`, such as "lockstep-groups ", and a version above `version_max`. */
static inline bool small_file_is_newer(const char *text, const char *format, unsigned version_max)
{
    const size_t len = strlen(format);

    return strncmp(text, format, len) == 0 && strtol(text + len, NULL, 10) > (long)version_max;
}

#endif
