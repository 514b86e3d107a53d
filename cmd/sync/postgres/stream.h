/* Turns the replication stream of a slot into batches. Owns no connection. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_STREAM_H
#define LOCKSTEP_SYNC_POSTGRES_STREAM_H

#include "cmd/sync/postgres/position.h"

struct pg_stream;

/* Gives a stream (pg_stream_free). Borrows all arguments. START_REPLICATION must have succeeded at `position`, which
 * the sink has stored. */
struct pg_stream *pg_stream_new(struct pg_session *replication, struct tables *tables, struct pg_position *position);
void pg_stream_free(struct pg_stream *stream);

/* As `read` of struct source_ops. If afterwards a table has `must_copy`, or there is a loss, the batch is void and the
 * stream is over. Otherwise it has advanced the position. */
enum sync_status pg_stream_read(struct pg_stream *stream, struct batch *batch, size_t bytes_max, unsigned wait_ms);
/* Returns why the slot can't be read any further, or NULL if it can. */
const char *pg_stream_loss(const struct pg_stream *stream);
enum sync_status pg_stream_confirm(struct pg_stream *stream, uint64_t lsn);

#endif
