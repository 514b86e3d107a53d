/* Entries are stored when a restore point or base backup waits for them, or when they are old. A new tail continues
 * after the last stored file. If the leader has dropped that entry, a new run begins at once: waiting for its base
 * backup would lose further entries. */
#include <inttypes.h>

#include "cmd/lockstep/autobackup/stream.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/repository/log_tailer.h"

#define POLL_MS 100u

struct tail {
    const struct stream_task *task;
    struct stream *stream;
    struct storage *repository;
    struct log_files files;
    struct log_tailer tailer;
    struct node_status status; /* the leader's status at the last confirm_cb */
    uint64_t stored;
};

static bool node_fail(const struct tail *t, const char *why)
{
    return storage_fail(t->repository, "%s:%u: %s", t->task->leader.host, t->task->leader.port, why);
}

/* A group that is recovered keeps its name and its connections, but has another log. */
static bool confirm_cb(void *ctx)
{
    struct tail *t = ctx;
    struct connection *connection = t->tailer.connection;
    char error[CONNECTION_ERROR_MAX];

    if (!connection_send(connection, 2, (const char *[]){"LOCKSTEP", "STATUS"}, NULL)) {
        return node_fail(t, connection_error(connection));
    }
    return cluster_logs_read_status(connection, &t->task->name, &t->status, error) || node_fail(t, error);
}

static void send_note(const struct tail *t, enum note_kind kind, struct span span)
{
    worker_send(&t->stream->tail, &(struct note){.kind = kind, .name = t->task->name, .span = span});
}

static void stored_cb(void *ctx, const struct listed *file, uint64_t last)
{
    struct tail *t = ctx;
    struct span span = span_of_file(file, last);

    memcpy(span.key_id, t->repository->key_id, sizeof span.key_id);
    t->stored = last;
    send_note(t, NOTE_ENTRIES, span);
}

static void note_position(struct tail *t)
{
    t->stored = t->tailer.next.first_index - 1;
    send_note(t, NOTE_RESUMED, (struct span){.end = t->stored});
}

/* Begins a new run of archived entries after the commit index. `why` explains the gap, and is NULL for the first
 * run. */
static bool begin_run(struct tail *t, const char *why)
{
    struct archive_head *next = &t->tailer.next;
    char title[LOG_TITLE_MAX];

    if (!confirm_cb(t)) {
        return false;
    }
    const uint64_t commit = t->status.commit;
    if (commit == 0 || commit < next->first_index) {
        return node_fail(t, "it has not caught up with the repository yet");
    }
    if (why != NULL) {
        fprintf(stderr, "lockstep autobackup: warning: %s: entries %" PRIu64 " to %" PRIu64 " can't be archived: %s\n",
                log_name_title(&t->task->name, title), next->first_index, commit, why);
    }
    if (!log_files_begin_run(&t->files, commit + 1)) {
        return false;
    }
    next->first_index = commit + 1;
    next->prev_term = 0;
    note_position(t);
    return true;
}

/* Reads where the newest base backup ends. This is used if the log's newest run has no readable entry. */
static bool read_end_of_base(const struct log_files *f, struct log_end *end)
{
    struct dataset base;
    const bool ok = log_files_read_base(f, f->bases.n - 1, DATASET_HEADERS, &base);

    *end = log_end_of_snapshot(&base.meta);
    dataset_fini(&base);
    return ok;
}

/* Checks that the leader continues the stored history. A cluster that begins anew with the same configuration has the
 * same uuid. It must not displace the backups of the lost one. A log without any entry or base backup has nothing to
 * lose. */
