/* A batch grows message by message. It ends when nothing more has arrived, when it is full, or at a TRUNCATE. The
 * changes of a transaction that is incomplete then are carried over to the next batch, unless they fill one by
 * themselves or a TRUNCATE follows them: then the transaction is split, and the position counts its messages.
 * PostgreSQL sends the same messages again after a restart, and that many are skipped. */
#include "cmd/sync/postgres/stream.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/postgres/pgoutput.h"
#include "cmd/sync/postgres/setup.h"
#include "cmd/sync/postgres/slot.h"
#include "cmd/lockstep/client/request.h"
#include "cmd/sync/text.h"

#define TRANSACTIONS_MAX 8192u /* the most transactions in a batch */
#define PROBE_MS 1000u         /* the interval of checks of the catalog */
#define BUSY_MS 100u           /* how long a read goes on after its time while messages keep coming */

/* A table or partition as the stream has described it, once for each --table that it belongs to. */
struct relation {
    uint32_t oid;
    unsigned table;
    bool belongs; /* the catalog confirms that it belongs to the table */
    bool fits;    /* it has the table's columns, and its replica identity has those of the key */
    struct column_position {
        unsigned cell;
        bool is_identity;
    } * places; /* where the table's columns are, since a partition may have them in another order */
};

struct pg_stream {
    struct sync *sync;
    struct pg_session *replication;
    struct tables *tables;
    struct pg_position position, *given; /* the positions of the last message and of the last batch */
    uint64_t received_lsn, stored_lsn, released_lsn;
    struct {
        uint64_t lsn, xid; /* `lsn` may be released once all transactions below `xid` have ended */
    } pending;
    struct {
        uint64_t lsn, ms; /* the end of the WAL at a Unix time; kept until the stream has reached it */
    } mark;
    uint64_t first_end_lsn, end_lsn; /* the end of the server's WAL at the first and at the latest probe */
    uint64_t probe_at_ms;
    const char *loss;
    bool is_over;
    struct relation *relations;
    size_t n_relations;
    struct {
        uint64_t commit_lsn; /* 0 between transactions */
        uint64_t commit_ms;
        uint32_t xid;
        uint64_t done;     /* how many of its messages that change rows were handled */
        uint64_t to_clear; /* a bit for each table that its TRUNCATE has yet to clear */
        struct batch carried;
    } transaction;
    size_t whole;                        /* changes in the batch that belong to complete transactions */
    uint32_t xids[TRANSACTIONS_MAX + 1]; /* the ids of the batch's transactions */
    unsigned n_xids;
    struct pgoutput_message message;
    struct column before[PGOUTPUT_COLUMNS_MAX], after[PGOUTPUT_COLUMNS_MAX];
};

struct pg_stream *pg_stream_new(struct pg_session *replication, struct tables *tables, struct pg_position *position)
{
    struct pg_stream *stream = allocated(calloc(1, sizeof *stream));

    stream->sync = replication->sync;
    stream->replication = replication;
    stream->tables = tables;
    stream->position = *position;
    stream->given = position;
    stream->stored_lsn = position->lsn;
    return stream;
}

void pg_stream_free(struct pg_stream *stream)
{
    if (stream != NULL) {
        for (size_t i = 0; i < stream->n_relations; i++) {
            free(stream->relations[i].places);
        }
        free(stream->relations);
        batch_fini(&stream->transaction.carried);
        free(stream);
    }
}

const char *pg_stream_loss(const struct pg_stream *stream)
{
    return stream->loss;
}

/* The last update that the server gets has no flush position: so the connector is no candidate for a synchronous
 * standby, and a shutdown does not wait for the sink. */
static enum sync_status report(struct pg_stream *stream, uint64_t flushed_lsn)
{
    PGconn *connection = stream->replication->connection;
    uint8_t first[PGOUTPUT_STATUS_BYTES], last[PGOUTPUT_STATUS_BYTES];

