/* Keeps a stream, with a running tail, for each log of the cluster. */
#include <inttypes.h>

#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/continuity/continuity.h"

#define POLL_MS 10000u
#define POLL_RETRY_MS 500u
#define TAIL_RETRY_MS_MAX 4000u

struct stream *streams_find(struct service *s, const char *folder)
{
    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state != STREAM_FREE && strcmp(stream->name.folder, folder) == 0) {
            return stream;
        }
    }
    return NULL;
}

/* Returns the repository's log with the same uuid and history, or else the first one with that uuid, or else NULL. */
static const struct catalog_log *find_stored(const struct service *s, const struct log_name *name,
                                             char own[LOG_FOLDER_MAX])
{
    (void)snprintf(own, LOG_FOLDER_MAX, "%.32s-%016" PRIx64, name->uuid, name->history);
    const struct catalog_log *stored = catalog_find(&s->catalog, own);

    return stored != NULL ? stored : catalog_find(&s->catalog, name->uuid);
}

/* Assigns each log its folder in the repository, and refuses another cluster, which would prune this one's backups. In
 * the same cluster, some other log continues when a shard or region is recovered, or returns after its removal. Only
 * equal history ids prove that. For a log without an id, its tail decides. */
static bool assign_folders(struct service *s)
{
    struct cluster_logs *cluster_logs = &s->cluster_logs;
    struct continuity history = {.what = "the repository", .remedy = STREAM_REMEDY};
    bool is_proven = false, is_possible = cluster_logs->n == 0 || s->catalog.n_logs == 0, is_contradicted = false;
    char own[LOG_FOLDER_MAX];

    (void)storage_fail(&s->repository, "the repository is of another cluster. " STREAM_REMEDY);
    for (struct cluster_log *log = cluster_logs->logs; log < cluster_logs->logs + cluster_logs->n; log++) {
        const struct catalog_log *stored = find_stored(s, &log->name, own);
        if (stored == NULL) {
            continue;
        }
        history.id = stored->name.history;
        const enum continuity_result verdict = continuity_compare(&history, &log->history);
        is_proven = is_proven || verdict == CONTINUITY_SAME;
        is_possible = is_possible || verdict == CONTINUITY_ADOPTED;
        if (!continuity_holds(verdict)) {
            is_contradicted = true;
            (void)storage_fail(&s->repository, "%s", history.message);
        }
        memcpy(log->name.folder, history_ids_differ(history.id, log->name.history) ? own : stored->name.folder,
               sizeof own);
    }
    return is_proven || (is_possible && !is_contradicted);
}

/* True if the log may join restore points. A shard that has lost its disks differs from a new one only in its slots, so
 * a new log is accepted only while each slot has one owner. A known log is also accepted during a slot migration. */
static bool is_vouched_for(struct service *s, const struct log_name *name)
{
    char title[LOG_TITLE_MAX];

    if (s->cluster_logs.has_all_slots || catalog_need(&s->catalog, name->folder, 0) != UINT64_MAX) {
        return true;
    }
    (void)snprintf(s->problems[PROBLEM_CLUSTER], STORAGE_ERROR_MAX,
                   "%s is new to the repository, and not each slot has one owner: see lockstep shard status",
                   log_name_title(name, title));
    return false;
}

/* A second history of a log is archived only if each slot has one owner. Otherwise it may be that of a shard that has
 * lost its disks, and a recovery would prefer it as the newest. */
static bool may_follow(const struct service *s, const struct log_name *name)
{
    return s->cluster_logs.has_all_slots || strcmp(name->folder, name->uuid) == 0 ||
           catalog_find(&s->catalog, name->folder) != NULL;
}

/* Creates or updates the stream of a log. Returns false if ended streams occupy all entries of the table. */
static bool follow(struct service *s, const struct cluster_log *log)
{
    struct stream *stream = streams_find(s, log->name.folder);

    for (unsigned i = 0; stream == NULL && i < SERVICE_STREAMS_MAX; i++) {
        if (s->streams[i].state == STREAM_FREE) {
            stream = &s->streams[i];
            *stream = (struct stream){.name = log->name, .base_ms = s->backup_ms};
            s->n_streams += i == s->n_streams;
        }
    }
    if (stream == NULL) {
        return false;
    }
    if (!address_equal(&stream->leader, &log->leader) || strcmp(stream->name.group, log->name.group) != 0 ||
        stream->name.history != log->name.history) {
        stream->stops = true;
        stream->tail.failures = 0;
    }
    stream->is_confirmed = stream->is_confirmed && stream->name.history == log->name.history;
    stream->state = STREAM_LED;
    stream->name = log->name; /* `lockstep region name` renames the first group */
    stream->leader = log->leader;
    return true;
}

