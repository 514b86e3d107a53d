/* Finds out what a repository can restore. Lists all its files, opens one of each span of an earlier catalog, and
 * reads those that this does not account for. A writer may run meanwhile. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_AUDIT_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_AUDIT_H

#include "cmd/lockstep/repository/catalog.h"

struct audit {
    /* Set by the caller; the rest starts as zeros */
    struct storage *repository;
    const struct catalog *known; /* borrowed */
    bool is_bounded;             /* ignores the files before and after the known ones, which a writer is working on */
    bool reads_all;              /* also finds damage that has left a file's fingerprint unchanged */
    bool reads_damaged;          /* re-reads damaged files: a failing disk may have made a good file look damaged */
    bool repairs;                /* writes lost names and runs of logs again, and deletes duplicates of entries */
    uint64_t until_ms;           /* fails if there are files left to read at this time (now_ms); 0: never */
    char *denied;                /* as in log_files.h */
    /* Results */
    struct catalog found;
    struct listing points;
    struct log_files *files; /* the files of each log of `found` */
    size_t n_files;
    uint64_t cost;                      /* requests that the next audit will have to repeat */
    char loss[STORAGE_ERROR_MAX];       /* names a file that was good, and is missing or damaged; "": none is */
    char unreadable[STORAGE_ERROR_MAX]; /* names a file that counts as missing because it can't be read */
};

/* Fills in only the logs of `found` and their names. */
bool audit_names(struct audit *audit);
/* Runs the audit. If the storage fails, returns false, and the results mean nothing. Call audit_fini in any case. */
bool audit_run(struct audit *audit);
void audit_fini(struct audit *audit);

/* Gives the repository's status (json_decref), and takes its catalog out of it. A status of release 0.4.0 has none. */
json_t *audit_read_status(struct storage *repository, struct catalog *catalog);
/* Takes a status, adds the settings and the catalog, and replaces the repository's status with it. */
bool audit_write_status(struct storage *repository, json_t *status, const struct repository_settings *settings,
                        const struct catalog *catalog);
/* Returns the time of the newest point in the last status, even a lost one, or 0 if there is no point or status. */
uint64_t audit_newest_known(struct storage *repository);

#endif
