/* Inside cmd/lockstep/redis/servers/: what the files live*.c share. When a function returns false, the `error` of a
 * server's source says why, or else that of the target. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_LIVE_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_LIVE_H

#include "cmd/lockstep/redis/files/command_file.h"
#include "cmd/lockstep/redis/import.h"
#include "cmd/lockstep/redis/files/replay.h"
#include "cmd/lockstep/redis/servers/psync.h"
#include "cmd/lockstep/redis/servers/topology.h"
#include "cmd/lockstep/redis/servers/unconfirmed.h"

enum live_mode {
    LIVE_TRACKING,  /* the servers name the keys that change, if they can */
    LIVE_REPLAYING, /* the commands of the replication streams go to the cluster */
    LIVE_WATCHING   /* after LIVE_REPLAYING: keys are copied whole again, so the commands only name keys */
};

struct live_server {
    struct source_access access;
    struct source source;
    struct psync *replica; /* NULL in LIVE_TRACKING */
    struct rdb_file snapshot;
    struct command_file stream;
    struct replay replay;
};

struct live {
    struct import *import;
    const struct topology_query *query;
    struct topology topology;
    struct live_server *servers; /* the servers, in the order of the topology */
    const char *part;            /* the reason for a partial import that was last reported */
    enum live_mode mode;
    struct names changed;     /* changed keys that are still to be copied */
    struct names streams;     /* streams that are copied again at the end */
    struct names ledgers;     /* ledgers that are copied at the end */
    struct names libraries;   /* function libraries that were copied */
    struct names indexes;     /* search indexes that the source had at the start */
    struct names aliases;     /* index aliases that were copied */
    struct names definitions; /* hashes of the index definitions that the cluster has accepted */
    struct unconfirmed copied;
    uint64_t changes;                /* how many changes were followed */
    bool was_used[SOURCE_DATABASES]; /* true for each database that some server has used */
    bool has_written[STORE_DATABASES];
    bool is_cut;         /* a pass was stopped before the last key */
    bool has_late_write; /* in LIVE_WATCHING, a write that names no key has arrived */
    bool told_refusal;
};

/* Copies one key. This is an `each` for struct source_reader, with the live import as `ctx`. */
bool live_copy_key(void *ctx, const struct rdb_item *item, unsigned version);
bool live_copy_functions(struct live *live);
/* Copies search indexes: before the first key, and again at the end if they changed. Reports what it leaves out. */
bool live_copy_indexes(struct live *live);
/* Copies the ledgers. Reports and counts those that it has to leave out. */
void live_copy_ledgers(struct live *live);
/* Records a written key, which the comparison deletes from the cluster if the source lacks it. Fails without memory. */
bool live_note_written(struct live *live, unsigned database, struct iovec name);

/* Receives and checks a snapshot of each server; writes nothing. On failure, prints a note that says why. */
bool live_replica_open(struct live *live);
void live_replica_close(struct live *live);
/* Copies the keys of the snapshots. */
bool live_replica_load(struct live *live);
/* Takes the commands that have arrived. With `all`, every command that the servers executed before this call. */
bool live_replica_advance(struct live *live, bool all);

#endif
