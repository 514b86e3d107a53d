/* Each log gets a base backup in each period, and at once if it has lost a file or can't be restored. When all logs
 * have got one, that is recorded as a backup of the cluster. Only those count for pruning, so no point is deleted while
 * a shard is down. */
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"

#define RETRY_MS_MAX 900000u

static uint64_t period_of(const struct service *s, uint64_t time_ms)
{
    const uint64_t every = s->options.every_ms;

    return (time_ms + every - s->options.offset_ms % every) / every;
}

/* True if `time_ms` is outside the current period. A future period counts too, so that a clock that was wrong once does
 * not stop the backups. */
static bool is_of_another_period(const struct service *s, uint64_t time_ms)
{
    return period_of(s, time_ms) != period_of(s, wall_ms());
}

bool schedule_is_due(const struct service *s)
{
    return is_of_another_period(s, s->backup_ms);
}

/* True if a backup is still running. */
static bool reap(struct service *s)
{
    char title[LOG_TITLE_MAX];

    bool runs = false;
    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (worker_reap(&stream->backup, &s->repository, RETRY_MS_MAX) && stream->backup.failures == 0) {
            report_event(s, "base", "%s: base backup stored and verified", log_name_title(&stream->name, title));
        }
        streams_receive(s, stream);
        runs = runs || stream->backup.pid != 0;
    }
    return runs;
}

/* Gives the record of a backup (json_decref). It protects its base backups even if the restore points are lost. */
static json_t *record_of(const struct service *s)
{
    json_t *bases = json_object();

    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED) {
            const uint64_t base = catalog_base(catalog_find(&s->catalog, stream->name.folder), UINT64_MAX);
            (void)json_object_set_new(bases, stream->name.folder, json_integer((json_int_t)base));
        }
    }
    return repository_seal(json_pack("{s:o}", "bases", bases));
}

/* Records a backup of the cluster once every log has a base backup from another period than the last recorded one. */
static void record_if_complete(struct service *s)
{
    const uint64_t time_ms = wall_ms();
    char file[STORAGE_FILE_MAX];
    bool is_complete = s->is_whole && s->backs_up && schedule_is_due(s);

    for (const struct stream *stream = s->streams; is_complete && stream < s->streams + s->n_streams; stream++) {
        is_complete = stream->state != STREAM_LED ||
                      (streams_can_restore(s, stream) && period_of(s, stream->base_ms) != period_of(s, s->backup_ms));
    }
    if (!is_complete) {
        return;
    }
    if (!storage_write_json(&s->repository, listing_timed_file(file, REPOSITORY_BACKUPS, time_ms), record_of(s))) {
        memcpy(s->problems[PROBLEM_RECORD], s->repository.error, STORAGE_ERROR_MAX);
        return;
    }
    s->problems[PROBLEM_RECORD][0] = '\0';
    s->backup_ms = time_ms;
    s->awaits_point = true;
    batches_close(s); /* pruning deletes whole batches */
    s->backs_up = !s->options.once;
    s->status_at_ms = 0;
    for (unsigned i = 0; i < s->n_streams; i++) {
        s->streams[i].base_ms = time_ms;
    }
    report_event(s, "backup", "backup of the whole cluster complete");
}

static bool is_urgent(const struct service *s, const struct stream *stream)
{
    return stream->has_loss || !streams_can_restore(s, stream);
}

/* Returns the stream to back up next. One without a base backup comes first, since restore points wait for it.
 * Otherwise this is the stream that has waited longest. */
static struct stream *next_backup(struct service *s)
{
    struct stream *next = NULL;

    for (struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state != STREAM_LED || !stream_is_current(stream) || !worker_may_start(&stream->backup)) {
            continue;
        }
        if (is_urgent(s, stream)) {
            return stream;
        }
        if (s->backs_up && is_of_another_period(s, stream->base_ms) &&
            (next == NULL || stream->base_ms < next->base_ms)) {
            next = stream;
        }
    }
    return next;
}

bool schedule_tick(struct service *s)
{
    const bool backs_up = reap(s), rehearses = rehearsal_schedule_tick(s);

    if (!backs_up && !rehearses) {
        record_if_complete(s);
    }
    if (keeper_tick(s, !backs_up) || backs_up) {
        return true;
    }
    struct stream *next = next_backup(s);
    if (next != NULL && (!rehearses || is_urgent(s, next))) {
        rehearsal_cancel(&s->rehearsals.current, &s->repository);
        struct stream_task task = streams_task(s, next);
        next->begun_ms = wall_ms();
        worker_start(&next->backup, &s->repository, stream_back_up, &task);
    }
    return next != NULL || rehearses;
}
