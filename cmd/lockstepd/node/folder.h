/* The folders of a data directory. The node reaches them only through this header, dir_claim.h, util/small_file.h and
 * the envs, so the simulator can keep them in memory. Blocking. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_FOLDER_H
#define LOCKSTEP_LOCKSTEPD_NODE_FOLDER_H

#include <stdbool.h>
#include <stddef.h>

#include "consensus/env/data_dir.h"

/* Creates a folder durably, if it is missing. Returns false and sets errno on failure. */
bool folder_make(const char *path);
/* Removes a folder with its files, if it exists. Returns false and sets errno on failure: ENOTEMPTY if it has a
 * subfolder. */
bool folder_remove(const char *path);
/* The numbers of the groups' folders in the data directory `path`, as data_dir_groups returns them. */
unsigned folder_groups(const char *path, unsigned numbers[DATA_DIR_GROUPS_MAX]);
/* Reads the first `bytes` of a file. What is missing or unreadable becomes zeros. */
void folder_read_record(const char *path, const char *name, void *record, size_t bytes);
/* Write the first `bytes` of a file in place, without a sync. Creates a missing file. Async-signal-safe. */
bool folder_write_record(const char *path, const char *name, const void *record, size_t bytes);
/* Maps a file's first `bytes`, shared, and extends it with zeros. The caller unmaps it. Returns NULL on failure. */
void *folder_map_record(const char *path, const char *name, size_t bytes);

#endif
