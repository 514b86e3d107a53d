/* A backup of all groups or shards of a cluster: a directory, or a prefix in object storage, with a backup of each and
 * a list of them. The list is written last, so a set without one is incomplete. Format: docs/internals/FORMATS.md,
 * section Backups and archives. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_SOURCES_BACKUP_SET_H
#define LOCKSTEP_LOCKSTEP_FILES_SOURCES_BACKUP_SET_H

#include <jansson.h>
#include <limits.h>

#include "cmd/topology/report/node_groups.h"
#include "cmd/lockstep/s3/client.h"
#include "consensus/snapshot/file/snapshot.h"
#include "store/prepared.h"

#define BACKUP_SET_LIST "backup-groups"
#define BACKUP_SET_PARTIAL "backup-partial.json"

/* What the list says of the file of a shard. */
struct backup_shard {
    uint64_t index, term;
    struct slot_set slots;        /* the slots whose keys are taken from this file; each slot is in one file */
    struct store_sources commits; /* the sources of the shard's prepared batches that were committed */
};

struct backup_set {
    const char *name;                                   /* the name of the directory or prefix; borrowed */
    char groups[STORE_SHARDS_MAX][NODE_GROUP_NAME_MAX]; /* the first group or shard first */
    unsigned n; /* number of members; at most NODE_GROUPS_MAX if they are groups */
    bool is_sharded;
    bool has_sets; /* its members are groups, and each is a set of all shards */
    bool is_newer; /* after backup_set_read has failed: a newer version wrote the list */
    struct backup_shard shards[STORE_SHARDS_MAX];
};

/* Writes the path of the backup of member `i`. */
void backup_set_member(const struct backup_set *set, unsigned i, char path[PATH_MAX]);
/* True if the snapshot is the one that the list names as member `i`. Otherwise `error` says why not. */
bool backup_set_names(const struct backup_set *set, unsigned i, const struct snapshot_meta *meta,
                      char error[S3_ERROR_MAX]);
/* True if each slot belongs to exactly one shard of the set. */
bool backup_set_covers_slots(const struct backup_set *set);
/* True if the name looks like a set: the directory of one, or a prefix in object storage that ends with a slash. */
bool backup_set_is_named(const char *name);
/* True if this is the directory of a set, complete or not. Always false in object storage. */
bool backup_set_is_local(const char *name);
/* Reads the list of the set `name`. On failure, `error` says why. */
bool backup_set_read(struct backup_set *set, const char *name, char error[S3_ERROR_MAX]);
struct backup_set_visitor {
    void (*file)(void *ctx, const struct backup_set *set, unsigned i, const char *path);
    /* Called for a set whose list can't be read */
    void (*fault)(void *ctx, const struct backup_set *set, const char *error);
    void *ctx;
};
/* Reads the set `name`, and calls `file` for each of its files, with the list that has the file as member `i`. A
 * partial backup counts as a fault, and its files are visited with an empty list. */
void backup_set_visit(const char *name, const struct backup_set_visitor *visitor);
/* Begins a set: makes its directory, unless an interrupted backup has. Fails if the set is complete already, or can't
 * be made. In object storage, it also fails if an interrupted backup has begun the set. */
bool backup_set_begin(const struct backup_set *set, char error[S3_ERROR_MAX]);
/* Marks a complete set in a directory as interrupted. Does nothing in object storage. */
void backup_set_reopen(const char *name);
/* Writes the list, durably. */
bool backup_set_end(const struct backup_set *set, char error[S3_ERROR_MAX]);
/* Ends a partial backup. Instead of the list, writes which files were saved, relative to the set, and what is missing.
 * Borrows both arrays of strings. */
bool backup_set_end_partial(const struct backup_set *set, json_t *saved, json_t *missing, char error[S3_ERROR_MAX]);

#endif