    pgoutput_status(first, flushed_lsn, flushed_lsn, wall_ms());
    pgoutput_status(last, stream->received_lsn, 0, wall_ms());
    const bool is_sent = (flushed_lsn == 0 || PQputCopyData(connection, (const char *)first, sizeof first) == 1) &&
                         PQputCopyData(connection, (const char *)last, sizeof last) == 1 && PQflush(connection) >= 0;
    return is_sent ? SYNC_OK : pg_failed(stream->replication, NULL);
}

/* Advances the slot. With `*` in synchronous_standby_names, the same update confirms commits as a standby would. So it
 * names only a position before which no commit can still be waiting. */
static enum sync_status release(struct pg_stream *stream)
{
    struct horizon now;
    const enum sync_status status = slot_horizon(stream->tables, &now);

    if (status != SYNC_OK) {
        return status;
    }
    if (now.ended >= stream->pending.xid || !now.has_standbys) {
        stream->released_lsn = now.ended >= now.next || !now.has_standbys ? stream->stored_lsn : stream->pending.lsn;
        stream->pending.lsn = stream->stored_lsn;
        stream->pending.xid = now.has_standbys ? now.next : 0;
    }
    return report(stream, stream->released_lsn);
}

/* Notes that the sink has stored `lsn`. The next probe releases the WAL; at the end of --once, this function does. */
enum sync_status pg_stream_confirm(struct pg_stream *stream, uint64_t lsn)
{
    const bool is_last = stream->sync->settings->is_once && stream->sync->is_drained;
    const uint64_t deadline_ms = now_ms() + PROBE_MS;
    enum sync_status status = SYNC_OK;

    stream->stored_lsn = lsn;
    while (is_last && (status = release(stream)) == SYNC_OK && stream->released_lsn < lsn && now_ms() < deadline_ms) {
        pause_ms(BUSY_MS);
    }
    return status;
}

/* True if the snapshot sees all `xids`. It has the form XMIN:XMAX:RUNNING,RUNNING,... Its ids have 64 bits, and those
 * of the stream are their lower half. */
static bool is_visible(const char *snapshot, const uint32_t *xids, unsigned n)
{
    char *at = NULL;

    (void)strtoull(snapshot, &at, 10);
    for (bool is_xmax = true; at[0] != '\0' && at[1] != '\0'; is_xmax = false) {
        const uint32_t id = (uint32_t)strtoull(at + 1, &at, 10);
        for (unsigned i = 0; i < n; i++) {
            if (is_xmax ? (int32_t)(xids[i] - id) >= 0 : xids[i] == id) {
                return false;
            }
        }
    }
    return true;
}

/* A commit is decoded once it is flushed, but other sessions see it later, after synchronous standbys have replied. A
 * client that missed the cache in between would fill it with the old row, and no change would follow. */
static enum sync_status await_visible(struct pg_stream *stream, const uint32_t *xids, unsigned n)
{
    const uint64_t start_ms = now_ms();

    for (unsigned round = 0;; round++) {
        PGresult *snapshot = NULL;
        const enum sync_status status =
            pg_run(&stream->tables->session, "SELECT pg_current_snapshot()", 0, NULL, &snapshot);
        const bool is_over = status != SYNC_OK || is_visible(PQgetvalue(snapshot, 0, 0), xids, n);

        PQclear(snapshot);
        if (is_over) {
            return status;
        }
        if (now_ms() - start_ms >= stream->sync->settings->timeout_ms || sync_is_stopping()) {
            return sync_fail(stream->sync, SYNC_AGAIN,
                             "PostgreSQL: a commit is not visible yet; does it wait for a synchronous standby?");
        }
        pause_ms(round < 100 ? 1 : 20);
    }
}

static enum sync_status refresh(struct pg_stream *stream)
{
    const enum sync_status status = setup_review(stream->tables);

