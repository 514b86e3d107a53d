/* The archived ledgers of a restored node: those with a consumer. An archive may have transfers that the backup lacks,
 * so the operator is told to replay them, and --suspend-ledgers keeps clients from changing the ledgers until then. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_LEDGERS_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_LEDGERS_H

#include <jansson.h>

#include "cmd/lockstep/files/restore/new_cluster.h"

#define RESTORE_LEDGERS_NAMED 10u
#define RESTORE_LEDGERS_KEY_BYTES 128u

/* Zero-initialize this struct. */
struct restore_ledgers {
    bool suspends; /* set by the owner */
    /* private */
    uint64_t count;
    struct {
        unsigned database;
        char key[RESTORE_LEDGERS_KEY_BYTES]; /* printable ASCII */
    } named[RESTORE_LEDGERS_NAMED];
};

/* Counts the archived ledgers of one group, and suspends them if that is wanted. `level` is the group's feature level.
 * Equal stores stay equal. On failure, `error` says why, and the store is unchanged. */
bool restore_ledgers_take(struct restore_ledgers *ledgers, struct store *store, unsigned level,
                          char error[NEW_CLUSTER_ERROR_MAX]);
/* Names the ledgers and the next step, if there are any. */
void restore_ledgers_print(const struct restore_ledgers *ledgers, bool has_other_shards);
/* Gives an object (json_decref). */
json_t *restore_ledgers_json(const struct restore_ledgers *ledgers);

#endif
