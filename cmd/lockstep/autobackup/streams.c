/* Keeps a stream, with a running tail, for each log of the cluster. */
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/continuity/continuity.h"

#define SURVEY_MS 10000u
#define SURVEY_AGAIN_MS 500u
#define TAIL_RETRY_MS_MAX 4000u

struct stream *streams_find(struct service *s, const char *uuid)
{
    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state != STREAM_FREE && strcmp(stream->name.uuid, uuid) == 0) {
            return stream;
        }
    }
    return NULL;
}

static bool is_among(const json_t *uuids, const char *uuid)
{
    bool is = false;

    for (size_t i = 0; i < json_array_size(uuids) && !is; i++) {
        is = strcmp(json_string_value(json_array_get(uuids, i)), uuid) == 0;
    }
    return is;
}

/* Without an id, the log's tail decides. */
static bool may_continue(struct storage *r, const struct surveyed_log *log, uint64_t id)
{
    struct continuity stored = {.what = "the repository", .remedy = STREAM_REMEDY, .id = id};

    return continuity_holds(continuity_compare(&stored, &log->history)) || storage_fail(r, "%s", stored.message);
}

static bool has_stored_log(struct storage *r, const struct surveyed_log *log)
{
    struct log_files files;
    struct log_name name = {0};
    uint64_t since_ms;
    const bool ok =
        log_files_init(&files, r, log->name.uuid) && (!files.is_named || log_files_read_name(&files, &name, &since_ms));

    log_files_fini(&files);
    return ok && may_continue(r, log, name.history);
}

/* Another cluster would prune this one's backups. When a shard or region is recovered, some other log goes on. */
static bool is_same_cluster(struct service *s)
{
    const struct survey *survey = &s->survey;
    struct storage *r = &s->repository;
    bool is_same = survey->n == 0;

    for (const struct surveyed_log *log = survey->logs; log < survey->logs + survey->n && !is_same; log++) {
        const struct stream *stream = streams_find(s, log->name.uuid);
        is_same = stream != NULL && may_continue(r, log, stream->history);
    }
    json_t *uuids = is_same ? NULL : log_files_uuids(r);
    if (uuids == NULL) {
        return is_same;
    }
    is_same = json_array_size(uuids) == 0 || storage_fail(r, "the repository is of another cluster. " STREAM_REMEDY);
    for (const struct surveyed_log *log = survey->logs; log < survey->logs + survey->n && !is_same; log++) {
        is_same = is_among(uuids, log->name.uuid) && has_stored_log(r, log);
    }
    json_decref(uuids);
    return is_same;
}

/* False: ended streams have taken all places. */
static bool follow(struct service *s, const struct surveyed_log *log)
{
    struct stream *stream = streams_find(s, log->name.uuid);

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
    if (stream->leader.port != log->leader.port || strcmp(stream->leader.host, log->leader.host) != 0 ||
        strcmp(stream->name.group, log->name.group) != 0 || stream->name.history != log->name.history) {
        stream->stops = true;
        stream->tail.failures = 0;
    }
    stream->state = STREAM_LED;
    stream->name = log->name; /* `lockstep region name` renames the first group */
    stream->leader = log->leader;
    return true;
}

void streams_survey(struct service *s)
{
    const bool has_all = survey_take(&s->survey), is_ours = is_same_cluster(s);

    s->is_whole = has_all && is_ours;
    s->survey_at_ms = now_ms() + (s->is_whole ? SURVEY_MS : SURVEY_AGAIN_MS);
    if (!s->is_whole) {
        memcpy(s->problems[PROBLEM_CLUSTER], is_ours ? s->survey.error : s->repository.error, STORAGE_ERROR_MAX);
    }
    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED || stream->state == STREAM_UNREACHABLE) {
            stream->state = s->is_whole ? STREAM_ENDED : STREAM_UNREACHABLE;
        }
    }
    for (unsigned i = 0; is_ours && i < s->survey.n; i++) {
        s->is_whole = follow(s, &s->survey.logs[i]) && s->is_whole;
    }
}

struct stream_task streams_task(const struct service *s, struct stream *stream)
{
    return (struct stream_task){
        stream, stream->name, stream->leader, s->options.timeout_ms, s->options.upload_ms, s->options.adopts};
}

unsigned streams_tend(struct service *s, bool restarts)
{
    unsigned running = 0;

    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->tail.pid != 0 && stream->is_flowing) {
            stream->tail.failures = 0;
        }
        if (worker_reap(&stream->tail, &s->repository, TAIL_RETRY_MS_MAX) && stream->tail.failures > 0) {
            s->survey_at_ms = 0;
        }
        if (stream->state != STREAM_LED && stream->tail.pid == 0 && stream->stored < stream->base_goal) {
            worker_kill(&stream->backup, &s->repository); /* it would wait in vain, and hold up the other backups */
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
