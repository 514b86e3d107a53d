/* Creates a ledger from records, with LEDGER.IMPORT. It never changes a ledger that is in use: if the key has one, the
 * records are only compared with it, so that an import whose outcome is unknown can be repeated. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_COPY_UPLOAD_H
#define LOCKSTEP_LOCKSTEP_LEDGER_COPY_UPLOAD_H

#include "cmd/lockstep/ledger/ledger_client.h"

struct upload {
    /* public, read only */
    uint64_t records;
    uint64_t refused_line; /* the line of the record that client->error is about; 0: none */
    bool existed;
    /* private */
    struct ledger_client *client;
    char token[RECORD_DIGITS_MAX]; /* identifies this import; "": the cluster is below feature level 10 */
    uint64_t sum;                  /* the sum of the records' hashes, since their order differs between clusters */
};

/* Discards what an interrupted import has left. If it succeeds, upload_commit or upload_abort must follow. */
bool upload_begin(struct upload *upload, struct ledger_client *client);
/* Adds a record. `line` counts from 1. Records are pipelined, so a failure may be that of an earlier one. */
bool upload_add(struct upload *upload, const struct record *record, uint64_t line);
bool upload_commit(struct upload *upload);
/* Abandons the import. Keeps client->error, unless an earlier record turns out to be refused. */
void upload_abort(struct upload *upload);

#endif
