/* A snapshot of every group of this node, on request: SAVE, BGSAVE and BGREWRITEAOF. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SAVE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SAVE_H

#include "cmd/lockstepd/config/config.h"
#include "consensus/replica.h"

struct sessions;

/* Embedded by its owner. Starts as zeros, which means idle. */
struct save {
    /* public */
    void (*done)(struct save *save); /* optional; may be called from inside save_start, and may free the save */
    /* public, read only */
    unsigned n_pending;         /* the groups whose snapshot is not done; 0 if the save is idle */
    enum replica_status status; /* the status of a group whose snapshot has failed */
    /* private */
    struct sessions *sessions;
    struct save_part {
        struct replica_snapshot_request request; /* must be first */
        struct replica *replica;                 /* NULL unless the snapshot is pending */
    } parts[CONFIG_GROUPS_MAX];
};

/* What a node remembers of its saves. */
struct saves {
    struct save background;
    bool is_rewrite;  /* BGREWRITEAOF has asked for `background` */
    bool has_failed;  /* the last save has failed */
    uint64_t time_s;  /* when the last one succeeded; 0: none has */
    uint64_t start_s; /* start time of the node; reported until there is a snapshot, as in Redis */
};

/* Asks for snapshots of all that is applied now. A save that is under way starts anew. */
void save_start(struct save *save, struct sessions *sessions);
/* Cancels the save without calling `done`. Snapshots that have begun go on. */
void save_cancel(struct save *save);
/* Returns LASTSAVE, in seconds since 1970. A save counts even if the newest snapshots were still up to date: scripts
 * wait for this time to change. */
uint64_t save_last_time_s(struct sessions *sessions);

#endif
