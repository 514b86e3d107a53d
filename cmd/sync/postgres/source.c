/* The source of from-postgres: the slot (slot.c), the copies of tables, and the stream (stream.c).
 *
 *   no position, or a loss -> ANNOUNCE -> PREPARE -> CREATE -> AWAIT --> CHOOSE <-> STREAM
 *                                                      a position ------> ^    |
 *                                                                     FLUSH <- COPY
 *
 * The slot is replaced only after the sink has stored that the old position is void. A table is copied without a new
 * slot: the stream pauses, and then skips the transactions that the copy's snapshot shows. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/postgres/pgoutput.h"
#include "cmd/sync/postgres/setup.h"
#include "cmd/sync/postgres/slot.h"
#include "cmd/sync/postgres/stream.h"

#define RETRY_MS 20u
#define YIELD_MS 200u   /* the interval of checks whether a copy blocks another session */
#define REVIEW_MS 1000u /* the interval of checks of the catalog while there is no stream */
#define COPY_RETRY_MS 2000u
#define COPY_RETRY_DOUBLINGS_MAX 8u
#define COMMAND_BYTES 640u
#define RESET_ADVICE "start once with --reset, which clears the keys and copies the tables again"

enum stage {
    STAGE_ANNOUNCE, /* gives PG_POSITION_COPYING until the sink has stored it */
    STAGE_PREPARE,  /* provides the publication, drops the slot, and asks for a new one */
    STAGE_CREATE,   /* PostgreSQL creates the slot, which waits for running transactions */
    STAGE_AWAIT,    /* waits until all sessions see the commits before the slot, which the stream lacks */
    STAGE_CHOOSE,   /* clears the next table that must be copied, or starts the stream */
    STAGE_COPY,
    STAGE_FLUSH, /* waits until the commits that the copy shows are durable */
    STAGE_STREAM
};

struct source {
    struct sync *sync;
    struct tables tables;
    struct pg_session replication; /* also reads the copies */
    struct pg_position position;   /* the position of the last batch */
    struct pg_stream *stream;
    enum stage stage;
    bool is_first;       /* the cache has not followed these tables yet */
    unsigned to_clear;   /* in STAGE_ANNOUNCE, how many tables have keys that may be stale */
    uint64_t next_xid;   /* in STAGE_AWAIT, an id above those of all commits before the slot */
    struct table *table; /* in STAGE_COPY and STAGE_FLUSH, the table that is being copied */
    uint64_t snapshot_ms, yield_ms, review_ms;
    struct column columns[PGOUTPUT_COLUMNS_MAX];
};

static void source_close(void *state)
{
    struct source *source = state;

    pg_stream_free(source->stream);
    pg_close(&source->replication);
    tables_close(&source->tables);
    free(source);
}

static struct source *source_new(struct sync *sync)
{
    struct source *source = allocated(calloc(1, sizeof *source));

    source->sync = sync;
    return source;
}

static void disconnect(struct source *source)
{
    pg_stream_free(source->stream);
    source->stream = NULL;
    pg_close(&source->replication);
}

static void begin_copying(struct sync *sync)
{
    if (!sync->is_copying) {
        sync->copied = sync->to_copy = 0;
    }
    sync->is_copying = true;
}

/* --- A new slot --------------------------------------------------------------------------------------------------- */

/* Starts over with a new copy. The keys are cleared at once, since the new slot may wait for a long transaction. */
static void lose_position(struct source *source, const char *why)
{
    sync_log("%s: beginning anew", why);
    disconnect(source);
    begin_copying(source->sync);
    source->stage = STAGE_ANNOUNCE;
    source->to_clear = source->tables.n;
}

static void announce(struct source *source, struct batch *batch)
{
    if (source->to_clear > 0) {
        mapping_clear(source->tables.all[--source->to_clear].mapping, batch);
    } else {
        pause_ms(RETRY_MS);
    }
    batch_set_position(batch, PG_POSITION_COPYING);
}

static enum sync_status prepare(struct source *source)
{
    enum sync_status status = setup_run(&source->tables, source->is_first ? SETUP_CREATE : SETUP_MEND);

    status = status == SYNC_OK ? slot_identify(&source->replication, source->sync, &source->position) : status;
    status = status == SYNC_OK ? slot_take(&source->tables, &source->replication) : status;
    source->stage = STAGE_CREATE;
    return status == SYNC_OK ? slot_replace(&source->tables, &source->replication) : status;
}