    stream->is_over = tables_to_copy(stream->tables) != NULL;
    return status;
}

/* Polls for what the stream does not report: DDL, and a replication connection that the server has closed. */
static enum sync_status probe(struct pg_stream *stream)
{
    const char *slot = stream->tables->publication;
    const uint64_t asked_ms = wall_ms();
    PGresult *row = NULL;
    enum sync_status status = pg_run(
        &stream->tables->session,
        "SELECT pg_current_wal_flush_lsn() FROM pg_replication_slots WHERE slot_name = $1 AND active", 1, &slot, &row);

    if (status == SYNC_OK && PQntuples(row) == 0) {
        status = sync_fail(stream->sync, SYNC_AGAIN, "PostgreSQL: the replication connection has ended");
    }
    if (status == SYNC_OK) {
        stream->end_lsn = lsn_parse(PQgetvalue(row, 0, 0));
        stream->first_end_lsn = stream->first_end_lsn != 0 ? stream->first_end_lsn : stream->end_lsn;
        if (stream->position.lsn >= stream->mark.lsn) {
            stream->mark.lsn = stream->end_lsn;
            stream->mark.ms = asked_ms;
        }
        status = refresh(stream);
    }
    PQclear(row);
    stream->probe_at_ms = now_ms() + PROBE_MS;
    return status == SYNC_OK ? release(stream) : status;
}

static unsigned find_cell(const struct pgoutput_tuple *names, struct iovec name)
{
    unsigned i = 0;

    while (i < names->n && !text_equal(names->cells[i].text, name)) {
        i++;
    }
    return i;
}

/* Finds the table's columns in the relation. Returns false if the relation has other columns than the table, or its old
 * rows would lack a column of the key. */
static bool map_columns(const struct table *table, const struct pgoutput_tuple *names, struct column_position *places)
{
    for (unsigned i = 0; i < table->n_columns; i++) {
        const unsigned cell = find_cell(names, table->columns[i].name);
        if (cell == names->n) {
            return false;
        }
        places[i] = (struct column_position){cell, names->cells[cell].is_identity};
    }
    for (unsigned i = 0; mapping_column(table->mapping, i) != NULL; i++) {
        const unsigned cell = find_cell(names, request_arg(mapping_column(table->mapping, i)));
        if (cell == names->n || !names->cells[cell].is_identity) {
            return false;
        }
    }
    return names->n == table->n_columns;
}

static struct relation *relation_of(struct pg_stream *stream, uint32_t oid, unsigned table)
{
    for (size_t i = 0; i < stream->n_relations; i++) {
        if (stream->relations[i].oid == oid && stream->relations[i].table == table) {
            return &stream->relations[i];
        }
    }
    stream->relations = allocated(realloc(stream->relations, (stream->n_relations + 1) * sizeof *stream->relations));
    struct column_position *places = allocated(calloc(stream->tables->all[table].n_columns, sizeof *places));
    stream->relations[stream->n_relations] = (struct relation){.oid = oid, .table = table, .places = places};
    return &stream->relations[stream->n_relations++];
}

static bool is_member(const struct tables *tables, uint32_t oid)
{
    for (unsigned t = 0; t < tables->n; t++) {
        if (table_has(&tables->all[t], oid)) {
            return true;
        }
    }
    return false;
}

/* A relation that the catalog does not show in any table is only in the publication, or was a partition between two
 * checks. Then its rows are gone, but clients may have cached them. So invalidation takes it for a partition if its
 * columns fit: an extra DEL does no harm. */
static enum sync_status take_relation(struct pg_stream *stream)
{
    const struct pgoutput_message *message = &stream->message;
    const struct tables *tables = stream->tables;
    enum sync_status status = SYNC_OK;

