/* Inside store/: applies the batches of a migration of chosen keys (send.h), as opposed to a move of slots. */
#ifndef LOCKSTEP_STORE_MIGRATION_ARRIVE_H
#define LOCKSTEP_STORE_MIGRATION_ARRIVE_H

#include "store/migration/batch.h"

/* Sees each record before it is applied, and may change it. Returns NULL, or the reason to refuse it. */
typedef const char *arrive_check_cb(const void *ctx, struct batch_record *record);
/* Applies a batch, within an entry. Returns NULL or an error; the records before an error have been applied. */
const char *arrive_apply(struct store *store, struct iovec batch, arrive_check_cb *check, const void *ctx);
/* Returns the batch without its header. */
struct iovec arrive_records(struct iovec batch);

#endif
