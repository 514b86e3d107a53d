/* The snapshots that this node has, as the replica sees them: the directory, the newest one, and the configuration that
 * the next one has to carry. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_SNAPSHOTS_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_SNAPSHOTS_H

#include "consensus/replica.h"
#include "consensus/members/configuration.h"
#include "consensus/snapshot/file/snapshot.h"

struct replica_snapshots {
    /* public: changed by snapshots.c alone */
    struct snapshot_dir *dir;                 /* NULL if the state machine has no snapshots */
    struct replica_snapshot_info newest;      /* the newest snapshot that libraft knows of; index 0 if none */
    struct configuration_entry configuration; /* an owned copy of the newest applied configuration */
};

enum replica_status replica_snapshots_open(struct replica *r);
/* True if a snapshot could not be read, for example after a disk error. That says nothing about its contents. */
bool replica_snapshots_are_unreadable(const struct replica *r);
/* True if there is a snapshot whose format this version does not know. */
bool replica_snapshots_are_newer(const struct replica *r);
/* True if the newest snapshot's file is good, or there is no snapshot. */
bool replica_snapshots_are_good(const struct replica *r);
/* True if the newest snapshot is good, and nothing was applied since. */
bool replica_snapshots_are_current(const struct replica *r);
void replica_snapshots_close(struct replica *r);

/* Keep a copy of a configuration entry that was applied. Returns false if out of memory. */
bool replica_snapshots_configured(struct replica *r, const struct configuration_entry *configuration);
/* Record a new newest snapshot. */
void replica_snapshots_taken(struct replica *r, const struct replica_snapshot_info *newest);
/* Record a new newest snapshot, from which the dataset has been loaded. Returns false if out of memory. */
bool replica_snapshots_loaded(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes);

/* Copy a configuration entry, whose data is freed by configuration_entry_fini. Returns false if out of memory. */
bool configuration_entry_copy(struct configuration_entry *to, const struct configuration_entry *from);
void configuration_entry_fini(struct configuration_entry *configuration);

#endif
