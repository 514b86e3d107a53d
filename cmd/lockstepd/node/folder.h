/* The folders of a data directory. The node reaches them only through this header, dir_claim.h, util/small_file.h and
 * the envs, so the simulator can keep them in memory. Blocking. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_FOLDER_H
#define LOCKSTEP_LOCKSTEPD_NODE_FOLDER_H

#include <stdbool.h>
#include <stddef.h>

#include "consensus/env/data_dir.h"

/* Create a folder durably, if it is missing. False: errno says why. */
bool folder_make(const char *path);
/* Remove a folder with its files. True also if there is none. False: errno says why; ENOTEMPTY if there is a folder in
 * it. */
bool folder_remove(const char *path);
/* The numbers of the groups' folders in the data directory `path`, as data_dir_groups returns them. */
unsigned folder_groups(const char *path, unsigned numbers[DATA_DIR_GROUPS_MAX]);
/* Reads the first `bytes` of a file. What is missing or unreadable becomes zeros. */
void folder_read_record(const char *path, const char *name, void *record, size_t bytes);
/* Write the first `bytes` of a file in place, without a sync. Creates a missing file. Async-signal-safe. */
bool folder_write_record(const char *path, const char *name, const void *record, size_t bytes);
/* Gives (munmap) a shared mapping of the first `bytes` of a file, which is extended with zeros. NULL: that failed. */
void *folder_map_record(const char *path, const char *name, size_t bytes);

#endif
