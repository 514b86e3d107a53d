/* Versions before 0.6.0 change small files without their mirrors. To notice that such a version has run, a node adds a
 * tag to the file `lock`: an empty line after the process id. Every version truncates that file before it changes any
 * other, so the mirrors are up to date if the tag is still there at the next start. Blocking; any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_LOCK_TAG_H
#define LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_LOCK_TAG_H

#include <stdbool.h>

#define LOCK_TAG_FILE "lock"

/* True if the file has any process id, and the tag. */
bool lock_tag_is_set(const char *dir);
/* True if the file is missing or unreadable (EIO), or holds anything but this process's id and the tag. */
bool lock_tag_is_damaged(const char *dir);
/* Writes this process's id and the tag durably, or returns false and sets errno. The caller has locked `dir`. */
bool lock_tag_set(const char *dir);

#endif
