#include "cmd/lockstep/autobackup/service.h"

#include <errno.h>
#include <signal.h>
#include <sys/mman.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/repository/points.h"

#define TICK_MS 20u
#define STOP_MS 20000u
/* With --once, problems that last for so many timeouts end the command. */
#define ONCE_TIMEOUTS 6u

static volatile sig_atomic_t stopping;

static void stop_cb(int number)
{
    (void)number;
    stopping = 1;
}

static bool resume(struct service *s)
{
    struct storage *r = &s->repository;
    struct numbers backups = {0}, points = {0};
    const bool ok = storage_init(r, s->options.repository) && worker_prepare(r) && repository_create(r) &&
                    repository_list_times(r, REPOSITORY_BACKUPS, &backups) &&
                    repository_list_times(r, REPOSITORY_POINTS, &points);

    s->backup_ms = backups.n > 0 ? backups.at[backups.n - 1] : 0;
    if (ok && points.n > 0) {
        json_t *batch = points_read(r, points.at[points.n - 1]); /* a damaged one must not prevent new ones */
        s->oldest_point_ms = points.at[0];
        s->newest_point_ms = batch != NULL ? points_time_ms(batch, points_count(batch) - 1) : points.at[points.n - 1];
        s->taken_point_ms = s->newest_point_ms;
        json_decref(batch);
    }
    free(backups.at);
    free(points.at);
    return ok;
}

/* True: a backup or the pruning runs. */
static bool tick(struct service *s, bool takes_points)
{
    if (now_ms() >= s->survey_at_ms) {
        streams_survey(s);
    }
    (void)streams_tend(s, true);
    if (takes_points && s->is_whole && now_ms() >= s->point_at_ms) {
        batches_add_point(s);
    }
    if (now_ms() >= s->upload_at_ms) {
        batches_close(s);
    }
    if (now_ms() >= s->write_at_ms) {
        batches_write(s);
    }
    return schedule_tend(s);
}

/* The backup if one is due, then one restore point, then the pruning. */
static bool run_once(struct service *s)
{
    const uint64_t point_ms = s->newest_point_ms;
    uint64_t healthy_ms = now_ms();

    s->backs_up = schedule_is_due(s);
    while (!stopping) {
        const bool is_busy =
            tick(s, !s->backs_up && s->newest_point_ms == point_ms && json_array_size(s->waiting) == 0);
        const bool is_healthy = report_update(s, true);
        healthy_ms = is_healthy ? now_ms() : healthy_ms;
        if (!is_busy && (s->newest_point_ms != point_ms ||
                         now_ms() - healthy_ms > (uint64_t)ONCE_TIMEOUTS * s->options.timeout_ms)) {
            return is_healthy;
        }
        pause_ms(TICK_MS);
    }
    return false;
}

/* The tails store what they have, and the last points follow. */
static void finish(struct service *s)
{
    const uint64_t until_ms = now_ms() + STOP_MS;

    batches_close(s);
    while (streams_tend(s, false) > 0 && now_ms() < until_ms) {
        pause_ms(TICK_MS);
    }
    worker_kill(&s->pruner, &s->repository);
    for (unsigned i = 0; i < s->n_streams; i++) {
        worker_kill(&s->streams[i].tail, &s->repository);
        worker_kill(&s->streams[i].backup, &s->repository);
    }
    batches_write(s);
    (void)report_update(s, false);
    survey_disconnect(&s->survey);
}

static bool run(struct service *s)
{
    const struct sigaction stop = {.sa_handler = stop_cb, .sa_flags = SA_RESTART};
    char when[40] = "none";

    (void)sigaction(SIGINT, &stop, NULL);
    (void)sigaction(SIGTERM, &stop, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
    s->backs_up = true;
    report_event(s, "start", "backing up to %s", s->repository.name);
    const bool ok = !s->options.once || run_once(s);
    while (!s->options.once && !stopping) {
        (void)tick(s, true);
        (void)report_update(s, true);
        pause_ms(TICK_MS);
    }
    finish(s);
    if (s->newest_point_ms != 0) {
        point_format_time(when, s->newest_point_ms);
    }
    report_event(s, "stop", "newest restore point: %s", when);
    return ok || storage_fail(&s->repository, "not everything was done: run the command again");
}

int service_run(const struct service_options *options)
{
    struct service *s = mmap(NULL, sizeof *s, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (s == MAP_FAILED) {
        fprintf(stderr, "lockstep autobackup: %s\n", strerror(errno));
        return EXIT_FAILED;
    }
    s->options = *options;
    s->survey.seeds = options->seeds;
    s->survey.timeout_ms = options->timeout_ms;
    s->waiting = json_array();
    const bool ok = resume(s) && run(s);
    if (!ok) {
        fprintf(stderr, "lockstep autobackup: %s\n", s->repository.error);
    }
    json_decref(s->waiting);
    json_decref(s->reported);
    storage_fini(&s->repository);
    (void)munmap(s, sizeof *s);
    return ok ? EXIT_OK : EXIT_FAILED;
}
