/* What a repository has of one Raft log, which is that of one group in one shard: base backups, and sealed files of
 * entries. The entries form runs without gaps, and a run can be restored from its first base backup on. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_FILES_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_FILES_H

#include "cmd/files/dataset.h"
#include "cmd/lockstep/repository/log_name.h"

/* Begins the warning of log_files_load about a base backup that it can't use. */
#define LOG_FILES_FALLBACK "using an older base backup"

enum log_file { LOG_FILE_BASE, LOG_FILE_ENTRIES, LOG_FILE_RUN, LOG_FILE_NAME };

struct log_files {
    struct storage *repository;
    char folder[LOG_FOLDER_MAX];      /* "": the storage is an archive of this log alone */
    char uuid[NODE_GROUP_UUID_BYTES]; /* the group's uuid; "": not known yet */
    struct listing bases;             /* last entry of each base backup */
    struct listing entries;           /* first entry of each file */
    struct listing runs;              /* first entry of each run */
    bool is_named;
    /* The caller may set this after log_files_init. If it is nonzero, the functions below only open the files that they
     * would read, and infer their content from their names. A replay opens about this many, evenly spread. */
    size_t sample;
    /* If this is set, a file that this user may not open counts as good, and its error goes here
     * (STORAGE_ERROR_MAX). */
    char *denied;
};

/* Gives an array with the folders of all logs (json_decref). */
json_t *log_files_folders(struct storage *repository);
/* Lists the files. Borrows the repository. Call log_files_fini in any case. */
bool log_files_init(struct log_files *files, struct storage *repository, const char *folder);
void log_files_fini(struct log_files *files);
/* Writes the name in the repository of file `i` of this kind. Returns `file`. */
const char *log_files_file(const struct log_files *files, enum log_file kind, size_t i, char file[STORAGE_FILE_MAX]);

bool log_files_is_ours(const struct log_files *files, const uint8_t cluster[16]);
/* True if the last failure has shown a file to be missing or damaged. */
bool log_files_is_loss(const struct storage *repository);
/* Turns an error of archive_file.h into the storage's error, STORAGE_NEWER or STORAGE_DAMAGED. Returns false. */
bool log_files_fail_entries(const struct log_files *files, const char *file, const char *error);

/* Notes that a run begins with entry `first`, above all that is archived. */
bool log_files_begin_run(struct log_files *files, uint64_t first);
/* Moves a base backup or a file of entries from the scratch directory into the repository. */
bool log_files_put(const struct log_files *files, const char *name);

/* Reads the header of a base backup or a file of entries. Without a key file, an encrypted file counts as good, so
 * monitoring needs no key. */
bool log_files_open(const struct log_files *files, enum log_file kind, size_t i);
/* If the last failure was a denied access and `denied` is set, copies the error there and returns true. */
bool log_files_excuse(const struct storage *repository, char *denied);
/* Reads base backup `i`. Call dataset_fini in any case. */
bool log_files_read_base(const struct log_files *files, size_t i, enum dataset_depth depth, struct dataset *dataset);
/* Applies entries up to index `last`, or to the next gap. If the dataset has no store, only checks them, and notes
 * index and term of the last one. */
bool log_files_replay(const struct log_files *files, struct dataset *dataset, uint64_t last);
/* Like log_files_replay, for file `i` alone. */
bool log_files_replay_file(const struct log_files *files, size_t i, struct dataset *dataset, uint64_t last);
/* Loads the data after entry `last`, or the newest data for UINT64_MAX. Falls back to an older base backup if one is
 * damaged. Call dataset_fini in any case. */
bool log_files_load(const struct log_files *files, uint64_t last, struct dataset *dataset);
/* True if `replayed`, which has reached the index of the base backup `base`, holds the same data as `base`. */
bool log_files_compare(const struct log_files *files, const struct dataset *replayed, const struct dataset *base);

#endif
