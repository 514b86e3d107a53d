/* Entries gather in a scratch file, which is sealed and stored when somebody waits for them, or it is old or large. So
 * a new tail continues after the last stored file. If the leader has dropped that entry, a new run begins at once:
 * waiting for its base backup would lose further entries. */
#include <inttypes.h>

#include "cmd/files/archive_file.h"
#include "cmd/lockstep/autobackup/stream.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "consensus/entries/log_piece.h"

#define PIECE_BYTES "1048576"
#define ANSWER_BYTES_MAX ((size_t)80 << 20) /* a piece may hold one entry of the largest size */
#define POLL_MS 100u

struct tail {
    const struct stream_task *task;
    struct stream *stream;
    struct storage *repository;
    struct log_files files;
    struct connection *connection;
    struct archive_head next; /* of a file that would begin now */
    struct archive_writer *writer;
    uint64_t begun_ms; /* of its file */
    bool is_spoiled;   /* a write to it has failed */
};

static bool node_fail(const struct tail *t, const char *why)
{
    return storage_fail(t->repository, "%s:%u: %s", t->task->leader.host, t->task->leader.port, why);
}

/* A group that is recovered keeps its name and its connections, but has another log. */
static bool check_node(struct tail *t, struct node_status *status)
{
    char error[CONNECTION_ERROR_MAX];

    if (!connection_send(t->connection, 2, (const char *[]){"LOCKSTEP", "STATUS"}, NULL)) {
        return node_fail(t, connection_error(t->connection));
    }
    return survey_read_status(t->connection, &t->task->name, status, error) || node_fail(t, error);
}

static bool store(struct tail *t)
{
    char error[ARCHIVE_ERROR_MAX], name[ARCHIVE_NAME_BYTES];
    struct archive_writer *writer = t->writer;

    if (writer == NULL) {
        return true;
    }
    t->writer = NULL;
    archive_name_format(name, t->stream->stored + 1);
    if (!archive_writer_close(writer, true, error)) {
        return storage_fail(t->repository, "%s", error);
    }
    if (!log_files_put(&t->files, name)) {
        return false;
    }
    t->stream->stored = t->next.first_index - 1;
    return true;
}

/* `why` NULL: it is the first one. */
static bool begin_run(struct tail *t, const char *why)
{
    struct node_status status = {0};
    char title[LOG_TITLE_MAX];

    if (!check_node(t, &status)) {
        return false;
    }
    if (status.commit == 0 || status.commit < t->next.first_index) {
        return node_fail(t, "it has not caught up with the repository yet");
    }
    if (why != NULL) {
        fprintf(stderr, "lockstep autobackup: warning: %s: entries %" PRIu64 " to %" PRIu64 " can't be archived: %s\n",
                log_name_title(&t->task->name, title), t->next.first_index, status.commit, why);
    }
    if (!log_files_begin_run(&t->files, &t->task->name, status.commit + 1)) {
        return false;
    }
    t->next.first_index = status.commit + 1;
    t->next.prev_term = 0;
    t->stream->run = status.commit + 1;
    t->stream->stored = status.commit;
    return true;
}

/* `replayed` has the last archived entry, or the term 0 if the newest run has none that can be read. */
static bool find_end(const struct tail *t, const struct content *replayed, struct log_end *end)
{
    const struct log_files *f = &t->files;
    struct content base = {0};
    bool ok = true;

    *end = (struct log_end){.index = replayed->meta.index, .term = replayed->meta.term, .digest = replayed->end.digest};
    log_name_uuid(&t->task->name, end->uuid);
    if (end->term == 0 && f->bases.n > 0) {
        ok = log_files_read_base(f, f->bases.n - 1, CONTENT_HEADERS, &base);
        *end = log_end_of_snapshot(&base.meta);
    }
    content_fini(&base);
    return ok;
}

/* A cluster that begins anew with the same configuration has the same uuid. It must not displace the backups of the
 * lost one. A log without any entry or base backup has nothing to lose. */
static bool check_history(struct tail *t, const struct content *replayed)
{
    const struct stream_task *task = t->task;
    struct continuity stored = {.what = "the repository", .remedy = STREAM_REMEDY, .adopts = task->adopts};
    struct node_status status;
    struct log_name name = {0};
    uint64_t since_ms = wall_ms();
    char title[LOG_TITLE_MAX];

    if (t->files.is_named && !log_files_read_name(&t->files, &name, &since_ms)) {
        return false;
    }
    t->stream->history = stored.id = name.history;
    if (stored.id == 0 && !find_end(t, replayed, &stored.end)) {
        return false;
    }
    if ((stored.id != 0 || stored.end.term != 0) &&
        !continuity_holds(continuity_ask(&stored, &task->leader, task->name.group, task->timeout_ms))) {
        t->stream->run = stored.id == 0 ? 0 : t->stream->run; /* else stream_is_current notices it */
        return node_fail(t, stored.message);
    }
    if (stored.message[0] != '\0') {
        fprintf(stderr, "lockstep autobackup: %s: %s\n", log_name_title(&task->name, title), stored.message);
    }
    if (!check_node(t, &status) ||
        (stored.id == 0 && task->name.history != 0 && !log_files_write_name(&t->files, &task->name, since_ms))) {
        return false;
    }
    t->stream->history = stored.id != 0 ? stored.id : task->name.history;
    return true;
}

