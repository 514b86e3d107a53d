/* Loads the data as it was at one point, from a backup, an archive, or the data directory of a stopped node. */
#ifndef LOCKSTEP_FILES_POINT_H
#define LOCKSTEP_FILES_POINT_H

#include <stdio.h>

#include "cmd/files/dataset.h"

#define POINT_ERROR_MAX 1200

/* The end of loaded data: its last log entry, and the digest of the store after that entry. */
struct point_end {
    uint64_t index, term, digest;
};

/* Says in which cases a data directory with a damaged log yields the data before the damage. */
enum point_salvage {
    POINT_SALVAGE_NEVER,
    POINT_SALVAGE_KNOWN, /* only if the node has noticed the damage, and so has reported a shorter log */
    POINT_SALVAGE_ALWAYS
};

struct point {
    enum point_salvage salvage;
    bool by_revision, by_time; /* at most one is set; without either, the newest data is loaded */
    uint64_t revision;
    uint64_t time_ms;            /* entries of a later cluster time are left out */
    const struct point_end *end; /* an archive is read up to this entry at most; NULL: no such bound */
    bool locked;                 /* the source is a data directory, which this process has locked already */
};

/* Fills in `dataset`; call dataset_fini in any case. On failure, `error` says what to do. `progress` may be NULL. */
bool point_load(const char *path, const struct point *point, struct dataset *dataset, char error[POINT_ERROR_MAX],
                void (*progress)(uint64_t done, uint64_t of));
/* Prints a line that names the lost entries, if the dataset comes from a damaged log. */
void point_print_loss(FILE *out, const struct dataset *dataset);
void point_format_time(char text[40], uint64_t ms);

#endif
