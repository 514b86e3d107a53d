/* The steps of replacing a file atomically: the new bytes are written to `NAME.new`, which is then renamed to `NAME`.
 * Blocking; any thread. When a function returns false, errno says why. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_STAGED_FILE_H
#define LOCKSTEP_LOCKSTEPD_UTIL_STAGED_FILE_H

#include <stdbool.h>
#include <stddef.h>

#define STAGED_FILE_PATH_BYTES 4300u

/* Writes and syncs `dir`/`name`.new. It gets the permissions of `name`; without such a file it is for this user only.
 */
bool staged_file_write(const char *dir, const char *name, const char *bytes, size_t len);
/* The rename is durable after staged_file_sync_dir. */
bool staged_file_rename(const char *dir, const char *name);
bool staged_file_sync_dir(const char *dir);
/* All three steps. */
bool staged_file_replace(const char *dir, const char *name, const char *bytes, size_t len);

#endif