static enum sync_status await_slot(struct source *source, unsigned wait_ms)
{
    PGresult *slot = NULL;
    struct horizon horizon;
    enum sync_status status = pg_wait(&source->replication, wait_ms);

    if (status != SYNC_OK || PQisBusy(source->replication.connection)) {
        return status;
    }
    status = pg_finish(&source->replication, &slot);
    status = status == SYNC_OK ? slot_horizon(&source->tables, &horizon) : status;
    if (status == SYNC_OK) {
        source->position.lsn = lsn_parse(PQgetvalue(slot, 0, 1));
        source->next_xid = horizon.next;
        source->stage = STAGE_AWAIT;
    }
    PQclear(slot);
    return status;
}

static enum sync_status await_old_transactions(struct source *source)
{
    struct horizon horizon;
    const enum sync_status status = slot_horizon(&source->tables, &horizon);

    if (status != SYNC_OK || horizon.ended < source->next_xid) {
        pause_ms(RETRY_MS);
        return status;
    }
    source->stage = STAGE_CHOOSE;
    return tables_resume(&source->tables, &source->position.shapes); /* there are no shapes yet */
}

/* --- Copying a table ---------------------------------------------------------------------------------------------- */

/* Abandons the stream or the copy. */
static enum sync_status reconnect(struct source *source)
{
    struct pg_position server;

    disconnect(source);
    source->stage = STAGE_CHOOSE;
    const enum sync_status status = slot_identify(&source->replication, source->sync, &server);
    if (status == SYNC_OK &&
        (server.system != source->position.system || server.timeline != source->position.timeline)) {
        return sync_fail(source->sync, SYNC_AGAIN, "PostgreSQL: another server has answered");
    }
    return status == SYNC_OK ? slot_take(&source->tables, &source->replication) : status;
}

/* Handles a failed copy. It is retried later while other tables go on, or at once if the cause was DDL between reading
 * the catalog and locking. */
static enum sync_status copy_failed(struct source *source, enum sync_status status)
{
    struct table *table = source->table;
    const enum sync_status refreshed = tables_refresh(&source->tables);

    if (refreshed != SYNC_OK) {
        return refreshed;
    }
    if (status == SYNC_STOP && !table->must_copy && !table->is_blocked && !source->sync->settings->is_once) {
        const unsigned ms = COPY_RETRY_MS << table->n_failures;
        sync_log("warning: the copy of %s has failed, and is retried in %u s: %s", table->name, ms / 1000,
                 source->sync->error);
        table->n_failures += table->n_failures < COPY_RETRY_DOUBLINGS_MAX;
        table->retry_ms = now_ms() + ms;
        table->must_copy = true;
        source->tables.checked_stamp = 0;
    }
    return table->must_copy ? reconnect(source) : status;
}

/* The lock comes first: a table that is rewritten after the snapshot would look empty. Row security must make the copy
 * fail rather than omit rows. */
static enum sync_status take_snapshot(struct source *source, bool reads_rows)
{
    struct table *table = source->table;
    char command[COMMAND_BYTES];
    PGresult *row = NULL;

    (void)snprintf(command, sizeof command,
                   "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL row_security = off;"
                   "LOCK %s IN ACCESS SHARE MODE",
                   table->name);
    enum sync_status status = reads_rows ? pg_run(&source->replication, command, 0, NULL, NULL) : SYNC_OK;
    if (status == SYNC_OK) {
        status = pg_run(&source->replication,
                        "SELECT pg_current_snapshot(), pg_current_wal_flush_lsn(), pg_current_wal_insert_lsn()", 0,
                        NULL, &row);
    }
    if (status == SYNC_OK) {
        source->snapshot_ms = now_ms();
        free(table->snapshot);
        table->snapshot = allocated(strdup(PQgetvalue(row, 0, 0)));
        table->flushed_lsn = reads_rows ? lsn_parse(PQgetvalue(row, 0, 1)) : 0;
        table->inserted_lsn = lsn_parse(PQgetvalue(row, 0, 2));
    }
    PQclear(row);
    return status;
}

