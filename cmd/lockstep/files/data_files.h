/* Finds the files that encryption covers in a location: a backup, a repository, an archive of a log or a ledger, or any
 * directory or prefix that has such things. Leaves out control files, unfinished files, plain files in data
 * directories, and what Lockstep has not written. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_DATA_FILES_H
#define LOCKSTEP_LOCKSTEP_FILES_DATA_FILES_H

#include "cmd/lockstep/storage/storage.h"

/* Is called after storage_check_key, with its result; also, with false, for a folder that can't be listed. False ends
 * the search. */
typedef bool data_files_each(void *ctx, struct storage *storage, const char *file, bool is_readable);

/* Files are named in full. False: `each` has ended the search. */
bool data_files_visit(const char *place, data_files_each *each, void *ctx);

#endif
