/* A group's dataset outside a running node. Loads a snapshot file or a backup into a store, and writes a store to a
 * snapshot file. Owns the store, and the fields of the file's header. Blocks the caller. Values that don't fit into
 * memory go to a scratch file (spill.h). */
#ifndef LOCKSTEP_FILES_DATASET_H
#define LOCKSTEP_FILES_DATASET_H

#include "cmd/files/file_env.h"
#include "consensus/members/history_id.h"
#include "consensus/snapshot/file/snapshot.h"
#include "consensus/wal/wal.h"
#include "store/store.h"

#define DATASET_ERROR_MAX 600

struct dataset {
    /* public */
    struct store *store;       /* NULL if only headers were asked for */
    struct snapshot_meta meta; /* the header; its `configuration` points to memory that this struct owns */
    struct snapshot_end end;
    char error[DATASET_ERROR_MAX];
    enum snapshot_status status;
    uint64_t node;      /* the node whose data directory is the source; 0: the source is something else */
    uint64_t lost_last; /* as in struct salvage; nonzero if the source's log is damaged after meta.index */
    /* private */
    void *configuration;
};

enum dataset_depth {
    DATASET_HEADERS, /* read only the header and the trailer */
    DATASET_BLOCKS,  /* also verify every checksum */
    DATASET_LOADED   /* also load the data, and compare its digest */
};

/* Makes an empty store for the cluster with this uuid. Returns NULL if memory runs out. */
struct store *dataset_store_new(const uint8_t cluster[16]);
/* Reads the file `name` of the env. On failure, dataset->error names the file, and says what is wrong and what to do.
 * If the file is intact and still can't be loaded, dataset->status is SNAPSHOT_OK. Call dataset_fini in any case.
 * `progress` (may be NULL) is called with the bytes done and their total. */
bool dataset_read(struct dataset *dataset, struct env *env, const char *name, enum dataset_depth depth,
                  void (*progress)(uint64_t bytes, uint64_t of_bytes));
/* Copies the fields of a snapshot header into a dataset that has none. Returns false if memory runs out. */
bool dataset_set_header(struct dataset *dataset, const struct snapshot_meta *meta);
/* Returns the history id of the group that the dataset comes from, as of its last entry. */
struct history_id dataset_history(const struct dataset *dataset);
/* Initializes an empty dataset, before log entry 1. Returns false if memory runs out. */
bool dataset_empty(struct dataset *dataset);
/* Checks and applies the log entry after dataset->meta.index, and advances that index. On failure, nothing was applied,
 * and dataset->error says why. */
bool dataset_apply(struct dataset *dataset, const struct wal_entry *entry);
/* Like dataset_apply, but applies no change above `revision`. Also fails if `revision` lies inside one command or
 * transaction. */
bool dataset_apply_until(struct dataset *dataset, const struct wal_entry *entry, uint64_t revision);
/* Executes a command directly, outside any log, at the store's time. On failure, dataset->error has the error. */
bool dataset_command(struct dataset *dataset, const struct iovec *argv, unsigned argc);
/* Makes a second store with the same data, and the same header but for the configuration. Returns false if memory runs
 * out. Call dataset_fini in any case. */
bool dataset_copy(struct dataset *copy, const struct dataset *of);
/* Writes the data to stable storage as `snapshot-<index>-<term>`. `meta` gives everything except revision and time,
 * which come from the store. On failure, dataset->error says why. */
bool dataset_write(struct dataset *dataset, struct env *env, const struct snapshot_meta *meta);
void dataset_fini(struct dataset *dataset);

#endif
