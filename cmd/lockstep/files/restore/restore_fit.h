/* Checks whether restored data fits its limits: `maxmemory` and `database-limits`, which are part of the backup and
 * hold for each group of each shard, and the memory of this host. It only warns: the operator can raise them all. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_FIT_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_FIT_H

#include <jansson.h>

#include "cmd/files/shard_text.h"
#include "consensus/members/region.h"
#include "store/store.h"

/* Zero-initialize this struct. */
struct restore_fit {
    /* private */
    struct fit_peak {
        uint64_t bytes;
        char where[SHARD_NAME_MAX + REGION_NAME_MAX + 32];
    } group, databases[STORE_DATABASES]; /* the largest that were added */
    uint64_t all_bytes;
};

/* Adds the data of one group of a shard. `group` is "" without regions. */
void restore_fit_add(struct restore_fit *fit, const struct store *store, const char *shard, const char *group);
/* Gives an array (json_decref) with a message for each exceeded limit. `first` is the first group's store, with the
 * options. With `is_for_this_host`, all that was added is also compared with this host's memory. */
json_t *restore_fit_warnings(const struct restore_fit *fit, const struct store *first, bool is_for_this_host);
/* Prints such an array to standard error. */
void restore_fit_print(const json_t *warnings);

#endif