/* Stores the position in the batch. The batch that completes a copy also records the table's shape. */
static void set_position(struct source *source, struct batch *batch)
{
    if (source->stage == STAGE_CHOOSE) {
        tables_shapes(&source->tables, source->position.lsn, &source->position.shapes);
    }
    pg_position_store(&source->position, batch);
}

/* Begins a table's copy, and with `reads_rows` requests its rows. The keys are cleared after the snapshot is taken, so
 * no later fill is older than the snapshot. */
static enum sync_status begin_copy(struct source *source, bool reads_rows, struct batch *batch)
{
    PGconn *connection = source->replication.connection;
    struct table *table = source->table;

    if (!source->is_first) {
        sync_log("the keys of %s may differ from its rows: beginning anew with that table", table->name);
    }
    begin_copying(source->sync);
    source->sync->to_copy = source->sync->copied;
    for (unsigned t = 0; reads_rows && t < source->tables.n; t++) {
        source->sync->to_copy += source->tables.all[t].must_copy ? source->tables.all[t].rows : 0;
    }
    tables_shapes(&source->tables, source->position.lsn, &source->position.shapes);
    table->must_copy = false;
    const enum sync_status status = take_snapshot(source, reads_rows);
    if (status != SYNC_OK) {
        return copy_failed(source, status);
    }
    mapping_clear(table->mapping, batch);
    source->stage = reads_rows ? STAGE_COPY : STAGE_CHOOSE;
    set_position(source, batch);
    if (!reads_rows) {
        return SYNC_OK;
    }
    return PQsendQuery(connection, table->select) && PQsetSingleRowMode(connection)
               ? SYNC_OK
               : pg_failed(&source->replication, NULL);
}

static enum sync_status choose(struct source *source, struct batch *batch)
{
    struct tables *tables = &source->tables;
    enum sync_status status = setup_review(tables);

    source->table = tables_to_copy(tables);
    for (unsigned t = 0; status == SYNC_OK && t < tables->n; t++) {
        if (&tables->all[t] == source->table || tables->all[t].description == NULL) {
            status = tables_describe(tables, t);
        }
    }
    if (status == SYNC_OK && source->table != NULL) {
        return begin_copy(source, source->sync->settings->form != FORM_INVALIDATE && !source->table->is_blocked, batch);
    }
    status = status == SYNC_OK ? slot_start(tables, &source->replication, source->position.lsn) : status;
    if (status == SYNC_OK) {
        source->stream = pg_stream_new(&source->replication, tables, &source->position);
        source->stage = STAGE_STREAM;
        source->is_first = false;
    }
    return status;
}

/* Takes the next result of the table's SELECT, which has arrived. */
static enum sync_status copy_row(struct source *source, struct batch *batch)
{
    const struct table *table = source->table;
    PGresult *result = PQgetResult(source->replication.connection);
    enum sync_status status = SYNC_OK;

    if (result == NULL) {
        source->stage = STAGE_FLUSH;
        status = pg_run(&source->replication, "COMMIT", 0, NULL, NULL);
    } else if (PQresultStatus(result) == PGRES_SINGLE_TUPLE) {
        for (int i = 0; i < (int)table->n_columns; i++) {
            const struct iovec text = {PQgetisnull(result, 0, i) ? NULL : PQgetvalue(result, 0, i),
                                       (size_t)PQgetlength(result, 0, i)};
            source->columns[i] = table_column(table, (unsigned)i, text);
        }
        status = mapping_row(table->mapping, NULL, &(struct row){source->columns, table->n_columns}, batch);
        source->sync->copied++;
    } else if (PQresultStatus(result) != PGRES_TUPLES_OK) {
        status = copy_failed(source, pg_failed(&source->replication, result));
    }
    PQclear(result);
    return status;
}

/* Aborts the copy if a statement waits for its lock: the application's statements would queue behind that one. */
static enum sync_status yield(struct source *source)
{
    char sql[COMMAND_BYTES];
    PGresult *waiters = NULL;

    (void)snprintf(
        sql, sizeof sql,
        "SELECT FROM pg_locks WHERE NOT granted AND locktype = 'relation' AND %d = ANY (pg_blocking_pids(pid))",
        source->replication.pid);
    enum sync_status status = pg_run(&source->tables.session, sql, 0, NULL, &waiters);
    if (PQntuples(waiters) > 0) {
        sync_log("the copy of %s gives way to a statement that waits for its lock", source->table->name);
        source->table->must_copy = true;
        status = reconnect(source);
    }
    PQclear(waiters);
    source->yield_ms = now_ms() + YIELD_MS;
    return status;
}

