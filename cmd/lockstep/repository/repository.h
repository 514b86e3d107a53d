/* The files of `lockstep autobackup`, under a directory or a prefix in object storage (docs/internals/BACKUPS.md). A
 * file appears whole and durably, or not at all. Names are relative. Knows nothing of what the files mean.
 *
 * A function that returns false or NULL has set `error`. That holds for all headers of this folder. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_REPOSITORY_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_REPOSITORY_H

#include "cmd/lockstep/storage/storage.h"

#define REPOSITORY_LOGS "logs"
#define REPOSITORY_POINTS "points"
#define REPOSITORY_BACKUPS "backups"
#define REPOSITORY_STATUS "status.json"

/* Ascending. Starts as zeros; free `at` at the end. */
struct numbers {
    uint64_t *at;
    size_t n, capacity;
    bool is_incomplete; /* out of memory */
};
void numbers_add(struct numbers *numbers, uint64_t number);
/* Call it after the last numbers_add. False: some could not be added. */
bool numbers_sort(struct numbers *numbers);
/* How many are at most `limit`. */
size_t numbers_up_to(const struct numbers *numbers, uint64_t limit);

/* Is there a repository? In object storage, only a name that ends with a slash is looked up. */
bool repository_is_named(const char *name);
/* The same, and checks that it is a repository that this version can read. */
bool repository_open(struct storage *repository, const char *name);
/* After storage_init: makes it a repository unless it is one. Refuses if other files have the names of ours. */
bool repository_create(struct storage *repository);

/* For the folders whose files are named by a time in ms since 1970. Returns `file`. */
const char *repository_timed_file(char file[STORAGE_FILE_MAX], const char *folder, uint64_t time_ms);
bool repository_list_times(struct storage *repository, const char *folder, struct numbers *times);

#endif