    if (!is_member(tables, message->relation)) { /* it may be a new partition */
        status = await_visible(stream, &stream->transaction.xid, 1);
        status = status == SYNC_OK ? refresh(stream) : status;
    }
    const bool may_be_former = stream->sync->settings->form == FORM_INVALIDATE && !is_member(tables, message->relation);
    for (unsigned t = 0; status == SYNC_OK && t < tables->n; t++) {
        const struct table *table = &tables->all[t];
        const bool belongs = table_has(table, message->relation);
        if (belongs || (may_be_former && table->is_partitioned)) {
            struct relation *relation = relation_of(stream, message->relation, t);
            relation->fits = map_columns(table, &message->after, relation->places);
            relation->belongs = belongs;
        }
    }
    return status;
}

static enum sync_status malformed(struct pg_stream *stream)
{
    return sync_fail(stream->sync, SYNC_STOP,
                     "PostgreSQL sent a malformed replication message after " LSN_FORMAT "; --reset begins anew",
                     LSN_PARTS(stream->position.lsn));
}

static enum sync_status map_row(struct pg_stream *stream, const struct relation *relation, struct batch *batch)
{
    const struct pgoutput_tuple *old = &stream->message.before, *new = &stream->message.after;
    const struct table *table = &stream->tables->all[relation->table];
    struct row before = {stream->before, 0}, after = {stream->after, 0};

    if ((old->is_present && old->n != table->n_columns) || (new->is_present &&new->n != table->n_columns)) {
        return malformed(stream);
    }
    for (unsigned i = 0; i < table->n_columns; i++) {
        const struct column_position place = relation->places[i];
        const bool has_old = old->is_present && place.is_identity && !old->cells[place.cell].is_unchanged;
        if (has_old) {
            stream->before[before.n++] = table_column(table, i, old->cells[place.cell].text);
        }
        if (new->is_present) {
            stream->after[after.n++] = table_column(table, i, new->cells[place.cell].text);
        }
        if (new->is_present &&new->cells[place.cell].is_unchanged) {
            stream->after[i].type = COLUMN_UNCHANGED;
        }
    }
    return mapping_row(table->mapping, old->is_present ? &before : NULL, new->is_present ? &after : NULL, batch);
}

/* True if the transaction changes the relation's table, and is not in that table's copy. */
static bool counts(const struct pg_stream *stream, const struct relation *relation)
{
    const struct table *table = &stream->tables->all[relation->table];

    if (stream->transaction.commit_lsn < table->inserted_lsn &&
        is_visible(table->snapshot, &stream->transaction.xid, 1)) {
        return false;
    }
    return relation->fits || (relation->belongs && !table->is_blocked);
}

/* Schedules a new copy for a change whose keys are unknown, and waits until that copy's snapshot would show it. */
static enum sync_status demand_copy(struct pg_stream *stream, const struct relation *relation)
{
    stream->tables->all[relation->table].must_copy = stream->is_over = true;
    return await_visible(stream, &stream->transaction.xid, 1);
}

static enum sync_status take_row(struct pg_stream *stream, struct batch *batch)
{
    enum sync_status status = SYNC_OK;

    for (size_t i = 0; status == SYNC_OK && i < stream->n_relations; i++) {
        const struct relation *relation = &stream->relations[i];
        if (relation->oid == stream->message.relation && counts(stream, relation)) {
            status = relation->fits ? map_row(stream, relation, batch) : demand_copy(stream, relation);
        }
    }
    stream->transaction.done++;
    return status;
}

static enum sync_status take_truncate(struct pg_stream *stream)
{
    for (size_t i = 0; i < stream->n_relations; i++) {
        const struct relation *relation = &stream->relations[i];
        if (!pgoutput_truncates(&stream->message, relation->oid) || !counts(stream, relation)) {
            continue;
        }
        if (stream->sync->settings->form != FORM_INVALIDATE && stream->tables->all[relation->table].is_partitioned) {
            return demand_copy(stream, relation); /* a partition's keys have no prefix of their own */
        }
        stream->transaction.to_clear |= UINT64_C(1) << relation->table;
    }
    stream->transaction.done += stream->transaction.to_clear == 0;
    return SYNC_OK;
}

