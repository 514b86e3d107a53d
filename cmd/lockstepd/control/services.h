/* Where commands, metrics and the console find the node's long-lived services. wiring.c creates and frees this struct;
 * the sessions only carry a pointer to it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_SERVICES_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_SERVICES_H

#include "cmd/lockstepd/control/control.h"
#include "cmd/lockstepd/observe/item_counts.h"
#include "cmd/lockstepd/observe/ledgers.h"
#include "cmd/lockstepd/node/replica_readers.h"

struct services {
    struct control *control;
    struct gate *gate;                     /* join/gate.h; NULL if there is no peer port, as in the simulator */
    struct pool *pool;                     /* pool/pool.h. NULL without a gate */
    struct notices *notices;               /* the notices from backup services (node/backups/notices.h) */
    struct overview *overview;             /* the overview of all nodes (console/overview.h) */
    struct snapshot_pins *snapshot_pins;   /* snapshots that are pinned while clients read them */
    struct hotkeys_collection *collection; /* the collection of HOTKEYS, or NULL if there is none */
    /* Returns the text of a failing /ready, which the caller frees, or NULL if ready. Only a health port sets it. */
    char *(*not_ready)(void *ctx);
    void *not_ready_ctx;
    bool is_syncing; /* SYNC is sending an RDB file to a client */
    bool rewriting;  /* CONFIG REWRITE is writing the configuration file */
    uint64_t ops_per_second, ops_sampled, ops_sampled_ms;
    uint64_t memory_peak;
    struct ledgers_scan ledgers[CONFIG_GROUPS_MAX];
    struct replica_readers readers;
    struct item_counts items;
    bool knows_item_database; /* the node has caught up with the settings since its Memcached port opened */
};

#endif