void streams_poll(struct service *s)
{
    const bool has_all = cluster_logs_poll(&s->cluster_logs), is_ours = assign_folders(s);

    s->is_whole = has_all && is_ours;
    if (!s->is_whole) {
        memcpy(s->problems[PROBLEM_CLUSTER], is_ours ? s->cluster_logs.error : s->repository.error, STORAGE_ERROR_MAX);
    }
    for (unsigned i = 0; s->is_whole && i < s->cluster_logs.n; i++) {
        s->is_whole = is_vouched_for(s, &s->cluster_logs.logs[i].name);
    }
    s->poll_at_ms = now_ms() + (s->is_whole ? POLL_MS : POLL_RETRY_MS);
    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED || stream->state == STREAM_UNREACHABLE) {
            stream->state = s->is_whole ? STREAM_ENDED : STREAM_UNREACHABLE;
        }
    }
    for (unsigned i = 0; is_ours && i < s->cluster_logs.n; i++) {
        s->is_whole =
            may_follow(s, &s->cluster_logs.logs[i].name) && follow(s, &s->cluster_logs.logs[i]) && s->is_whole;
    }
}

bool streams_can_restore(const struct service *s, const struct stream *stream)
{
    return stream_is_current(stream) &&
           catalog_reach(catalog_find(&s->catalog, stream->name.folder), UINT64_MAX) >= stream->stored;
}

static bool are_confirmed(const struct service *s)
{
    unsigned n_led = 0, n_confirmed = 0;

    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        n_led += stream->state == STREAM_LED;
        n_confirmed += stream->state == STREAM_LED && stream->is_confirmed;
    }
    return n_led > 0 && n_confirmed == n_led;
}

struct stream_task streams_task(const struct service *s, struct stream *stream)
{
    const struct catalog_log *log = catalog_find(&s->catalog, stream->name.folder);

    return (struct stream_task){.stream = stream,
                                .name = stream->name,
                                .leader = stream->leader,
                                .timeout_ms = s->options.timeout_ms,
                                .upload_ms = s->options.upload_ms,
                                .adopts = s->options.adopts,
                                .history = log != NULL ? log->name.history : 0,
                                .since_ms = log != NULL ? log->since_ms : 0,
                                .base = streams_can_restore(s, stream) ? catalog_base(log, UINT64_MAX) : 0};
}

void streams_receive(struct service *s, struct stream *stream)
{
    struct note note;

    while (worker_receive(&stream->tail, &note) || worker_receive(&stream->backup, &note)) {
        const bool could_restore = streams_can_restore(s, stream);
        keeper_note(s, &note);
        if (note.kind == NOTE_NAME) {
            stream->is_confirmed = note.name.history == stream->name.history;
        } else if (note.kind == NOTE_BASE) {
            stream->base_ms = stream->begun_ms;
            stream->has_loss = false;
        } else if (note.kind != NOTE_DOUBT) {
            stream->stored = note.span.end;
        }
        /* A failed tail may have stored a file unreported. An audit finds that, and costs less than a base backup. */
        if (note.kind == NOTE_DOUBT || (could_restore && !streams_can_restore(s, stream))) {
            s->keeper.due_ms = 0;
        }
    }
}

unsigned streams_supervise(struct service *s, bool restarts)
{
    unsigned running = 0;

    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->tail.pid != 0 && stream->is_flowing) {
            stream->tail.failures = 0;
        }
        const bool has_failed =
            worker_reap(&stream->tail, &s->repository, TAIL_RETRY_MS_MAX) && stream->tail.failures > 0;
        streams_receive(s, stream);
        s->is_confirmed = s->is_confirmed || are_confirmed(s);
        if (has_failed) {
            s->poll_at_ms = 0;
            /* Without a history id, a poll can't show that the leader still has the same log. */
            stream->is_confirmed = stream->is_confirmed && stream->name.history != 0;
        }
        if (stream->state != STREAM_LED && stream->tail.pid == 0 && stream->stored < stream->base_goal) {
            worker_kill(&stream->backup, &s->repository); /* the backup would wait in vain, and block the others */
        }
        if (!restarts || stream->state == STREAM_ENDED) {
            stream->stops = true;
        } else if (stream->state == STREAM_LED && worker_may_start(&stream->tail)) {
            struct stream_task task = streams_task(s, stream);
            stream->stops = false;
            stream->is_flowing = false;
            worker_start(&stream->tail, &s->repository, stream_tail, &task);
        }
        if (stream->state == STREAM_ENDED && stream->tail.pid == 0 && stream->backup.pid == 0 && s->batch == NULL &&
            json_array_size(s->waiting) == 0) {
            stream->state = STREAM_FREE;
        }
        running += stream->tail.pid != 0;
    }
    return running;
}