/* Clears the next table of a TRUNCATE. The message counts as done only with its last table; until then a restart
 * repeats it, which does no harm. */
static void clear_next(struct pg_stream *stream, struct batch *batch)
{
    mapping_clear(stream->tables->all[__builtin_ctzll(stream->transaction.to_clear)].mapping, batch);
    stream->transaction.to_clear &= stream->transaction.to_clear - 1;
    stream->transaction.done += stream->transaction.to_clear == 0;
}

static void advance(struct pg_stream *stream, uint64_t lsn)
{
    struct pg_position *position = &stream->position;

    position->lsn = lsn > position->lsn ? lsn : position->lsn;
    if (position->lsn > position->split_lsn) {
        position->split_lsn = position->split_done = 0;
    }
}

static void take_commit(struct pg_stream *stream, struct batch *batch)
{
    if (batch->n > stream->whole) {
        stream->xids[stream->n_xids++] = stream->transaction.xid;
        batch->source_ms = stream->transaction.commit_ms;
    }
    stream->whole = batch->n;
    stream->transaction.commit_lsn = 0;
    advance(stream, stream->message.lsn);
}

static enum sync_status take_message(struct pg_stream *stream, struct batch *batch)
{
    const struct pgoutput_message *message = &stream->message;
    const bool is_inside = stream->transaction.commit_lsn != 0;

    if (message->kind == PGOUTPUT_KEEPALIVE) {
        advance(stream, is_inside ? 0 : message->lsn);
        stream->received_lsn = message->lsn;
        return message->wants_reply ? report(stream, 0) : SYNC_OK;
    }
    if (is_inside == (message->kind == PGOUTPUT_BEGIN)) {
        return malformed(stream);
    }
    if ((message->kind == PGOUTPUT_ROW || message->kind == PGOUTPUT_TRUNCATE) &&
        stream->transaction.commit_lsn == stream->position.split_lsn &&
        stream->transaction.done < stream->position.split_done) {
        stream->transaction.done++;
        return SYNC_OK;
    }
    switch (message->kind) {
    case PGOUTPUT_BEGIN:
        stream->transaction.commit_lsn = message->lsn;
        stream->transaction.commit_ms = message->commit_ms;
        stream->transaction.xid = message->xid;
        stream->transaction.done = 0;
        return SYNC_OK;
    case PGOUTPUT_COMMIT:
        take_commit(stream, batch);
        return SYNC_OK;
    case PGOUTPUT_RELATION:
        return take_relation(stream);
    case PGOUTPUT_ROW:
        return take_row(stream, batch);
    case PGOUTPUT_TRUNCATE:
        return take_truncate(stream);
    default:
        return SYNC_OK;
    }
}

static enum sync_status ended(struct pg_stream *stream)
{
    const enum sync_status status = pg_finish(stream->replication, NULL);

    if (strcmp(stream->replication->state, "42704") == 0) { /* undefined_object */
        stream->loss = "the publication was dropped";
    } else if (strcmp(stream->replication->state, "22P05") == 0) { /* untranslatable_character */
        stream->loss = "a changed row has a byte without an equivalent in UTF-8";
    }
    if (stream->loss != NULL) {
        stream->is_over = true;
        return SYNC_OK;
    }
    return status != SYNC_OK ? status : sync_fail(stream->sync, SYNC_AGAIN, "PostgreSQL has ended the replication");
}

static enum sync_status fill(struct pg_stream *stream, struct batch *batch, size_t bytes_max, uint64_t deadline_ms)
{
    enum sync_status status = SYNC_OK;
    bool is_drained = false;

