#include "cmd/lockstep/autobackup/service.h"

#include <errno.h>
#include <signal.h>
#include <sys/mman.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"

#define TICK_MS 20u
#define STOP_MS 20000u

static volatile sig_atomic_t stopping;
/* The code with which a signal exits at once during startup, which may wait for the cluster or a lease and has nothing
 * to finish. It is -1 after startup. */
static volatile sig_atomic_t early_exit_code;

static void stop_cb(int number)
{
    (void)number;
    if (early_exit_code >= 0) {
        _Exit(early_exit_code);
    }
    stopping = 1;
}

static bool goes_on(struct service *s)
{
    return !stopping && claim_is_valid(&s->lease, &s->repository);
}

/* Runs one iteration of the service. Returns true if a backup, an audit or a rehearsal is running. */
static bool tick(struct service *s, bool takes_points)
{
    if (now_ms() >= s->poll_at_ms) {
        streams_poll(s);
    }
    (void)streams_supervise(s, true);
    if (takes_points && s->is_whole && now_ms() >= s->point_at_ms) {
        batches_add_point(s);
    }
    if (now_ms() >= s->upload_at_ms) {
        batches_close(s);
    }
    if (now_ms() >= s->write_at_ms) {
        batches_write(s);
    }
    return schedule_tick(s);
}

/* Implements --once: runs an audit, takes a backup if one is due and one restore point, then prunes, and rehearses if
 * that is due. */
static bool run_once(struct service *s)
{
    const uint64_t point_ms = s->newest_point_ms;
    uint64_t healthy_ms = now_ms();

    s->backs_up = schedule_is_due(s);
    while (goes_on(s)) {
        const bool is_busy = tick(s, s->keeper.has_audited && !s->backs_up && s->newest_point_ms == point_ms &&
                                         json_array_size(s->waiting) == 0);
        const bool is_healthy = report_update(s, true);
        healthy_ms = is_healthy ? now_ms() : healthy_ms;
        if (!is_busy && (s->newest_point_ms != point_ms ||
                         now_ms() - healthy_ms > (uint64_t)SERVICE_ONCE_TIMEOUTS * s->options.timeout_ms)) {
            return is_healthy;
        }
        pause_ms(TICK_MS);
    }
    return false;
}

/* Shuts down: lets the tails store their pending entries, then stores the last restore points. */
static void finish(struct service *s)
{
    const uint64_t until_ms = now_ms() + STOP_MS;

    rehearsal_cancel(&s->rehearsals.current, &s->repository);
    batches_close(s);
    while (streams_supervise(s, false) > 0 && now_ms() < until_ms && claim_is_valid(&s->lease, &s->repository)) {
        pause_ms(TICK_MS);
    }
    keeper_stop(s);
    for (unsigned i = 0; i < s->n_streams; i++) {
        worker_kill(&s->streams[i].tail, &s->repository);
        worker_kill(&s->streams[i].backup, &s->repository);
        streams_receive(s, &s->streams[i]);
    }
    batches_write(s);
    (void)report_update(s, false);
    report_notify(s, true);
    cluster_logs_disconnect(&s->cluster_logs);
}

static bool run(struct service *s)
{
    const struct sigaction stop = {.sa_handler = stop_cb, .sa_flags = SA_RESTART};
    char when[40] = "none";

    early_exit_code = s->options.once ? EXIT_FAILED : EXIT_OK;
    (void)sigaction(SIGINT, &stop, NULL);
    (void)sigaction(SIGTERM, &stop, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
    if (!startup_run(s)) {
        return false;
    }
    early_exit_code = -1;
    s->backs_up = true;
    report_event(s, "start", "backing up to %s", s->repository.name);
    const bool ok = !s->options.once || run_once(s);
    while (!s->options.once && goes_on(s)) {
        (void)tick(s, true);
        (void)report_update(s, true);
        report_notify(s, false);
        pause_ms(TICK_MS);
    }
    finish(s);
    if (catalog_newest(&s->catalog) != NULL) {
        point_format_time(when, catalog_newest(&s->catalog)->end);
    }
    report_event(s, "stop", "newest restore point: %s", when);
    return claim_is_valid(&s->lease, &s->repository) &&
           (ok || storage_fail(&s->repository, "not everything was done: run the command again"));
}

int service_run(const struct service_options *options)
{
    struct service *s = mmap(NULL, sizeof *s, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (s == MAP_FAILED) {
        fprintf(stderr, "lockstep autobackup: %s\n", strerror(errno));
        return EXIT_FAILED;
    }
    s->options = *options;
    s->cluster_logs.seeds = options->seeds;
    s->cluster_logs.timeout_ms = options->timeout_ms;
    s->waiting = json_array();
    const bool ok = run(s);
    if (!ok) {
        fprintf(stderr, "lockstep autobackup: %s\n", s->repository.error);
    }
    json_decref(s->waiting);
    json_decref(s->reported);
    catalog_fini(&s->catalog);
    claim_release(&s->lease);
    storage_fini(&s->repository);
    (void)munmap(s, sizeof *s);
    return ok ? EXIT_OK : EXIT_FAILED;
}
