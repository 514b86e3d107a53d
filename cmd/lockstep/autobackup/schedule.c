/* Each log gets a base backup in each period, and at once if its newest run has none. When all logs have got one, that
 * is recorded as a backup of the cluster. Only those count for pruning, so nothing is deleted while a shard is down. */
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/repository/prune.h"

#define RETRY_MS_MAX 900000u

static uint64_t period_of(const struct service *s, uint64_t time_ms)
{
    const uint64_t every = s->options.every_ms;

    return (time_ms + every - s->options.offset_ms % every) / every;
}

/* Also true of a later period: a clock that was wrong once must not end the backups. */
static bool is_of_another_period(const struct service *s, uint64_t time_ms)
{
    return period_of(s, time_ms) != period_of(s, wall_ms());
}

bool schedule_is_due(const struct service *s)
{
    return is_of_another_period(s, s->backup_ms);
}

static bool prune_task(struct storage *repository, void *service)
{
    struct service *s = service;
    uint64_t oldest_ms = s->oldest_point_ms;
    const bool ok = prune_run(repository, s->options.keep, &oldest_ms);

    s->oldest_point_ms = oldest_ms;
    return ok;
}

/* True: one still runs. */
static bool reap(struct service *s)
{
    char title[LOG_TITLE_MAX];

    (void)worker_reap(&s->pruner, &s->repository, RETRY_MS_MAX);
    bool runs = s->pruner.pid != 0;
    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (worker_reap(&stream->backup, &s->repository, RETRY_MS_MAX) && stream->backup.failures == 0) {
            report_event(s, "base", "%s: base backup stored and verified", log_name_title(&stream->name, title));
        }
        runs = runs || stream->backup.pid != 0;
    }
    return runs;
}

/* A log that has begun since the last backup has a base backup of an earlier period, which does not count. */
static void record_if_complete(struct service *s)
{
    const uint64_t time_ms = wall_ms();
    char file[STORAGE_FILE_MAX];
    bool is_complete = s->is_whole && s->backs_up && schedule_is_due(s);

    for (const struct stream *stream = s->streams; is_complete && stream < s->streams + s->n_streams; stream++) {
        is_complete = stream->state != STREAM_LED || (stream_is_current(stream) && stream_has_base(stream) &&
                                                      period_of(s, stream->base_ms) != period_of(s, s->backup_ms));
    }
    if (!is_complete) {
        return;
    }
    if (!storage_write_json(&s->repository, repository_timed_file(file, REPOSITORY_BACKUPS, time_ms), json_object())) {
        memcpy(s->problems[PROBLEM_RECORD], s->repository.error, STORAGE_ERROR_MAX);
        return;
    }
    s->problems[PROBLEM_RECORD][0] = '\0';
    s->backup_ms = time_ms;
    s->backs_up = !s->options.once;
    s->status_at_ms = 0;
    for (unsigned i = 0; i < s->n_streams; i++) {
        s->streams[i].base_ms = time_ms;
    }
    report_event(s, "backup", "backup of the whole cluster complete");
}

/* Restore points wait for a stream without a base backup. Otherwise the one that has waited longest is next. */
static struct stream *next_backup(struct service *s)
{
    struct stream *next = NULL;

    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state != STREAM_LED || !stream_is_current(stream) || !worker_may_start(&stream->backup)) {
            continue;
        }
        if (!stream_has_base(stream)) {
            return stream;
        }
        if (s->backs_up && is_of_another_period(s, stream->base_ms) &&
            (next == NULL || stream->base_ms < next->base_ms)) {
            next = stream;
        }
    }
    return next;
}

bool schedule_tend(struct service *s)
{
    if (reap(s)) {
        return true;
    }
    record_if_complete(s);
    /* A backup displaces older ones only when there are restore points after it. */
    const bool may_prune_more = s->pruned_batch_ms != s->batch_ms && s->pruned_batch_ms <= s->backup_ms;
    if ((may_prune_more || s->pruner.failures > 0) && worker_may_start(&s->pruner)) {
        s->pruned_batch_ms = s->batch_ms;
        worker_start(&s->pruner, &s->repository, prune_task, s);
        return true;
    }
    struct stream *next = next_backup(s);
    if (next != NULL) {
        struct stream_task task = streams_task(s, next);
        worker_start(&next->backup, &s->repository, stream_back_up, &task);
    }
    return next != NULL;
}
