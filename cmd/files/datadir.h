/* Opens the files of one group of a stopped node, without changing them: identity and votes, snapshots and the log.
 * They are recovered as the node itself would do it. Owns what it opens. */
#ifndef LOCKSTEP_FILES_DATADIR_H
#define LOCKSTEP_FILES_DATADIR_H

#include "cmd/files/file_env.h"
#include "consensus/wal/slots.h"
#include "consensus/snapshot/file/snapshot.h"
#include "consensus/wal/wal.h"

#define DATADIR_ERROR_MAX 1024
#define DATADIR_NOTES_MAX 1024
#define DATADIR_PATH_MAX 4200

/* Finds the folder with the files of a group. `path` may be
 *
 * - a node's data directory: returns the folder of its group number `group`, or of its only group if `group` is 0; - a
 * group's folder, a data directory of an older version, or anything else: returns `path`.
 *
 * On failure, `error` says what to do. */
bool datadir_folder(const char *path, uint32_t group, char folder[DATADIR_PATH_MAX], char error[DATADIR_ERROR_MAX]);

struct datadir {
    /* public */
    struct env *env;
    bool in_use; /* datadir_open failed because a node runs on it */
    enum slots_status slots_status;
    struct slots_state state; /* all zero unless slots_status is SLOTS_OK */
    char slots_error[DATADIR_ERROR_MAX];
    struct snapshot_dir *snapshots;
    unsigned wal_files;            /* segments in the directory */
    bool has_peers;                /* the node has met other nodes */
    struct wal *wal;               /* the log, set by datadir_open_wal */
    char notes[DATADIR_NOTES_MAX]; /* log messages of the recovery code, one per line */
};

/* Opens the folder of a group, and locks the data directory against nodes until datadir_close. On failure, `error` says
 * why, and nothing is open. Damaged slots are no failure: slots_status reports them. */
bool datadir_open(struct datadir *d, const char *folder, char error[DATADIR_ERROR_MAX]);
/* Like datadir_open, for a process that has locked the data directory already. */
bool datadir_open_locked(struct datadir *d, const char *folder, char error[DATADIR_ERROR_MAX]);
/* Calls wal_evidence_collect for the group, and sets `*suffices` by wal_evidence_suffices. */
enum wal_status datadir_collect_evidence(struct datadir *d, struct wal_config *config, bool *suffices);
/* Recovers the log after the snapshot that ends with (index, term), which are 0 without a snapshot. Returns WAL_CORRUPT
 * if the log is damaged, or its repair is not finished; salvage.h then reads what is left. */
enum wal_status datadir_open_wal(struct datadir *d, uint64_t index, uint64_t term, char error[DATADIR_ERROR_MAX]);
void datadir_close(struct datadir *d);

/* True if the node has stored a vote floor, which means that its log may lack entries that it has acknowledged. */
static inline bool datadir_is_repairing(const struct datadir *d)
{
    return (d->state.floor.term != 0 && d->state.floor.term != SLOTS_CONFLICT_TERM) || d->state.sets_aside;
}

#endif
