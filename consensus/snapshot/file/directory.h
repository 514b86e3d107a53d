/* The list of snapshots, shared by directory.c, directory_open.c and directory_prune.c. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_DIRECTORY_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_DIRECTORY_H

#include "consensus/snapshot/file/internal.h"

struct snapshot_entry {
    struct snapshot_info info;
    bool removing;
    bool is_replaced; /* the file is damaged, and a newer one is good */
    bool is_discarded;
};

struct snapshot_dir {
    struct env *env;
    struct snapshot_entry *entries; /* newest first */
    size_t n;
    size_t cap;
    struct snapshot_use *uses;
    unsigned keep; /* number of good snapshots that pruning keeps */
    bool closing;
    bool removing;
    char remove_name[SNAPSHOT_NAME_BYTES];
    uint64_t remove_index;
    uint64_t remove_term;
    struct env_disk_req remove_req;
    /* Snapshots older than this are being set aside. The index is 0 if none are. */
    uint64_t aside_index;
    uint64_t aside_term;
    unsigned aside_n; /* number of snapshots set aside so far */
    /* The partial file of an earlier run. Its index is 0 if there is none. */
    struct snapshot_info part;
    bool part_removing;
    char part_name[SNAPSHOT_NAME_BYTES];
    struct env_disk_req part_req;
};

/* directory.c */
bool snapshot_is_newer(const struct snapshot_info *info, uint64_t index, uint64_t term);
/* Returns the snapshot of (index, term), or NULL if it is not listed. */
struct snapshot_entry *snapshot_entry_find(const struct snapshot_dir *dir, uint64_t index, uint64_t term);
/* Add a snapshot to the list. Returns false if out of memory. */
bool snapshot_entry_insert(struct snapshot_dir *dir, const struct snapshot_info *info);
void snapshot_entry_remove(struct snapshot_dir *dir, struct snapshot_entry *entry);
/* True if the snapshot is in use. With `writes`, only writers count. */
bool snapshot_is_used(const struct snapshot_dir *dir, uint64_t index, uint64_t term, bool writes);

#endif
