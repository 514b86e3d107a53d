/* The files of one kind in a folder, ordered by the number in their names. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_LISTING_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_LISTING_H

#include "cmd/lockstep/storage/storage.h"

struct listed {
    uint64_t key; /* an index or a time */
    uint64_t stamp;
    uint64_t term; /* of a base backup */
};

/* Starts as zeros; free `at` at the end. */
struct listing {
    struct listed *at;
    size_t n, capacity;
    bool is_incomplete; /* out of memory */
};

void listing_add(struct listing *listing, struct listed file);
/* Call it after the last listing_add. False: some could not be added. */
bool listing_sort(struct listing *listing);
/* How many keys are at most `limit`. */
size_t listing_up_to(const struct listing *listing, uint64_t limit);
/* The highest key; 0: there is none. */
uint64_t listing_last(const struct listing *listing);

/* For the folders whose files are named by a time in ms since 1970. Returns `file`. */
const char *listing_timed_file(char file[STORAGE_FILE_MAX], const char *folder, uint64_t time_ms);
bool listing_of_times(struct listing *listing, struct storage *storage, const char *folder);

#endif