    while (status == SYNC_OK && !stream->is_over && stream->transaction.to_clear == 0 && batch->bytes <= bytes_max &&
           stream->n_xids < TRANSACTIONS_MAX) {
        char *bytes = NULL;
        const int len = PQgetCopyData(stream->replication->connection, &bytes, 1);
        if (len < 0) {
            return ended(stream);
        }
        if (len > 0) {
            status =
                pgoutput_decode(bytes, (size_t)len, &stream->message) ? take_message(stream, batch) : malformed(stream);
            PQfreemem(bytes);
            is_drained = false;
            continue;
        }
        const uint64_t now = now_ms();
        const bool may_wait = stream->whole == 0 && now < deadline_ms && !sync_is_stopping();
        if ((is_drained && !may_wait) || now >= deadline_ms + BUSY_MS) {
            break;
        }
        status = pg_wait(stream->replication, may_wait ? (unsigned)(deadline_ms - now) : 0);
        is_drained = true;
    }
    return status;
}

static void move_changes(struct batch *from, size_t first, struct batch *to)
{
    for (size_t i = first; i < from->n; i++) {
        batch_add(to, &from->changes[i]);
    }
    batch_truncate(from, first);
}

/* Ends the batch. The changes of an incomplete transaction are carried over, or else that transaction is split. */
static void end_batch(struct pg_stream *stream, struct batch *batch, size_t bytes_max)
{
    if (stream->whole > 0 || (stream->transaction.to_clear == 0 && batch->bytes <= bytes_max)) {
        move_changes(batch, stream->whole, &stream->transaction.carried);
        return;
    }
    if (batch->n == 0) {
        clear_next(stream, batch);
    } else if (stream->position.split_lsn != stream->transaction.commit_lsn) {
        stream->sync->split++;
    }
    stream->position.split_lsn = stream->transaction.commit_lsn;
    stream->position.split_done = stream->transaction.done;
    stream->xids[stream->n_xids++] = stream->transaction.xid;
    batch->source_ms = stream->transaction.commit_ms;
}

static void report_progress(struct pg_stream *stream, const struct batch *batch)
{
    struct sync *sync = stream->sync;

    sync->is_drained = stream->position.lsn >= stream->first_end_lsn;
    const uint64_t known_lsn =
        stream->transaction.commit_lsn >= stream->end_lsn ? stream->transaction.commit_lsn + 1 : stream->end_lsn;
    sync->backlog = known_lsn > stream->position.lsn ? known_lsn - stream->position.lsn : 0;
    sync->is_copying = false;
    for (unsigned t = 0; t < stream->tables->n; t++) {
        sync->is_copying = sync->is_copying || stream->position.lsn < stream->tables->all[t].flushed_lsn;
    }
    /* Until the mark is reached, the times of commits tell the progress, by the server's clock. */
    const uint64_t ms = stream->position.lsn >= stream->mark.lsn || batch->source_ms > stream->mark.ms
                            ? stream->mark.ms
                            : batch->source_ms;
    if (stream->position.shapes.n == stream->tables->n && ms > sync->current_ms) {
        sync->current_ms = ms;
    }
}

enum sync_status pg_stream_read(struct pg_stream *stream, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    const uint64_t now = now_ms();
    enum sync_status status = now >= stream->probe_at_ms ? probe(stream) : SYNC_OK;

    stream->whole = stream->n_xids = 0;
    move_changes(&stream->transaction.carried, 0, batch);
    batch_clear(&stream->transaction.carried);
    status = status == SYNC_OK ? fill(stream, batch, bytes_max, now + wait_ms) : status;
    if (status != SYNC_OK || stream->is_over) {
        return status;
    }
    end_batch(stream, batch, bytes_max);
    tables_shapes(stream->tables, stream->position.lsn, &stream->position.shapes);
    pg_position_store(&stream->position, batch); /* even without changes, to release the WAL of other tables */
    *stream->given = stream->position;
    report_progress(stream, batch);
    return stream->n_xids > 0 ? await_visible(stream, stream->xids, stream->n_xids) : SYNC_OK;
}
