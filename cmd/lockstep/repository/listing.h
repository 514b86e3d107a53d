/* The files of one kind in a folder, ordered by the number in their names. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_LISTING_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_LISTING_H

#include "cmd/lockstep/storage/storage.h"

struct listed {
    uint64_t key; /* an index or a time */
    uint64_t stamp;
    uint64_t term; /* the term of a base backup */
};

/* Zero-initialize this struct, and free `at` at the end. */
struct listing {
    struct listed *at;
    size_t n, capacity;
    bool is_incomplete; /* memory ran out, so files are missing */
};

void listing_add(struct listing *listing, struct listed file);
/* Sorts the files, after the last listing_add. Returns false if some could not be added. */
bool listing_sort(struct listing *listing);
/* Returns how many keys are at most `limit`. */
size_t listing_up_to(const struct listing *listing, uint64_t limit);
/* Returns the highest key, or 0 if there is none. */
uint64_t listing_last(const struct listing *listing);

/* Formats the name of a file in a folder whose files are named by a time in ms since 1970. Returns `file`. */
const char *listing_timed_file(char file[STORAGE_FILE_MAX], const char *folder, uint64_t time_ms);
bool listing_of_times(struct listing *listing, struct storage *storage, const char *folder);

#endif