static bool check_history_id(struct tail *t, const struct log_end *end)
{
    const struct stream_task *task = t->task;
    const uint64_t since_ms = task->since_ms != 0 ? task->since_ms : wall_ms();
    struct continuity stored = {
        .what = "the repository", .remedy = STREAM_REMEDY, .id = task->history, .end = *end, .adopts = task->adopts};
    char title[LOG_TITLE_MAX];

    if (stored.id == 0 && end->term == 0 && t->files.bases.n > 0 && !read_end_of_base(&t->files, &stored.end)) {
        return false;
    }
    if ((stored.id != 0 || stored.end.term != 0) &&
        !continuity_holds(continuity_ask(&stored, &task->leader, task->name.group, task->timeout_ms))) {
        return node_fail(t, stored.message);
    }
    if (stored.message[0] != '\0') {
        fprintf(stderr, "lockstep autobackup: %s: %s\n", log_name_title(&task->name, title), stored.message);
    }
    if (stored.id != 0 && stored.id != task->name.history) {
        return node_fail(t, "it has just started");
    }
    if (!confirm_cb(t) || ((task->since_ms == 0 || stored.id != task->name.history) &&
                           !log_name_write(t->repository, &task->name, since_ms))) {
        return false;
    }
    worker_send(&t->stream->tail, &(struct note){.kind = NOTE_NAME, .name = task->name, .since_ms = since_ms});
    return true;
}

static bool resume(struct tail *t)
{
    const uint64_t run = listing_last(&t->files.runs), file = listing_last(&t->files.entries);
    struct log_end end = {0};

    t->tailer.next.first_index = run;
    const bool is_intact = file == 0 || file < run || log_tailer_resume(&t->tailer, &end);
    if ((!is_intact && t->repository->failure != STORAGE_DAMAGED) || !check_history_id(t, &end)) {
        return false;
    }
    if (!is_intact) {
        t->tailer.next.first_index = file;
        send_note(t, NOTE_DOUBT, (struct span){.first = file, .end = file});
        return begin_run(t, "the last file of the repository is damaged");
    }
    if (t->tailer.next.first_index == 0) {
        return begin_run(t, NULL);
    }
    note_position(t);
    return true;
}

static bool is_awaited(const struct tail *t, uint64_t goal)
{
    return goal > t->stored && goal < t->tailer.next.first_index;
}

/* True if pending entries must be stored: a restore point or base backup waits for them, or they are old. */
static bool is_due(const struct tail *t)
{
    return is_awaited(t, t->stream->point_goal) || is_awaited(t, t->stream->base_goal) ||
           now_ms() >= t->tailer.pending_ms + 2 * t->task->upload_ms;
}

static bool pull(struct tail *t)
{
    char error[STORAGE_ERROR_MAX];
    const enum log_tailer_result pulled = log_tailer_pull(&t->tailer);

    if (pulled == LOG_TAILER_GONE) {
        return log_tailer_seal(&t->tailer) &&
               begin_run(t, "the leader has dropped them. A larger log-keep prevents that");
    }
    if (pulled == LOG_TAILER_LOST) { /* these may be the last entries of a lost shard */
        memcpy(error, t->repository->error, sizeof error);
        return log_tailer_seal(&t->tailer) && storage_fail(t->repository, "%s", error);
    }
    return pulled != LOG_TAILER_FAILED;
}

static bool follow(struct tail *t)
{
    struct log_tailer *f = &t->tailer;

    for (;;) {
        const bool stops = t->stream->stops;
        if (!pull(t)) {
            return false;
        }
        if (stops && (!f->has_more || f->next.first_index > t->stream->point_goal)) {
            return log_tailer_seal(f);
        }
        if (is_due(t) && !log_tailer_seal(f)) {
            return false;
        }
        t->stream->is_flowing = t->stream->is_flowing || f->pending_ms == 0;
        pause_ms(f->has_more ? 0 : POLL_MS);
    }
}

bool stream_tail(struct storage *repository, void *ctx)
{
    const struct stream_task *task = ctx;
    struct tail t = {.task = task, .stream = task->stream, .repository = repository};

    t.tailer = (struct log_tailer){.files = &t.files,
                                   .group = task->name.group,
                                   .timeout_ms = task->timeout_ms,
                                   .confirm = confirm_cb,
                                   .stored = stored_cb,
                                   .ctx = &t};
    log_name_uuid(&task->name, t.tailer.next.cluster);
    const bool ok = log_files_init(&t.files, repository, task->name.folder) &&
                    log_tailer_connect(&t.tailer, &task->leader) && resume(&t) && follow(&t);
    log_tailer_fini(&t.tailer);
    log_files_fini(&t.files);
    return ok;
}
