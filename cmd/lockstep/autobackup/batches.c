/* A restore point is stored only after all that it needs, so each one in the repository can be restored. */
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/repository/points.h"

#define BATCH_POINTS_MAX 600u
#define WAITING_MAX 360u
#define WRITE_RETRY_MS 2000u

static void add(struct service *s, const struct instant *instant)
{
    json_t *logs = json_array();

    for (unsigned i = 0; i < s->cluster_logs.n; i++) {
        (void)json_array_append_new(logs, log_name_pack(&s->cluster_logs.logs[i].name));
    }
    if (!points_have_logs(s->batch, logs) || points_count(s->batch) == BATCH_POINTS_MAX) {
        batches_close(s);
        s->batch = points_new(json_incref(logs));
        s->upload_at_ms = s->options.once || s->taken_point_ms == 0 ? 0 : now_ms() + s->options.upload_ms;
    }
    json_decref(logs);
    points_add(s->batch, instant->time_ms, instant->indexes);
    s->taken_point_ms = instant->time_ms;
}

void batches_add_point(struct service *s)
{
    char *problem = s->problems[PROBLEM_CLUSTER];

    for (const struct stream *stream = s->streams; stream < s->streams + s->n_streams; stream++) {
        if (stream->state == STREAM_LED && !streams_can_restore(s, stream)) {
            return;
        }
    }
    struct instant instant = {.has_digests = rehearsal_schedule_wants_point(s)};
    s->is_whole = instant_take(&instant, &s->cluster_logs);
    const uint64_t rest_ms = instant.paused_ms * 100 / s->options.pause_percent;
    s->point_at_ms = now_ms() + (rest_ms > s->options.point_ms ? rest_ms : s->options.point_ms);
    s->failed_instants = s->is_whole ? 0 : s->failed_instants + 1;
    if (!s->is_whole) {
        s->poll_at_ms = 0;
        if (s->failed_instants > 1) { /* a single failure is normal after a change of leader or shards */
            memcpy(problem, s->cluster_logs.error, STORAGE_ERROR_MAX);
        }
    } else if (instant.time_ms <= s->taken_point_ms) {
        (void)snprintf(problem, STORAGE_ERROR_MAX,
                       "the clock of this host is behind the newest restore point: set it, or give another repository");
    } else {
        problem[0] = '\0';
        add(s, &instant);
        if (instant.has_digests) {
            rehearsal_plan(&s->rehearsals.current, &s->cluster_logs, &instant);
            batches_close(s);
        }
    }
}

void batches_close(struct service *s)
{
    struct log_name name;

    for (size_t i = 0; points_log(s->batch, i, &name); i++) {
        streams_find(s, name.folder)->point_goal = points_index(s->batch, points_count(s->batch) - 1, i);
    }
    if (s->batch != NULL && json_array_size(s->waiting) < WAITING_MAX) {
        (void)json_array_append(s->waiting, s->batch);
    }
    json_decref(s->batch);
    s->batch = NULL;
}

/* Removes the points whose entries are lost. Returns false if some entries are not stored yet, but still may be. */
static bool drop_lost_points(struct service *s, json_t *batch)
{
    struct log_name name;
    bool is_settled = true;

    for (size_t i = 0; points_log(batch, i, &name); i++) {
        const struct stream *stream = streams_find(s, name.folder);
        const bool goes_on = stream->state != STREAM_ENDED || stream->tail.pid != 0;
        const struct catalog_log *log = catalog_find(&s->catalog, name.folder);
        const uint64_t stored = stream->stored, last = points_index(batch, points_count(batch) - 1, i);
        for (size_t point = points_count(batch); point-- > 0;) {
            const uint64_t index = points_index(batch, point, i);
            if (catalog_reach(log, index) < (last < stored ? last : stored) || (index > stored && !goes_on)) {
                points_remove(batch, point);
            } else if (index > stored) {
                is_settled = false;
            }
        }
    }
    return is_settled;
}

void batches_write(struct service *s)
{
    for (json_t *batch; (batch = json_array_get(s->waiting, 0)) != NULL && drop_lost_points(s, batch);) {
        if (points_count(batch) > 0) {
            if (!points_write(&s->repository, batch, s->newest_point_ms)) {
                memcpy(s->problems[PROBLEM_POINTS], s->repository.error, STORAGE_ERROR_MAX);
                s->write_at_ms = now_ms() + WRITE_RETRY_MS;
                return;
            }
            s->newest_point_ms = points_time_ms(batch, points_count(batch) - 1);
            keeper_note(s, &(struct note){.kind = NOTE_POINTS, .span = span_of_batch(batch, s->repository.stamp)});
            if (s->awaits_point && points_time_ms(batch, 0) > s->backup_ms) {
                s->awaits_point = false;
                s->keeper.due_ms = 0;
            }
            if (s->newest_point_ms == s->rehearsals.current.point_ms) {
                s->rehearsals.stored_ms = s->newest_point_ms;
            }
            s->status_at_ms = 0;
        }
        s->problems[PROBLEM_POINTS][0] = '\0';
        (void)json_array_remove(s->waiting, 0);
    }
}