/* Adds rows to the batch. libpq reads only when it has no complete row left, so PostgreSQL waits for a slow sink. */
static enum sync_status copy(struct source *source, struct batch *batch, size_t bytes_max, uint64_t deadline_ms)
{
    enum sync_status status = now_ms() >= source->yield_ms ? yield(source) : SYNC_OK;

    while (status == SYNC_OK && source->stage == STAGE_COPY && batch->bytes < bytes_max) {
        if (!PQisBusy(source->replication.connection)) {
            status = copy_row(source, batch);
        } else if (now_ms() < deadline_ms) {
            status = pg_wait(&source->replication, RETRY_MS);
        } else {
            break;
        }
    }
    set_position(source, batch);
    return status;
}

/* The snapshot may show asynchronous commits, which a crash would undo. PostgreSQL flushes them within three times
 * wal_writer_delay; other records can stay unflushed for much longer. */
static enum sync_status await_flush(struct source *source, struct batch *batch)
{
    struct table *table = source->table;
    const uint64_t waited_ms = now_ms() - source->snapshot_ms;
    PGresult *row = NULL;
    const enum sync_status status = pg_run(
        &source->tables.session,
        "SELECT pg_current_wal_flush_lsn(), 3000 * extract(epoch FROM current_setting('wal_writer_delay')::interval)",
        0, NULL, &row);

    if (status != SYNC_OK) {
        return status;
    }
    const uint64_t lsn = lsn_parse(PQgetvalue(row, 0, 0));
    if (lsn >= table->inserted_lsn || waited_ms > strtoull(PQgetvalue(row, 0, 1), NULL, 10)) {
        table->flushed_lsn = lsn < table->inserted_lsn ? lsn : table->inserted_lsn;
        table->n_failures = 0;
        source->stage = STAGE_CHOOSE;
        set_position(source, batch);
    } else {
        pause_ms(RETRY_MS);
    }
    PQclear(row);
    return SYNC_OK;
}

/* --- The source --------------------------------------------------------------------------------------------------- */

static enum sync_status follow(struct source *source, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    const enum sync_status status = pg_stream_read(source->stream, batch, bytes_max, wait_ms);
    const char *loss = pg_stream_loss(source->stream);

    if (status != SYNC_OK || (loss == NULL && tables_to_copy(&source->tables) == NULL)) {
        return status;
    }
    batch_clear(batch);
    if (loss == NULL) {
        return reconnect(source);
    }
    lose_position(source, loss);
    return SYNC_OK;
}

static enum sync_status source_read(void *state, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    struct source *source = state;

    /* These stages can take hours, and a table whose updates fail must be withdrawn meanwhile. */
    if (source->stage != STAGE_CREATE && source->stage != STAGE_AWAIT && source->stage != STAGE_COPY) {
        source->review_ms = now_ms() + REVIEW_MS;
    } else if (now_ms() >= source->review_ms) {
        const enum sync_status status = setup_review(&source->tables);
        source->review_ms = now_ms() + REVIEW_MS;
        return status;
    }
    switch (source->stage) {
    case STAGE_ANNOUNCE:
        announce(source, batch);
        return SYNC_OK;
    case STAGE_PREPARE:
        return prepare(source);
    case STAGE_CREATE:
        return await_slot(source, wait_ms);
    case STAGE_AWAIT:
        return await_old_transactions(source);
    case STAGE_CHOOSE:
        return choose(source, batch);
    case STAGE_COPY:
        return copy(source, batch, bytes_max, now_ms() + wait_ms + RETRY_MS);
    case STAGE_FLUSH:
        return await_flush(source, batch);
    default:
        return follow(source, batch, bytes_max, wait_ms);
    }
}

static enum sync_status source_confirm(void *state, const char *text)
{
    struct source *source = state;
    struct pg_position position;

    if (source->stage == STAGE_ANNOUNCE && source->to_clear == 0 && strcmp(text, PG_POSITION_COPYING) == 0) {
        source->stage = STAGE_PREPARE;
    }
    return source->stream != NULL && pg_position_parse(text, &position)
               ? pg_stream_confirm(source->stream, position.lsn)
               : SYNC_OK;
}

