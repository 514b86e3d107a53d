/* Finds the files that encryption covers in a location: a backup, a repository, an archive of a log or a ledger, or any
 * directory or prefix that has such things. Leaves out control files, unfinished files, plain files in data
 * directories, and what Lockstep has not written. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_ENCRYPTION_DATA_FILES_H
#define LOCKSTEP_LOCKSTEP_FILES_ENCRYPTION_DATA_FILES_H

#include "cmd/lockstep/storage/storage.h"

/* Gets each file, with the result of storage_check_key. For a folder that can't be listed, `is_readable` is false.
 * Returns false to end the search. */
typedef bool data_files_each(void *ctx, struct storage *storage, const char *file, bool is_readable);

/* Calls `each` with the full name of each file. Returns false if `each` has ended the search. */
bool data_files_visit(const char *place, data_files_each *each, void *ctx);

#endif
