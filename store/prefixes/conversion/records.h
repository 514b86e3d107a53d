/* Inside store/: the part of a copy (store/conversion.h) that travels as the records of a move (store/migration.h):
 * keys of any type, unless merge groups receive them, and with shards the idempotency records. Without shards, the
 * receiver takes those from its node's copy of the giver. */
#ifndef LOCKSTEP_STORE_PREFIXES_CONVERSION_RECORDS_H
#define LOCKSTEP_STORE_PREFIXES_CONVERSION_RECORDS_H

#include "store/conversion.h"
#include "store/merge/buffer.h"

/* True if the name has the pass's prefix, and no longer prefix with a row of its own. */
bool pass_has_name(const struct store_pass_config *config, struct iovec name);
/* As pass_has_name, but false for a key that a move of slots has left behind. */
bool pass_has_key(const struct store_pass_config *config, struct iovec name);

/* A zeroed struct has nothing to send. */
struct records {
    struct store_migration *migration;
    size_t batch_bytes;
    unsigned late_batches; /* counts the batches after the walk */
};

/* Borrows `config` until records_fini. Returns false if out of memory. */
bool records_init(struct records *records, const struct store_pass_config *config);
void records_fini(struct records *records);

/* As store_pass_next and its siblings, but these append to `to`. Call records_next only if there is data to send. */
void records_next(struct records *records, struct buffer *to);
void records_select(struct iovec batch, bool (*wants)(void *ctx, struct iovec key), void *ctx, struct buffer *to);
void records_seal(struct records *records);
struct store_pass_status records_status(const struct records *records);

#endif