/* Reads the position, and connects to the server, which must be of the same database system. */
static enum sync_status identify(struct source *source, const char *position, struct pg_position *server)
{
    struct pg_position *stored = &source->position;

    if (!pg_position_parse(position, stored)) {
        return sync_fail(source->sync, SYNC_STOP,
                         "the stored position is not one of from-postgres: choose another --name, or " RESET_ADVICE);
    }
    const enum sync_status status = slot_identify(&source->replication, source->sync, server);
    if (status == SYNC_OK && server->system != stored->system) {
        return sync_fail(source->sync, SYNC_STOP,
                         "this is another database system (%" PRIu64 ") than the cache follows (%" PRIu64
                         "): correct --postgres, or " RESET_ADVICE,
                         server->system, stored->system);
    }
    return status;
}

static enum sync_status resume(struct source *source, const char *position)
{
    struct pg_position server = {0}, *stored = &source->position;
    const char *loss = NULL;
    enum sync_status status = identify(source, position, &server);

    if (server.timeline != stored->timeline && source->sync->settings->form == FORM_INVALIDATE) {
        stored->shapes = (struct shapes){0}; /* clients may have cached commits that neither we nor this server got */
    }
    status = status == SYNC_OK ? tables_resume(&source->tables, &stored->shapes) : status;
    status = status == SYNC_OK ? setup_review(&source->tables) : status;
    status = status == SYNC_OK ? slot_verify(&source->tables, stored->lsn, &loss) : status;
    status = status == SYNC_OK ? slot_verify_history(&source->replication, stored, &server, &loss) : status;
    status = status == SYNC_OK && loss != NULL ? slot_await_unused(&source->tables) : status;
    if (status != SYNC_OK) {
        return status;
    }
    if (server.timeline != stored->timeline) {
        sync_log("PostgreSQL has failed over. If the former primary comes back with the slot %s, drop it there: it "
                 "keeps WAL",
                 source->tables.publication);
    }
    if (loss != NULL) {
        lose_position(source, loss);
        return SYNC_OK;
    }
    stored->timeline = server.timeline;
    source->stage = STAGE_CHOOSE;
    source->sync->is_copying = tables_to_copy(&source->tables) != NULL;
    return slot_take(&source->tables, &source->replication);
}

static enum sync_status source_open(struct sync *sync, const char *position, void **state)
{
    struct source *source = source_new(sync);
    enum sync_status status = tables_open(&source->tables, sync);

    sync->is_copying = true;
    source->is_first = position == NULL;
    if (status == SYNC_OK && position == NULL) {
        status = setup_run(&source->tables, SETUP_VERIFY);
        status = status == SYNC_OK ? slot_check_unclaimed(&source->tables) : status;
    } else if (status == SYNC_OK && strcmp(position, PG_POSITION_COPYING) == 0) {
        source->stage = STAGE_PREPARE;
    } else if (status == SYNC_OK) {
        status = resume(source, position);
    }
    if (status != SYNC_OK) {
        source_close(source);
        return status;
    }
    *state = source;
    return SYNC_OK;
}

static enum sync_status source_check(struct sync *sync)
{
    const bool is_new = sync->stored != NULL && sync->stored[0] == '\0';
    struct pg_position server = {0};
    struct source *source = source_new(sync);
    enum sync_status status = tables_open(&source->tables, sync);

    status = status == SYNC_OK ? setup_run(&source->tables, SETUP_PRINT) : status;
    if (status == SYNC_OK) {
        status = sync->stored == NULL || is_new || strcmp(sync->stored, PG_POSITION_COPYING) == 0
                     ? slot_identify(&source->replication, sync, &server)
                     : identify(source, sync->stored, &server);
    }
    status = status == SYNC_OK && is_new && !sync->is_standby ? slot_check_unclaimed(&source->tables) : status;
    if (status == SYNC_OK) {
        sync_print(sync, "-- PostgreSQL is ready; the slot and the publication are named %s\n",
                   source->tables.publication);
    }
    source_close(source);
    return status;
}

const struct source_ops postgres_source = {
    .check = source_check, .open = source_open, .read = source_read, .confirm = source_confirm, .close = source_close};
