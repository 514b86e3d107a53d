/* Inside store/: applies the batches of a migration that is no move (send.h). */
#ifndef LOCKSTEP_STORE_MIGRATION_ARRIVE_H
#define LOCKSTEP_STORE_MIGRATION_ARRIVE_H

#include "store/migration/batch.h"

/* Sees each record before it is applied, and may change it. Returns NULL, or why it is refused. */
typedef const char *arrive_check_cb(const void *ctx, struct batch_record *record);
/* Within an entry. Returns NULL, or the error; the records before it have been applied. */
const char *arrive_apply(struct store *store, struct iovec batch, arrive_check_cb *check, const void *ctx);
/* The batch without its header. */
struct iovec arrive_records(struct iovec batch);

#endif
