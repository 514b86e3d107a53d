/* Replaces a file atomically and durably. The new bytes are written to a temporary file next to it, which is synced and
 * renamed; then the directory is synced. The functions block, and any thread may call them. When one returns false,
 * errno says why. */
#ifndef LOCKSTEP_FILES_STAGED_FILE_H
#define LOCKSTEP_FILES_STAGED_FILE_H

#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

#define STAGED_FILE_PATH_BYTES 4300u

struct staged_file {
    FILE *out; /* the caller writes the new bytes here */
    const char *path;
    char temporary[STAGED_FILE_PATH_BYTES + 8];
};

/* Creates the temporary file `path``suffix` with `mode`, less the umask. A leftover of that name is deleted first,
 * since others may be able to read it. Borrows `path` until staged_file_finish. */
bool staged_file_open(struct staged_file *file, const char *path, const char *suffix, mode_t mode);
/* Closes the file. If `is_complete`, the file replaces `path`. Otherwise, and after a failure, the temporary file is
 * deleted, and the result is false. errno then stays as it was, unless it was this function that failed. */
bool staged_file_finish(struct staged_file *file, bool is_complete);

/* Replaces `dir`/`name` with `bytes`. The file keeps its permissions; a new one is for this user only. */
bool staged_file_replace(const char *dir, const char *name, const char *bytes, size_t len);
/* These are the first two steps of staged_file_replace, for a caller that replaces several files in a certain order.
 * The first writes and syncs `name`.new, and the second renames it. The caller ends with durable_sync_dir. */
bool staged_file_write(const char *dir, const char *name, const char *bytes, size_t len);
bool staged_file_rename(const char *dir, const char *name);

#endif
