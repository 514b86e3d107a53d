/* The files in a data directory by which `lockstep restore`, `recover` and `shard recover` pass state to the server:
 * docs/internals/FORMATS.md, section Restored directory. Blocking; any thread. */
#ifndef LOCKSTEP_FILES_RESTORED_DIR_H
#define LOCKSTEP_FILES_RESTORED_DIR_H

#include <inttypes.h>
#include <stdbool.h>

#define RESTORED_FIRST_GROUP "group-1"

/* The marker of a command that has not finished. It has the first name while the files of the old node are moved, and
 * the second one while the new files are written. */
#define RESTORED_MARKER_MOVING "setting-aside"
#define RESTORED_MARKER_NAME "unfinished"
#define RESTORED_MARKER_WRITING RESTORED_FIRST_GROUP "/" RESTORED_MARKER_NAME
#define RESTORED_UNFINISHED "`lockstep restore`, `recover` or `shard recover` did not finish here: run it again"

/* The file with the members that the directory began with. */
#define RESTORED_FILE "restored"
#define RESTORED_FILE_HEAD "lockstep-restored 1\n"
#define RESTORED_FILE_BYTES 8192u
#define RESTORED_MEMBER_FORMAT "member %" PRIu64 " %.128s %u\n" /* id, host, port for clients */

/* True if the data directory, or the folder of its first group, has a marker. */
bool restored_dir_is_unfinished(const char *dir);

#endif
