/* Copies a snapshot file from a running node, and verifies it on the way. Backups and archives begin with this. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_BACKUP_FETCH_H
#define LOCKSTEP_LOCKSTEP_FILES_BACKUP_FETCH_H

#include <stdio.h>

#include "cmd/lockstep/cluster/view/view.h"
#include "cmd/files/dataset.h"

#define FETCH_ERROR_MAX 800

struct fetch {
    /* public */
    struct address address; /* the node to copy from; chosen by fetch_take or fetch_find */
    uint64_t index, term, bytes;
    const char *group; /* the group to copy; "": the only one */
    unsigned timeout_ms;
    bool quiet;       /* show no progress line */
    bool wants_all;   /* the copy is to stand for the whole cluster, not for one shard */
    bool takes_stale; /* without a leader, fetch_take chooses the node that has applied most */
    bool is_stale;    /* set if fetch_take has chosen a node without a leader */
    bool is_hurried;  /* don't wait for an election */
    bool resumed;
    uint64_t received; /* bytes received by this process */
    char error[FETCH_ERROR_MAX];
};

/* Has a node take a snapshot with everything that was acknowledged before this call. Chooses a follower if there is
 * one, or with `exactly` the first seed itself. On failure, fetch->error says why. */
bool fetch_take(struct fetch *fetch, const struct seeds *seeds, bool exactly);
/* Waits until the node at fetch->address begins to answer a snapshot request. On failure, fetch->error says why. */
bool fetch_wait(struct fetch *fetch, struct connection *connection);
/* Looks for a node that still has the snapshot of a partial file, and chooses it. Returns false if there is none. */
bool fetch_find(struct fetch *fetch, const struct seeds *seeds, uint64_t index, uint64_t term);
/* Copies the snapshot into the env's directory or file, under a name with the ending `.part`, and continues a partial
 * file of the same snapshot. Verifies, syncs and renames it at the end. After an error the received part stays, and can
 * be continued. */
bool fetch_run(struct fetch *fetch, struct env *env);
/* Like fetch_run, but writes to a stream, and verifies each chunk first. `head` becomes what dataset_read gives for
 * DATASET_HEADERS; call dataset_fini in any case. */
bool fetch_stream(struct fetch *fetch, FILE *out, struct dataset *head);

#endif