static bool resume(struct tail *t)
{
    const struct log_files *f = &t->files;
    struct content end = {0};

    if (f->runs.n == 0) {
        return check_history(t, &end) && begin_run(t, NULL);
    }
    const uint64_t run = f->runs.at[f->runs.n - 1], file = f->entries.n > 0 ? f->entries.at[f->entries.n - 1] : 0;
    end.meta.index = (file > run ? file : run) - 1;
    t->next.first_index = end.meta.index + 1;
    const bool is_intact = log_files_replay(f, &end, UINT64_MAX);
    if ((!is_intact && end.status != SNAPSHOT_DAMAGED) || !check_history(t, &end)) {
        return false;
    }
    if (!is_intact) {
        return begin_run(t, "the last file of the repository is damaged");
    }
    const size_t older = run > 1 ? numbers_up_to(&f->bases, run - 2) : 0;
    if (older < f->bases.n) {
        t->stream->base = f->bases.at[older];
    }
    t->next.first_index = end.meta.index + 1;
    t->next.prev_term = end.meta.term;
    t->stream->run = run;
    t->stream->stored = end.meta.index;
    return true;
}

static bool append(struct tail *t, struct log_piece *piece)
{
    char error[ARCHIVE_ERROR_MAX];
    struct wal_entry entry;

    if (t->writer == NULL) {
        t->writer = archive_writer_create(t->repository->scratch, &t->next, error);
        t->begun_ms = now_ms();
    }
    while (log_piece_next(piece, &entry)) {
        if (t->writer == NULL || !archive_writer_add(t->writer, &entry, error)) {
            t->is_spoiled = true;
            return storage_fail(t->repository, "%s", error);
        }
        t->next.first_index = entry.index + 1;
        t->next.prev_term = entry.term;
    }
    return true;
}

/* Copies the reply, since the node is asked again before its entries are believed. */
static bool keep(struct tail *t, const struct reply_item *reply, bool *has_more)
{
    void *copy = malloc(reply->len + 1);
    struct node_status status;
    struct log_piece piece = {0};

    if (copy == NULL) {
        return storage_fail(t->repository, "out of memory");
    }
    bool ok = (reply->type == '$' && !reply->is_null &&
               log_piece_open(&piece, memcpy(copy, reply->text, reply->len), reply->len)) ||
              node_fail(t, "what it sends is damaged");
    *has_more = piece.left > 0 && t->next.first_index + piece.left <= piece.last;
    ok = ok && (piece.left == 0 || (check_node(t, &status) && append(t, &piece)));
    free(copy);
    return ok;
}

static bool pull(struct tail *t, bool *has_more)
{
    char error[CONNECTION_ERROR_MAX], index[24];
    const char *words[7] = {"LOCKSTEP", "LOG", "READ", index, PIECE_BYTES};
    struct reply_item item = {0};

    (void)snprintf(index, sizeof index, "%" PRIu64, t->next.first_index);
    if (!connection_call(t->connection, group_words(words, 5, t->task->name.group), words, &item)) {
        return node_fail(t, connection_error(t->connection));
    }
    if (reply_has_code(&item, "LOGGONE")) {
        return store(t) && begin_run(t, "the leader has dropped them. A larger log-keep prevents that");
    }
    if (reply_is_error(&item)) {
        (void)snprintf(error, sizeof error, "%.*s", (int)item.len, item.text);
        return node_fail(t, error);
    }
    return keep(t, &item, has_more);
}

static bool is_awaited(const struct tail *t, uint64_t goal)
{
    return goal > t->stream->stored && goal < t->next.first_index;
}

/* While there are restore points, they set the pace. */
static bool is_due(const struct tail *t)
{
    return is_awaited(t, t->stream->point_goal) || is_awaited(t, t->stream->base_goal) ||
           archive_writer_bytes(t->writer) >= ARCHIVE_FILE_BYTES || now_ms() >= t->begun_ms + 2 * t->task->upload_ms;
}

static bool follow(struct tail *t)
{
    for (;;) {
        const bool stops = t->stream->stops;
        bool has_more = false;
        if (!pull(t, &has_more)) {
            if (!t->is_spoiled) {
                (void)store(t); /* these may be the last entries of a lost shard */
            }
            return false;
        }
        if (stops && (!has_more || t->next.first_index > t->stream->point_goal)) {
            return store(t);
        }
        if (t->writer != NULL && is_due(t) && !store(t)) {
            return false;
        }
        t->stream->is_flowing = t->stream->is_flowing || t->writer == NULL;
        pause_ms(has_more ? 0 : POLL_MS);
    }
}

bool stream_tail(struct storage *repository, void *task)
{
    struct tail t = {.task = task, .stream = ((struct stream_task *)task)->stream, .repository = repository};
    char error[ARCHIVE_ERROR_MAX];

    log_name_uuid(&t.task->name, t.next.cluster);
    t.connection = connection_open(&t.task->leader, t.task->timeout_ms, true, error);
    if (t.connection == NULL) {
        return node_fail(&t, error);
    }
    connection_limit(t.connection, t.task->timeout_ms, ANSWER_BYTES_MAX);
    const bool ok = log_files_init(&t.files, repository, t.task->name.uuid) && resume(&t) && follow(&t);
    if (t.writer != NULL) {
        (void)archive_writer_close(t.writer, false, error);
    }
    log_files_fini(&t.files);
    connection_close(t.connection);
    return ok;
}
