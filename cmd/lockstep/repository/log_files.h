/* What a repository has of one Raft log, which is that of one group in one shard: base backups, and sealed files of
 * entries. The entries form runs without gaps, and a run can be restored from its first base backup on. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_FILES_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_FILES_H

#include "cmd/files/content.h"
#include "cmd/files/shard_text.h"
#include "cmd/lockstep/cluster/view/node_groups.h"
#include "cmd/lockstep/repository/repository.h"

#define LOG_TITLE_MAX 80u

struct log_name {
    char uuid[NODE_GROUP_UUID_BYTES];
    char shard[SHARD_NAME_MAX + 1];
    unsigned number;                 /* of the shard */
    char group[NODE_GROUP_NAME_MAX]; /* "": the cluster has no regions */
    uint64_t history;                /* its id; 0: unknown */
};
/* Gives an object (json_decref). */
json_t *log_name_pack(const struct log_name *name);
/* False: the object is no name. */
bool log_name_unpack(const json_t *object, struct log_name *name);
/* Is it a log of this group? The first group has had no name before its region got one. */
bool log_name_is_of(const struct log_name *name, const char *group, bool is_first);
void log_name_uuid(const struct log_name *name, uint8_t uuid[16]);
/* For messages: "shard blue, group eu". Returns `title`. */
const char *log_name_title(const struct log_name *name, char title[LOG_TITLE_MAX]);

enum log_file { LOG_FILE_BASE, LOG_FILE_ENTRIES, LOG_FILE_RUN, LOG_FILE_NAME };

struct log_files {
    struct storage *repository;
    char uuid[NODE_GROUP_UUID_BYTES];
    struct numbers bases, terms; /* last entry of each base backup; terms rise with indexes */
    struct numbers entries;      /* first entry of each file */
    struct numbers runs;         /* first entry of each run */
    bool is_named;
};

/* Gives an array with the uuids of all logs (json_decref). */
json_t *log_files_uuids(struct storage *repository);
/* Lists the files. Borrows the repository. Call log_files_fini in any case. */
bool log_files_init(struct log_files *files, struct storage *repository, const char *uuid);
void log_files_fini(struct log_files *files);
/* The name in the repository of file `i` of that kind. Returns `file`. */
const char *log_files_file(const struct log_files *files, enum log_file kind, size_t i, char file[STORAGE_FILE_MAX]);

/* `since_ms`: when the repository got the log. */
bool log_files_read_name(const struct log_files *files, struct log_name *name, uint64_t *since_ms);
/* Replaces the name, as when the log has got a history id. */
bool log_files_write_name(struct log_files *files, const struct log_name *name, uint64_t since_ms);
/* Notes that a run begins with entry `first`, above all that is archived. */
bool log_files_begin_run(struct log_files *files, const struct log_name *name, uint64_t first);
/* Moves a base backup or a file of entries there from the scratch directory. */
bool log_files_put(const struct log_files *files, const char *name);

/* Reads base backup `i`. Call content_fini in any case. */
bool log_files_read_base(const struct log_files *files, size_t i, enum content_depth depth, struct content *content);
/* Applies entries up to index `last`, or to the next gap. If the content has no store, only checks them, and notes
 * index, term and log_entry_digest of the last one. After a failure, content->status is SNAPSHOT_DAMAGED unless a
 * download has failed. */
bool log_files_replay(const struct log_files *files, struct content *content, uint64_t last);
/* Loads the data after entry `last`; UINT64_MAX: the newest. Falls back to an older base backup if one is damaged. Call
 * content_fini in any case. */
bool log_files_load(const struct log_files *files, uint64_t last, struct content *content);
/* `replayed` has reached the index of the base backup `base`: do they hold the same data? */
bool log_files_compare(const struct log_files *files, const struct content *replayed, const struct content *base);

#endif
